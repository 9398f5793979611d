//! The features and operations that a sweep has exercised.
//!
//! | Operation | Counts as judged when |
//! |---|---|
//! | event | every node that stayed up has delivered it or reported it as missed |
//! | query | it has ended, and each addressed member has answered or is named as silent |
//! | write | the copies of healthy nodes were compared after the settling time |
//!
//! The rest are operations whose node stopped, or that the guarantees exclude, such as keys on the
//! memberlist wire format. Their order and uniqueness are still checked.

use std::collections::BTreeMap;

use serde::Serialize;
use serf_sim::FaultCounts;
use serf_sim::scenario::Report;
use serf_sim::scenario::model::EXCUSES;

/// For each kind of operation: the counters of those that were judged, and those that add up to all.
const OPERATIONS: [(&str, &[&str], &[&str]); 3] = [
    (
        "events",
        &["events judged"],
        &["events judged", "events not judged"],
    ),
    ("queries", &["query outcomes judged"], &["queries sent"]),
    ("writes", &["writes judged for convergence"], &["writes"]),
];

/// Derived from the counters of a sweep.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Coverage {
    /// The kinds of operations that occurred.
    operations: BTreeMap<&'static str, Judged>,
    features_never_exercised: Vec<String>,
    faults_never_exercised: Vec<String>,
    /// The core's counters that no node raised. Only runs with `audit` record them.
    marks_never_reached: Vec<String>,
    /// By kind of obligation: the share that each excuse has released, from 0 to 1.
    excused: BTreeMap<String, BTreeMap<String, f64>>,
}

#[derive(Debug, Clone, Copy, Serialize)]
struct Judged {
    judged: u64,
    total: u64,
}

impl Coverage {
    /// Returns `None` for results of a version that did not record features.
    pub(crate) fn of(
        faults: &BTreeMap<String, u64>,
        checks: &BTreeMap<String, BTreeMap<String, u64>>,
    ) -> Option<Self> {
        let sum = |names: &[&str]| {
            let counters = checks.values().flatten();
            let named = counters.filter(|(name, _)| names.contains(&name.as_str()));
            named.map(|(_, count)| count).sum()
        };
        let operations = OPERATIONS.into_iter().map(|(name, judged, total)| {
            let judged = sum(judged);
            let total = sum(total);
            (name, Judged { judged, total })
        });
        let never = |tally: &BTreeMap<String, u64>| {
            let unused = tally.iter().filter(|(_, seeds)| **seeds == 0);
            unused.map(|(name, _)| name.clone()).collect()
        };
        let all_faults = FaultCounts::default();
        Some(Self {
            operations: operations.filter(|(_, it)| it.total > 0).collect(),
            features_never_exercised: never(checks.get(Report::FEATURES)?),
            marks_never_reached: checks.get(Report::MARKS).map(never).unwrap_or_default(),
            excused: checks.get(EXCUSES).map(shares).unwrap_or_default(),
            faults_never_exercised: all_faults
                .iter()
                .filter(|(name, _)| !faults.contains_key(*name))
                .map(|(name, _)| name.to_owned())
                .collect(),
        })
    }

    pub(crate) fn print(&self) {
        outln!("\ncoverage:");
        for (name, Judged { judged, total }) in &self.operations {
            // Rounded down, so that 100 % means all.
            let percent = (judged * 1_000 / total) as f64 / 10.0;
            outln!("  {name} judged: {percent:.1} % ({judged} of {total})");
        }
        for (kind, names) in [
            ("features", &self.features_never_exercised),
            ("faults", &self.faults_never_exercised),
        ] {
            if names.is_empty() {
                outln!("  all {kind} were exercised");
            } else {
                outln!("  {kind} never exercised: {}", names.join(", "));
            }
        }
        if !self.marks_never_reached.is_empty() {
            outln!(
                "  marks never reached: {}",
                self.marks_never_reached.join(", ")
            );
        }
        if !self.excused.is_empty() {
            outln!("\nobligations that were excused:");
        }
        for (kind, excuses) in &self.excused {
            for (excuse, share) in excuses {
                outln!("  {:>5.1} % of {kind}: {excuse}", share * 100.0);
            }
        }
    }
}

/// Turns the counts of [`EXCUSES`] into shares.
fn shares(counts: &BTreeMap<String, u64>) -> BTreeMap<String, BTreeMap<String, f64>> {
    let mut shares = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (name, &count) in counts {
        if let Some((kind, excuse)) = name.split_once(": ")
            && let Some(&total) = counts.get(kind)
        {
            let of_kind = shares.entry(kind.to_owned()).or_default();
            of_kind.insert(excuse.to_owned(), count as f64 / total as f64);
        }
    }
    shares
}
