//! The recent states of a network, and the gaps in which they had some fault.

use std::collections::VecDeque;
use std::time::Duration;

use serf_core::Instant;

use crate::hosts::Gap;

/// States with their starts, oldest first. `None` is a state in which no two nodes have the fault.
#[derive(Debug, Clone)]
pub(crate) struct History<S> {
    states: VecDeque<(Instant, Option<S>)>,
    /// How far back it reaches at least.
    horizon: Duration,
}

impl<S> History<S> {
    pub(crate) const fn new(horizon: Duration) -> Self {
        Self {
            states: VecDeque::new(),
            horizon,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// Records the state that has held since `at`.
    pub(crate) fn record(&mut self, at: Instant, state: Option<S>) {
        // A state that has lasted no time interrupts no gap.
        if self.states.back().is_some_and(|(since, _)| *since == at) {
            self.states.pop_back();
        }
        if state.is_some() || !matches!(self.states.back(), Some((_, None))) {
            self.states.push_back((at, state));
        }
        while self
            .states
            .get(1)
            .is_some_and(|(next, _)| *next + self.horizon < at)
        {
            self.states.pop_front();
        }
    }

    /// Returns the gaps in which `has_fault` held, and which have ended after `since` or still last. The newest
    /// comes first.
    pub(crate) fn gaps(
        &self,
        since: Instant,
        now: Instant,
        has_fault: impl Fn(&S) -> bool,
    ) -> impl Iterator<Item = Gap> {
        let mut states = self.states.iter().rev();
        let mut end = now;
        std::iter::from_fn(move || {
            let mut gap: Option<Gap> = None;
            while gap.is_some() || end > since {
                let Some((from, state)) = states.next() else {
                    break;
                };
                let (from, until) = (*from, std::mem::replace(&mut end, *from));
                if state.as_ref().is_some_and(&has_fault) {
                    gap.get_or_insert(Gap { from, until }).from = from;
                } else if gap.is_some() {
                    break;
                }
            }
            gap
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_states_with_a_fault_are_one_gap() {
        let at = Instant::from_millis;
        let mut history = History::new(Duration::from_secs(1));
        for (millis, state) in [
            (10, Some(true)),
            (20, Some(true)),
            (30, Some(false)),
            (40, Some(true)),
            (50, None),
            (50, Some(true)),
        ] {
            history.record(at(millis), state);
        }
        let gaps = |since| {
            let gaps = history.gaps(at(since), at(60), |&is_cut| is_cut);
            Vec::from_iter(gaps.map(|gap| (gap.from, gap.until)))
        };
        assert_eq!(gaps(29), [(at(40), at(60)), (at(10), at(30))]);
        assert_eq!(gaps(30), [(at(40), at(60))]);
    }
}
