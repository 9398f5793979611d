//! A failure that an earlier sweep has kept, and whether it is fixed.

use std::path::{Path, PathBuf};

use serf_sim::scenario::Trial;
use serf_sim::scenario::model::{Model, Rate};
use serf_sim_report::table::{counted, heading};

use super::found::{MAX_SEEDS, fails_with};
use super::original_of;
use crate::BadInput;
use crate::failure::Failed;
use crate::pool::{Limits, run_all};
use crate::source::{Scenarios, options, parse, quoted, read_scenario};

pub(super) struct Kept {
    /// The file of the shrunk scenario.
    pub(super) path: PathBuf,
    pub(super) shrunk: Model,
    /// It is missing for a file of version 0.1.6, and for one that a user has put there.
    pub(super) original: Option<Model>,
    /// What runs again: the original if there is one, with the settings of the sweep.
    trial: Trial,
    /// The arguments that select `trial`.
    arguments: String,
    /// How often `trial` failed when it was kept, if its file says.
    rate: Option<Rate>,
    ran: u64,
    failures: Vec<Failed>,
}

impl Kept {
    pub(super) fn load(path: &Path, sweep: &Scenarios) -> Result<Self, BadInput> {
        let shrunk = File::read(path)?;
        let original = original_of(path);
        let original = original.exists().then(|| File::read(&original));
        let original = original.transpose()?;
        let judged = original.as_ref().unwrap_or(&shrunk);
        let settings = settings(sweep, &judged.model, original.is_some());
        Ok(Self {
            path: path.to_owned(),
            trial: parse_file(&judged.path, &judged.text, &settings)?,
            arguments: format!(" {}{}", quoted(&judged.path), options("--set", &settings)),
            rate: Rate::of_file(&judged.text),
            shrunk: shrunk.model,
            original: original.map(|file| file.model),
            ran: 0,
            failures: Vec::new(),
        })
    }

    /// Returns how many fresh seeds must pass to show a fix, if the rate allows for that.
    fn needed(&self) -> Option<u64> {
        self.rate.and_then(Rate::seeds_to_show_a_fix)
    }

    /// Returns the number of seeds of a rerun: its own, and the fresh ones.
    fn seeds(&self) -> u64 {
        1 + self.needed().unwrap_or(MAX_SEEDS)
    }

    pub(super) fn rerun(&mut self, limits: Limits) -> Result<(), BadInput> {
        let (trial, seeds) = (&self.trial, self.seeds());
        let job = |nth: u64| {
            let fresh = nth
                .checked_sub(1)
                .map(|it| Rate::fresh_seed(trial.seed, it));
            Ok((trial.clone(), fresh.unwrap_or(trial.seed)))
        };
        run_all(seeds, limits, job, |_, trial, report| {
            self.ran += 1;
            self.failures
                .extend(Failed::of(trial, &report, &self.arguments));
        })?;
        Ok(())
    }

    /// Returns a line, unless all seeds of the rerun have passed.
    pub(super) fn complaint(&self) -> Option<String> {
        let path = self.path.display();
        let Some(first) = self.failures.first() else {
            return (self.ran < self.seeds()).then(|| format!("{path} was interrupted"));
        };
        Some(format!(
            "{path} still fails with {} of {} seeds{}: {}; repeat it: {}",
            self.failures.len(),
            self.ran,
            self.before(),
            heading(&first.wrong.expected),
            first.repeat
        ))
    }

    /// Says what it means that the rerun has passed, if it has. `failures` are those of the sweep.
    pub(super) fn success(&self, failures: &[Failed]) -> Option<String> {
        if self.complaint().is_some() {
            return None;
        }
        let (path, before) = (self.path.display(), self.before());
        let passed = counted(self.ran, "seed") + " passed";
        let is_alike = |it: &&Failed| fails_with(&self.shrunk, &it.wrong.expected);
        let line = match (failures.iter().find(is_alike), self.needed()) {
            (Some(Failed { seed, .. }), _) => {
                format!("{path}: {passed}, but seed {seed} of the sweep fails in the same way")
            }
            (None, Some(_)) => format!("{path} is fixed: {passed}{before}"),
            (None, None) => format!("{path}: {passed}, which may be luck{before}"),
        };
        Some(match self.original {
            Some(_) => line,
            None => line + "; it has no original, so that holds only for this file",
        })
    }

    fn before(&self) -> String {
        let before = |rate| format!("; when it was kept, {rate} failed");
        self.rate.map_or_else(String::new, before)
    }
}

/// A scenario as it is stored.
struct File {
    path: String,
    text: String,
    model: Model,
}

impl File {
    fn read(path: &Path) -> Result<Self, BadInput> {
        let path = path.to_string_lossy().into_owned();
        let text = read_scenario(&path)?;
        let model = parse_file(&path, &text, &[])?.model();
        Ok(Self { path, text, model })
    }
}

fn parse_file(path: &str, text: &str, keys: &[(String, String)]) -> Result<Trial, BadInput> {
    parse(text, keys).map_err(|BadInput(what)| BadInput(format!("{path}: {what}")))
}

/// Returns the overrides that give a kept scenario the settings of the sweep.
fn settings(sweep: &Scenarios, kept: &Model, is_original: bool) -> Vec<(String, String)> {
    let sweep = match sweep {
        Scenarios::One(trial) => trial.model(),
        Scenarios::Drawn { overrides, .. } => {
            let settings = overrides.iter().filter(|it| it.0.starts_with("config"));
            return settings.cloned().collect();
        }
    };
    let mut settings = Vec::new();
    let mut set = |key: &str, value: Result<toml::Value, _>| {
        let value = value.expect("settings are representable in TOML");
        settings.push((key.to_owned(), value.to_string()));
    };
    if sweep.config != kept.config {
        set("config", toml::Value::try_from(&sweep.config));
    }
    // A variant selects nodes, so it fits only the same cluster.
    if is_original && sweep.variants != kept.variants && sweep.cluster == kept.cluster {
        set("variant", toml::Value::try_from(&sweep.variants));
    }
    settings
}
