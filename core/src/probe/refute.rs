//! Sending this node's refutation straight to a peer that accuses it.
//!
//! Gossip spreads the refutation too, but under heavy loss it can miss the nodes that need it.

use core::net::SocketAddr;

use serf_derive::Saved;

use super::Detector;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::membership::Members;
use crate::time::Instant;
use crate::wire::Wire;
use crate::wire::message::Accusation;

/// Replies per gossip interval, as a multiple of `gossip_nodes`.
const REPLIES_PER_GOSSIP_NODE: u8 = 4;

/// The rate limit of replies, whose destination can be forged.
#[derive(Debug, Clone, Default, Saved)]
pub(super) struct Replies {
    interval_start: Instant,
    sent: u8,
    /// A packet gets one reply, however often it repeats the accusation.
    last: Option<(Instant, SocketAddr)>,
}

impl Detector {
    /// Replies to a suspect or dead message if it is about this node and has been refuted.
    #[inline]
    pub(crate) fn reply_to_accuser(
        &mut self,
        accusation: &Accusation<'_>,
        from: SocketAddr,
        wire: Wire,
        members: &Members,
        cx: &mut Cx,
    ) {
        let incarnation = || members.get(cx.me).map_or(0, |own| own.incarnation);
        if accusation.name != cx.name || accusation.incarnation >= incarnation() {
            return;
        }
        let to = cx.answer_to(members, accusation.from, from, wire);
        if to.piggyback && self.replies.admit(from, cx) {
            cx.counters.corrections += 1;
            cx.push(Output::Announcement { member: cx.me, to });
        }
    }
}

impl Replies {
    fn admit(&mut self, to: SocketAddr, cx: &Cx) -> bool {
        if cx.now.since(self.interval_start) >= cx.params.gossip_interval {
            self.interval_start = cx.now;
            self.sent = 0;
        }
        let limit = cx
            .params
            .gossip_nodes
            .saturating_mul(REPLIES_PER_GOSSIP_NODE);
        let repeated = self.last.replace((cx.now, to)) == Some((cx.now, to));
        let admitted = !repeated && self.sent < limit;
        self.sent += u8::from(admitted);
        admitted
    }
}
