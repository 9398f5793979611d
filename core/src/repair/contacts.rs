//! Whom a node turns to when most members are out of reach.
//!
//! Repair relies on probes to compare checksums, and on the node's own site for what is missing. On the small side of a
//! new partition most probes fail, and most members of that site are gone although they are still listed. The node then
//! relies on the peers from which it has just heard.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::RepairHandler;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::outbox::Output;
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::time::Instant;
use crate::transport::UNAWAITED_SEQ;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Contacts {
    /// The sender of the latest checksums, and when those came or it was pinged for new ones.
    latest: Option<(SocketAddr, Instant)>,
    /// Whether a request to this site has had no answer yet.
    awaits_site: bool,
}

impl Contacts {
    #[inline]
    pub(super) fn on_checksums(&mut self, from: SocketAddr, cx: &Cx) {
        self.latest = Some((from, cx.now));
    }

    /// Notes that this node has asked a peer for a summary or for its gaps.
    pub(super) fn on_request(&mut self, to: &Peer, cx: &Cx) {
        self.awaits_site |= Site::at(to.position) == cx.site;
    }

    /// Notes any message of repair.
    pub(super) fn on_message(&mut self, from: &Peer, cx: &Cx) {
        self.awaits_site &= Site::at(from.position) != cx.site;
    }

    /// Returns `true` if no message of repair has come from this node's site since it last asked a member there.
    pub(super) const fn is_site_silent(&self) -> bool {
        self.awaits_site
    }
}

impl RepairHandler<'_> {
    /// Pings the sender of the latest checksums for new ones, if none have come for a probe interval.
    ///
    /// This begins when a probe times out, and goes on while poor local health makes probes rarer. It never sends more
    /// than the probes of a healthy node.
    pub(crate) fn keep_comparing(&mut self) {
        let interval = self.cx.params.probe_interval;
        let Some((addr, at)) = &mut self.repair.contacts.latest else {
            return;
        };
        if *at + interval <= self.cx.now {
            *at = self.cx.now;
            let Some((_, peer)) = self.members.live_at(*addr) else {
                return;
            };
            self.cx.push(Output::Ping {
                seq: UNAWAITED_SEQ,
                target: peer.profile.name.clone(),
                to: self.cx.dest(&peer.profile),
                suspected: None,
            });
        }
        if self.detector.health() > 0 {
            self.cx.timers.set(Timer::Compare, *at + interval);
        }
    }
}
