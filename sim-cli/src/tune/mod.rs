//! `serf-sim tune`: the fastest failure detection that keeps false failures rare.
//!
//! `serf_sim::scenario::tune` assesses one setting. This module chooses the settings, and `advice`
//! says what follows from them.

mod advice;
mod gaps;
mod page;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serf_sim::scenario::tune::{self, Goal};
use serf_sim::scenario::{Span, Trial};

use self::advice::{Advice, Setting};
use crate::arguments::{jobs, seed, time};
use crate::output::print_json;
use crate::pool::{Limits, spread};
use crate::source::{Source, check_writable, write};
use crate::{BadInput, Verdict, interrupt};

/// The values of `detection_time` that are tried until one is safe, in seconds.
const COARSE: [u64; 9] = [2, 4, 8, 15, 30, 60, 120, 300, 600];

/// The values between that one and the one before are tried next, downwards, until one is not safe.
const FINE: [u64; 12] = [3, 5, 6, 7, 10, 12, 20, 25, 45, 90, 180, 450];

/// The most work for one setting with an effort of 1. It takes up to a CPU-minute.
const WORK: f64 = 12e6;

/// Finds the fastest `detection_time` that keeps false failures below a weekly rate
///
/// Exit code 1 means that no setting could be shown to be safe.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Let every node pause independently, for up to this long, as in a garbage collection
    #[arg(long, value_name = "TIME", value_parser = time)]
    pauses: Option<Duration>,
    /// The mean time between a node's pauses
    #[arg(long, value_name = "TIME", value_parser = time, default_value = "10m", requires = "pauses")]
    every: Duration,
    /// The tolerable false failures per week, in the whole cluster
    #[arg(long, value_name = "RATE", value_parser = positive, default_value = "1")]
    per_week: f64,
    /// The values of `detection_time` to try (default: a search from 2s up)
    #[arg(long, value_name = "TIMES", value_delimiter = ',', value_parser = time)]
    detection_times: Vec<Duration>,
    /// Multiply the simulated work; more gives narrower bounds
    #[arg(long, value_name = "FACTOR", value_parser = positive, default_value = "1")]
    effort: f64,
    /// Override the scenario's seed
    #[arg(long, value_parser = seed, allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Settings to assess in parallel (default: one per core)
    #[arg(long, value_parser = jobs)]
    jobs: Option<usize>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Write an HTML report with the chart to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
}

fn positive(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|it| (1e-9..=1e9).contains(it));
    number.ok_or_else(|| "expected a positive number, such as 0.1 or 10".to_owned())
}

