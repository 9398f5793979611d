//! The verdict on a run. Each expectation has its own, and the earliest violation is the failure of the run.

use serf_core::Instant;

use super::evidence::Evidence;
use super::presence::require_presence;
use crate::check::{Finding, Violation};
use crate::scenario::format::model::Model;
use crate::scenario::report::{ALSO_VIOLATED, EXCUSES, Report, VERDICTS, Wrong};
use crate::{Failure, World};

/// The key of the standard checks among the verdicts.
pub(super) const CHECKS: &str = "checks";

/// The counter among the verdicts that is set if the run went on to its end.
pub(super) const COMPLETE: &str = "runs that went on to their end";

/// How an undecided expectation begins, if the run ended too early and if it had nothing to judge.
const OPEN: &str = "the run decides whether ";
const UNTESTED: &str = "there are ";

/// How the phases of a run have ended.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Ending {
    /// The violation of `converged_within`.
    pub(in crate::scenario) unconverged: Option<Failure>,
    /// The violation that has ended the run.
    pub(in crate::scenario) fatal: Option<Failure>,
    /// Whether the run has left out its rest, because that could decide nothing more.
    pub(in crate::scenario) is_cut_short: bool,
}

impl Model {
    /// Returns when a run that is still going on first violated an expectation.
    pub(in crate::scenario) fn violated_at(&self, world: &World) -> Option<Instant> {
        let all = self.evidence(world, &mut Report::default());
        let violations = all.into_iter().filter_map(|one| one.account.violation);
        violations.map(|violation| violation.at).min()
    }

    /// Judges a run, and sets the failure and the verdicts in its report.
    pub(in crate::scenario) fn conclude(&self, world: &World, report: &mut Report, ending: Ending) {
        let symptom = world.symptom();
        let has_failed = ending.fatal.is_some() || ending.unconverged.is_some();
        let is_complete = ending.fatal.is_none() && !ending.is_cut_short && !report.stopped;
        let mut all = self.evidence(world, report);
        for (what, count) in world.excuse_counts() {
            report.set(EXCUSES, &what, count);
        }
        let is_violated = all.iter().any(|one| one.account.violation.is_some());
        if report.stopped && !has_failed && !is_violated {
            return;
        }
        all.extend(self.convergence_evidence(world, report, ending.unconverged, is_complete));
        if is_complete {
            all.extend(self.side_evidence(world));
            all.extend(self.final_evidence(world, report));
            require_presence(world, &mut all);
        }
        if let Some(Failure {
            at,
            expected,
            found,
            ..
        }) = ending.fatal
        {
            // If the failed check implements one of the expectations, its failure belongs to that expectation.
            let own = all
                .iter()
                .position(|evidence| evidence.expected == expected);
            let mut evidence = own.map_or_else(
                || Evidence::new(CHECKS, expected, ""),
                |nth| all.remove(nth),
            );
            evidence.account.add_unmet(at, at, found, symptom);
            all.insert(0, evidence);
        }

        for Evidence { key, account, .. } in &all {
            match account.finding() {
                Finding::Violated => report.set(VERDICTS, &format!("{key} violated"), 1),
                Finding::Open(_) | Finding::Untested if is_complete => {
                    report.set(VERDICTS, &format!("{key} undecided"), 1);
                }
                _ => {}
            }
        }
        let failure =
            violations(world, &all).or_else(|| all.iter().find_map(|one| undecided(world, one)));
        if let Some(mut failure) = failure {
            if is_complete {
                report.set(VERDICTS, COMPLETE, 1);
            }
            failure.found = self.with_names(&failure.found);
            report.failure = Some(failure.into());
        }
    }
}

#[cfg(feature = "internal")]
impl Report {
    /// Fails a run for a reason outside its scenario, unless it has failed already. Its requirements keep their results.
    pub fn overrule(&mut self, wrong: Wrong) {
        if self.failure.is_none() {
            self.set(VERDICTS, COMPLETE, 1);
            self.failure = Some(wrong);
        }
    }
}

impl Wrong {
    /// Returns `true` if the run has violated nothing, but left an expectation undecided.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.expected.starts_with(OPEN) || self.is_untested()
    }

    /// Returns `true` if the run has violated nothing, but gave an expectation nothing to judge.
    pub(in crate::scenario) fn is_untested(&self) -> bool {
        self.expected.starts_with(UNTESTED)
    }
}

/// Returns the earliest violation, followed by the later ones.
fn violations(world: &World, all: &[Evidence]) -> Option<Failure> {
    let violations = all
        .iter()
        .filter_map(|one| Some((&one.expected, one.account.violation.as_ref()?)));
    let mut violations = Vec::from_iter(violations);
    violations.sort_by_key(|(_, violation)| violation.at);
    let ((expected, first), later) = violations.split_first()?;
    let mut found = first.found.clone();
    for (
        expected,
        Violation {
            at, found: more, ..
        },
    ) in later
    {
        let at = at.as_nanos() as f64 / 1e9;
        found += &format!("{ALSO_VIOLATED}, at {at:.3} s: {expected}: {more}");
    }
    world.set_symptom(first.symptom);
    Some(Failure {
        at: first.at,
        ..world.failure(expected, found)
    })
}

/// Describes an expectation that the run has not decided. That differs from a violation, so that shrinking
/// does not turn one into the other.
fn undecided(world: &World, evidence: &Evidence) -> Option<Failure> {
    let Evidence {
        expected,
        subjects,
        why_untested,
        account,
        ..
    } = evidence;
    match account.finding() {
        Finding::Met | Finding::Violated => None,
        Finding::Open(open) => Some(world.failure(
            &format!("{OPEN}{expected}"),
            format!("undecided, because the run ended first: {open}. Raise `lasts`"),
        )),
        Finding::Untested => {
            let usual = "none could be judged, so the expectation is undecided: it needs healthy, connected \
                         nodes, and a deadline before the end of the run";
            let found = why_untested.as_deref().unwrap_or(usual);
            Some(world.failure(&format!("{UNTESTED}{subjects}"), found.to_owned()))
        }
    }
}
