//! `serf-sim explore`: many seeds.

use std::path::Path;
use std::time::Duration;

use serf_sim_report::withheld::Withheld;

use crate::arguments::{jobs, shard, time};
use crate::distinct::Announcer;
use crate::failure::{Failed, repeat};
use crate::gate::Subject;
use crate::merge::check_alike;
use crate::output::json;
use crate::pool::{Limits, NO_PANIC, name_panics, run_explained};
use crate::results::Results;
use crate::run::write_report;
use crate::seed_list::{self, SeedList};
use crate::seeds::Part;
use crate::source::{Scenarios, Source, check_writable, replace};
use crate::{BadInput, Verdict, conclusion, interrupt, kept, stored};

/// Runs many seeds of a scenario, or a random scenario for each seed
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    #[arg(long, help = seed_list::HELP, value_parser = SeedList::parse)]
    seeds: SeedList,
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
    /// Skip the seeds whose results this file has, and write all results to it, also if the sweep is cut short
    #[arg(long, value_name = "FILE.json")]
    resume: Option<String>,
    #[command(flatten)]
    kept: kept::Options,
    #[command(flatten)]
    conclusion: conclusion::Options,
}

pub(crate) fn explore(args: &Args) -> Result<Verdict, BadInput> {
    let scenarios = args.source.load()?;
    let subject = subject(&args.source, &scenarios);
    args.report.as_deref().map_or(Ok(()), check_writable)?;
    let gate = args.conclusion.prepare(Some(subject.clone()))?;
    let (nth, of) = args.shard.unwrap_or((0, 1));
    let shard = args.seeds.shard(nth, of);
    let begun = Results::of(args.source.arguments().trim(), subject, shard.parts());
    let mut results = earlier_results(args, &begun)?.unwrap_or(begun);
    let kept = args.kept.rerun(&scenarios, args.jobs)?;
    results.kept_failures = kept.iter().flat_map(kept::Directory::failing).collect();
    run_seeds(args, &scenarios, &shard, &mut results)?;
    let verdict = args.conclusion.conclude(&mut results, &gate);
    if let Some(path) = &args.resume {
        // This attempt may pass with an exhausted budget, but `merge` must wait for the rest.
        if results.seeds.len() < results.wanted {
            results.unfinished.clone_from(&results.parts);
            results.drop_finished();
        }
        replace(Path::new(path), &(json(&results) + "\n"))?;
    }
    let verdict = verdict?;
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
    if let Some(kept) = kept {
        kept.update(&scenarios, &results.failures)?;
    }
    Ok(verdict)
}

/// Returns the results that `--resume` names, if the file exists. They must be of the same sweep as `begun`.
fn earlier_results(args: &Args, begun: &Results) -> Result<Option<Results>, BadInput> {
    let Some(path) = &args.resume else {
        return Ok(None);
    };
    check_writable(path)?;
    if !Path::new(path).exists() {
        return Ok(None);
    }
    let mut earlier = stored::sweep(path)?;
    check_alike(path, &earlier, begun)?;
    let other = if earlier.versions != begun.versions {
        "another version"
    } else if Part::union(begun.parts.iter().chain(&earlier.parts)) > begun.wanted {
        "seeds that this sweep lacks"
    } else {
        // This sweep runs the kept scenarios again, and decides anew what it has finished.
        earlier.kept_failures.clear();
        earlier.unfinished.clear();
        earlier.parts.clone_from(&begun.parts);
        earlier.wanted = begun.wanted;
        return Ok(Some(earlier));
    };
    Err(BadInput(format!(
        "{path} has results of {other}: remove it, or resume another file"
    )))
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

/// Runs the seeds of the shard that the results lack.
fn run_seeds(
    args: &Args,
    scenarios: &Scenarios,
    shard: &SeedList,
    results: &mut Results,
) -> Result<(), BadInput> {
    let arguments = args.source.arguments();
    let seeds = shard.without(&results.seeds);
    let mut announcer = Announcer::default();
    let named = arguments.clone();
    name_panics(move |seed| repeat(&named, seed));
    let job = |index| Ok((scenarios.of(seeds.seed(index))?, seeds.seed(index)));
    let limits = Limits::new(args.jobs, args.budget);
    let all = run_explained(seeds.len(), limits, true, job, |_, trial, report, chain| {
        let failed = Failed::of(trial, &report, &arguments);
        let mut failed = failed.map(|failed| failed.with_chain(trial, &report, chain.as_ref()));
        if let Some(later) = failed.as_mut().filter(|_| results.failed() > 0) {
            later.messages.clear();
        }
        // Without JSON, the results explain it.
        if let Some(failed) = failed.as_ref().filter(|_| args.conclusion.json) {
            announcer.announce(failed);
        }
        results.numbers.withhold(Withheld::of(&trial.model()));
        results.add(report, failed);
    })?;
    if !all {
        let ran = results.seeds.len();
        errln!("stopped early: {ran} of {} seeds run", results.wanted);
        // An exhausted budget is a success, provided that at least one seed finished.
        if interrupt::requested() || ran == 0 {
            results.unfinished.extend(shard.parts().iter().copied());
            results.drop_finished();
        }
    }
    results.sort();
    results.note_unfinished();
    Ok(())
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
