//! The results of exploring many seeds, which can be merged across shards.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serf_sim::scenario::model::VERDICTS;
use serf_sim::scenario::{Report, TAIL};
use serf_sim_report::table::{TOO_FEW, counted, heading, optional, table};
use serf_sim_report::withheld::{WITHHELD, Withheld, legend};

use crate::coverage::Coverage;
use crate::distribution::{Numbers, share};
use crate::failure::Failed;
use crate::gate::{Comparison, Subject};
use crate::seeds::{Part, Seeds};
use crate::{distinct, harm};

/// The format version. Version 1 had no such field, and counted a false positive only if neither
/// node had had a fault in the previous minute.
pub(crate) const FORMAT: u64 = 2;

/// The most failures that are listed. Later ones are only counted, so that memory stays bounded.
const MAX_FAILURES: usize = 1_000;

type Counts = BTreeMap<String, u64>;

/// The results of one or more shards.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Results {
    /// See [`FORMAT`].
    #[serde(default)]
    pub(crate) format: u64,
    /// The versions that ran the seeds. Those before 0.1.6 did not say.
    #[serde(default)]
    pub(crate) versions: BTreeSet<String>,
    /// The arguments that select the scenario, or empty for random scenarios.
    pub(crate) scenario: String,
    /// `passed`, `failed` or `interrupted`, like the exit code.
    #[serde(skip_deserializing)]
    pub(crate) verdict: String,
    /// What the results lack, such as a shard.
    #[serde(skip_deserializing)]
    pub(crate) gaps: Vec<String>,
    /// The comparison with a baseline, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<Comparison>,
    /// The scenario itself. Absent in the results of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<Subject>,
    /// The shards that these results cover.
    #[serde(default)]
    pub(crate) parts: BTreeSet<Part>,
    /// The shards that were interrupted, or ran out of time before any seed finished. They count as
    /// failed.
    #[serde(default)]
    pub(crate) unfinished: BTreeSet<Part>,
    /// A line for each kept scenario that still fails, or was interrupted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) kept_failures: BTreeSet<String>,
    /// The number of seeds in those shards.
    pub(crate) wanted: u64,
    /// The seeds that ran.
    pub(crate) seeds: Seeds,
    /// Simulated seconds times nodes. Rounded per seed, so that the sum does not depend on the
    /// order.
    pub(crate) node_seconds: u64,
    /// The first seeds that failed.
    pub(crate) failures: Vec<Failed>,
    /// The number of later seeds that failed.
    #[serde(default)]
    pub(crate) unlisted_failures: u64,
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

