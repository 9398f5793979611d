//! Fails a sweep whose statistics are worse than those of a baseline.
//!
//! `baseline` is the file, `subject` says what it is a baseline of, `tolerance` selects the
//! statistics, and `decision` judges each of them.

mod baseline;
mod decision;
mod fisher;
mod subject;
#[cfg(test)]
mod tests;
mod tolerance;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serf_sim_report::table::{heading, optional, table};

use crate::BadInput;
use crate::junit::Case;
use crate::output::json;
use crate::source::{check_writable, write};

pub(crate) use baseline::Measurements;
use baseline::{Baseline, Series};
use decision::{Decision, Finding};
pub(crate) use subject::Subject;
pub(crate) use tolerance::Tolerances;

/// The options of the commands that keep baselines.
#[derive(Debug, Clone, clap::Args)]
#[group(id = "gate")]
pub(crate) struct Options {
    /// Fail if a statistic is clearly worse than in this baseline; see --tolerance
    #[arg(long, value_name = "FILE")]
    baseline: Option<String>,
    #[command(flatten)]
    tolerances: Tolerances,
    /// Write a baseline of these results to this file
    #[arg(long, value_name = "FILE")]
    save_baseline: Option<String>,
}

/// The options, with their baseline loaded.
pub(crate) struct Gate<'a> {
    options: &'a Options,
    subject: Option<Subject>,
    baseline: Option<Baseline>,
}

impl Options {
    /// Loads the baseline, and finds all mistakes before anything runs. The subject is unknown for
    /// results of earlier versions.
    pub(crate) fn load(&self, subject: Option<Subject>) -> Result<Gate<'_>, BadInput> {
        self.save_baseline
            .as_deref()
            .map_or(Ok(()), check_writable)?;
        let baseline = match &self.baseline {
            Some(path) => Some(self.open(path, subject.as_ref())?),
            None if self.tolerances.are_given() => {
                return Err(BadInput("--tolerance needs a --baseline".to_owned()));
            }
            None => None,
        };
        Ok(Gate {
            options: self,
            subject,
            baseline,
        })
    }

    fn open(&self, path: &str, subject: Option<&Subject>) -> Result<Baseline, BadInput> {
        let baseline = Baseline::load(path)?;
        if let Some(version) = baseline
            .version
            .as_ref()
            .filter(|it| *it != serf_core::BUILD)
        {
            errln!(
                "note: {path} is from version {version}, and this is {}",
                serf_core::BUILD
            );
        }
        self.tolerances.check(baseline.statistics.keys())?;
        let Some((then, now)) = baseline.scenario.as_ref().zip(subject) else {
            errln!(
                "warning: {path} may be for another scenario, because an earlier version wrote it \
                 or these results"
            );
            return Ok(baseline);
        };
        let obstacles = then.obstacles(now);
        if obstacles.is_empty() {
            return Ok(baseline);
        }
        Err(BadInput(format!(
            "{path} is a baseline of {:?}, but this is {:?}, and they differ in {}. Only `config` \
             and `expect` may differ: write a new baseline with --save-baseline",
            then.name,
            now.name,
            obstacles.join(", ")
        )))
    }
}

impl Gate<'_> {
    pub(crate) fn has_baseline(&self) -> bool {
        self.baseline.is_some()
    }

    pub(crate) fn saves_baseline(&self) -> bool {
        self.options.save_baseline.is_some()
    }

    /// Compares results with the baseline, if there is one.
    pub(crate) fn judge(&self, now: &Measurements) -> Option<Comparison> {
        let baseline = self.baseline.as_ref()?;
        Some(Comparison::with(baseline, now, &self.options.tolerances))
    }

    /// Writes the new baseline, if one is wanted. Results that are incomplete or have failed
    /// never replace it, because a second try would then pass.
    pub(crate) fn save(&self, now: &Measurements, is_fit: bool) -> Result<(), BadInput> {
        let Some(path) = &self.options.save_baseline else {
            return Ok(());
        };
        if !is_fit {
            errln!("{path} is not written: the results are incomplete, or did not pass");
            return Ok(());
        }
        let baseline = Baseline::of(self.subject.as_ref(), now);
        write(path, &(json(&baseline) + "\n"))
    }
}

/// The verdict on a sweep, and on each of its statistics.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Comparison {
    /// The worst of the statistics.
    verdict: Finding,
    seeds_needed: Option<u64>,
    statistics: BTreeMap<String, Decision>,
    /// The statistics that the baseline lacks, as one of an earlier version does.
    #[serde(default)]
    not_judged: Vec<String>,
}

