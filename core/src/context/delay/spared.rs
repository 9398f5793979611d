//! The members of a small cluster that a full link does not affect.
//!
//! Without `region` tags, a node cannot tell which members are behind a full link, and [waits for all](super::network).
//! One that answers promptly while others are late is on this side of the link. It is *spared*, and keeps the normal
//! timeouts. A dead member can no longer show that, so the node pings each member once, as soon as it sees the link.
//!
//! A large cluster does not do this. Its pings, and the probes that follow at their normal pace, would keep a thin link full.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Place;
use super::key::AddressKey;
use super::records::MAX_PEERS;
use crate::context::Cx;
use crate::context::budget::{PACKET_COST, Priority};

/// What is known of a peer since a part of its site has become late.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Test {
    Pinged,
    Prompt,
}

/// The peers that have been tested. Acks count only after the first ping, so it stays empty in a large cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Spared(BTreeMap<AddressKey, Test>);

impl Spared {
    #[inline]
    pub(super) fn contains(&self, peer: SocketAddr) -> bool {
        self.0.get(&peer.into()) == Some(&Test::Prompt)
    }

    /// Notes a prompt ack that has come while other peers are late.
    pub(super) fn on_prompt_ack(&mut self, peer: SocketAddr) {
        if !self.0.is_empty() {
            self.note(peer, Test::Prompt);
        }
    }

    /// Forgets all peers if a spared one is late, because another link must be full.
    pub(super) fn on_late_ack(&mut self, peer: SocketAddr) {
        if self.contains(peer) {
            *self = Self::default();
        }
    }

    fn note(&mut self, peer: SocketAddr, test: Test) {
        if self.0.len() < MAX_PEERS || self.0.contains_key(&peer.into()) {
            self.0.insert(peer.into(), test);
        }
    }
}

impl Cx {
    /// Returns `true` if some members of this node's own site lag, and are not ailing. They may be behind a full link.
    #[inline]
    pub(crate) fn has_lagging_part(&self) -> bool {
        let delay = || self.delays.records.of_part_of_site(self.site.0, self.now);
        self.has_late_peers() && !self.lag_at(delay()).is_zero()
    }

    /// Returns `true` if this node finds out which members a full link affects, and so can probe only those less often.
    pub(crate) fn tests_members(&self) -> bool {
        !self.delays.records.spared.0.is_empty()
    }

    /// Pays for a ping and returns `true`, if a member of this node's site is neither known to be late nor tested.
    pub(crate) fn try_to_test_member(&mut self, member: Place) -> bool {
        let records = &self.delays.records;
        let is_unknown = member.region == self.site.0
            && records.of_peer(member.addr, self.now).is_zero()
            && !records.spared.0.contains_key(&member.addr.into());
        // The late acks keep the budget too low for any other priority.
        let is_paid = is_unknown && self.try_spend(self.site, Priority::Retry, PACKET_COST);
        if is_paid {
            self.delays.records.spared.note(member.addr, Test::Pinged);
        }
        is_paid
    }
}
