//! `serf-sim run`: one scenario with one seed.

use std::io::IsTerminal;
use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};
use serf_sim::World;
use serf_sim::check::Check;
use serf_sim::scenario::{Report, TAIL, Trial};
use serf_sim_report::beside::{Beside, caveats};
use serf_sim_report::harm::of_run_without;
use serf_sim_report::sides;
use serf_sim_report::table::{
    TOO_FEW, columns, heading, is_of_sides, number, optional, percentile, rank, seconds, table,
};
use serf_sim_report::withheld::{Withheld, required};

use crate::arguments::{count, pair, pairs_text, seed};
use crate::evidence::Evidence;
use crate::failure::{Failed, repeat};
use crate::output::print_json;
use crate::resources::Resources;
use crate::results::print_checks;
use crate::source::{Source, check_effective, check_writable, options, write};
use crate::trace::{self, TraceFile};
use crate::{BadInput, Verdict, closer_look, harm, interrupt, stored};

/// Runs a scenario and prints its statistics
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Override the scenario's seed
    #[arg(long, value_parser = seed, allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Also run with this key set, and show both in the report. To compare settings over many seeds, use `sweep`
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair, conflicts_with = "json")]
    beside: Vec<(String, String)>,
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
    #[command(flatten)]
    trace: trace::Options,
    /// Write an HTML report to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
    #[command(flatten)]
    closer_look: closer_look::Options,
}

pub(crate) fn run(args: &Args) -> Result<Verdict, BadInput> {
    let scenarios = args.source.load()?;
    let scenario = scenarios.of(args.seed.unwrap_or(0))?;
    let seed = args.seed.unwrap_or(scenario.seed);
    let mut other_source = args.source.clone();
    other_source.set.extend(args.beside.iter().cloned());
    let other = match pairs_text(&args.beside) {
        Some(label) => Some((label, other_source.load()?.of(seed)?)),
        None => None,
    };
    if let Some((_, other)) = &other {
        check_effective(&args.beside, other)?;
    }
    let mut checks: Vec<Box<dyn Check>> = Vec::new();
    let trace = args.trace.create(&scenario)?;
    if let Some(trace) = &trace {
        checks.push(Box::new(trace.tracer()));
    }
    if let Some(path) = &args.report {
        check_writable(path)?;
        checks.extend(Evidence::checks(&scenario, seed));
    }
    interrupt::watch();
    let start = Instant::now();
    let (report, world) = watched(&scenario, seed, checks);
    let took = start.elapsed().as_secs_f64();
    let resources = args.resources.then(Resources::used);
    let evidence = Evidence::of(&scenario, &report, world);
    let mut other_failure = None;
    let beside = other.map(|(label, scenario)| {
        let (report, _) = watched(&scenario, seed, Vec::new());
        other_failure = Failed::of(&scenario, &report, &other_source.arguments());
        Beside {
            label,
            arguments: options("--beside", &args.beside),
            scenario,
            report,
        }
    });
    let page = args.report.as_deref();
    let written = page.map_or(Ok(()), |path| {
        write_page(
            path,
            &args.source,
            &args.closer_look,
            &scenario,
            &report,
            &evidence,
            beside.as_ref(),
        )
    });
    let written = written.and(trace.map_or(Ok(()), TraceFile::finish));
    if args.json {
        print_json(&stored::Run::of(
            &scenario,
            &report,
            &evidence.sides,
            resources,
        ));
    } else {
        let withheld = Withheld::of(&scenario.model());
        summarize(&scenario, &report, &withheld, took);
        out!("{}", sides::text_without(&evidence.sides, &withheld));
        if let Some(beside) = &beside {
            out!("\n{}", beside.table_without(&report, &withheld));
        }
        for caveat in caveats(&scenario.model(), &report, beside.as_ref()) {
            outln!("\n{caveat}");
        }
        if let Some(used) = resources {
            let cpu = seconds(used.cpu_seconds);
            let memory = optional(used.peak_memory_bytes.map(|it| (it >> 20) as f64));
            outln!("\nCPU time: {cpu}, peak memory: {memory} MiB");
        }
        if args.checks {
            print_checks(&report.checks, &withheld);
        }
    }
    if let Some(failed) = evidence.failed(&scenario, &report, &args.source.arguments()) {
        errln!("FAILED {failed}");
    }
    if let Some(failed) = &other_failure {
        errln!("the run beside it FAILED {failed}");
    }
    written?;
    Ok(Verdict::of(
        report.failure.is_none() && other_failure.is_none(),
    ))
}

