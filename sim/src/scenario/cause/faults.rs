//! The faults behind a failure that has no chain of messages.

use std::cmp::Reverse;
use std::time::Duration;

use crate::check::settling_time;
use crate::scenario::format::model::Model;
use crate::scenario::report::{ALSO_VIOLATED, Report};
use crate::scenario::shrink::{failed_after, failure_kind};

/// The most suspects.
const SUSPECTS: usize = 5;

/// The most runs that look for the causes of one failure, and their most queue entries together.
const MAX_RUNS: usize = 40;
const MAX_OCCURRENCES: u64 = 20_000_000;

impl Model {
    /// Returns the indices of up to five faults that may have caused a failure, without running anything.
    ///
    /// It prefers faults whose effects had not settled, then those that can change a view, and then those
    /// that touched a node which the failure names.
    #[must_use]
    pub fn suspects(&self, failed: &Report) -> Vec<usize> {
        let count = self.cluster.nodes;
        let params = self.params().ok();
        let settling = params.and_then(|params| settling_time(&params, count));
        let settled = failed_after(failed).saturating_sub(settling.unwrap_or(Duration::MAX));
        let named = self.named_nodes(failed);
        let place_of_node = |nth: usize| {
            let touched = self.faults[nth].touched(count, failed.seed);
            named.iter().position(|node| touched.contains(node))
        };
        let mut suspects = self.begun_faults(failed);
        prefer(&mut suspects, |nth| {
            self.faults[nth].end(count).is_none_or(|end| end >= settled)
        });
        prefer(&mut suspects, |nth| self.faults[nth].delays_convergence());
        prefer(&mut suspects, |nth| place_of_node(nth).is_some());
        suspects.sort_by_cached_key(|&nth| (place_of_node(nth), Reverse(self.faults[nth].at)));
        suspects.truncate(SUSPECTS);
        suspects.sort_by_key(|&nth| (self.faults[nth].at, nth));
        suspects
    }

    /// Returns the indices of the faults that a failure needs: its seed still fails in the same way with only
    /// these, but did not when one of them was left out.
    ///
    /// It repeats the run up to 40 times. Returns `None` if that is too few or too much work, and once `goes_on`
    /// returns `false`.
    pub fn causes(&self, failed: &Report, goes_on: &mut dyn FnMut() -> bool) -> Option<Vec<usize>> {
        let at = failed_after(failed);
        let share = ((failed.began_at + at.as_secs_f64()) / failed.simulated).min(1.0);
        let cost = (failed.occurrences as f64 * share) as u64;
        let mut runs = (MAX_OCCURRENCES / cost.max(1)).min(MAX_RUNS as u64);
        let mut fails_with = |faults: &[usize]| {
            let mut model = self.ending_after(at);
            model.faults = Vec::from_iter(faults.iter().map(|&nth| self.faults[nth].clone()));
            if model.validate().is_err() {
                return Some(false);
            }
            runs = runs.checked_sub(1)?;
            let report = model.rerun(failed, model.world(failed.seed, Vec::new()), goes_on)?;
            Some(
                failure_kind(&report) == failure_kind(failed)
                    && self.has_like_subject(failed, &report),
            )
        };

        let mut needed = self.begun_faults(failed);
        let mut suspects = self.suspects(failed);
        suspects.sort_unstable();
        if suspects.len() < needed.len() && fails_with(&suspects)? {
            needed = suspects;
        } else if needed.is_empty() || !fails_with(&needed)? {
            return None;
        }
        let mut size = needed.len();
        loop {
            size = size.div_ceil(2);
            let mut start = 0;
            while start < needed.len() {
                let mut fewer = needed.clone();
                fewer.drain(start..needed.len().min(start + size));
                if fails_with(&fewer)? {
                    needed = fewer;
                } else {
                    start += size;
                }
            }
            if size <= 1 {
                return Some(needed);
            }
        }
    }

    /// Returns `true` if another failure names the node that a failure is about, or is about one with the same
    /// faults. Which of many crashed nodes is noticed last changes with any harmless fault.
    fn has_like_subject(&self, failed: &Report, other: &Report) -> bool {
        let Some(subject) = self.named_nodes(failed).first().copied() else {
            return true;
        };
        let named = self.named_nodes(other);
        let has_same_faults = |node: &usize| {
            self.begun_faults(failed).into_iter().all(|nth| {
                let touched = self.faults[nth].touched(self.cluster.nodes, failed.seed);
                touched.contains(node) == touched.contains(&subject)
            })
        };
        named.contains(&subject) || named.first().is_some_and(has_same_faults)
    }

    fn begun_faults(&self, failed: &Report) -> Vec<usize> {
        let wrong = failed.failure.as_ref().filter(|_| self.has_begun(failed));
        let has_begun = |nth: &usize| {
            let at = failed.began_at + self.faults[*nth].at.0.as_secs_f64();
            wrong.is_some_and(|wrong| at <= wrong.at)
        };
        (0..self.faults.len()).filter(has_begun).collect()
    }

    /// Returns the nodes that the earliest violation names, by name or as in `node 7`, in the order of its text.
    fn named_nodes(&self, failed: &Report) -> Vec<usize> {
        let names = self.names();
        let found = failed.failure.as_ref().map_or("", |wrong| &wrong.found);
        let found = found.split(ALSO_VIOLATED).next().unwrap_or(found);
        let words = found.split([' ', ',', ';', ':', '(', ')', '"']);
        let words = words.map(|word| word.trim_end_matches('.'));
        let previous = std::iter::once("").chain(words.clone());
        let nodes = previous.zip(words).filter_map(|(previous, word)| {
            let index = word.parse().ok().filter(|_| previous.starts_with("node"));
            index.or_else(|| names.iter().position(|name| name == word))
        });
        nodes.collect()
    }
}

/// Keeps the faults that have a property, unless none has it.
fn prefer(faults: &mut Vec<usize>, has: impl Fn(usize) -> bool) {
    if faults.iter().any(|&nth| has(nth)) {
        faults.retain(|&nth| has(nth));
    }
}
