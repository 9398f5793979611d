//! Counts the failed members whose place a newcomer has taken.
//!
//! Hosts are often replaced without leaving. If they all counted as missing, a healthy cluster would become a minority
//! of its own past.

use serde::{Deserialize, Serialize};

use super::Members;
use super::table::record::State;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Replacements {
    /// The failed members that have been replaced.
    replaced: usize,
    /// The members that have left while others were missing. A restart or a roll-out fills their places first.
    vacancies: usize,
}

impl Members {
    /// Returns how many of the failed members have been replaced.
    pub(crate) fn replaced(&self) -> usize {
        self.replacements
            .replaced
            .min(self.table.count(State::Dead))
    }

    /// Notes that a member has changed its state. It is unknown `before` it joins, and `after` it is reaped.
    pub(super) fn count_replacement(&mut self, before: Option<State>, after: Option<State>) {
        let dead = self.table.count(State::Dead);
        let Replacements {
            replaced,
            vacancies,
        } = &mut self.replacements;
        match (before, after) {
            (None | Some(State::Left), Some(State::Alive)) if *vacancies > 0 => *vacancies -= 1,
            (None | Some(State::Left), Some(State::Alive)) => *replaced += 1,
            (Some(State::Alive | State::Suspect), Some(State::Left)) => *vacancies += 1,
            // The oldest failures are reaped first, and are the first to have been replaced.
            (Some(State::Dead), None) => *replaced = replaced.saturating_sub(1),
            _ => {}
        }
        if *replaced >= dead {
            (*replaced, *vacancies) = (dead, 0);
        }
    }
}
