//! Delays that the acks of several peers have shown, and that other timeouts therefore allow for.

use alloc::collections::VecDeque;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Cx;
use crate::time::Instant;

/// Probe intervals for which a shared delay is expected to last.
const MEMORY_PROBES: u32 = 3;

/// Acks that are closer together than this have waited for this node, not for the network.
const SIMULTANEOUS: Duration = Duration::from_millis(20);

/// The longest [`Cx::lag`], in probe intervals.
const MAX_LAG_PROBES: u32 = 8;

/// The lag that is assumed when another site returns, in probe intervals.
const EXPECTED_LAG_PROBES: u32 = 2;

/// Probe intervals for which it is assumed: without any sign of it, after a missing ack, and after a late one.
const UNCONFIRMED_PROBES: u32 = 12;
const UNANSWERED_PROBES: u32 = 30;
const CONFIRMED_PROBES: u32 = 60;

/// The longest lag that is assumed after warnings, and for how long, in probe intervals.
const MAX_WARNED_LAG_PROBES: u32 = 4;
const WARNED_PROBES: u32 = 20;

/// A suspicion and its refutation can wait for an overloaded relay at each level of the tree.
const RELAY_BACKOFFS_TO_REFUTE: u32 = 16;

/// The unanswered pings whose times are kept.
const MAX_TIMED_PINGS: usize = 64;

/// The latest pings that were sent because some peer was silent, oldest first.
///
/// On a full link an ack arrives long after its sender has stopped waiting, and is then the only sign that the peer is
/// slow rather than gone.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct TimedPings(VecDeque<TimedPing>);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct TimedPing {
    seq: u32,
    to: SocketAddr,
    sent: Instant,
}

impl TimedPings {
    fn take(&mut self, seq: u32, to: SocketAddr) -> Option<TimedPing> {
        let is_match = |ping: &TimedPing| ping.seq == seq && ping.to == to;
        self.0.remove(self.0.iter().position(is_match)?)
    }
}

/// A delay that several links have met. The others probably share it, before they have samples of their own.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SharedDelay {
    pub(crate) allowance: Allowance,
    /// The peer and the time of the latest ack that has waited.
    latest: Option<(SocketAddr, Instant)>,
    /// Whether only two acks have shown the delay.
    is_tentative: bool,
    /// When an ack last arrived in time.
    prompt_at: Instant,
}

/// What is added to a timeout, and until when.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Allowance {
    until: Instant,
    delay: Duration,
}

impl Allowance {
    /// Returns the delay for a packet that was sent at `sent`.
    #[inline]
    pub(crate) fn at(self, sent: Instant) -> Duration {
        if sent < self.until {
            self.delay
        } else {
            Duration::ZERO
        }
    }

    /// Lets the delay last at least `until` then, unless it has ended.
    fn prolong(&mut self, until: Instant, now: Instant) {
        if now < self.until {
            self.until = self.until.max(until);
        }
    }

    /// Allows at least `delay` from `now` on.
    pub(crate) fn raise(&mut self, delay: Duration, now: Instant, probe_interval: Duration) {
        self.delay = delay.max(self.at(now) * 3 / 4);
        // The longer the delay, the rarer are the acks that renew it.
        self.until = now + (probe_interval + self.delay) * MEMORY_PROBES;
    }
}

impl SharedDelay {
    /// Withdraws the latest late ack if its peer is prompt again. A queue does not vanish like that, so the peer or
    /// this node has paused.
    #[inline]
    fn on_prompt_ack(&mut self, peer: SocketAddr, now: Instant) {
        self.prompt_at = now;
        if self.latest.take_if(|(late, _)| *late == peer).is_some() && self.is_tentative {
            self.allowance = Allowance::default();
        }
    }

    /// Notes an ack that has `waited` unusually long.
    pub(crate) fn on_late_ack(
        &mut self,
        peer: SocketAddr,
        waited: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        // One late peer has paused. If several acks arrive at once, this node has.
        let memory = (probe_interval + waited) * MEMORY_PROBES;
        let is_shared = self.latest.is_some_and(|(other, at)| {
            other != peer && (SIMULTANEOUS..memory).contains(&now.since(at))
        });
        if is_shared {
            self.is_tentative = self.allowance.at(now).is_zero();
            self.allowance.raise(waited * 2, now, probe_interval);
        }
        self.latest = Some((peer, now));
    }
}

impl Cx {
    /// Remembers when a ping was sent. Of several with one number, the last counts, because the others may be lost.
    pub(crate) fn time_ping(&mut self, seq: u32, to: SocketAddr, sent: Instant) {
        let pings = &mut self.timed_pings;
        if pings.take(seq, to).is_none() && pings.0.len() == MAX_TIMED_PINGS {
            pings.0.pop_front();
        }
        pings.0.push_back(TimedPing { seq, to, sent });
    }

