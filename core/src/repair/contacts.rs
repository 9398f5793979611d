//! Whom a node turns to when most members are out of reach.
//!
//! Repair relies on probes to compare checksums, and on the node's own site for what is missing. On the small side of a
//! new partition most probes fail, and most members of that site are gone although they are still listed. The node then
//! relies on the peers from which it has just heard.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{RepairHandler, sites};
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::context::peer::{Peer, PeerId};
use crate::context::timers::Timer;
use crate::time::Instant;
use crate::transport::UNAWAITED_SEQ;

/// Probe intervals for which an unanswered request keeps a node from relying on its site.
const DOUBT_PROBES: u32 = 10;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Contacts {
    /// The sender of the latest checksums, and when those came. `None` once it has been pinged for new ones.
    latest: Option<(SocketAddr, Instant)>,
    /// A member of this node's site that has been asked and has not answered, and when it was asked.
    unanswered: Option<(PeerId, Instant)>,
}

impl Contacts {
    #[inline]
    pub(super) fn on_checksums(&mut self, from: SocketAddr, cx: &Cx) {
        // A late peer would not be asked for a repair, and must not take the place of one that would.
        if cx.peer_delay(from).is_zero() {
            self.latest = Some((from, cx.now));
        }
    }

    /// Notes any message of repair.
    pub(super) fn on_message(&mut self, from: &Peer) {
        self.unanswered.take_if(|(asked, _)| *asked == from.id);
    }

    /// Returns `true` if a member of this node's site has lately left a request unanswered.
    ///
    /// The answers of other members do not end that, because the few that are left may all lack the same data.
    fn misses_answer(&self, cx: &Cx) -> bool {
        let memory = cx.params.probe_interval * DOUBT_PROBES;
        self.unanswered.is_some_and(|(_, at)| cx.now < at + memory)
    }
}

impl RepairHandler<'_> {
    /// Returns `true` if this node cannot rely on its own site for what it lacks.
    ///
    /// In a minority, the few members that are left may answer and all lack the same data. Those whose turn it is to fetch
    /// that from another site are probably gone.
    pub(super) fn doubts_site(&self) -> bool {
        self.repair.contacts.misses_answer(self.cx)
            || self.detector.may_be_in_minority(self.members)
    }

    /// Notes that this node has asked a peer for a summary or for its gaps.
    pub(super) fn await_answer(&mut self, from: &Peer) {
        if !self.repair.contacts.misses_answer(self.cx)
            && let Some((slot, _)) = self.members.live_at(from.dest.addr)
            && !sites::is_far(slot, self.members, self.cx)
        {
            self.repair.contacts.unanswered = Some((from.id, self.cx.now));
        }
    }

    /// Pings the sender of the latest checksums for new ones, if none have come for a probe interval.
    ///
    /// This begins when a probe times out, and goes on while poor local health makes probes rarer. Each ping needs a
    /// packet from its peer, so a node that is cut off sends only one.
    pub(crate) fn keep_comparing(&mut self) {
        let interval = self.cx.params.probe_interval;
        let Some((addr, at)) = self.repair.contacts.latest else {
            return;
        };
        let mut next = at + interval;
        if next <= self.cx.now {
            next = self.cx.now + interval;
            self.repair.contacts.latest = None;
            if let Some((_, peer)) = self.members.live_at(addr) {
                self.cx.push(Output::Ping {
                    seq: UNAWAITED_SEQ,
                    target: peer.profile.name.clone(),
                    to: self.cx.dest(&peer.profile),
                });
            }
        }
        if self.detector.health() > 0 {
            self.cx.timers.set(Timer::Compare, next);
        }
    }
}
