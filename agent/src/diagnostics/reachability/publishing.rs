//! When a member publishes its symptoms. Reads no clock, and performs no I/O.
//!
//! Each write goes to all members. A symptom can last for months, so the pause between writes doubles unless there is news.
//! While the node's budget for recovery is low, a link may be full, and a member only keeps its value from expiring.

use std::time::Duration;

use super::symptoms::{Pace, Symptoms};

/// The shortest and the longest pause between two writes, in probe intervals.
const SHORTEST_PAUSE: u32 = 10;
const LONGEST_PAUSE: u32 = 600;

/// How many pauses a value outlives. The next write may be late, and repair takes time.
const PAUSES_TO_LIVE: u32 = 6;

/// How many pauses a value is left alone while the budget is low.
const PAUSES_IF_SHORT: u32 = PAUSES_TO_LIVE / 2;

/// By what factor the severity has to change in order to be news.
const NEWS_FACTOR: f64 = 1.5;

/// What a member does with its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Publication {
    /// Writes the symptoms, with this time to live.
    Write(Symptoms, Duration),
    Remove,
}

/// Times count from any fixed instant.
#[derive(Debug)]
pub(crate) struct Publisher {
    pace: Pace,
    /// What the key holds, and when it was last written.
    published: Option<Symptoms>,
    written: Option<Duration>,
    /// The probe intervals until the next write without news.
    pause: u32,
}

impl Publisher {
    pub(crate) const fn new(pace: Pace) -> Self {
        Self {
            pace,
            published: None,
            written: None,
            pause: SHORTEST_PAUSE,
        }
    }

    /// Takes the symptoms that are worth publishing now, if any, and returns what to do.
    pub(crate) fn update(
        &mut self,
        own: Option<Symptoms>,
        is_short_of_budget: bool,
        now: Duration,
    ) -> Option<Publication> {
        let has_passed = |probes| {
            self.written
                .is_none_or(|at| now - at >= self.pace.interval * probes)
        };
        // A member that loses packets is always short of budget, so it cannot wait for ever.
        if is_short_of_budget && !has_passed(PAUSES_IF_SHORT * self.pause) {
            return None;
        }
        let Some(own) = own else {
            return self.published.take().map(|_| Publication::Remove);
        };
        // A symptom that comes and goes at a threshold is no news either.
        let is_news = self.published.is_some_and(|old| self.differ(&old, &own));
        if !has_passed(if is_news { SHORTEST_PAUSE } else { self.pause }) {
            return None;
        }
        self.pause = match has_passed((PAUSES_IF_SHORT + 1) * self.pause) {
            true => SHORTEST_PAUSE,
            false => LONGEST_PAUSE.min(2 * self.pause),
        };
        (self.published, self.written) = (Some(own), Some(now));
        Some(Publication::Write(
            own,
            self.pace.interval * self.pause * PAUSES_TO_LIVE,
        ))
    }

    fn differ(&self, one: &Symptoms, other: &Symptoms) -> bool {
        let kinds = |it: &Symptoms| [it.missed, it.round_trip_ms, it.stall_ms].map(|it| it > 0);
        let ratio = one.severity(self.pace) / other.severity(self.pace);
        kinds(one) != kinds(other) || !(1.0 / NEWS_FACTOR..=NEWS_FACTOR).contains(&ratio)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a member writes, if its stalls have this length at each second.
    fn writes(stall_ms: impl Fn(u64) -> u32) -> Vec<u64> {
        writes_with(false, stall_ms)
    }

    fn writes_with(is_short_of_budget: bool, stall_ms: impl Fn(u64) -> u32) -> Vec<u64> {
        let mut publisher = Publisher::new(Pace {
            interval: Duration::from_secs(1),
            timeout: Duration::from_millis(500),
        });
        let is_written = |&second: &u64| {
            let own = Symptoms {
                stall_ms: stall_ms(second),
                ..Symptoms::default()
            };
            let own = Some(own).filter(|own| own.stall_ms > 0);
            let done = publisher.update(own, is_short_of_budget, Duration::from_secs(second));
            matches!(done, Some(Publication::Write(..)))
        };
        (0..2_000).filter(is_written).collect()
    }

    #[test]
    fn a_lasting_symptom_is_written_ever_more_rarely_even_if_it_comes_and_goes() {
        let lasting = [0, 10, 30, 70, 150, 310, 630, 1_230, 1_830];
        assert_eq!(writes(|_| 300), lasting);
        assert_eq!(writes(|second| 300 * u32::from(second % 2 == 0)), lasting);
    }

    #[test]
    fn a_member_that_is_short_of_budget_only_renews_its_value_before_that_expires() {
        let changing = |second| [0, 300, 900][second as usize % 3];
        assert_eq!(
            writes_with(true, changing),
            [1, 31, 91, 211, 451, 931, 1_891]
        );
    }

    #[test]
    fn a_symptom_that_gets_much_worse_is_written_at_once() {
        assert!(writes(|second| if second < 1_000 { 300 } else { 900 }).contains(&1_000));
    }
}