    /// Notes the round trip of an ack, if it answers a ping that is [timed](Self::time_ping). Returns `true` if a
    /// lag begins with it. Another ping then tells a queue from a pause.
    pub(crate) fn on_timed_ack(&mut self, seq: u32, from: SocketAddr) -> bool {
        let was_lagging = !self.measured_lag().is_zero();
        if let Some(ping) = self.timed_pings.take(seq, from) {
            self.on_round_trip(from, self.now.since(ping.sent));
        }
        !was_lagging && !self.measured_lag().is_zero()
    }

    /// Frees the memory of pings that no queue can still hold.
    pub(crate) fn reap_timed_pings(&mut self) {
        let longest = self.params.probe_interval * 2 * MAX_LAG_PROBES;
        let pings = &mut self.timed_pings.0;
        pings.retain(|ping| self.now.since(ping.sent) < longest);
        pings.shrink_to_fit();
    }

    /// Assumes a lag because another site has returned. Healing can fill a slow link at once, and the first late
    /// ack would come after the suspicions.
    pub(crate) fn expect_lag(&mut self) {
        let interval = self.params.probe_interval;
        let is_fixed_time = self.params.suspicion_max_mult == 0;
        // Flapping members must not slow a node down for good.
        if !is_fixed_time && self.expected_lag_limit <= self.now {
            self.expected_lag_limit = self.now + interval * CONFIRMED_PROBES;
            self.assume_lag(interval * EXPECTED_LAG_PROBES, UNCONFIRMED_PROBES);
        }
    }

    /// Expects a lag for at least this many probe intervals. Plain SWIM expects none.
    fn assume_lag(&mut self, delay: Duration, probes: u32) {
        if self.params.lifeguard.suspicion && !self.ignores_lag {
            let until = self.now + self.params.probe_interval * probes;
            self.expected_lag = Allowance {
                until: until.max(self.expected_lag.until),
                delay: delay.max(self.expected_lag.at(self.now)),
            };
        }
    }

    /// Returns `true` if the ack that has just arrived was prompt although many others are late. This node is then
    /// not the cause of its lag.
    #[inline]
    pub(crate) fn has_found_full_link(&self) -> bool {
        self.now < self.lag.allowance.until
            && !self.lag.is_tentative
            && self.lag.prompt_at == self.now
    }

    /// Returns the lag of which to [warn](super::lag_warnings) the cluster, unless it has just been warned.
    pub(crate) fn take_lag_warning(&mut self) -> Option<Duration> {
        let interval = self.params.probe_interval;
        self.lag_warnings.take_turn(self.now, interval).then(|| {
            self.on_lag_warning(self.addr, self.measured_lag());
            self.measured_lag()
        })
    }

    /// Handles a member's warning of the lag that it has measured.
    pub(crate) fn on_lag_warning(&mut self, sender: SocketAddr, lag: Duration) {
        let interval = self.params.probe_interval;
        if self.lag_warnings.confirms(sender, self.now, interval) {
            let lag = lag.clamp(
                interval * EXPECTED_LAG_PROBES,
                interval * MAX_WARNED_LAG_PROBES,
            );
            self.assume_lag(lag, WARNED_PROBES);
        }
    }

    /// Keeps expecting a lag, because a member of another site has not even answered helpers. On a full link, the
    /// first late ack can take several attempts.
    pub(crate) fn on_far_silence(&mut self) {
        let sooner = self.params.probe_interval * (CONFIRMED_PROBES - UNANSWERED_PROBES);
        self.expected_lag
            .prolong(self.expected_lag_limit - sooner, self.now);
    }

    /// Keeps expecting a lag, because a backlog is still arriving.
    pub(crate) fn prolong_expected_lag(&mut self) {
        let longest = self.params.probe_interval * UNANSWERED_PROBES;
        let until = self.now + self.time_of_probes(UNCONFIRMED_PROBES).min(longest);
        self.expected_lag.prolong(until, self.now);
    }

    /// Notes the round trip of a link's packet, or of a probe.
    #[inline]
    pub(crate) fn on_round_trip(&mut self, peer: SocketAddr, round_trip: Duration) {
        let interval = self.params.probe_interval;
        if round_trip > self.params.probe_timeout && !self.ignores_lag {
            let waited = round_trip.min(interval * MAX_LAG_PROBES / 2);
            self.lag.on_late_ack(peer, waited, self.now, interval);
            self.expected_lag.prolong(self.expected_lag_limit, self.now);
        } else {
            self.lag.on_prompt_ack(peer, self.now);
        }
    }

    /// Returns how long a suspect may need for its refutation, because of the [lag](Self::lag) or a relay. A full
    /// link also loses packets, so that covers several attempts.
    pub(crate) fn time_to_refute(&self) -> Duration {
        self.lag() * 4 + self.relay_backoff() * RELAY_BACKOFFS_TO_REFUTE
    }

    /// Returns how much longer to wait for an ack, because acks take longer than a probe timeout or are expected to. It
    /// is zero on a network that fits the settings.
    ///
    /// A timeout on a full link must mean less load. Otherwise late probes raise suspicions, whose gossip and path
    /// searches keep the link full.
    #[inline]
    pub(crate) fn lag(&self) -> Duration {
        self.measured_lag().max(self.expected_lag.at(self.now))
    }

