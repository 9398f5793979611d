//! Schedules gossip rounds.
//!
//! A new update is sent at once, and again after pauses that triple up to the gossip interval
//! (compare Trickle, RFC 6206). It thus spreads at network speed, and later copies cover brief
//! outages.
//!
//! A token bucket limits the rate. It gains one round per interval and holds `gossip_burst` rounds.
//! When it is empty the node sends once per interval, so packets are full under load.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::context::bucket::TokenBucket;
use crate::time::{Instant, nanos};

/// The pause after the first round.
const FIRST_PAUSE: Duration = Duration::from_millis(4);

/// The backoff and the token bucket of gossip rounds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Pace {
    /// The offset of periodic rounds, which keeps nodes from synchronising.
    phase: Instant,
    /// The pause after the next round.
    pause: Duration,
    rounds: TokenBucket,
}

impl Pace {
    pub(super) fn new(phase: Instant) -> Self {
        Self {
            phase,
            pause: FIRST_PAUSE,
            rounds: TokenBucket::default(),
        }
    }

    /// Returns `true`, and resets the backoff, if a new update may be sent at once.
    #[inline]
    pub(super) fn try_immediate(&mut self, cx: &Cx) -> bool {
        let may = self.affords(cx.now, cx);
        if may {
            self.pause = FIRST_PAUSE;
        }
        may
    }

    /// Charges `cost` for the current round, and returns the time of the next.
    pub(super) fn next(&mut self, cost: Duration, cx: &Cx) -> Instant {
        let interval = cx.params.gossip_interval;
        self.rounds.charge(cost, cx.now);
        let at = cx.now + self.pause;
        self.pause = (self.pause * 3).min(interval);
        match self.affords(at, cx) {
            true => at,
            false => self.free_round(cx),
        }
    }

    /// Returns the time of the next periodic round, which is always allowed.
    pub(super) fn free_round(&self, cx: &Cx) -> Instant {
        let interval = nanos(cx.params.gossip_interval);

        let rounds = if cx.now < self.phase {
            0
        } else {
            nanos(cx.now.since(self.phase)) / interval + 1
        };
        self.phase + Duration::from_nanos(rounds.saturating_mul(interval))
    }

    /// Returns `true` if the token bucket allows a round at `at`.
    #[inline]
    fn affords(&self, at: Instant, cx: &Cx) -> bool {
        let Some(more) = cx.params.gossip_burst.checked_sub(1) else {
            return false;
        };
        let burst = cx.params.gossip_interval * u32::from(more);
        self.rounds.allows(burst, at)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;

    #[test]
    fn an_update_is_sent_at_once_and_then_backs_off_to_the_interval() {
        let mut cx = Cx::alone(Config::lan());
        let mut pace = Pace::new(cx.now);
        assert!(pace.try_immediate(&cx));
        let mut pauses = Vec::new();
        for _ in 0..7 {
            let next = pace.next(cx.params.gossip_interval, &cx);
            pauses.push(next.since(cx.now).as_millis());
            cx.now = next;
        }
        assert_eq!(pauses, [4, 12, 36, 108, 200, 200, 200]);
    }

    #[test]
    fn continuous_updates_cause_one_round_per_interval() {
        for (burst, saved) in [(0, 0), (1, 1), (6, 6)] {
            let mut cx = Cx::alone(Config {
                gossip_burst: burst,
                ..Config::lan()
            });
            let mut pace = Pace::new(cx.now);
            let mut next = pace.free_round(&cx);
            let mut rounds = 0;
            for _ in 0..10_000 {
                cx.now = cx.now + Duration::from_millis(1);
                if pace.try_immediate(&cx) {
                    next = cx.now;
                }
                if next <= cx.now {
                    next = pace.next(cx.params.gossip_interval, &cx);
                    rounds += 1;
                }
            }
            // Ten seconds have fifty intervals.
            assert!((50..=50 + saved).contains(&rounds), "{burst}: {rounds}");
        }
    }
}
