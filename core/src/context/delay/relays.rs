//! Slows links and batches down while a relay drops datagrams.
//!
//! One member can be the only relay between two halves of a large cluster. Once it is overloaded, each lost probe
//! causes a batch, and each lost batch causes bypasses and searches, all of which cross the same relay. Probes keep
//! their pace, because only their success ends that.

use core::net::SocketAddr;
use core::time::Duration;

use crate::context::Cx;

/// A batch can cross a relay once for each member, so the backoff is one probe interval for this many members.
const MEMBERS_PER_PROBE: u32 = 600;
const MAX_PROBES: u32 = 2;

/// A suspicion and its refutation can wait for an overloaded relay at each level of the tree.
const BACKOFFS_TO_REFUTE: u32 = 16;

impl Cx {
    /// Notes that a link has timed out although its peer has a relay. An ailing peer says nothing about that relay.
    pub(crate) fn on_relay_timeout(&mut self, peer: SocketAddr, live_members: usize) {
        if self.is_ailing(peer) {
            return;
        }
        let interval = self.params.probe_interval;
        let members = (live_members as u32).min(MEMBERS_PER_PROBE * MAX_PROBES);
        let backoff = interval * members / MEMBERS_PER_PROBE;
        self.delays
            .relays
            .on_late(peer, backoff, self.now, interval);
    }

    /// Returns the least timeout of a link, and the pause between batches that keep coming. It is zero unless
    /// the relayed links to several peers have just timed out.
    #[inline]
    pub(crate) fn relay_backoff(&self) -> Duration {
        self.delays.relays.allowance.at(self.now)
    }

    /// Returns `true` during the backoff of a cluster that is large enough to overload a relay.
    pub(crate) fn spares_relays(&self) -> bool {
        self.relay_backoff() >= self.params.probe_timeout
    }

    /// Returns how long a refutation may wait for an overloaded relay.
    pub(crate) fn time_at_relays(&self) -> Duration {
        match self.spares_relays() {
            true => self.relay_backoff() * BACKOFFS_TO_REFUTE,
            false => Duration::ZERO,
        }
    }
}
