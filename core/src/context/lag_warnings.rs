//! Tells a large cluster about a [lag](super::lag) that only a few of its nodes have measured.
//!
//! Most nodes send one packet per second over a full link, and would need longer to notice the lag than a suspicion
//! lasts. Meanwhile their timeouts would add to the load.

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Cx;
use crate::time::Instant;

/// Probe intervals between two warnings of one node, at least.
const REPEAT_PROBES: u32 = 3;

/// Probe intervals within which a second node must confirm a warning. After that, the cluster needs new ones.
const CONFIRMATION_PROBES: u32 = 6;

/// The members that may warn at any one time, on average.
const CANDIDATES: u64 = 128;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LagWarnings {
    /// The sender and the time of the latest warning.
    latest: Option<(SocketAddr, Instant)>,
    /// Until then, this node sends none.
    quiet_until: Instant,
}

impl LagWarnings {
    /// Returns `true` if this node may send a warning now.
    pub(super) fn take_turn(&mut self, now: Instant, probe_interval: Duration) -> bool {
        let is_due = self.quiet_until <= now;
        if is_due {
            self.quiet_until = now + probe_interval * REPEAT_PROBES;
        }
        is_due
    }

    /// Notes a warning, and returns `true` if it confirms another node's. One node alone may be slow itself, and must
    /// not delay the detection of all others.
    pub(super) fn confirms(
        &mut self,
        sender: SocketAddr,
        now: Instant,
        probe_interval: Duration,
    ) -> bool {
        let window = probe_interval * CONFIRMATION_PROBES;
        let earlier = self.latest.replace((sender, now));
        let confirms = earlier.is_some_and(|(other, at)| other != sender && now.since(at) < window);
        if confirms {
            self.quiet_until = self.quiet_until.max(now + window);
        }
        confirms
    }
}

impl Cx {
    /// Returns `true` if this node is among the members that may warn at present. All that warn before they hear of
    /// each other cost a broadcast, so their number must not grow with the cluster.
    pub(crate) fn may_warn_among(&self, members: usize) -> bool {
        let draw = xxh3_64_with_seed(&self.now.as_nanos().to_le_bytes(), self.id());
        draw % (members.max(1) as u64) < CANDIDATES
    }

    #[cfg(feature = "internal")]
    pub(crate) const fn mute_lag_warnings(&mut self) {
        self.lag_warnings.quiet_until = Instant::FAR_FUTURE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timely_warning_of_another_node_confirms_and_silences_this_one() {
        let interval = Duration::from_secs(1);
        for (host, millis, expected) in [(2, 1_000, true), (1, 1_000, false), (2, 7_000, false)] {
            let sender = |host| SocketAddr::from(([10, 0, 0, host], 7946));
            let now = Instant::from_millis(millis);
            let mut warnings = LagWarnings::default();
            assert!(!warnings.confirms(sender(1), Instant::ZERO, interval));
            assert_eq!(warnings.confirms(sender(host), now, interval), expected);
            assert_eq!(warnings.take_turn(now, interval), !expected);
            assert!(!warnings.take_turn(now, interval));
        }
    }
}
