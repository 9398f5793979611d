//! The steps in which the receiver of a request or a message is full, restarts or leaves.

use std::time::Duration;

use serf_core::{Instant, Node, Outcome, StreamFailure};

use super::{FreshWork, Pending, Step, wait};
use crate::World;

/// A reply that takes longer than the gossip of a leave.
const LARGE_REPLY: usize = 1 << 20;

/// A message that takes a connection.
const LARGE_MESSAGE: usize = 20_000;

impl FreshWork<'_> {
    /// Sends a large message before and after a power loss of its receiver, which ends their connection in silence.
    pub(super) fn message_across_power_loss(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        self.large_message(node, peer)?;
        self.world.power_off(peer);
        self.world.start(peer);
        let join = self.submit(peer, |world| world.join(peer, &[node]))?;
        self.outcome(join)?;
        self.large_message(node, peer)
    }

    fn large_message(&mut self, node: usize, peer: usize) -> Step {
        let name = self.world.name(peer).clone();
        let command = self.submit(node, |world| {
            world.send(node, &name, &[b'x'; LARGE_MESSAGE])
        })?;
        self.expect("a large message arrives", command, &Outcome::Sent(Ok(())))
    }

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
        self.restart_ends(command, peer)
    }

    /// Restarts `peer`. Once the caller knows of that, its call must end within two probes.
    fn restart_ends(&mut self, command: Pending, peer: usize) -> Step {
        let node = command.node;
        let known_run = |world: &World| world.node(node)?.member(world.name(peer))?.run_id();
        let old_run = known_run(self.world);
        self.world.restart(peer);
        let _ = self.world.join(peer, &[node]);
        let has_ended = |world: &World| command.outcome(world).is_some();
        let is_noticed = |world: &World| has_ended(world) || known_run(world) != old_run;
        wait(
            self.world,
            self.limit,
            "a caller notices a restart",
            is_noticed,
        )?;
        let params = &self.world.hosts[node].params;
        let soon = 2 * params.probe_interval.max(params.probe_timeout);
        wait(
            self.world,
            soon,
            "a restart ends a request at once",
            has_ended,
        )?;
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
        let is_replied = self.outcome(command)? == Outcome::Replied(Ok(reply.into()));
        self.require("a leave first delivers its replies", is_replied)?;
        let is_down = |world: &World| !world.hosts[peer].is_up();
        wait(self.world, self.limit, "a leave ends", is_down)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Uplink;
    use crate::rng::{Domain, generator};

    /// Returns three nodes that advertise their run ids.
    fn world() -> World {
        let mut world = World::builder(1).nodes(3).unchecked().build();
        world.hosts.attended = true;
        (0..3).for_each(|node| world.restart(node));
        world.join_all_through(0);
        world.run_for(Duration::from_secs(30)).unwrap();
        assert!(world.node(1).unwrap().local().run_id().is_some());
        world
    }

    fn work(world: &mut World) -> FreshWork<'_> {
        FreshWork {
            world,
            nodes: vec![0, 1, 2],
            rng: generator(1, Domain::Scenario, 0),
            limit: Duration::from_secs(300),
            is_audit: false,
        }
    }

    #[test]
    fn a_call_that_outlasts_a_restart_fails() {
        assert_eq!(work(&mut world()).request_across_restart(), Ok(()));

        // This call stays open, because another node than its receiver restarts.
        let mut world = world();
        let mut work = work(&mut world);
        let (call, _) = work.send_request(0, 2, b"", Duration::MAX).unwrap();
        let failure = work.restart_ends(call, 1).unwrap_err();
        assert_eq!(failure.expected, "a restart ends a request at once");
    }

    #[test]
    fn a_leave_that_loses_its_reply_fails() {
        assert_eq!(work(&mut world()).reply_before_leave(), Ok(()));

        // The reply would take 100 s, which is longer than a leave waits for it.
        let uplink = Uplink {
            bytes_per_second: 10_000,
            queue: 4_000,
        };
        let mut world = world();
        (0..3).for_each(|node| world.set_uplink(node, Some(uplink)));
        let failure = work(&mut world).reply_before_leave().unwrap_err();
        assert_eq!(failure.expected, "a leave first delivers its replies");
    }
}
