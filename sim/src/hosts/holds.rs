//! Measures for how long faults have kept the inputs of a host waiting.

use std::time::Duration;

use serf_core::Instant;

/// An uninterrupted period in which a node read nothing promptly, or two nodes had no path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) from: Instant,
    /// For one that still lasts, this is the present.
    pub(crate) until: Instant,
}

impl Gap {
    pub(crate) fn length(self) -> Duration {
        self.until.since(self.from)
    }
}

/// The periods in which a host was paused, blocked, or busy because of a slow processor.
///
/// No input waits for longer than one of them, so their lengths do not add up.
#[derive(Debug, Clone, Default)]
pub(crate) struct Holds {
    /// Its end may lie in the future.
    latest: Gap,
    /// Oldest first. A brief one is left out if a later one is as long, and so stands for it.
    earlier: Vec<Gap>,
}

impl Holds {
    /// Records that inputs wait from `now` on, at least `until` then. A hold of the length `outage` is always remembered.
    pub(crate) fn hold(&mut self, now: Instant, until: Instant, outage: Duration) {
        if self.latest.until < now {
            let ended = self.latest;
            let is_covered =
                |gap: &mut Gap| gap.length() <= ended.length() && gap.length() < outage;
            while self.earlier.pop_if(is_covered).is_some() {}
            self.earlier.push(ended);
            self.latest.from = now;
        }
        self.latest.until = self.latest.until.max(until);
    }

    /// Ends the present hold, if there is one.
    pub(crate) fn release(&mut self, now: Instant) {
        self.latest.until = self.latest.until.min(now);
    }

    /// Returns for how long the present hold has lasted. There must be one.
    pub(crate) fn held_for(&self, now: Instant) -> Duration {
        now.since(self.latest.from)
    }

    /// Returns the holds that have ended after `since` or still last, newest first.
    pub(crate) fn after(&self, since: Instant, now: Instant) -> impl Iterator<Item = Gap> {
        let latest = Gap {
            until: self.latest.until.min(now),
            ..self.latest
        };
        let all = std::iter::once(latest).chain(self.earlier.iter().rev().copied());
        all.take_while(move |gap| gap.until > since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_holds_are_one_and_repeated_ones_do_not_add_up() {
        let at = Instant::from_millis;
        let outage = Duration::from_secs(1);
        let mut holds = Holds::default();
        holds.hold(at(10), at(20), outage);
        holds.hold(at(20), at(40), outage);
        for from in (50..5_000).step_by(2) {
            holds.hold(at(from), Instant::FAR_FUTURE, outage);
            holds.release(at(from + 1));
        }
        let longest = |since| holds.after(at(since), at(5_000)).map(Gap::length).max();
        assert_eq!(longest(0), Some(Duration::from_millis(30)));
        assert_eq!(longest(40), Some(Duration::from_millis(1)));
        assert_eq!(longest(4_999), None);
        assert_eq!(holds.earlier.len(), 2);
    }
}
