//! `serf-sim explore`: many seeds.

use std::ops::Range;
use std::time::Duration;

use crate::arguments::{jobs, seeds, shard, time};
use crate::failure::{Failed, repeat};
use crate::gate::Subject;
use crate::pool::{Limits, NO_PANIC, name_panics, run_explained};
use crate::results::Results;
use crate::run::write_report;
use crate::seeds::Part;
use crate::source::{Scenarios, Source, check_writable};
use crate::{BadInput, Verdict, conclusion, interrupt};

/// Runs many seeds of a scenario, or a random scenario for each seed
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Seeds to run, from A up to but excluding B
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: Range<u64>,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = jobs)]
    jobs: Option<usize>,
    /// Stop after this time, such as `10m`
    #[arg(long, value_name = "TIME", value_parser = time)]
    budget: Option<Duration>,
    /// Run only shard I of N, counting from 0
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<(u64, u64)>,
    /// If a seed fails, write the HTML report of the first one to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
    #[command(flatten)]
    conclusion: conclusion::Options,
}

pub(crate) fn explore(args: &Args) -> Result<Verdict, BadInput> {
    let scenarios = args.source.load()?;
    let subject = subject(&args.source, &scenarios);
    args.report.as_deref().map_or(Ok(()), check_writable)?;
    let gate = args.conclusion.prepare(Some(subject.clone()))?;
    let mut results = run_seeds(args, &scenarios, subject)?;
    let verdict = args.conclusion.conclude(&mut results, &gate)?;
    if verdict == Verdict::Passed && !args.conclusion.json {
        print_requirements(&scenarios);
    }
    // A panic would only happen again.
    let mut failures = results.failures.iter();
    if let Some(path) = &args.report
        && let Some(failed) = failures.find(|it| it.wrong.expected != NO_PANIC)
        && !interrupt::requested()
    {
        write_report(path, &args.source, &scenarios.of(failed.seed)?, failed.seed)?;
        errln!("{path} has the report of seed {}", failed.seed);
    }
    Ok(verdict)
}

fn subject(source: &Source, scenarios: &Scenarios) -> Subject {
    match scenarios {
        Scenarios::One(trial) => Subject::scenario(source.arguments().trim(), trial),
        Scenarios::Drawn { nodes, overrides } => {
            let size = nodes.map_or(String::new(), |it| format!(" of {it} nodes"));
            Subject::generated(&format!("random scenarios{size}"), "", overrides)
        }
    }
}

fn run_seeds(args: &Args, scenarios: &Scenarios, subject: Subject) -> Result<Results, BadInput> {
    let (nth, of) = args.shard.unwrap_or((0, 1));
    let part = Part {
        first: args.seeds.start,
        end: args.seeds.end,
        of,
        nth,
    };
    let arguments = args.source.arguments();
    let mut results = Results::of(arguments.trim(), subject, part);
    let named = arguments.clone();
    name_panics(move |seed| repeat(&named, seed));
    let job = |index| Ok((scenarios.of(part.seed(index))?, part.seed(index)));
    let limits = Limits::new(args.jobs, args.budget);
    let all = run_explained(part.len(), limits, true, job, |_, trial, report, chain| {
        let failed = Failed::of(trial, &report, &arguments);
        let mut failed = failed.map(|failed| failed.with_chain(trial, &report, chain.as_ref()));
        if let Some(later) = failed.as_mut().filter(|_| results.failed() > 0) {
            later.messages.clear();
        }
        match failed.as_ref().filter(|_| results.lists_more_failures()) {
            Some(failed) if args.conclusion.json => failed.announce(),
            Some(failed) => failed.mention(),
            None => {}
        }
        results.add(report, failed);
    })?;
    if !all {
        let ran = results.seeds.len();
        errln!("stopped early: {ran} of {} seeds run", results.wanted);
        // An exhausted budget is a success, provided that at least one seed finished.
        if interrupt::requested() || ran == 0 {
            results.unfinished.insert(part);
        }
    }
    results.sort();
    results.note_unfinished();
    Ok(results)
}

/// Prints the summary of a sweep that passed.
fn print_requirements(scenarios: &Scenarios) {
    let Scenarios::One(trial) = scenarios else {
        return outln!("\nrequirements differ by seed; `serf-sim run --seed N` lists them");
    };
    outln!("\nrequirements of each seed:");
    for what in trial.requirements() {
        outln!("  {}", serf_sim_report::table::heading(&what));
    }
}
