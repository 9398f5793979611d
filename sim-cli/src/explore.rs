//! `serf-sim explore`: many seeds.

use std::ops::Range;
use std::time::Duration;

use crate::arguments::{count, seeds, shard, time};
use crate::baseline::Baseline;
use crate::pool::{Limits, name_panics, run_all};
use crate::results::{Part, Results};
use crate::run::{announce_failure, json, repeat};
use crate::source::{Scenarios, Source, check_writable, write};
use crate::{BadInput, Verdict, interrupt, junit};

/// Runs many seeds of a scenario, or a random scenario for each seed
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Seeds to run, from A up to but excluding B
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: Range<u64>,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = count)]
    jobs: Option<usize>,
    /// Stop after this time, such as `10m`
    #[arg(long, value_name = "TIME", value_parser = time)]
    budget: Option<Duration>,
    /// Run only shard I of N, counting from 0
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<(u64, u64)>,
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<String>,
    /// Print the result as JSON, which `merge` and `compare` can read
    #[arg(long)]
    json: bool,
    /// Also print each check's counters
    #[arg(long)]
    checks: bool,
    /// Fail if a statistic is distributed worse than in this baseline
    #[arg(long, value_name = "FILE")]
    baseline: Option<String>,
    /// Write a baseline of this sweep to this file
    #[arg(long, value_name = "FILE")]
    save_baseline: Option<String>,
}

pub(crate) fn explore(args: &Args) -> Result<Verdict, BadInput> {
    let scenarios = args.source.load()?;
    for path in args.junit.iter().chain(&args.save_baseline) {
        check_writable(path)?;
    }
    let baseline = args.baseline.as_deref().map(Baseline::load).transpose()?;
    let (nth, of) = args.shard.unwrap_or((0, 1));
    let part = Part {
        first: args.seeds.start,
        end: args.seeds.end,
        of,
        nth,
    };
    let mut results = Results::of(args.source.arguments().trim(), part);
    // Generating many scenarios is slow too, so an interrupt there also yields partial results.
    interrupt::watch();
    let seeds = args.seeds.clone().take_while(|_| !interrupt::requested());
    let work = seeds
        .filter(|seed| part.holds(*seed))
        .map(|seed| Ok((scenarios.of(seed)?, seed)))
        .collect::<Result<Vec<_>, BadInput>>()?;
    let limits = Limits::new(args.jobs, args.budget);
    let arguments = args.source.arguments();
    name_panics(move |seed| repeat(&arguments, seed));
    run_all(&work, limits, |_, report| {
        let again = repeat(&args.source.arguments(), report.seed);
        announce_failure(&report, &args.source.arguments());
        results.add(report, again);
    });
    results.sort();
    let (ran, wanted) = (results.seeds.len() as u64, results.wanted);
    if ran < wanted {
        errln!("stopped early: {ran} of {wanted} seeds run");
        // An exhausted budget is a success, provided that at least one seed finished.
        if interrupt::requested() || ran == 0 {
            results.unfinished.insert(part);
        }
    }
    let verdict = report(&results, (args.json, args.checks), args.junit.as_deref())?;
    if let Some(path) = &args.save_baseline {
        write(path, &(json(&Baseline::of(&results.numbers)) + "\n"))?;
    }
    let regressions = baseline.map_or(Vec::new(), |it| it.regressions(&results.numbers));
    for regression in &regressions {
        errln!("worse than the baseline: {regression}");
    }
    if !regressions.is_empty() {
        return Ok(Verdict::Failed);
    }
    if let (Verdict::Passed, false) = (verdict, args.json) {
        print_requirements(&scenarios);
    }
    let complete = results.unfinished.is_empty() || interrupt::requested();
    Ok(Verdict::of(verdict == Verdict::Passed && complete))
}

/// Prints the summary of a sweep that passed.
fn print_requirements(scenarios: &Scenarios) {
    let Scenarios::One(trial) = scenarios else {
        return outln!("\nrequirements differ by seed; `serf-sim run --seed N` lists them");
    };
    outln!("\nrequirements of each seed:");
    for what in trial.requirements() {
        outln!("  {}", crate::table::heading(&what));
    }
}

/// Prints the results of a sweep, as JSON or as text, and returns whether it passed.
pub(crate) fn report(
    results: &Results,
    (as_json, checks): (bool, bool),
    junit: Option<&str>,
) -> Result<Verdict, BadInput> {
    // Print first, so that a failed write does not lose the result.
    let written = junit.map_or(Ok(()), |path| write(path, &junit::xml(results)));
    if as_json {
        outln!("{}", json(results));
    } else {
        results.print(checks);
    }
    written?;
    Ok(Verdict::of(results.failures.is_empty()))
}
