//! `serf-sim worst`: searches for the faults that make a figure worst.
//!
//! `serf_sim::scenario::worst` does the search. This module adds the threads, the time budget and the progress,
//! and `outcome` presents the result.

mod outcome;

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use serf_sim::scenario::model::Model;
use serf_sim::scenario::worst::{Among, Budget, Figure, Goal, Reading, Search};

use self::outcome::{Outcome, Readings, shown};
use crate::arguments::{jobs, seed, time};
use crate::pool::{Limits, spread_with};
use crate::source::{Source, check_writable};
use crate::{BadInput, Verdict, interrupt};

/// The further seeds that show whether a value is typical of its scenario.
const OTHER_SEEDS: u64 = 10;

/// Searches for the faults that make a figure worst, and writes them as a short scenario
#[derive(clap::Args)]
#[command(mut_arg("scenario", |arg| arg.required(true).help("A built-in scenario (see `list`) or a TOML file")))]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// The figure to make worst
    #[arg(long)]
    figure: FigureName,
    /// The nodes that the figure covers
    #[arg(long, default_value = "all")]
    among: AmongName,
    /// What the faults may strike, such as `3 members`, `1 link` between zones, or `2 members, 1 link`
    #[arg(long, value_name = "BUDGET", default_value = "1 member")]
    strike: Budget,
    /// Fail if the figure can exceed this: a time such as `25s`, a count, or bytes per second
    #[arg(long, value_name = "VALUE")]
    limit: Option<String>,
    /// Sets of faults to try; 0 only measures the scenario as it is
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    tries: usize,
    /// Stop trying after this time, such as `10m`
    #[arg(long, value_name = "TIME", value_parser = time)]
    budget: Option<Duration>,
    /// The seed of the search
    #[arg(long, value_parser = seed, default_value_t = 0)]
    seed: u64,
    /// Draw every set of faults at random, to compare the search with that
    #[arg(long)]
    random: bool,
    /// Simulations to run in parallel (default: one per core, up to 32)
    #[arg(long, value_parser = jobs)]
    jobs: Option<usize>,
    /// The scenario file to write (default: `worst.toml`, and none with `--tries 0`)
    #[arg(long, value_name = "FILE")]
    out: Option<String>,
    /// Write an HTML report of the worst run, beside the calm one, to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum FigureName {
    /// Time from the end of the last fault that changed a view until the views stop changing
    Convergence,
    /// Time until the last node notices a crash
    Detection,
    /// Time until the last node has an event
    EventLatency,
    /// Times that a node marks a running member as failed
    FalseFailures,
    /// Mean bytes that a node sends per second
    Traffic,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum AmongName {
    /// Every node
    All,
    /// The nodes that no fault touches
    Untouched,
}

impl Args {
    fn goal(&self) -> Result<Goal, BadInput> {
        let figure = match self.figure {
            FigureName::Convergence => Figure::Convergence,
            FigureName::Detection => Figure::Detection,
            FigureName::EventLatency => Figure::EventLatency,
            FigureName::FalseFailures => Figure::FalseFailures,
            FigureName::Traffic => Figure::Traffic,
        };
        let among = match self.among {
            AmongName::All => Among::All,
            AmongName::Untouched => Among::Untouched,
        };
        let limit = self.limit.as_deref().map(|text| limit(figure, text));
        Ok(Goal {
            figure,
            among,
            budget: self.strike,
            limit: limit.transpose()?,
            only_draws: self.random,
        })
    }

    /// Returns the path of the scenario to write.
    fn out(&self) -> Option<&str> {
        let default = (self.tries > 0).then_some("worst.toml");
        self.out.as_deref().or(default)
    }
}

fn limit(figure: Figure, text: &str) -> Result<f64, BadInput> {
    let value = match figure {
        Figure::FalseFailures | Figure::Traffic => {
            let count = text.parse::<u64>().map(|count| count as f64);
            count.map_err(|_| "expected a whole number".to_owned())
        }
        _ => time(text).map(|time| time.as_secs_f64()),
    };
    value.map_err(|expected| BadInput(format!("--limit is {text:?}, {expected}")))
}

