//! The steps in which the receiver of a request is full, restarts or leaves.

use std::time::Duration;

use serf_core::{Instant, Node, Outcome, StreamFailure};

use super::{FreshWork, Step, wait};
use crate::World;

/// A reply that takes longer than the gossip of a leave.
const LARGE_REPLY: usize = 1 << 20;

impl FreshWork<'_> {
    /// Runs one of the steps in which a request does not simply get its reply.
    pub(super) fn troubled_request(&mut self) -> Step {
        if !self.has_requests() {
            return Ok(());
        }
        let steps: [fn(&mut Self) -> Step; 4] = [
            Self::unanswered_requests,
            Self::refused_request,
            Self::request_across_restart,
            Self::reply_before_leave,
        ];
        self.pick(&steps)(self)
    }

    fn refused_request(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        let name = self.world.name(peer).clone();
        self.world.set_queue_full(peer, true);
        let resent = |world: &World| world.node(node).map(|it| it.counters().messages_resent);
        let before = resent(self.world);
        let send = |it: &mut Node, now: Instant| it.request(&name, b"", Duration::MAX, now);
        let command = self.submit(node, |world| world.exchange(node, 0, send))?;
        let refused = Outcome::Replied(Err(StreamFailure::QueueFull));
        self.expect("a full node refuses a request", command, &refused)?;
        self.world.set_queue_full(peer, false);
        let is_at_once = resent(self.world) == before || self.is_too_far();
        self.require("a refusal needs no second attempt", is_at_once)
    }

    fn request_across_restart(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        let run_id = self.world.node(peer).and_then(|it| it.local().run_id());
        if run_id.is_none() {
            return Ok(());
        }
        let (command, _) = self.send_request(node, peer, b"", Duration::MAX)?;
        // Otherwise the request would be sent again, to the new run.
        self.world.run_for(super::PAUSE)?;
        self.world.restart(peer);
        let _ = self.world.join(peer, &[node]);
        let gone = Outcome::Replied(Err(StreamFailure::MemberGone));
        self.expect("a restart ends a request", command, &gone)
    }

    fn reply_before_leave(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        let (command, request) = self.send_request(node, peer, b"", Duration::MAX)?;
        let reply = vec![b'x'; LARGE_REPLY.min(self.world.params.max_stream_message / 2)];
        let send = |it: &mut Node, now: Instant| it.reply(&request, Some(&reply), now);
        self.submit(peer, |world| world.exchange(peer, reply.len(), send))?;
        self.submit(peer, |world| world.leave(peer))?;
        self.nodes.retain(|&it| it != peer);
        let is_replied = matches!(self.outcome(command)?, Outcome::Replied(Ok(_)));
        self.require("a leave first delivers its replies", is_replied)?;
        let is_down = |world: &World| !world.hosts[peer].is_up();
        wait(self.world, self.limit, "a leave ends", is_down)
    }
}
