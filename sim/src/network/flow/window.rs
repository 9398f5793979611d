//! The congestion window of a stream: slow start, then CUBIC, which is Linux's default.

/// The window of a new or idle connection, in packets (RFC 6928).
const INITIAL: f64 = 10.0;
/// About the 4 MiB to which Linux lets a send buffer grow.
const LARGEST: f64 = 2_900.0;
/// The share of the window that remains after a loss.
const DECREASE: f64 = 0.7;
/// The scale of the cubic function, in packets per second cubed.
const CUBIC_SCALE: f64 = 0.4;
/// The least growth per round trip, in packets. It gives the same mean rate as Reno.
const LINEAR_GROWTH: f64 = 3.0 * (1.0 - DECREASE) / (1.0 + DECREASE);

/// How many packets a sender may have in flight. Times are in nanoseconds.
#[derive(Debug, Clone)]
pub(super) struct Window {
    packets: f64,
    /// The size at which slow start ends.
    threshold: f64,
    /// The time of the last reduction.
    reduced_at: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            packets: INITIAL,
            threshold: f64::INFINITY,
            reduced_at: 0,
        }
    }
}

impl Window {
    pub(super) fn packets(&self) -> usize {
        self.packets as usize
    }

    /// Grows the window for one acknowledged packet.
    pub(super) fn on_ack(&mut self, sent_at: u64, now: u64) {
        if sent_at < self.reduced_at {
            return;
        }
        let growth = if self.packets < self.threshold {
            1.0
        } else {
            let per_round_trip = self.cubic_target(now) - self.packets;
            per_round_trip.min(self.packets / 2.0).max(LINEAR_GROWTH) / self.packets
        };
        self.packets = (self.packets + growth).min(LARGEST);
    }

    /// Follows a curve that levels off at the size of the last loss, and then rises again.
    fn cubic_target(&self, now: u64) -> f64 {
        let plateau = self.threshold / DECREASE;
        let plateau_after = libm::cbrt((plateau - self.threshold) / CUBIC_SCALE);
        let seconds = now.saturating_sub(self.reduced_at) as f64 / 1e9 - plateau_after;
        plateau + CUBIC_SCALE * seconds * seconds * seconds
    }

    /// Reduces the window, once for all packets that were in flight together.
    pub(super) fn on_loss(&mut self, sent_at: u64, now: u64) {
        if sent_at >= self.reduced_at {
            self.threshold = (self.packets * DECREASE).max(2.0);
            self.packets = self.threshold;
            self.reduced_at = now;
        }
    }

    /// Begins slow start again from one packet.
    pub(super) fn on_timeout(&mut self) {
        self.packets = 1.0;
    }

    /// Forgets a large window, because the path may have changed while it was not used.
    pub(super) fn on_idle(&mut self) {
        self.packets = self.packets.min(INITIAL);
    }
}