pub(crate) fn worst(args: &Args) -> Result<Verdict, BadInput> {
    let goal = args.goal()?;
    let model = args.source.load()?.of(args.seed)?.model();
    for path in args.out().into_iter().chain(args.report.as_deref()) {
        check_writable(path)?;
    }
    let search = Search::new(&model, goal, args.seed);
    let mut search = search.map_err(|error| BadInput(error.to_string()))?;
    let lasts = search.calm().lasts;
    if lasts != model.lasts {
        errln!(
            "note: lasts is {}, and the search extends it to {lasts}",
            model.lasts
        );
    }
    let runner = Runner::new(goal, args);
    climb(&mut search, &runner, args);

    runner.bar.set_message("simplifying");
    let simplified = search.simplified(&mut |batch| runner.measure(batch, None));
    let worst = simplified.map_or_else(|| search.calm().clone(), |(model, _)| model);
    let mut calm = search.calm().clone();
    calm.seed = worst.seed;
    let readings = runner.readings(&calm).zip(runner.readings(&worst));
    runner.bar.finish_and_clear();
    let outcome = Outcome::new(args, goal, &search, (calm, worst), readings);
    outcome.conclude()
}

/// Runs the search until its tries or its time are used up.
fn climb(search: &mut Search, runner: &Runner, args: &Args) {
    let start = Instant::now();
    let mut measure = |batch: &[Model]| {
        let left = args
            .budget
            .map(|budget| budget.saturating_sub(start.elapsed()));
        runner.measure(batch, left)
    };
    let mut announced = None;
    while search.step(args.tries, &mut measure) {
        runner.bar.set_position(search.tried() as u64);
        let record = search.records().last().copied();
        if let Some((tried, reading)) = record.filter(|_| record != announced) {
            let value = shown(runner.goal.figure, reading);
            runner.bar.suspend(|| errln!("try {tried}: {value}"));
        }
        announced = record;
    }
}

/// Measures scenarios in parallel.
struct Runner {
    goal: Goal,
    jobs: Option<usize>,
    bar: ProgressBar,
}

impl Runner {
    fn new(goal: Goal, args: &Args) -> Self {
        let style = ProgressStyle::with_template("{pos} of {len} {wide_bar} {eta} {msg}");
        let bar = ProgressBar::new(args.tries as u64);
        Self {
            goal,
            jobs: args.jobs,
            bar: bar.with_style(style.expect("the template is valid")),
        }
    }

    /// Returns a reading for each scenario, unless the time runs out or a signal arrives.
    fn measure(&self, batch: &[Model], time: Option<Duration>) -> Option<Vec<Option<Reading>>> {
        let Goal { figure, among, .. } = self.goal;
        let mut readings = Vec::new();
        let is_complete = spread_with(
            &ProgressBar::hidden(),
            batch.len() as u64,
            Limits::new(self.jobs, time),
            |nth, stop| {
                let reading = batch[nth as usize].measure(figure, among, &mut || !stop());
                (!stop()).then_some(reading)
            },
            |_, _, reading| {
                self.bar.tick();
                readings.push(reading);
            },
        );
        (is_complete && !interrupt::requested()).then_some(readings)
    }

    /// Measures a scenario with its own seed, and with others that the search has not favoured.
    fn readings(&self, model: &Model) -> Option<Readings> {
        let with_seed = |nth: u64| {
            let mut model = model.clone();
            model.seed = model.seed.wrapping_add(nth * 1_000_000);
            model
        };
        let all = self.measure(&Vec::from_iter((0..=OTHER_SEEDS).map(with_seed)), None)?;
        Some(Readings::new(all[0], all[1..].iter().flatten().copied()))
    }
}