/// Runs a seed again, to write its HTML report.
pub(crate) fn write_report(
    path: &str,
    source: &Source,
    scenario: &Trial,
    seed: u64,
) -> Result<(), BadInput> {
    let (report, world) = watched(scenario, seed, Evidence::checks(scenario, seed));
    let evidence = Evidence::of(scenario, &report, world);
    let look = closer_look::Options::default();
    write_page(path, source, &look, scenario, &report, &evidence, None)
}

fn write_page(
    path: &str,
    source: &Source,
    look: &closer_look::Options,
    scenario: &Trial,
    report: &Report,
    evidence: &Evidence,
    beside: Option<&Beside>,
) -> Result<(), BadInput> {
    let arguments = source.arguments() + beside.map_or("", |it| &it.arguments);
    let name = source.scenario.as_deref().unwrap_or("drawn");
    let repeat = repeat(&arguments, report.seed);
    let model = scenario.model();
    let zoom = look.zoom(&model, report);
    let mut page = evidence.page(name, scenario, report, &repeat);
    page.beside = beside;
    page.zoom = zoom.as_ref();
    page.lead = look.inevitability(&model, report).unwrap_or_default();
    write(path, &page.html())?;
    look.check(report)
}

/// Runs the scenario, with a progress bar if the output is a terminal.
pub(crate) fn watched(scenario: &Trial, seed: u64, checks: Vec<Box<dyn Check>>) -> (Report, World) {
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

fn summarize(scenario: &Trial, report: &Report, withheld: &Withheld, took: f64) {
    if !report.about.is_empty() {
        outln!("{}", report.about);
    }
    outln!("{}\n", heading(&report.to_string()));
    out!("{}", harm::paragraph(&of_run_without(report, withheld)));
    // The speed is not deterministic, so it is only shown on a terminal.
    if std::io::stderr().is_terminal() {
        let speed = report.simulated * report.nodes as f64 / took.max(1e-9);
        errln!("{speed:.0} node-seconds per second of real time\n");
    }
    if !report.stopped {
        outln!("requirements and results:");
        let required = required(&scenario.model(), report).into_iter();
        let required = required.map(|it| format!("  {}: {}\n", heading(&it.what), it.found));
        outln!("{}", required.collect::<String>());
        let missed = scenario.missed(report);
        if report.held() && !missed.is_empty() {
            outln!("these faults did not happen: {}\n", missed.join("; "));
        }
    }
    let mut totals = report.totals();
    totals.retain(|(name, _)| !is_of_sides(name));
    totals.sort_by_key(|it| rank(it.0));
    let totals = totals
        .into_iter()
        .map(|(name, value)| vec![heading(name), withheld.cell(name, number(value))]);
    let faults = report.faults.iter();
    let faults = faults.map(|(name, count)| vec![name.clone(), count.to_string()]);
    out!("{}", columns(&totals.chain(faults).collect::<Vec<_>>()));
    let times = report.times().into_iter().filter(|it| !it.1.is_empty());
    let times: Vec<Vec<String>> = times
        .map(|(name, times)| {
            let tail = TAIL.map(|(_, share)| optional(percentile(times, share)));
            let start = [format!("{name} [s]"), times.len().to_string()];
            start.into_iter().chain(tail).collect()
        })
        .collect();
    if !times.is_empty() {
        let head = ["", "samples"]
            .into_iter()
            .chain(TAIL.map(|(name, _)| name));
        outln!("\n{}{TOO_FEW}", table(head, times));
    }
}
