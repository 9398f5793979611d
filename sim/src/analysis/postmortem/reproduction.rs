//! Runs the reconstructed scenario, and compares its failures with those of the incident.

use std::collections::{BTreeMap, BTreeSet};

use serf_core::{Event, MemberEventKind, Name};

use super::outage::Kind;
use super::{Case, Postmortem};
use crate::check::{Check, Observation, What, describe};
use crate::scenario::{Invalid, Scenario, Standard, Trial};

/// Detection is randomised, so up to this many seeds are tried.
const SEEDS: u64 = 5;

/// Two failures match if they overlap, or miss each other by at most this many probe intervals.
const TOLERANCE_PROBES: f64 = 10.0;

/// The result of running a reconstructed scenario.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Reproduction {
    /// The scenario, with the seed that came closest to the incident.
    pub scenario: Scenario,
    /// The number of seeds that were tried.
    pub seeds: u64,
    /// The failures of the incident in order, followed by those that only the simulation had.
    pub failures: Vec<Comparison>,
}

/// A failure in the incident, in the simulation or in both. Times are seconds since the earliest
/// record.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Comparison {
    /// The member that was marked as failed.
    pub member: Name,
    /// When that happened in the incident. `None` means that the failure is extra.
    pub recorded: Option<f64>,
    /// When that happened in the simulation. `None` means that the failure is missing.
    pub simulated: Option<f64>,
    /// Whether it is missing or extra only by chance. The smaller side of a partition may have time
    /// to probe only a random part of the larger one. This is set if both the incident and the
    /// simulation had such failures, but of different members.
    pub by_chance: bool,
}

impl Reproduction {
    /// Returns `true` if the incident had failures, and the simulation had the same ones and no
    /// others, except [by chance](Comparison::by_chance).
    #[must_use]
    pub fn reproduces(&self) -> bool {
        !self.failures.is_empty() && self.differences() == 0
    }

    /// Returns the number of failures of the incident that the simulation did not have.
    #[must_use]
    pub fn missing(&self) -> usize {
        self.failures
            .iter()
            .filter(|it| it.simulated.is_none())
            .count()
    }

    /// Returns the number of failures of the simulation that the incident did not have.
    #[must_use]
    pub fn extra(&self) -> usize {
        self.failures
            .iter()
            .filter(|it| it.recorded.is_none())
            .count()
    }

    fn differences(&self) -> usize {
        let differs = |it: &&Comparison| it.recorded.is_none() || it.simulated.is_none();
        self.failures
            .iter()
            .filter(differs)
            .filter(|it| !it.by_chance)
            .count()
    }
}

impl Postmortem {
    /// Runs the [scenario](Self::scenario) and compares its failures with the [cases](Self::cases).
    ///
    /// Only the views of the witnesses are compared. Two failures match if the same witness marked
    /// the same member as failed, in periods that are at most ten probe intervals apart. Up to five
    /// seeds are run, until one reproduces the incident.
    ///
    /// # Errors
    /// Fails if the scenario is invalid, for example because the simulator rejects a setting.
    pub fn reproduce(&self) -> Result<Reproduction, Invalid> {
        let scenario = self.scenario();
        let mut trial = Trial::parse(&scenario.to_toml())?;
        // A violated invariant would end the run before its remaining failures.
        trial.scenario.expect.unchecked = Standard::ALL.to_vec();
        let run = |seed| Reproduction {
            scenario: Scenario {
                seed,
                ..scenario.clone()
            },
            seeds: 1,
            failures: self.compare(self.simulate(&trial, seed)),
        };
        let mut best = run(0);
        let mut seeds = 1;
        while best.differences() > 0 && seeds < SEEDS {
            best = std::cmp::min_by_key(best, run(seeds), Reproduction::differences);
            seeds += 1;
        }
        Ok(Reproduction { seeds, ..best })
    }

    /// Returns the failures that the witnesses' counterparts see in one run.
    fn simulate(&self, trial: &Trial, seed: u64) -> Vec<Period> {
        let names = self.witnesses.iter().map(|it| &it.name);
        let observer = Observer {
            witnesses: names
                .filter_map(|it| self.names.binary_search(it).ok())
                .collect(),
            ..Observer::default()
        };
        let (report, world) = trial.run_observed(seed, vec![Box::new(observer)], &mut |_| true);
        let shift = self.scenario_start() - report.began_at;
        let periods = world
            .find_check::<Observer>()
            .into_iter()
            .flat_map(|it| &it.periods);
        periods
            .map(|it| Period {
                from: it.from + shift,
                until: it.until.map(|until| until + shift),
                ..it.clone()
            })
            .collect()
    }