impl Comparison {
    /// Compares two sweeps, of which the first is the baseline.
    pub(crate) fn of(
        before: &Measurements,
        now: &Measurements,
        tolerances: &Tolerances,
    ) -> Result<Self, BadInput> {
        let baseline = Baseline::of(None, before);
        tolerances.check(baseline.statistics.keys())?;
        Ok(Self::with(&baseline, now, tolerances))
    }

    fn with(baseline: &Baseline, now: &Measurements, tolerances: &Tolerances) -> Self {
        let absent = Series {
            missing: now.seeds(),
            ..Series::default()
        };
        let is_repeat = baseline.is_repeated_by(now);
        let is_new = |(name, series): &(&String, &Series)| {
            !series.is_redundant
                && series.values.len() > 0
                && !baseline.statistics.contains_key(*name)
        };
        let not_judged = now
            .0
            .iter()
            .filter(is_new)
            .map(|(name, _)| name.clone())
            .collect();
        let decisions = baseline.statistics.iter().filter_map(|(name, before)| {
            let now = now.0.get(name).unwrap_or(&absent);
            let rule = tolerances.rule(name, before)?;
            let decision = Decision::of(before, now, rule, is_repeat);
            Some((name.clone(), decision))
        });
        let statistics = BTreeMap::from_iter(decisions);
        let all = || statistics.values();
        let undecided = all().filter(|it| it.verdict == Finding::Undecided);
        let worst = all().map(|it| it.verdict).max();
        Self {
            verdict: match worst.filter(|_| now.seeds() > 0) {
                None => Finding::Undecided,
                // All statistics that had to be decided were.
                Some(Finding::Unclear) if tolerances.are_given() => Finding::Within,
                Some(worst) => worst,
            },
            seeds_needed: undecided.filter_map(|it| it.seeds_needed).max(),
            statistics,
            not_judged,
        }
    }

    pub(crate) fn passed(&self) -> bool {
        self.verdict < Finding::Undecided
    }

    /// Returns one test case per statistic.
    pub(crate) fn cases(&self) -> Vec<Case> {
        let all = self.statistics.iter().map(|(name, decision)| {
            let name = heading(name);
            let reason = decision.reason.as_ref();
            let case = format!("baseline: {name}");
            let label = match decision.verdict {
                Finding::Worse => "worse than the baseline",
                _ => "cannot tell",
            };
            Case::of(case, reason.map(|it| format!("{label}: {name}: {it}")))
        });
        let mut cases = Vec::from_iter(all);
        if !self.passed() && cases.iter().all(Case::passed) {
            let reason = "cannot tell: there are no statistics to compare".to_owned();
            cases.push(Case::of("baseline".to_owned(), Some(reason)));
        }
        cases
    }

    /// Prints the table of statistics, unless the output is JSON, and the verdict on standard error.
    pub(crate) fn print(&self, as_json: bool) {
        if !as_json {
            let heads = "mean per seed,baseline,now,change,95 % interval,tolerance,verdict";
            let rows = self.statistics.iter().map(|(name, it)| row(name, it));
            out!("\n{}", table(heads.split(','), rows));
        }
        if !self.not_judged.is_empty() {
            errln!(
                "warning: save the baseline again, because it lacks these statistics: {}",
                heading(&self.not_judged.join("; "))
            );
        }
        for failure in self.cases().iter().filter_map(Case::message) {
            errln!("{failure}");
        }
        match (self.verdict, self.seeds_needed) {
            (Finding::Undecided, Some(needed)) => errln!(
                "too few seeds: use {needed} for the baseline and for the comparison, or judge fewer \
                 statistics with --tolerance WORDS=PERCENT. Judge shards together, with `merge`"
            ),
            (Finding::Unclear, _) => errln!(
                "note: nothing is clearly worse than the baseline, but these seeds could miss a \
                 regression; with --tolerance 10%, they have to rule it out"
            ),
            _ => {}
        }
    }
}

fn row(name: &str, decision: &Decision) -> Vec<String> {
    let signed = |share: f64| format!("{:+.1} %", share * 100.0);
    let interval = |[low, high]: [f64; 2]| format!("{} to {}", signed(low), signed(high));
    let verdict = match decision.verdict {
        Finding::Within => "within",
        Finding::Unclear => "not clearly worse",
        Finding::Undecided => "CANNOT TELL",
        Finding::Worse => "WORSE",
    };
    vec![
        heading(name),
        optional(decision.baseline_mean),
        optional(decision.mean),
        decision.change.map_or("-".to_owned(), signed),
        decision.interval.map_or("-".to_owned(), interval),
        decision.tolerated(),
        verdict.to_owned(),
    ]
}
