//! Sending this node's refutation straight to the peers that need it.
//!
//! Gossip spreads the refutation too, but can miss a node that has learned of the suspicion. That suspicion would go on, and
//! fail this node during a later pause. So all members of a small cluster get it directly, and so does any peer that accuses it.
//!
//! A member that leaves just after a restart may not know the incarnation of its earlier run, which overrides its departure.
//! It gets that announcement in the same way, and outbids it.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Detector;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::membership::table::record::Record;
use crate::membership::{Members, same_endpoint};
use crate::time::Instant;
use crate::wire::Wire;
use crate::wire::message::Accusation;

/// Replies per gossip interval, as a multiple of `gossip_nodes`.
const REPLIES_PER_GOSSIP_NODE: u8 = 4;

/// The rate limit of replies, whose destination can be forged.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Replies {
    interval_start: Instant,
    sent: u8,
    /// A packet gets one reply, however often it repeats the accusation.
    last: Option<(Instant, SocketAddr)>,
    /// When the next refutation may go to all members. Accusations can be forged too.
    next_to_all: Instant,
}

impl Detector {
    /// Sends a new refutation to every live member of a small cluster. A large one has [batches](crate::batch) for that.
    pub(crate) fn refute_to_all(&mut self, members: &Members, cx: &mut Cx) {
        let is_enabled = cx.tree && cx.params.lifeguard.buddy;
        let is_small = members.table().live() <= SMALL_CLUSTER;
        if !is_enabled || !is_small || cx.now < self.replies.next_to_all {
            return;
        }
        self.replies.next_to_all = cx.now + cx.params.gossip_interval;
        for (slot, peer) in members.table().iter() {
            if slot != cx.me && peer.state().is_live() {
                let to = cx.dest(&peer.profile);
                cx.push(Output::Announcement { member: cx.me, to });
            }
        }
    }

    /// Answers an outdated suspect or dead message with the announcement that overrides it.
    ///
    /// This applies to accusations of this node, and to a sender's own departure.
    #[inline]
    pub(crate) fn reply_to_accuser(
        &mut self,
        accusation: &Accusation<'_>,
        from: SocketAddr,
        wire: Wire,
        members: &Members,
        cx: &mut Cx,
    ) {
        let is_at_sender = |it: &Record| same_endpoint(it.profile.addr, from);
        let member = if accusation.name == cx.name {
            Some(cx.me)
        } else if accusation.name == accusation.from {
            let slot = members.table().find(accusation.name);
            slot.filter(|&slot| members.get(slot).is_some_and(is_at_sender))
        } else {
            None
        };
        let is_later = |it: &Record| it.incarnation > accusation.incarnation;
        let Some(member) = member.filter(|&slot| members.get(slot).is_some_and(is_later)) else {
            return;
        };
        let to = cx.answer_to(members, accusation.from, from, wire);
        if to.piggyback && self.replies.admit(from, cx) {
            cx.counters.corrections += 1;
            cx.push(Output::Announcement { member, to });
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
