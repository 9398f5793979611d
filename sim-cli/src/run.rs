//! `serf-sim run`: one scenario with one seed.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};
use serf_sim::World;
use serf_sim::check::Check;
use serf_sim::chronicle::Chronicle;
use serf_sim::scenario::{Report, TAIL, Trial, quantile};

use crate::arguments::{count, seed};
use crate::page::Page;
use crate::resources::Resources;
use crate::source::{Source, check_writable, write};
use crate::stored;
use crate::table::{columns, heading, number, optional, seconds, table};
use crate::trace::TraceFile;
use crate::{BadInput, Verdict, interrupt};

/// Runs a scenario and prints its statistics
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Override the scenario's seed
    #[arg(long, value_parser = seed, allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Has no effect: a simulation runs on one thread
    #[arg(long, hide = true, value_parser = count)]
    threads: Option<usize>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Also print each check's counters
    #[arg(long)]
    checks: bool,
    /// Also print the CPU time and peak memory, which are not deterministic
    #[arg(long)]
    resources: bool,
    /// Write one line for each change of state to this file
    #[arg(long, value_name = "FILE")]
    trace: Option<String>,
    /// Write an HTML report to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
}

pub(crate) fn run(args: &Args) -> Result<Verdict, BadInput> {
    let scenarios = args.source.load()?;
    let scenario = scenarios.of(args.seed.unwrap_or(0))?;
    let seed = args.seed.unwrap_or(scenario.seed);
    let mut checks: Vec<Box<dyn Check>> = Vec::new();
    let trace = args.trace.as_deref().map(TraceFile::create).transpose()?;
    if let Some(trace) = &trace {
        checks.push(Box::new(trace.tracer()));
    }
    if let Some(path) = &args.report {
        check_writable(path)?;
        checks.push(Box::new(Chronicle::default()));
    }
    interrupt::watch();
    let start = Instant::now();
    let (report, world) = watched(&scenario, seed, checks);
    let took = start.elapsed().as_secs_f64();
    let resources = args.resources.then(Resources::used);
    let again = repeat(&args.source.arguments(), seed);
    let mut written = Ok(());
    if let (Some(path), Some(chronicle)) = (&args.report, world.find_check::<Chronicle>()) {
        let page = Page {
            name: args.source.scenario.as_deref().unwrap_or("drawn"),
            scenario: &scenario,
            report: &report,
            chronicle,
            repeat: &again,
        };
        written = write(path, &page.html());
    }
    drop(world);
    let written = written.and(trace.map_or(Ok(()), TraceFile::finish));
    if args.json {
        outln!("{}", json(&stored::Run::of(&scenario, &report, resources)));
    } else {
        summarize(&scenario, &report, took);
        if let Some(used) = resources {
            let cpu = seconds(used.cpu_seconds);
            let memory = optional(used.peak_memory_bytes.map(|it| (it >> 20) as f64));
            outln!("\nCPU time: {cpu}, peak memory: {memory} MiB");
        }
        if args.checks {
            print_checks(&report.checks);
        }
    }
    if let Some(wrong) = &report.failure {
        let (at, expected, found) = (wrong.at, heading(&wrong.expected), &wrong.found);
        errln!("FAILED at {at:.3} s: {expected}: {found}\nrepeat it: {again}");
    }
    written?;
    Ok(Verdict::of(report.failure.is_none()))
}

/// Returns the command that reproduces a seed.
pub(crate) fn repeat(arguments: &str, seed: u64) -> String {
    format!("serf-sim run{arguments} --seed {seed}")
}

/// Reports a failed seed of many on standard error, with the command that reproduces it.
pub(crate) fn announce_failure(report: &Report, arguments: &str) {
    if let Some(wrong) = &report.failure {
        let (seed, again) = (report.seed, repeat(arguments, report.seed));
        let expected = heading(&wrong.expected);
        errln!("seed {seed}: {expected}; repeat it: {again}");
    }
}

/// Runs the scenario, with a progress bar if the output is a terminal.
fn watched(scenario: &Trial, seed: u64, checks: Vec<Box<dyn Check>>) -> (Report, World) {
    let bar = ProgressBar::new(1);
    bar.set_style(
        ProgressStyle::with_template("{msg} {wide_bar} {percent}% {eta}")
            .expect("the template is valid"),
    );
    bar.set_message("simulating");
    let ended = scenario.run_observed(seed, checks, &mut |progress| {
        bar.set_length(progress.total.as_millis() as u64);
        bar.set_position(progress.passed.as_millis() as u64);
        !interrupt::requested()
    });
    bar.finish_and_clear();
    ended
}

fn summarize(scenario: &Trial, report: &Report, took: f64) {
    if !report.about.is_empty() {
        outln!("{}", report.about);
    }
    outln!("{}\n", heading(&report.to_string()));
    // The speed is not deterministic, so it is only shown on a terminal.
    if std::io::stderr().is_terminal() {
        let speed = report.simulated * report.nodes as f64 / took.max(1e-9);
        errln!("{speed:.0} node-seconds per second of real time\n");
    }
    if report.held() {
        outln!("requirements and results:");
        let required = scenario.required(report).into_iter();
        let required = required.map(|it| format!("  {}: {}\n", heading(&it.what), it.found));
        outln!("{}", required.collect::<String>());
        let missed = scenario.missed(report);
        if !missed.is_empty() {
            outln!("these faults did not happen: {}\n", missed.join("; "));
        }
    }
    let totals = report.totals().into_iter();
    let totals = totals.map(|(name, value)| vec![heading(name), number(value)]);
    let faults = report.faults.iter();
    let faults = faults.map(|(name, count)| vec![name.clone(), count.to_string()]);
    out!("{}", columns(&totals.chain(faults).collect::<Vec<_>>()));
    let times = report.times().into_iter().filter(|it| !it.1.is_empty());
    let times: Vec<Vec<String>> = times
        .map(|(name, times)| {
            let tail = TAIL.iter().filter_map(|(_, share)| quantile(times, *share));
            let start = [format!("{name} [s]"), times.len().to_string()];
            start.into_iter().chain(tail.map(number)).collect()
        })
        .collect();
    if !times.is_empty() {
        let head = ["", "times"].into_iter().chain(TAIL.map(|(name, _)| name));
        out!("\n{}", table(head, times));
    }
}

pub(crate) fn print_checks(checks: &BTreeMap<String, BTreeMap<String, u64>>) {
    outln!("\ncheck counters:");
    for (check, tally) in checks {
        let tally = tally.iter().map(|(what, n)| format!("{n} {what}"));
        let line = format!("  {check}: {}", tally.collect::<Vec<_>>().join(", "));
        outln!("{}", heading(&line));
    }
}

pub(crate) fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("maps have text as keys")
}
