//! Collects the evidence for expectations that are judged case by case, such as for each event or crash.
//!
//! An expectation is met, violated or undecided, and only the first passes.

use serf_core::{KeyReport, Outcome};

use super::detection::Detection;
use super::marked::Marked;
use super::obligations::{Deadline, Obligations};
use crate::check::{
    Account, Check, Delivery, Finding, Freshness, Observation, Operation, Verdict, What, describe,
};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::report::{Report, quantile};
use crate::world::Symptom;
use crate::{Failure, World};

/// An expectation, and what a run has shown about it.
pub(super) struct Evidence {
    expected: String,
    /// What its obligations are about.
    subjects: &'static str,
    account: Account,
}

/// Returns the account that a check keeps. Without the check, nothing has been shown.
fn kept_by<T: Check>(world: &World, account: impl Fn(&T) -> Account) -> Account {
    world.find_check().map(account).unwrap_or_default()
}

impl Model {
    pub(super) fn evidence(&self, world: &World, report: &Report) -> Vec<Evidence> {
        let expect = &self.expect;
        let mut all = Vec::new();
        let mut add = |expected, subjects, account| {
            all.push(Evidence {
                expected,
                subjects,
                account,
            })
        };
        let count = |what| report.tally(what).unwrap_or(0);
        let obligations = world.find_check::<Obligations>();
        // In a lenient scenario the standard checks hold these deadlines, and end the run at a violation.
        let account = |deadline: Option<&Deadline>, tally| match deadline {
            Some(deadline) => deadline.closed(world.now()).account,
            None => Account {
                met: count(tally),
                ..Account::default()
            },
        };
        if let Some(most) = expect.taken_for_failed {
            add(
                format!("at most {most} running nodes are taken for failed"),
                "running nodes",
                kept_by(world, Marked::account),
            );
        }
        if expect.keys_done_by_all {
            add(
                "key operations are done by all members".to_owned(),
                "key operations",
                kept_by(world, |check: &KeyOperations| check.account(world)),
            );
        }
        if let Some(bound) = expect.caught_up_within {
            add(
                format!("returning nodes catch up on events within {bound}"),
                "returning nodes that receive the events that they missed",
                kept_by(world, |check: &Delivery| check.catch_up_account(world)),
            );
        }
        if expect.delivered_to_all_within.is_some() {
            let events = obligations.and_then(|all| all.events.as_ref());
            add(
                Standard::Delivery.name().to_owned(),
                "user events that must reach all nodes",
                account(events, "events held to the deadline"),
            );
        }
        if expect.answered_by_all_within.is_some() {
            let queries = obligations.and_then(|all| all.queries.as_ref());
            add(
                Standard::Queries.name().to_owned(),
                "queries that all nodes must answer",
                account(queries, "queries judged"),
            );
        }
        if let Some(bound) = expect.detected_within {
            let mut account = kept_by(world, |check: &Detection| check.account(world));
            account.met = count("crashes noticed");
            let slowest =
                quantile(&report.noticed_last, 1.0).filter(|time| *time > bound.0.as_secs_f64());
            if let Some((violation, slowest)) = account.violation.as_mut().zip(slowest) {
                violation.found += &format!("; the slowest detection took {slowest:.3} s");
            }
            add(
                format!("crashes are noticed within {bound}"),
                "detected crashes",
                account,
            );
        }
        if let Some(bound) = expect.state_visible_within {
            add(
                format!("key-value writes are visible at all nodes within {bound}"),
                "key-value writes",
                kept_by(world, |check: &Freshness| check.account(world)),
            );
        }
        all
    }

    /// Returns the failure that ended a run, unless an event or a query had missed its deadline before.
    pub(in crate::scenario) fn first_failure(
        &self,
        world: &World,
        report: &Report,
        last: Failure,
    ) -> Failure {
        let mut evidence = self.evidence(world, report);
        evidence.retain(|one| {
            one.account.violation.as_ref().is_some_and(|violation| {
                violation.at < last.at
                    && matches!(
                        violation.symptom,
                        Some(Symptom::Event { .. } | Symptom::Response { .. })
                    )
            })
        });
        first_violation(world, &evidence).unwrap_or(last)
    }

    /// Fails unless every expectation was decided. These failures differ from a violation, so that shrinking
    /// does not turn one into the other.
    pub(super) fn require_evidence(
        &self,
        world: &World,
        evidence: &[Evidence],
    ) -> Result<(), Failure> {
        evidence.iter().try_for_each(|Evidence { expected, subjects, account }| match account.finding() {
            Finding::Met => Ok(()),
            Finding::Violated(violation) => Err(world.failure(expected, violation.found.clone())),
            Finding::Open(open) => Err(world.failure(
                &format!("the run decides whether {expected}"),
                format!("undecided, because the run ended first: {open}. Raise `lasts`"),
            )),
            Finding::Untested => Err(world.failure(
                &format!("there are {subjects}"),
                "none could be judged, so the expectation is undecided: it needs healthy, connected \
                     nodes, and a deadline before the end of the run".to_owned(),
            )),
        })
    }
}

/// Returns the earliest violation.
pub(super) fn first_violation(world: &World, evidence: &[Evidence]) -> Option<Failure> {
    let violations = evidence
        .iter()
        .filter_map(|one| Some((&one.expected, one.account.violation.as_ref()?)));
    let (expected, violation) = violations.min_by_key(|(_, violation)| violation.at)?;
    world.set_symptom(violation.symptom);
    Some(Failure {
        at: violation.at,
        ..world.failure(expected, violation.found.clone())
    })
}

/// Counts the key operations that have begun, so that one without an outcome is noticed.
#[derive(Debug, Default)]
pub(super) struct KeyOperations {
    begun: u64,
}

impl KeyOperations {
    fn account(&self, world: &World) -> Account {
        let mut account = Account::default();
        for (node, host) in world.hosts.iter().enumerate() {
            for (_, outcome) in &host.outcomes {
                match outcome {
                    Outcome::Keys(report) if report.is_complete() => account.met += 1,
                    Outcome::Keys(report) => {
                        let found =
                            format!("{} began one: {}", world.name(node), incomplete(report));
                        account.add_unmet(world.now(), world.now(), found, None);
                    }
                    _ => {}
                }
            }
        }
        if account.met < self.begun {
            account.open = Some(format!("{} of {} have completed", account.met, self.begun));
        }
        account
    }
}

impl Check for KeyOperations {
    describe!("key operations end", OPERATIONS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        use Operation::{InstallKey, ListKeys, RemoveKey, UseKey};
        self.begun += u64::from(matches!(
            seen.what,
            What::Done(InstallKey | UseKey | RemoveKey | ListKeys)
        ));
        Ok(())
    }
}

/// Describes why a key operation is incomplete.
fn incomplete(report: &KeyReport) -> String {
    let errors = report.failed.iter();
    let errors = errors.map(|(name, error)| format!("{name} ({error})"));
    format!(
        "{} of {} members answered; it failed at {}; silent: {}",
        report.responses,
        report.expected,
        listed(errors),
        listed(report.silent.iter())
    )
}

/// Names the first few items.
pub(in crate::scenario) fn listed(mut items: impl Iterator<Item: ToString>) -> String {
    let named = Vec::from_iter(items.by_ref().take(5).map(|it| it.to_string()));
    match items.count() {
        _ if named.is_empty() => "none".to_owned(),
        0 => named.join(", "),
        more => format!("{}, and {more} more", named.join(", ")),
    }
}
