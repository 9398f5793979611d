//! Whether packets have lately been lost on the way to members that are running.
//!
//! A policer, or a link with a short queue, drops what exceeds its rate and delays nothing. Losses are the only sign that it
//! is full, so a loss on the way to another site counts like a late ack.
//!
//! Within a site, the whole network may be lossy instead, and then needs its budget. Only holding back tells the two apart,
//! so a loss counts at first, and again at growing intervals. In between, the node leaves out only the guesses that save time.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{PEER_MEMORY_PROBES, Place};
use crate::context::Cx;
use crate::context::budget::Site;
use crate::time::Instant;

/// Probe intervals between the first two losses that empty the budget. It takes nearly as long to recover.
const MIN_BACKOFF_PROBES: u32 = 5;

/// The lag of a site whose link drops packets, in probe intervals.
const LAG_PROBES: u32 = 2;

/// The latest series of losses.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Losses {
    since: Instant,
    /// When it ends, unless another packet is lost.
    until: Instant,
    /// From when a loss empties the budget again.
    next_hold: Instant,
}

impl Cx {
    /// Notes that a peer has answered a retry, and not the packet before it, which `was_large` or not.
    #[cold]
    pub(crate) fn on_lost_packet(&mut self, peer: Place, was_large: bool) {
        // The losses of an ailing member are its own.
        if self.is_ailing(peer.addr) {
            return;
        }
        // If even the nearest peers lose many packets, no single link is to blame, and holding back again would not help.
        let is_in_vain = self.has_lost_packets() && self.sees_heavy_loss();
        // A large packet may have been lost for its size.
        let may_be_full = !is_in_vain && !was_large;
        let (now, interval) = (self.now, self.params.probe_interval);
        let losses = &mut self.delays.losses;
        if losses.until <= now {
            (losses.since, losses.next_hold) = (now, now);
        }
        losses.until = now + interval * PEER_MEMORY_PROBES;
        if Site(peer.region) != self.site {
            self.on_dropped(Site(peer.region));
        } else if may_be_full && losses.next_hold <= now {
            // A fault begins the losses of all nodes at once, so they also hold back together the next time. The intervals
            // double, because a lossy network needs its budget.
            losses.next_hold = now + now.since(losses.since).max(interval * MIN_BACKOFF_PROBES);
            self.on_queue_ahead(self.site);
        }
    }

    /// Puts the node where it is after some time on a lossy network: it has lost packets, and its budget has recovered.
    #[cfg(test)]
    pub(crate) fn assume_lasting_loss(&mut self) {
        self.delays.losses.until = Instant::FAR_FUTURE;
        self.delays.losses.next_hold = Instant::FAR_FUTURE;
    }

    /// Returns `true` if a packet [has been lost](Self::on_lost_packet) lately.
    #[inline]
    pub(crate) fn has_lost_packets(&self) -> bool {
        self.now < self.delays.losses.until
    }

    /// Returns the delay that stands for the losses on the way to a site. It makes probes as patient as a queue
    /// would. Otherwise lost pings raise suspicions, whose verification keeps the link full.
    #[inline]
    pub(super) fn delay_of_losses(&self, site: Site) -> Duration {
        match self.drops_packets(site) {
            true => self.params.probe_interval * LAG_PROBES,
            false => Duration::ZERO,
        }
    }
}