    /// Returns the lag that acks have shown. Only that may slow down work which succeeds.
    #[inline]
    pub(crate) fn measured_lag(&self) -> Duration {
        self.lag.allowance.at(self.now)
    }

    #[inline]
    pub(crate) fn is_lagging(&self) -> bool {
        !self.lag().is_zero()
    }

    /// Returns the time of this many probes, at the [measured lag](Self::measured_lag).
    pub(crate) fn time_of_probes(&self, probes: u32) -> Duration {
        (self.params.probe_interval + self.measured_lag()) * probes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(number: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, number], 7946))
    }

    #[test]
    fn an_ack_is_timed_from_the_last_copy_of_its_ping_and_only_if_the_target_has_sent_it() {
        let lags = |is_repeated: bool, answering: [u8; 2]| {
            let mut cx = Cx::alone(crate::Config::lan());
            for (target, from) in [1, 2].into_iter().zip(answering) {
                cx.time_ping(target.into(), host(target), cx.now);
                cx.now = cx.now + Duration::from_secs(2);
                if is_repeated {
                    cx.time_ping(target.into(), host(target), cx.now);
                }
                cx.on_timed_ack(target.into(), host(from));
            }
            cx.is_lagging()
        };
        assert!(lags(false, [1, 2]));
        assert!(!lags(true, [1, 2]));
        assert!(!lags(false, [3, 4]));
    }

    #[test]
    fn a_prompt_ack_shows_that_a_late_peer_has_only_paused() {
        let lags = |acks: &[(u8, u64)]| {
            let mut cx = Cx::alone(crate::Config::lan());
            for &(peer, millis) in acks {
                cx.now = cx.now + Duration::from_secs(1);
                cx.on_round_trip(host(peer), Duration::from_millis(millis));
            }
            cx.is_lagging()
        };
        assert!(!lags(&[(1, 3_000), (1, 1), (2, 3_000)]));
        assert!(!lags(&[(1, 3_000), (2, 3_000), (2, 1)]));
        assert!(lags(&[(1, 3_000), (2, 3_000), (3, 3_000), (3, 1)]));
    }

    #[test]
    fn an_expected_lag_is_prolonged_only_by_a_late_ack_while_it_lasts() {
        for (late_at, expected) in [(5, 60), (30, 12)] {
            let mut cx = Cx::alone(crate::Config::lan());
            let mut seconds = 0;
            for second in 0..60 {
                let round_trip = if second == late_at { 600 } else { 1 };
                cx.expect_lag();
                cx.on_round_trip(host(1), Duration::from_millis(round_trip));
                seconds += u32::from(cx.is_lagging());
                cx.now = cx.now + Duration::from_secs(1);
            }
            assert_eq!((seconds, cx.is_lagging()), (expected, false));
        }
    }

    #[test]
    fn a_fixed_detection_time_allows_for_a_lag_that_peers_have_measured_but_not_for_a_guess() {
        let mut cx = Cx::alone(crate::Config {
            suspicion_max_mult: 0,
            ..crate::Config::lan()
        });
        cx.expect_lag();
        cx.on_lag_warning(host(2), Duration::MAX);
        assert!(!cx.is_lagging());
        cx.on_lag_warning(host(3), Duration::MAX);
        assert_eq!(cx.lag(), Duration::from_secs(4));
    }

    #[test]
    fn the_last_piece_of_a_backlog_prolongs_even_the_longest_lag_only_briefly() {
        let mut cx = Cx::alone(crate::Config::lan());
        cx.expect_lag();
        for peer in [1, 2] {
            cx.now = cx.now + Duration::from_secs(1);
            cx.on_round_trip(host(peer), Duration::from_secs(10));
        }
        cx.prolong_expected_lag();
        cx.now = cx.now + Duration::from_secs(60);
        assert!(!cx.is_lagging());
    }

    #[test]
    fn late_acks_of_two_peers_at_different_times_are_a_lag_for_a_while() {
        let lags = |round_trip: u64, acks: [(u8, u64); 2]| {
            let mut cx = Cx::alone(crate::Config::lan());
            for (peer, millis) in acks {
                cx.now = Instant::from_millis(millis);
                cx.on_round_trip(host(peer), Duration::from_millis(round_trip));
            }
            [cx.now, cx.now + Duration::from_secs(30)].map(|now| {
                cx.now = now;
                cx.lag().as_millis()
            })
        };
        let apart = [(1, 1_000), (2, 1_100)];
        assert_eq!(lags(600, apart), [1_200, 0]);
        assert_eq!(lags(60_000, apart), [8_000, 0]);
        assert_eq!(lags(400, apart), [0, 0]);
        assert_eq!(lags(600, [(1, 1_000), (1, 1_100)]), [0, 0]);
        assert_eq!(lags(600, [(1, 1_000), (2, 1_000)]), [0, 0]);
    }
}
