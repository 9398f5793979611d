//! Results as files: what `--json` prints, and reading it again, also that of earlier versions.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serf_sim::scenario::{Report, Required, Trial};

use crate::BadInput;
use crate::results::Results;
use crate::source::read;

/// The version of what is printed. The first one did not say it, and counted as false failures only
/// those between nodes to which nothing had been done for a minute.
pub(crate) const FORMAT: u64 = 2;

/// The result of a run, as it is printed.
#[derive(Serialize)]
pub(crate) struct Run<'a> {
    format: u64,
    /// What was required, and what was found; nothing if it has not held.
    required: BTreeMap<String, String>,
    #[serde(flatten)]
    report: &'a Report,
}

impl<'a> Run<'a> {
    pub(crate) fn of(trial: &Trial, report: &'a Report) -> Self {
        let required = match report.held() {
            true => trial.required(report),
            false => Vec::new(),
        };
        let pair = |it: Required| (it.what, it.found);
        Self {
            format: FORMAT,
            required: required.into_iter().map(pair).collect(),
            report,
        }
    }
}

/// Any result.
pub(crate) enum Stored {
    Run(Box<Report>),
    Sweep(Box<Results>),
}

/// Reads the result of a run or of a sweep.
pub(crate) fn any(path: &str) -> Result<Stored, BadInput> {
    /// Only a sweep says that.
    #[derive(Deserialize)]
    struct Kind {
        wanted: Option<u64>,
    }
    let by = "run --json` or `explore --json";
    let (format, Kind { wanted }) = open(path, by)?;
    if wanted.is_some() {
        return sweep(path).map(|it| Stored::Sweep(Box::new(it)));
    }
    let (_, mut report) = open::<Report>(path, by)?;
    if format < 2 {
        rename_old_counts(&mut report.checks);
    }
    Ok(Stored::Run(Box::new(report)))
}

/// Reads the result of a sweep, or of a part of one.
pub(crate) fn sweep(path: &str) -> Result<Results, BadInput> {
    let (format, mut results) = open::<Results>(path, "explore --json")?;
    if format < 2 {
        rename_old_counts(&mut results.checks);
    }
    results.format = FORMAT;
    Ok(results)
}

/// The version of a result, and the result.
fn open<T: DeserializeOwned>(path: &str, by: &str) -> Result<(u64, T), BadInput> {
    #[derive(Deserialize)]
    struct Version {
        #[serde(default)]
        format: u64,
    }
    let text = read(path)?;
    if text.trim().is_empty() {
        let what = format!("{path} is empty, expected the output of `{by}`");
        return Err(BadInput(what));
    }
    let wrong = |error| BadInput(format!("{path}: {error}; expected the output of `{by}`"));
    let Version { format } = serde_json::from_str(&text).map_err(wrong)?;
    if format > FORMAT {
        return Err(BadInput(format!(
            "{path} has format {format}, expected {FORMAT} at most: a newer serf-sim wrote it"
        )));
    }
    Ok((format, serde_json::from_str(&text).map_err(wrong)?))
}

/// What used to be counted under words that mean more today.
fn rename_old_counts(checks: &mut BTreeMap<String, BTreeMap<String, u64>>) {
    for tally in checks.values_mut() {
        if let Some(count) = tally.remove("false failures") {
            let name = "failures of nodes left alone for a minute";
            tally.insert(name.to_owned(), count);
        }
    }
}
