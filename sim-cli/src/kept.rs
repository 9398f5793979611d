//! `explore --failures DIR`: keeps failures as shrunk scenarios, and runs them again before each sweep.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use serf_sim::scenario::model::{Model, Rate, failure_kind};
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::table::{counted, heading};

use crate::failure::Failed;
use crate::pool::{Limits, Stop, guarded, run_all, spread};
use crate::source::{Scenarios, options, parse, quoted, read_scenario, replace};
use crate::{BadInput, interrupt};

/// The smaller scenarios that are tried for one failure, and the further seeds that each gets.
const SHRINK_TRIES: usize = 300;
const OTHER_SEEDS: u64 = 4;

/// The most fresh seeds that measure a rate. A scenario whose rate is unknown or too low is rerun with as many.
const MAX_SEEDS: u64 = 1_000;

/// The options for kept failures.
#[derive(clap::Args)]
#[group(id = "kept")]
pub(crate) struct Options {
    /// Run the scenarios in this directory first, and write new failures to it as shrunk scenarios
    #[arg(long, value_name = "DIR")]
    failures: Option<PathBuf>,
    /// The most new failures to write, different kinds first
    #[arg(long, value_name = "N", default_value_t = 10, requires = "failures")]
    keep: usize,
}

impl Options {
    /// Runs each kept scenario, with the settings of the sweep. Returns a line for each that has not passed.
    pub(crate) fn rerun(
        &self,
        sweep: &Scenarios,
        jobs: Option<usize>,
    ) -> Result<BTreeSet<String>, BadInput> {
        let Some(directory) = &self.failures else {
            return Ok(BTreeSet::new());
        };
        let kept = files(directory)?
            .into_iter()
            .map(|path| Kept::load(path, sweep));
        let mut failing = BTreeSet::new();
        for kept in kept.collect::<Result<Vec<_>, _>>()? {
            failing.extend(kept.rerun(Limits::new(jobs, None))?);
        }
        Ok(failing)
    }

    /// Shrinks the failures of a sweep, measures how often each recurs, and writes it to the directory.
    pub(crate) fn keep(
        &self,
        sweep: &Scenarios,
        failures: &[Failed],
        jobs: Option<usize>,
    ) -> Result<(), BadInput> {
        let Some(directory) = self.failures.as_ref().filter(|_| !interrupt::requested()) else {
            return Ok(());
        };
        // No fix to the code decides such a run, so its file would fail every later sweep.
        let (undecided, failures): (Vec<_>, Vec<_>) = failures
            .iter()
            .partition(|failed| failed.wrong.is_undecided());
        if !undecided.is_empty() {
            errln!("not kept: {}", counted(undecided.len(), "undecided run"));
        }
        let mut chosen = Vec::new();
        for failed in different_kinds_first(&failures).into_iter().take(self.keep) {
            let path = directory.join(failed.file_name());
            if !path.exists() {
                chosen.push((path, sweep.of(failed.seed)?, failed.seed));
            }
        }
        if !chosen.is_empty() {
            errln!("shrinking {} of the failures", chosen.len());
        }
        let limits = Limits::new(jobs, None);
        let mut small = Vec::new();
        let shrink = |nth: u64, stop: &Stop<'_>| {
            let (_, trial, seed) = &chosen[nth as usize];
            shrunk(trial, *seed, stop)
        };
        spread(chosen.len() as u64, limits, shrink, |_, nth, result| {
            small.push((&chosen[nth as usize].0, result));
        });
        for (path, (model, report)) in small {
            let Some(rate) = measure(&model, &report, limits) else {
                break;
            };
            replace(path, &(rate.header() + &model.to_toml()))?;
            errln!("kept {}: it fails with {rate}", path.display());
        }
        if failures.len() > self.keep {
            errln!("kept only {}; see --keep", counted(self.keep, "failure"));
        }
        Ok(())
    }
}

/// Returns the scenario files of a directory in order, and creates it if it is missing.
fn files(directory: &Path) -> Result<Vec<String>, BadInput> {
    let wrong = |error| BadInput(format!("--failures {}: {error}", directory.display()));
    std::fs::create_dir_all(directory).map_err(wrong)?;
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(wrong)? {
        let path = entry.map_err(wrong)?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "toml")
        {
            files.push(path.to_string_lossy().into_owned());
        }
    }
    files.sort();
    Ok(files)
}

/// Orders failures so that the first of each kind comes before the second of any.
fn different_kinds_first<'a>(failures: &[&'a Failed]) -> Vec<&'a Failed> {
    let mut seen = BTreeMap::<String, usize>::new();
    let mut ranked = Vec::new();
    for &failed in failures {
        let kind = failed
            .wrong
            .expected
            .replace(|c: char| !c.is_alphabetic(), "");
        let count = seen.entry(kind).or_default();
        *count += 1;
        ranked.push((*count, failed));
    }
    ranked.sort_by_key(|(count, _)| *count);
    ranked.into_iter().map(|(_, failed)| failed).collect()
}

