//! `serf-sim merge`: combines the results of several shards.

use crate::results::Results;
use crate::stored::sweep;
use crate::{BadInput, Verdict, conclusion};

/// Merges the results of several `explore --json` runs
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Files with results
    #[arg(required = true)]
    files: Vec<String>,
    #[command(flatten)]
    conclusion: conclusion::Options,
}

pub(crate) fn merge(args: &Args) -> Result<Verdict, BadInput> {
    let mut merged: Option<Results> = None;
    let mut rejected = Vec::new();
    for path in &args.files {
        let results = sweep(path)?;
        let is_short = results.seeds.len() < results.wanted;
        if results
            .baseline
            .as_ref()
            .is_some_and(|it| is_short || !it.passed())
        {
            rejected.push(path);
        }
        match &mut merged {
            None => merged = Some(results),
            Some(merged) => {
                check_alike(path, &results, merged)?;
                merged.merge(results);
            }
        }
    }
    let mut merged = merged.unwrap_or_default();
    if let Some(seed) = merged.seeds.duplicate() {
        return Err(BadInput(format!("seed {seed} appears twice in the files")));
    }
    if merged.versions.len() > 1 {
        let versions = Vec::from_iter(merged.versions.iter().cloned()).join(" and ");
        errln!("warning: the files are from different versions, {versions}");
    }
    merged.drop_finished();
    let gate = args.conclusion.prepare(merged.subject.clone())?;
    merged.sort();
    let missing = merged.missing().into_iter();
    merged.gaps = Vec::from_iter(missing.map(|part| format!("{part} is in none of the files")));
    merged.note_unfinished();
    let (ran, wanted) = (merged.seeds.len(), merged.wanted);
    if ran < wanted && merged.gaps.is_empty() {
        errln!("stopped early: {ran} of {wanted} seeds run");
    }
    // Merging must not lose a verdict, unless it reaches its own.
    if !gate.has_baseline() {
        let advice = "give `merge` the --baseline, to judge all seeds together";
        let gap = |path| format!("{path} did not pass its baseline: {advice}");
        merged.gaps.extend(rejected.into_iter().map(gap));
    }
    args.conclusion.conclude(&mut merged, &gate)
}

pub(crate) fn check_alike(
    path: &str,
    results: &Results,
    earlier: &Results,
) -> Result<(), BadInput> {
    if results.scenario != earlier.scenario {
        return Err(BadInput(format!(
            "{path} has results for {:?}, but the earlier files are for {:?}",
            results.scenario, earlier.scenario
        )));
    }
    let subjects = results.subject.as_ref().zip(earlier.subject.as_ref());
    match subjects.map(|(one, other)| one.differences(other)) {
        Some(keys) if !keys.is_empty() => Err(BadInput(format!(
            "{path} has results for another version of {:?} than the earlier files: they differ in {}",
            results.scenario,
            keys.join(", ")
        ))),
        _ => Ok(()),
    }
}