impl Args {
    /// Returns the scenario's source, with the pauses that the options add.
    fn source(&self) -> Result<Source, BadInput> {
        if self.source.scenario.is_none() {
            let how = "`serf scenario` writes one from an agent, and `calm` is an idle cluster";
            return Err(BadInput(format!("tune needs a scenario: {how}")));
        }
        let mut source = self.source.clone();
        source.replace("cluster.joined", "true".to_owned());
        if let Some(longest) = self.pauses {
            let trial = source.load()?.of(0)?;
            let key = format!("fault.{}", trial.faults.len() + trial.host_faults.len());
            let lasts = format!(r#"{{ from = "0s", to = "{}" }}"#, Span(longest));
            let recur = format!(r#"{{ every = "{}", lasts = {lasts} }}"#, Span(self.every));
            source.replace(
                &key,
                format!(r#"{{ pause.nodes = "all", recur = {recur} }}"#),
            );
        }
        Ok(source)
    }

    /// Returns the command that repeats this one.
    fn command(&self, seed: u64) -> String {
        let word = |time: Duration| Span(time).to_string().replace(' ', "");
        let mut command = format!("serf-sim tune{} --seed {seed}", self.source.arguments());
        if let Some(pauses) = self.pauses {
            command += &format!(" --pauses {} --every {}", word(pauses), word(self.every));
        }
        if !self.detection_times.is_empty() {
            let times = Vec::from_iter(self.detection_times.iter().copied().map(word));
            command += &format!(" --detection-times {}", times.join(","));
        }
        command + &format!(" --per-week {} --effort {}", self.per_week, self.effort)
    }
}

pub(crate) fn tune(args: &Args) -> Result<Verdict, BadInput> {
    let source = args.source()?;
    let trial = source.load()?.of(0)?;
    if trial.cluster.nodes < 2 {
        return Err(BadInput("tune needs 2 nodes or more".to_owned()));
    }
    if let Some(path) = &args.report {
        check_writable(path)?;
    }
    let seed = args.seed.unwrap_or(trial.seed);
    errln!("assessing the current settings, then one `detection_time` after the other");
    let settings = search(args, &source, seed)?;
    let advice = Advice::new(&trial, settings, args.per_week, !interrupt::requested());
    match args.json {
        true => print_json(&advice),
        false => out!("{}", advice.text()),
    }
    if let Some(path) = &args.report {
        write(path, &page::html(&advice, &trial, &args.command(seed)))?;
    }
    Ok(Verdict::of(
        advice.recommended.is_some() || interrupt::requested(),
    ))
}

/// Returns the current settings, and then those that were tried in ascending order.
fn search(args: &Args, source: &Source, seed: u64) -> Result<Vec<Setting>, BadInput> {
    let is_given = !args.detection_times.is_empty();
    let mut times = match is_given {
        true => args.detection_times.clone(),
        false => COARSE.map(Duration::from_secs).to_vec(),
    };
    times.sort();
    times.dedup();
    let candidates = Vec::from_iter([None].into_iter().chain(times.into_iter().map(Some)));
    let is_last = |it: &Setting| !is_given && it.detection_time.is_some() && it.is_within;
    let mut found = assess(args, source, &candidates, seed, &is_last)?;
    if let [.., (Some(below), _), (Some(above), last)] = &found[..]
        && last.is_safe()
        && !is_given
    {
        let between = FINE.map(Duration::from_secs).into_iter().rev();
        let between = Vec::from_iter(between.filter(|it| below < it && it < above).map(Some));
        found.extend(assess(args, source, &between, seed, &|it| !it.is_safe())?);
    }
    found.sort_by_key(|(time, _)| *time);
    Ok(found.into_iter().map(|(_, setting)| setting).collect())
}

/// A `detection_time` that replaces the scenario's settings, or `None` for those themselves.
type Candidate = Option<Duration>;

/// Assesses candidates in order, up to the first that `is_last`. The result does not depend on the
/// number of jobs.
fn assess(
    args: &Args,
    source: &Source,
    candidates: &[Candidate],
    seed: u64,
    is_last: &dyn Fn(&Setting) -> bool,
) -> Result<Vec<(Candidate, Setting)>, BadInput> {
    let goal = Goal {
        per_week: args.per_week,
        work: (WORK * args.effort) as u64,
    };
    let trials = candidates.iter().map(|it| with_detection_time(source, *it));
    let trials = trials.collect::<Result<Vec<_>, _>>()?;
    let is_done = AtomicBool::new(false);
    let mut found = Vec::new();
    let mut error = None;
    spread(
        trials.len() as u64,
        Limits::new(args.jobs, None),
        |nth, stop| {
            let goes_on = &mut || !stop() && !is_done.load(Ordering::Relaxed);
            tune::assess(&trials[nth as usize], goal, seed, goes_on).transpose()
        },
        |bar, nth, result| match result {
            _ if is_done.load(Ordering::Relaxed) => {}
            Ok(assessment) => {
                let candidate = candidates[nth as usize];
                let gaps = gaps::of(&trials[nth as usize].model(), assessment.simulated);
                let setting = Setting::new(candidate, assessment, args.per_week, gaps);
                bar.suspend(|| errln!("  {}", setting.summary()));
                is_done.store(is_last(&setting), Ordering::Relaxed);
                found.push((candidate, setting));
            }
            Err(failure) => {
                error = Some(BadInput(failure.to_string()));
                is_done.store(true, Ordering::Relaxed);
            }
        },
    );
    error.map_or(Ok(found), Err)
}

fn with_detection_time(source: &Source, time: Candidate) -> Result<Trial, BadInput> {
    let mut source = source.clone();
    if let Some(time) = time {
        // The advice is for every agent.
        for nth in 0..source.load()?.of(0)?.model().variants.len() {
            source.replace(
                &format!("variant.{nth}.detection_time"),
                Span(time).to_string(),
            );
        }
        source.replace("config.detection_time", Span(time).to_string());
    }
    source.load()?.of(0)
}