impl Results {
    pub(crate) fn of(scenario: &str, subject: Subject, parts: &[Part]) -> Self {
        Self {
            format: FORMAT,
            versions: BTreeSet::from_iter([serf_core::BUILD.to_owned()]),
            scenario: scenario.to_owned(),
            subject: Some(subject),
            parts: parts.iter().copied().collect(),
            wanted: parts.iter().map(Part::len).sum(),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, report: Report, failed: Option<Failed>) {
        self.seeds.push(report.seed);
        self.numbers.add(&report);
        self.node_seconds += (report.simulated * report.nodes as f64).round() as u64;
        self.add_counts(report.faults, report.checks);
        if self.failures.len() < MAX_FAILURES {
            self.failures.extend(failed);
        } else {
            self.unlisted_failures += u64::from(failed.is_some());
        }
    }

    /// Returns the number of seeds that failed.
    pub(crate) fn failed(&self) -> u64 {
        self.failures.len() as u64 + self.unlisted_failures
    }

    /// Returns the number of seeds that passed.
    pub(crate) fn passed(&self) -> u64 {
        self.seeds.len().saturating_sub(self.failed())
    }

    /// Adds the unfinished shards, and the kept scenarios that still fail, to the gaps.
    pub(crate) fn note_unfinished(&mut self) {
        let gap = |part| format!("{part} was interrupted or never started");
        self.gaps.extend(self.unfinished.iter().map(gap));
        self.gaps.extend(self.kept_failures.iter().cloned());
    }

    pub(crate) fn merge(&mut self, other: Self) {
        // The first file format lists no shards.
        let unlisted = |it: &Self| it.wanted.saturating_sub(Part::union(it.parts.iter()));
        let unlisted = unlisted(self).saturating_add(unlisted(&other));
        self.subject = self.subject.take().or(other.subject);
        self.versions.extend(other.versions);
        self.kept_failures.extend(other.kept_failures);
        self.unlisted_failures += other.unlisted_failures;
        self.parts.extend(other.parts);
        self.unfinished.extend(other.unfinished);
        self.wanted = Part::union(self.parts.iter()).saturating_add(unlisted);
        self.seeds.merge(other.seeds);
        self.node_seconds += other.node_seconds;
        self.failures.extend(other.failures);
        self.numbers.merge(other.numbers);
        self.add_counts(other.faults, other.checks);
    }

    /// Removes the shards from `unfinished` whose seeds have all run, as after a resumed sweep.
    pub(crate) fn drop_finished(&mut self) {
        let seeds = &self.seeds;
        let ran = |part: &Part| seeds.iter().filter(|seed| part.contains(*seed)).count() as u64;
        self.unfinished.retain(|part| ran(part) < part.len());
    }

    fn add_counts(&mut self, faults: Counts, checks: BTreeMap<String, Counts>) {
        add_tally(&mut self.faults, faults);
        for (check, tally) in checks {
            add_tally(self.checks.entry(check).or_default(), tally);
        }
    }

    /// Returns up to eight missing shards of each sweep. One without a seed is never missing.
    pub(crate) fn missing(&self) -> Vec<Part> {
        let begun: BTreeSet<Part> = self.parts.iter().map(Part::sweep).collect();
        // A sweep that resumes one shard does not call for the other shards of its range, if they have run.
        let covered = Part::union(self.parts.iter());
        let is_missing = |part: &Part| {
            let is_covered = || Part::union(self.parts.iter().chain([part])) == covered;
            !self.parts.contains(part) && !is_covered()
        };
        let missing = begun.into_iter().flat_map(|sweep| {
            let seeds = sweep.first..sweep.end.min(sweep.first.saturating_add(sweep.of));
            let parts = seeds.map(move |seed| Part {
                nth: seed % sweep.of,
                ..sweep
            });
            parts.filter(is_missing).take(8)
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
        self.failures.sort_by_key(|failed| failed.seed);
        self.unlisted_failures += self.failures.len().saturating_sub(MAX_FAILURES) as u64;
        self.failures.truncate(MAX_FAILURES);
        for later in self.failures.iter_mut().skip(1) {
            later.messages.clear();
        }
    }

    /// Prints what fits on a screen: the distinct failures, or else the statistics that occurred. `checks` adds the rest.
    pub(crate) fn print(&self, checks: bool) {
        let Self { seeds, wanted, .. } = self;
        outln!(
            "{} of {wanted} seeds run, {} failed, {} node-seconds",
            seeds.len(),
            self.failed(),
            self.node_seconds
        );
        // A failure is the first violation of its run, and can hide later ones.
        let mut verdicts = Vec::from_iter(self.checks.get(VERDICTS).into_iter().flatten());
        verdicts.retain(|(what, _)| what.ends_with(" violated") || what.ends_with(" undecided"));
        for (what, seeds) in verdicts {
            outln!("  {what} in {}", counted(seeds, "seed"));
        }
        if self.unlisted_failures > 0 {
            let later = counted(self.unlisted_failures, "later failure");
            outln!("  not listed: {later}");
        }
        distinct::print(&self.failures);
        out!("\n{}", harm::paragraph(&harm::of_sweep(&self.numbers)));
        if checks || self.failed() == 0 {
            self.print_numbers(checks);
        }
        if checks {
            self.coverage.iter().for_each(Coverage::print);
            print_checks(&self.checks, &self.numbers.withheld());
        } else {
            outln!("--checks prints all statistics, counters and coverage.");
        }
    }

    /// Prints the frequency and percentiles of the statistics that occurred, or of `all` and of the faults.
    fn print_numbers(&self, all: bool) {
        let numbers = &self.numbers;
        let without = self.seeds.len().saturating_sub(numbers.seeds);
        if without > 0 {
            outln!(
                "an earlier version ran {}, and recorded only the totals of their faults",
                counted(without, "seed")
            );
            for (fault, count) in self.faults.iter().filter(|_| all) {
                outln!("  {count:>12} {fault}, in all seeds");
            }
        }
        if numbers.seeds == 0 {
            return;
        }
        let head = ["", "in seeds"]
            .into_iter()
            .chain(TAIL.map(|(name, _)| name));
        let mut rows = Vec::new();
        let withheld = numbers.withheld();
        for (name, of) in numbers.named(numbers.fault_names().filter(|_| all)) {
            if withheld.has(name) {
                rows.push(vec![heading(name), WITHHELD.to_owned()]);
                continue;
            }
            if of.seeds == 0 && !all {
                continue;
            }
            let tail = of.resolved_tail().into_iter().map(optional);
            let start = [heading(name), share(of.seeds, numbers.seeds)];
            rows.push(start.into_iter().chain(tail).collect());
        }
        outln!(
            "frequency and distribution over {}:",
            counted(numbers.seeds, "seed")
        );
        outln!("{}{TOO_FEW}", table(head, rows));
        out!("{}", legend(withheld.any()));
    }
}

/// Prints the counters of each check.
pub(crate) fn print_checks(checks: &BTreeMap<String, BTreeMap<String, u64>>, withheld: &Withheld) {
    outln!("\ncheck counters:");
    for (check, tally) in checks {
        let tally = tally
            .iter()
            .map(|(what, n)| format!("{} {what}", withheld.cell(what, n.to_string())));
        let line = format!("  {check}: {}", tally.collect::<Vec<_>>().join(", "));
        outln!("{}", heading(&line));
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