/// Returns the smallest scenario that was found to fail like a seed, with its report.
fn shrunk(trial: &Trial, seed: u64, stop: &Stop<'_>) -> Option<(Model, Report)> {
    let model = trial.model();
    // A rerun has the settings of its sweep, so the failure must not depend on leaving one out.
    let mut run = |candidate: &Model, seed| {
        let is_allowed = candidate.config == model.config && !stop();
        is_allowed.then(|| guarded(&candidate.clone().into(), seed, false, stop).0)
    };
    let failed = run(&model, seed)?;
    let (mut small, report, _) = model.shrink_failure(&failed, SHRINK_TRIES, OTHER_SEEDS, &mut run);
    let longer = small.with_time_to_pass();
    if failure_kind(&run(&longer, small.seed)?) == failure_kind(&failed) {
        small = longer;
    }
    let wrong = report.failure.as_ref()?;
    small.about = format!("Fails: {}: {}", wrong.expected, wrong.found);
    (!stop()).then_some((small, report))
}

/// Runs fresh seeds until the rate of a failure is known well enough. Returns `None` after a signal.
fn measure(model: &Model, failed: &Report, limits: Limits) -> Option<Rate> {
    let trial = Trial::from(model.clone());
    let is_known = AtomicBool::new(false);
    let run = |nth, stop: &Stop<'_>| {
        let stop = || stop() || is_known.load(Ordering::Relaxed);
        let (report, _) = guarded(&trial, Rate::fresh_seed(model.seed, nth), false, &stop);
        (!stop()).then(|| failure_kind(&report) == failure_kind(failed))
    };
    let mut rate = Rate::default();
    spread(MAX_SEEDS, limits, run, |_, _, has_failed| {
        if !rate.is_known() {
            rate.add(has_failed);
        }
        is_known.store(rate.is_known(), Ordering::Relaxed);
    });
    (!interrupt::requested()).then_some(rate)
}

/// A scenario of the directory.
struct Kept {
    path: String,
    trial: Trial,
    /// The arguments that select it, with the settings of the sweep.
    arguments: String,
    /// It is unknown for a file that a user has put there.
    rate: Option<Rate>,
}

impl Kept {
    fn load(path: String, sweep: &Scenarios) -> Result<Self, BadInput> {
        let text = read_scenario(&path)?;
        let in_file = |BadInput(what)| BadInput(format!("{path}: {what}"));
        let own = parse(&text, &[]).map_err(in_file)?.model();
        let settings = match sweep {
            Scenarios::One(trial) if trial.model().config == own.config => Vec::new(),
            Scenarios::One(trial) => {
                let config = toml::Value::try_from(trial.model().config);
                let config = config.expect("settings are representable in TOML");
                vec![("config".to_owned(), config.to_string())]
            }
            Scenarios::Drawn { overrides, .. } => {
                let settings = overrides
                    .iter()
                    .filter(|(key, _)| key.starts_with("config"));
                settings.cloned().collect()
            }
        };
        Ok(Self {
            trial: parse(&text, &settings).map_err(in_file)?,
            arguments: format!(" {}{}", quoted(&path), options("--set", &settings)),
            rate: Rate::of_file(&text),
            path,
        })
    }

    /// Runs its own seed and fresh ones. Returns a line unless all have run and passed.
    fn rerun(&self, limits: Limits) -> Result<Option<String>, BadInput> {
        let Self { path, trial, .. } = self;
        let needed = self.rate.and_then(Rate::seeds_to_show_a_fix);
        let fresh = needed.unwrap_or(MAX_SEEDS);
        let job = |nth: u64| {
            let seed = nth
                .checked_sub(1)
                .map(|nth| Rate::fresh_seed(trial.seed, nth));
            Ok((trial.clone(), seed.unwrap_or(trial.seed)))
        };
        let mut failures = Vec::new();
        let is_complete = run_all(fresh + 1, limits, job, |_, trial, report| {
            failures.extend(Failed::of(trial, &report, &self.arguments));
        })?;
        let before = self.rate.map_or_else(String::new, |rate| {
            format!("; when it was kept, {rate} failed")
        });
        let seeds = fresh + 1;
        if let Some(first) = failures.first() {
            first.mention();
            let (count, expected) = (failures.len(), heading(&first.wrong.expected));
            let line =
                format!("{path} still fails with {count} of {seeds} seeds{before}: {expected}");
            return Ok(Some(line));
        }
        let passed = counted(seeds, "seed");
        match needed {
            _ if !is_complete => return Ok(Some(format!("{path} was interrupted"))),
            Some(_) => errln!("{path} is fixed: {passed} passed{before}"),
            None => errln!("{path}: {passed} passed, which may be luck{before}"),
        }
        Ok(None)
    }
}
