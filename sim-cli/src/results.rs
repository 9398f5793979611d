//! The results of exploring many seeds, which can be merged across shards.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use serf_sim::scenario::{Report, TAIL, Wrong};

use crate::coverage::Coverage;
use crate::distribution::{Numbers, share};
use crate::run::print_checks;
use crate::stored::FORMAT;
use crate::table::{heading, number, table};

type Counts = BTreeMap<String, u64>;

/// The results of one or more shards.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Results {
    /// See [`FORMAT`](crate::stored::FORMAT).
    #[serde(default)]
    pub(crate) format: u64,
    /// The arguments that select the scenario, or empty for random scenarios.
    pub(crate) scenario: String,
    /// The shards that these results cover.
    #[serde(default)]
    pub(crate) parts: BTreeSet<Part>,
    /// The shards that were interrupted, or ran out of time before any seed finished. They count as
    /// failed.
    #[serde(default)]
    pub(crate) unfinished: BTreeSet<Part>,
    /// The number of seeds in those shards.
    pub(crate) wanted: u64,
    /// The seeds that ran.
    pub(crate) seeds: Vec<u64>,
    /// Simulated seconds times nodes. Rounded per seed, so that the sum does not depend on the
    /// order.
    pub(crate) node_seconds: u64,
    /// The seeds that failed.
    pub(crate) failures: Vec<Failed>,
    /// The total count of each fault.
    pub(crate) faults: BTreeMap<String, u64>,
    /// The counters of each check. They are summed, except that those named "most" keep the
    /// maximum.
    pub(crate) checks: BTreeMap<String, BTreeMap<String, u64>>,
    /// The distributions over all seeds. Absent in the first file format.
    #[serde(default)]
    pub(crate) numbers: Numbers,
    /// Derived from `faults` and `checks` by [`Results::sort`].
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) coverage: Option<Coverage>,
}

/// A shard: the seeds in `first..end` for which `seed % of == nth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) first: u64,
    pub(crate) end: u64,
    pub(crate) of: u64,
    pub(crate) nth: u64,
}

impl Part {
    pub(crate) fn holds(&self, seed: u64) -> bool {
        seed % self.of == self.nth
    }

    /// Returns the first shard of the same sweep, which identifies the sweep.
    fn sweep(&self) -> Self {
        Self { nth: 0, ..*self }
    }

    pub(crate) fn len(&self) -> u64 {
        let before = |end: u64| end / self.of + u64::from(end % self.of > self.nth);
        before(self.end) - before(self.first)
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (nth, of) = (self.nth, self.of);
        write!(f, "part {nth}/{of} of seeds {}..{}", self.first, self.end)
    }
}

/// A seed that failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failed {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) wrong: Wrong,
    pub(crate) trace: String,
    /// The command that reproduces it.
    pub(crate) repeat: String,
}

impl Results {
    pub(crate) fn of(scenario: &str, part: Part) -> Self {
        Self {
            format: FORMAT,
            scenario: scenario.to_owned(),
            parts: BTreeSet::from([part]),
            wanted: part.len(),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, report: Report, repeat: String) {
        self.seeds.push(report.seed);
        self.numbers.add(&report);
        self.node_seconds += (report.simulated * report.nodes as f64).round() as u64;
        self.add_counts(report.faults, report.checks);
        if let Some(wrong) = report.failure {
            self.failures.push(Failed {
                seed: report.seed,
                wrong,
                trace: report.trace,
                repeat,
            });
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.parts.extend(other.parts);
        self.unfinished.extend(other.unfinished);
        self.wanted += other.wanted;
        self.seeds.extend(other.seeds);
        self.node_seconds += other.node_seconds;
        self.failures.extend(other.failures);
        self.numbers.merge(other.numbers);
        self.add_counts(other.faults, other.checks);
    }

    fn add_counts(&mut self, faults: Counts, checks: BTreeMap<String, Counts>) {
        add_tally(&mut self.faults, faults);
        for (check, tally) in checks {
            add_tally(self.checks.entry(check).or_default(), tally);
        }
    }

    /// Returns up to eight missing shards of each sweep.
    pub(crate) fn missing(&self) -> Vec<Part> {
        let begun: BTreeSet<Part> = self.parts.iter().map(Part::sweep).collect();
        let missing = begun.into_iter().flat_map(|sweep| {
            let parts = (0..sweep.of).map(move |nth| Part { nth, ..sweep });
            parts.filter(|part| !self.parts.contains(part)).take(8)
        });
        missing.collect()
    }

    /// Normalises the order, so that the output does not depend on threads or sharding.
    pub(crate) fn sort(&mut self) {
        let missing = self.missing();
        let complete = |sweep: Part| missing.iter().all(|part| part.sweep() != sweep);
        let parts = self.parts.iter().map(|part| match part.sweep() {
            sweep if complete(sweep) => Part { of: 1, ..sweep },
            _ => *part,
        });
        self.parts = parts.collect();
        self.coverage = Coverage::of(&self.faults, &self.checks);
        self.seeds.sort_unstable();
        self.failures.sort_by_key(|failed| failed.seed);
    }

    /// Prints the results, and with `checks` also the counters of the checks.
    pub(crate) fn print(&self, checks: bool) {
        let Self { seeds, wanted, .. } = self;
        outln!(
            "{} of {wanted} seeds run, {} failed, {} node-seconds",
            seeds.len(),
            self.failures.len(),
            self.node_seconds
        );
        let mut kinds = BTreeMap::<&str, u64>::new();
        for failed in &self.failures {
            *kinds.entry(&failed.wrong.expected).or_default() += 1;
        }
        for (expected, count) in kinds {
            outln!("  {count} times: {}", heading(expected));
        }
        for failed in &self.failures {
            let wrong = &failed.wrong;
            let (at, expected, found) = (wrong.at, heading(&wrong.expected), &wrong.found);
            outln!("\nseed {} at {at:.3} s: {expected}: {found}", failed.seed);
            outln!("  repeat it: {}", failed.repeat);
        }
        self.print_numbers();
        if let Some(coverage) = &self.coverage {
            coverage.print();
        }
        if checks {
            print_checks(&self.checks);
        }
    }

    /// Prints the frequency and percentiles of each statistic.
    fn print_numbers(&self) {
        let numbers = &self.numbers;
        let without = self.seeds.len() as u64 - numbers.seeds.min(self.seeds.len() as u64);
        if without > 0 {
            outln!(
                "\n{without} seeds were run by an earlier version, which only recorded these \
                 totals:"
            );
            for (fault, count) in &self.faults {
                outln!("  {count:>12} {fault}, in all seeds");
            }
        }
        if numbers.seeds == 0 {
            return;
        }
        let head = ["", "seeds"].into_iter().chain(TAIL.map(|(name, _)| name));
        let mut rows = Vec::new();
        for (name, of) in numbers.named(numbers.fault_names()) {
            let tail = of.tail().into_iter().flatten().map(number);
            let start = [heading(name), share(of.seeds, numbers.seeds)];
            rows.push(start.into_iter().chain(tail).collect());
        }
        outln!("\nfrequency and distribution over {} seeds:", numbers.seeds);
        out!("{}", table(head, rows));
    }
}

fn add_tally(sum: &mut Counts, tally: Counts) {
    for (what, count) in tally {
        let most = what.starts_with("most ");
        let known = sum.entry(what).or_default();
        *known = if most {
            count.max(*known)
        } else {
            *known + count
        };
    }
}
