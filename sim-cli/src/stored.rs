//! The JSON result files, including those of earlier versions.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serf_sim::scenario::model::Side;
use serf_sim::scenario::{Report, Required, Trial};
use serf_sim_report::withheld::Withheld;

use crate::resources::Resources;
use crate::results::{FORMAT, Results};
use crate::source::read_results;
use crate::{BadInput, Verdict};

/// The JSON result of a run.
#[derive(Serialize)]
pub(crate) struct Run<'a> {
    format: u64,
    version: &'static str,
    verdict: &'static str,
    /// Each requirement with its result. Empty if the run was interrupted.
    required: BTreeMap<String, String>,
    /// Why the run was longer than `lasts`, if a fault made it so.
    #[serde(skip_serializing_if = "Option::is_none")]
    overrun: Option<String>,
    /// How the run may differ from what its scenario seems to say.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The statistics that say nothing about real agents, because all nodes are the model of HashiCorp's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    withheld: Vec<&'static str>,
    /// The figures of each side of the network faults.
    #[serde(skip_serializing_if = "<[Side]>::is_empty")]
    sides: &'a [Side],
    #[serde(flatten)]
    report: &'a Report,
    #[serde(flatten)]
    resources: Option<Resources>,
}

impl<'a> Run<'a> {
    pub(crate) fn of(
        trial: &Trial,
        report: &'a Report,
        sides: &'a [Side],
        resources: Option<Resources>,
    ) -> Self {
        let required = match report.stopped {
            true => Vec::new(),
            false => trial.required(report),
        };
        let pair = |it: Required| (it.what, it.found);
        Self {
            format: FORMAT,
            version: serf_core::BUILD,
            verdict: Verdict::of(report.failure.is_none()).label(),
            required: required.into_iter().map(pair).collect(),
            overrun: trial.overrun(),
            warnings: trial.model().warnings(),
            withheld: trial.model().withheld(),
            sides,
            report,
            resources,
        }
    }
}

/// The result of a run or a sweep.
pub(crate) enum Stored {
    Run(Box<Report>, Withheld),
    Sweep(Box<Results>),
}

/// Reads the result of a run or of a sweep.
pub(crate) fn any(path: &str) -> Result<Stored, BadInput> {
    #[derive(Deserialize)]
    struct Kind {
        /// Only a sweep's result has this field.
        wanted: Option<u64>,
        #[serde(default)]
        withheld: Vec<String>,
    }
    let by = "run --json` or `explore --json";
    let (format, Kind { wanted, withheld }) = open(path, by)?;
    if wanted.is_some() {
        return sweep(path).map(|it| Stored::Sweep(Box::new(it)));
    }
    let (_, mut report) = open::<Report>(path, by)?;
    if format < 2 {
        rename_old_counts(&mut report.checks);
    }
    Ok(Stored::Run(Box::new(report), Withheld(withheld)))
}

/// Reads the result of a sweep or of one shard.
pub(crate) fn sweep(path: &str) -> Result<Results, BadInput> {
    let (format, mut results) = open::<Results>(path, "explore --json")?;
    if format < 2 {
        rename_old_counts(&mut results.checks);
    }
    results.format = FORMAT;
    Ok(results)
}

/// Reads a result file, and returns its format version and contents.
fn open<T: DeserializeOwned>(path: &str, by: &str) -> Result<(u64, T), BadInput> {
    #[derive(Deserialize)]
    struct Version {
        #[serde(default)]
        format: u64,
    }
    let text = read_results(path)?;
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

/// Renames version 1 counters whose names have a wider meaning in version 2.
fn rename_old_counts(checks: &mut BTreeMap<String, BTreeMap<String, u64>>) {
    for tally in checks.values_mut() {
        if let Some(count) = tally.remove("false failures") {
            let name = "failures of nodes left alone for a minute";
            tally.insert(name.to_owned(), count);
        }
    }
}
