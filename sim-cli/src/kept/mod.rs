//! `explore --failures DIR`: keeps failures, and runs them again before each sweep.
//!
//! `DIR/NAME.toml` is the shrunk scenario, which is for people to read. `DIR/originals/NAME.toml` is the one in which
//! the failure was found, and decides whether it is fixed: a shrunk scenario has fewer nodes and shorter faults, so a
//! setting can cure either without the other.
//!
//! - `file`: a kept failure, and its rerun
//! - `found`: a new failure, which is shrunk and measured

mod file;
mod found;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serf_sim_report::table::counted;

use self::file::Kept;
use self::found::Found;
use crate::failure::Failed;
use crate::pool::{Limits, Stop, spread};
use crate::source::Scenarios;
use crate::{BadInput, distinct, interrupt};

const ORIGINALS: &str = "originals";

/// The options for kept failures.
#[derive(clap::Args)]
#[group(id = "kept")]
pub(crate) struct Options {
    /// Run the failures in this directory first, and write new ones to it, original and shrunk
    #[arg(long, value_name = "DIR")]
    failures: Option<PathBuf>,
    /// The most new failures to write, different kinds first
    #[arg(long, value_name = "N", default_value_t = 10, requires = "failures")]
    keep: usize,
}

impl Options {
    /// Runs each kept failure with the settings of the sweep, if there is a directory.
    pub(crate) fn rerun(
        &self,
        sweep: &Scenarios,
        jobs: Option<usize>,
    ) -> Result<Option<Directory<'_>>, BadInput> {
        let Some(path) = &self.failures else {
            return Ok(None);
        };
        let limits = Limits::new(jobs, None);
        let kept = files(path)?.into_iter().map(|it| Kept::load(&it, sweep));
        let mut kept = kept.collect::<Result<Vec<_>, _>>()?;
        for kept in &mut kept {
            kept.rerun(limits)?;
        }
        Ok(Some(Directory {
            path,
            most_new: self.keep,
            limits,
            kept,
        }))
    }
}

/// A directory whose failures have run again.
pub(crate) struct Directory<'a> {
    path: &'a Path,
    most_new: usize,
    limits: Limits,
    kept: Vec<Kept>,
}

impl Directory<'_> {
    /// Returns a line for each kept failure that has not passed.
    pub(crate) fn failing(&self) -> BTreeSet<String> {
        self.kept.iter().filter_map(Kept::complaint).collect()
    }

    /// Reports the kept failures that have passed, and writes those of the sweep that are new.
    pub(crate) fn update(&self, sweep: &Scenarios, failures: &[Failed]) -> Result<(), BadInput> {
        for line in self.kept.iter().filter_map(|it| it.success(failures)) {
            errln!("{line}");
        }
        if interrupt::requested() {
            return Ok(());
        }
        let mut new: Vec<Found> = Vec::new();
        for found in self.shrink(sweep, failures)? {
            // A kept failure that has passed no longer guards against this one.
            let mut failing = self.kept.iter().filter(|it| it.complaint().is_some());
            let name = match failing.find(|kept| found.equals(&kept.shrunk, kept.original.as_ref()))
            {
                Some(kept) if kept.original.is_some() => continue,
                Some(kept) => kept.path.clone(),
                None if new
                    .iter()
                    .any(|it| found.equals(&it.shrunk, Some(&it.original))) =>
                {
                    continue;
                }
                None => self.path.join(&found.file_name),
            };
            found.write(&name, self.limits)?;
            new.push(found);
        }
        Ok(())
    }

    /// Shrinks the first seed of each distinct failure, unless it is kept already.
    fn shrink(&self, sweep: &Scenarios, failures: &[Failed]) -> Result<Vec<Found>, BadInput> {
        // No fix to the code decides such a run, so its file would fail every later sweep.
        let (undecided, failures): (Vec<_>, Vec<_>) =
            failures.iter().partition(|it| it.wrong.is_undecided());
        if !undecided.is_empty() {
            errln!("not kept: {}", counted(undecided.len(), "undecided run"));
        }
        let is_kept = |failed: &&Failed| {
            let path = self.path.join(failed.file_name());
            path.exists() && original_of(&path).exists()
        };
        let mut groups = distinct::groups(failures);
        // An original guards against all failures of its own scenario, but each random seed has another.
        if matches!(sweep, Scenarios::Drawn { .. }) {
            groups = groups.concat().into_iter().map(|it| vec![it]).collect();
        }
        groups.retain(|group| !group.iter().any(is_kept));
        if groups.len() > self.most_new {
            let most = counted(self.most_new, "failure");
            errln!("kept only {most}; see --keep");
        }
        let firsts = different_kinds_first(groups.iter().map(|group| group[0]));
        let mut chosen = Vec::new();
        for failed in firsts.into_iter().take(self.most_new) {
            chosen.push((failed, sweep.of(failed.seed)?));
        }
        if !chosen.is_empty() {
            errln!("shrinking {}", counted(chosen.len(), "failure"));
        }
        let shrink = |nth: u64, stop: &Stop<'_>| {
            let (failed, trial) = &chosen[nth as usize];
            Found::shrink(failed, trial, stop)
        };
        let mut found = Vec::new();
        spread(chosen.len() as u64, self.limits, shrink, |_, _, one| {
            found.push(one);
        });
        Ok(found)
    }
}

/// Returns where the original of a shrunk scenario is.
fn original_of(shrunk: &Path) -> PathBuf {
    let name = shrunk.file_name().unwrap_or_default();
    shrunk.with_file_name(ORIGINALS).join(name)
}

/// Returns the scenario files of a directory in order, and creates it if it is missing.
fn files(directory: &Path) -> Result<Vec<PathBuf>, BadInput> {
    let wrong = |error| BadInput(format!("--failures {}: {error}", directory.display()));
    std::fs::create_dir_all(directory).map_err(wrong)?;
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(wrong)? {
        files.push(entry.map_err(wrong)?.path());
    }
    files.retain(|path| path.extension().is_some_and(|it| it == "toml"));
    files.sort();
    Ok(files)
}

/// Orders failures so that the first of each requirement comes before the second of any.
fn different_kinds_first<'a>(failures: impl Iterator<Item = &'a Failed>) -> Vec<&'a Failed> {
    let mut seen = BTreeSet::new();
    let letters = |text: &str| text.replace(|c: char| !c.is_alphabetic(), "");
    let (first, later): (Vec<_>, Vec<_>) =
        failures.partition(|failed| seen.insert(letters(&failed.wrong.expected)));
    [first, later].concat()
}
