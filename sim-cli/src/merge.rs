//! `serf-sim merge`: combines the results of several shards.

use crate::explore::report;
use crate::results::Results;
use crate::stored::sweep;
use crate::{BadInput, Verdict};

/// Merges the results of several `explore --json` runs
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Files with results
    #[arg(required = true)]
    files: Vec<String>,
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Also print each check's counters
    #[arg(long)]
    checks: bool,
}

pub(crate) fn merge(args: &Args) -> Result<Verdict, BadInput> {
    let mut merged: Option<Results> = None;
    for path in &args.files {
        let results = sweep(path)?;
        match &mut merged {
            None => merged = Some(results),
            Some(merged) if merged.scenario == results.scenario => merged.merge(results),
            Some(merged) => {
                return Err(BadInput(format!(
                    "{path} has results for {:?}, but the earlier files are for {:?}",
                    results.scenario, merged.scenario
                )));
            }
        }
    }
    let mut merged = merged.unwrap_or_default();
    merged.sort();
    if let Some(pair) = merged.seeds.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(BadInput(format!(
            "seed {} appears twice in the files",
            pair[0]
        )));
    }
    let missing = merged.missing();
    for part in &missing {
        errln!("{part} is in none of the files");
    }
    for part in &merged.unfinished {
        errln!("{part} was interrupted or never started");
    }
    let complete = missing.is_empty() && merged.unfinished.is_empty();
    let verdict = report(&merged, (args.json, args.checks), args.junit.as_deref())?;
    Ok(Verdict::of(verdict == Verdict::Passed && complete))
}
