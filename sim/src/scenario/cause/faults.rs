//! The faults that are closest to a failure, by their times and their nodes.

use std::cmp::Reverse;
use std::time::Duration;

use crate::check::settling_time;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::report::{ALSO_VIOLATED, Report};
use crate::scenario::shrink::failed_after;

/// The most suspects.
const SUSPECTS: usize = 5;

/// The probe intervals after its start for which a brief fault can still show.
const AFTERMATH: u32 = 5;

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
        prefer(&mut suspects, |nth| !self.is_negligible(&self.faults[nth]));
        prefer(&mut suspects, |nth| self.faults[nth].delays_convergence());
        prefer(&mut suspects, |nth| place_of_node(nth).is_some());
        suspects.sort_by_cached_key(|&nth| (place_of_node(nth), Reverse(self.faults[nth].at)));
        suspects.truncate(SUSPECTS);
        suspects.sort_by_key(|&nth| (self.faults[nth].at, nth));
        suspects
    }

    /// Returns `true` if another failure names the node that a failure is about, or is about one with the same
    /// faults. Which of many crashed nodes is noticed last changes with any harmless fault.
    pub(super) fn has_like_subject(&self, failed: &Report, other: &Report) -> bool {
        let Some(subject) = self.named_nodes(failed).first().copied() else {
            return true;
        };
        let named = self.named_nodes(other);
        let probe = self
            .params()
            .map_or(Duration::ZERO, |params| params.probe_interval);
        // A brief fault that is long over makes no node differ from the others.
        let may_matter = |fault: &Fault| {
            let is_brief = fault.lasts.is_some_and(|lasts| lasts.0 < probe);
            let is_past = is_brief && fault.at.0 + AFTERMATH * probe < failed_after(failed);
            !is_past && fault.delays_convergence() && !self.is_negligible(fault)
        };
        let has_same_faults = |node: &usize| {
            let faults = self.begun_faults(failed).into_iter();
            faults
                .filter(|&nth| may_matter(&self.faults[nth]))
                .all(|nth| {
                    let touched = self.faults[nth].touched(self.cluster.nodes, failed.seed);
                    touched.contains(node) == touched.contains(&subject)
                })
        };
        named.contains(&subject) || named.first().is_some_and(has_same_faults)
    }

    pub(super) fn begun_faults(&self, failed: &Report) -> Vec<usize> {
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