    fn compare(&self, mut simulated: Vec<Period>) -> Vec<Comparison> {
        let recorded: Vec<Period> = self.cases.iter().filter_map(|it| self.period(it)).collect();
        let partitions = |all: &[Period]| -> BTreeSet<usize> {
            all.iter()
                .filter_map(|it| self.sampling_partition(it))
                .collect()
        };
        let in_both = &partitions(&recorded) & &partitions(&simulated);
        let by_chance = |it| {
            self.sampling_partition(it)
                .is_some_and(|nth| in_both.contains(&nth))
        };
        let mut failures = Vec::new();
        for period in &recorded {
            let found = simulated.iter().position(|it| self.matches(period, it));
            failures.push(Comparison {
                member: self.names[period.member].clone(),
                recorded: Some(period.from),
                simulated: found.map(|nth| simulated.remove(nth).from),
                by_chance: found.is_none() && by_chance(period),
            });
        }
        let extra = simulated.iter().filter(|it| self.was_recording(it));
        failures.extend(extra.map(|it| Comparison {
            member: self.names[it.member].clone(),
            recorded: None,
            simulated: Some(it.from),
            by_chance: by_chance(it),
        }));
        failures
    }

    fn period(&self, case: &Case) -> Option<Period> {
        let node = |name| self.names.binary_search(name).ok();
        Some(Period {
            member: node(&case.member)?,
            by: case.by.iter().filter_map(node).collect(),
            from: case.failed_at,
            until: case.over_at,
        })
    }

    /// Returns the tolerance in seconds.
    fn tolerance(&self) -> f64 {
        let probe = self.witnesses.first().map(|it| it.config.probe_interval);
        TOLERANCE_PROBES * probe.unwrap_or_default().as_secs_f64()
    }

    fn matches(&self, one: &Period, other: &Period) -> bool {
        let reaches =
            |until: Option<f64>, from| until.is_none_or(|it| from <= it + self.tolerance());
        one.member == other.member
            && !one.by.is_disjoint(&other.by)
            && reaches(one.until, other.from)
            && reaches(other.until, one.from)
    }

    /// Returns the index of the partition whose smaller side alone saw this failure of a member on
    /// the larger side.
    fn sampling_partition(&self, period: &Period) -> Option<usize> {
        self.outages.iter().position(|it| {
            let listed = it.nodes.len();
            let (own, other) = match it.nodes.contains(&period.member) {
                true => (listed, self.names.len() - listed),
                false => (self.names.len() - listed, listed),
            };
            matches!(it.kind, Kind::Partition { .. })
                && own > other
                && it.overlaps(period.from - self.tolerance(), period.from)
                && period.by.iter().all(|by| it.separates(*by, period.member))
        })
    }

    /// Returns `true` if a simulated failure would have appeared in the records.
    fn was_recording(&self, period: &Period) -> bool {
        self.witnesses.iter().enumerate().any(|(nth, witness)| {
            let (from, until) = self.span(nth);
            (from..=until).contains(&period.from)
                && period.by.iter().any(|by| self.names[*by] == witness.name)
        })
    }
}

/// A period in which at least one witness listed a member as failed.
#[derive(Debug, Clone)]
struct Period {
    member: usize,
    by: BTreeSet<usize>,
    from: f64,
    until: Option<f64>,
}

/// Collects the failures that the witnesses see in a simulation.
#[derive(Debug, Default)]
struct Observer {
    witnesses: BTreeSet<usize>,
    periods: Vec<Period>,
    /// For each failed member: the index of its period, and the witnesses that still list it.
    open: BTreeMap<usize, (usize, BTreeSet<usize>)>,
}

impl Check for Observer {
    describe! { "failures seen by the witnesses", EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let What::Event(Event::Member(change)) = seen.what else {
            return Ok(());
        };
        if !self.witnesses.contains(&seen.node) {
            return Ok(());
        }
        let Some(member) = seen.world.index_of(change.member.name()) else {
            return Ok(());
        };
        let at = seen.at.as_nanos() as f64 / 1e9;
        if change.kind == MemberEventKind::Failed {
            let (nth, listing) = self.open.entry(member).or_insert_with(|| {
                self.periods.push(Period {
                    member,
                    by: BTreeSet::new(),
                    from: at,
                    until: None,
                });
                (self.periods.len() - 1, BTreeSet::new())
            });
            listing.insert(seen.node);
            self.periods[*nth].by.insert(seen.node);
        } else if change.kind != MemberEventKind::Update
            && let Some((nth, listing)) = self.open.get_mut(&member)
            && listing.remove(&seen.node)
            && listing.is_empty()
        {
            self.periods[*nth].until = Some(at);
            self.open.remove(&member);
        }
        Ok(())
    }
}
