//! How soon a round of gossip follows another.
//!
//! News is passed on at once, and again after pauses that triple, up to the gossip interval (Trickle,
//! RFC 6206, in spirit). So it travels at the speed of the network, and the later copies reach those
//! who heard nothing for a moment.
//!
//! Rounds cost: one in each interval is free, and so many are saved up while there is nothing to tell.
//! Who has spent them sends once an interval, so that packets are full when there is much to tell.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::time::{Instant, nanos};

/// The pause after the first round.
const FIRST_PAUSE: Duration = Duration::from_millis(4);

/// When rounds of gossip go out.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Pace {
    /// Rounds that are free go out at multiples of the interval from here, so that nodes do not fall
    /// into step.
    phase: Instant,
    /// The pause after the next round.
    pause: Duration,
    /// Until when the rounds so far would have taken, one in each interval.
    spent: Instant,
}

impl Pace {
    pub(super) const fn new(phase: Instant) -> Self {
        Self {
            phase,
            pause: FIRST_PAUSE,
            spent: Instant::ZERO,
        }
    }

    /// There is something new. True if a round may go out for it at once.
    #[inline]
    pub(super) fn hurry(&mut self, cx: &Cx) -> bool {
        let may = self.affords(cx.now, cx);
        if may {
            self.pause = FIRST_PAUSE;
        }
        may
    }

    /// A round goes out now, and takes so much of the time that was saved up: when the next one does.
    pub(super) fn next(&mut self, cost: Duration, cx: &Cx) -> Instant {
        let interval = cx.params.gossip_interval;
        self.spent = self.spent.max(cx.now) + cost;
        let at = cx.now + self.pause;
        self.pause = (self.pause * 3).min(interval);
        match self.affords(at, cx) {
            true => at,
            false => self.free_round(cx),
        }
    }

    /// The next round that costs nothing.
    pub(super) fn free_round(&self, cx: &Cx) -> Instant {
        let interval = nanos(cx.params.gossip_interval);
        let since = nanos(cx.now.since(self.phase));
        let rounds = match cx.now < self.phase {
            true => 0,
            false => since / interval + 1,
        };
        self.phase + Duration::from_nanos(rounds.saturating_mul(interval))
    }

    /// Whether so many rounds are saved up that one more may go out.
    #[inline]
    fn affords(&self, at: Instant, cx: &Cx) -> bool {
        let Some(more) = cx.params.gossip_burst.checked_sub(1) else {
            return false;
        };
        self.spent <= at + cx.params.gossip_interval * u32::from(more)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;

    #[test]
    fn news_goes_out_at_once_and_again_after_pauses_that_grow_up_to_the_interval() {
        let mut cx = Cx::alone(Config::lan());
        let mut pace = Pace::new(cx.now);
        assert!(pace.hurry(&cx));
        let mut pauses = Vec::new();
        for _ in 0..7 {
            let next = pace.next(cx.params.gossip_interval, &cx);
            pauses.push(next.since(cx.now).as_millis());
            cx.now = next;
        }
        assert_eq!(pauses, [4, 12, 36, 108, 200, 200, 200]);
    }

    #[test]
    fn with_news_all_the_time_rounds_come_once_an_interval() {
        for (burst, saved) in [(0, 0), (1, 1), (6, 6)] {
            let mut cx = Cx::alone(Config {
                gossip_burst: burst,
                ..Config::lan()
            });
            let mut pace = Pace::new(cx.now);
            let (mut next, mut rounds) = (pace.free_round(&cx), 0);
            for _ in 0..10_000 {
                cx.now = cx.now + Duration::from_millis(1);
                if pace.hurry(&cx) {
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
