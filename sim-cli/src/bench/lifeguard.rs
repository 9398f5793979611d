//! `serf-sim bench lifeguard`: the tables of the Lifeguard paper, beside its numbers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serf_sim::lifeguard::{Anomaly, Experiment, Outcome, Variant};
use serf_sim::scenario::quantile;
use serf_sim_report::distributions;
use serf_sim_report::table::percentile;
use serf_sim_report::table::{seconds, table};

use super::{Args, Findings, check_nodes};
use crate::gate::Gate;
use crate::pool::{Limits, Stop, spread};
use crate::source::write;
use crate::{BadInput, Verdict};

/// Options of `bench lifeguard`.
#[derive(Debug, Clone, Serialize, clap::Args)]
pub(crate) struct Grid {
    /// The kind of anomaly
    #[arg(long, value_enum, default_value_t = What::Blocked, help_heading = "For lifeguard")]
    anomaly: What,
    /// How many members are anomalous at a time
    #[arg(long, value_delimiter = ',', default_values_t = [1, 4, 8, 16, 32], help_heading = "For lifeguard")]
    concurrent: Vec<usize>,
    /// Duration of each anomaly
    #[arg(long, value_delimiter = ',', value_parser = humantime::parse_duration,
        default_value = "2048ms,8192ms,16384ms,32768ms", help_heading = "For lifeguard")]
    stops: Vec<Duration>,
    /// Healthy time between anomalies
    #[arg(long, value_delimiter = ',', value_parser = humantime::parse_duration,
        default_value = "4ms,64ms,1024ms,16384ms", help_heading = "For lifeguard")]
    runs: Vec<Duration>,
}

#[derive(Debug, Clone, Copy, Serialize, clap::ValueEnum)]
enum What {
    /// Messages are delayed in both directions while timers run, as in the paper
    Blocked,
    /// The whole process is paused
    Paused,
}

/// The duration of the single anomaly that is used to measure detection time.
const ONCE: Duration = Duration::from_millis(32_768);

/// The number of single-anomaly runs per seed. They are cheap, and a 99.9th percentile needs a
/// thousand samples.
const ONCE_SEEDS: u64 = 7;

/// The most runs of one benchmark.
const MAX_RUNS: usize = 1_000_000;

/// The paper's results in per cent of plain SWIM: FP and FP- from Table IV, then messages and bytes
/// from Table VI.
const PAPER: [[f64; 4]; 5] = [
    [100.0, 100.0, 100.0, 100.0],
    [67.72, 32.88, 98.46, 90.03],
    [3.0, 6.71, 111.31, 106.52],
    [94.08, 44.57, 100.07, 99.01],
    [1.53, 1.89, 110.59, 97.97],
];

/// One variant, over all cells and seeds. Times are in simulated seconds.
#[derive(Default, Serialize)]
struct Row {
    variant: &'static str,
    false_failures: u64,
    at_healthy: u64,
    messages: u64,
    bytes: u64,
    false_failures_by_concurrent: BTreeMap<usize, u64>,
    at_healthy_by_concurrent: BTreeMap<usize, u64>,
    /// The number of members that had a single anomaly.
    once: usize,
    /// The time until the first healthy member detected each anomaly, if one did in time.
    first: Vec<f64>,
    /// The time until all healthy members detected it, if all did in time.
    full: Vec<f64>,
}

pub(crate) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    let work = plan(args)?;
    let mut rows = Variant::ALL.map(|variant| Row {
        variant: variant.name(),
        ..Row::default()
    });
    let run = |nth: u64, _: &Stop<'_>| {
        let (experiment, seed) = &work[nth as usize];
        let outcome = experiment.run(*seed);
        outcome.inspect_err(|failure| errln!("{failure}")).ok()
    };
    let mut by_seed = BTreeMap::<_, Row>::new();
    let limits = Limits::new(args.jobs, None);
    let all = spread(work.len() as u64, limits, run, |bar, nth, outcome| {
        let (experiment, seed) = &work[nth as usize];
        let variant = experiment.variant.name();
        if let Some(row) = rows.iter_mut().find(|it| it.variant == variant) {
            bar.set_message(row.variant);
            row.add(experiment, &outcome);
        }
        let seed = experiment.runs.map_or(seed / ONCE_SEEDS, |_| *seed);
        by_seed
            .entry((variant, seed))
            .or_default()
            .add(experiment, &outcome);
    });
    let mut findings = Findings::default();
    if !all {
        findings.stop_early();
        errln!("the variants have different sample sizes");
    }
    for ((variant, _), row) in by_seed {
        let detection = quantile(&row.first, 0.5);
        findings.measure(format!("first detection: {variant} [s]"), detection);
        for (what, count) in [
            ("false positives", row.false_failures),
            ("bytes", row.bytes),
        ] {
            findings.measure(format!("{what}: {variant}"), Some(count as f64));
        }
    }
    for row in &mut rows {
        // Runs finish in arbitrary order.
        row.first.sort_by(f64::total_cmp);
        row.full.sort_by(f64::total_cmp);
    }
    let verdict = findings.conclude(args, gate, &rows, tables)?;
    if let Some(path) = &args.plot {
        let lines = |of: fn(&Row) -> &[f64]| {
            let lines = rows.iter().map(|row| (row.variant.to_owned(), of(row)));
            lines.collect::<Vec<_>>()
        };
        let charts = [
            (
                "noticed by the first healthy member",
                lines(|row| &row.first),
            ),
            ("noticed by the last healthy member", lines(|row| &row.full)),
        ];
        write(path, &distributions("serf-sim bench lifeguard", &charts))?;
    }
    Ok(verdict)
}

/// Returns all experiments with their seeds. The variant varies fastest, so that an interruption
/// affects all variants equally.
fn plan(args: &Args) -> Result<Vec<(Experiment, u64)>, BadInput> {
    if !args.set.is_empty() {
        return Err(BadInput("lifeguard has no scenario to --set".to_owned()));
    }
    let nodes = match args.nodes[..] {
        [] => 128,
        [nodes] => nodes,
        _ => return Err(BadInput("lifeguard takes one --nodes".to_owned())),
    };
    check_nodes(nodes)?;
    let grid = &args.grid;
    if let Some(wrong) = grid.concurrent.iter().find(|&&it| it < 1 || it >= nodes) {
        let accepted = nodes.saturating_sub(1);
        let text = format!("--concurrent is {wrong}, expected 1 to {accepted}");
        return Err(BadInput(text));
    }
    if grid.stops.iter().chain(&grid.runs).any(Duration::is_zero) {
        return Err(BadInput(
            "--stops and --runs must be greater than zero".to_owned(),
        ));
    }
    let anomaly = match grid.anomaly {
        What::Blocked => Anomaly::Blocked,
        What::Paused => Anomaly::Paused,
    };
    let mut work = Vec::new();
    let seeds = args.seeds.unwrap_or(3) as u64;
    let per_seed = grid.stops.len() * grid.runs.len() + ONCE_SEEDS as usize;
    let factors = [per_seed, grid.concurrent.len(), seeds as usize];
    let runs = factors
        .into_iter()
        .fold(Variant::ALL.len(), usize::saturating_mul);
    if runs > MAX_RUNS {
        return Err(BadInput(format!(
            "that makes {runs} runs, expected {MAX_RUNS} at most: use fewer --seeds or values"
        )));
    }
    let mut cell = |concurrent, stops, runs, seed| {
        work.extend(Variant::ALL.map(|variant| {
            let experiment = Experiment {
                nodes,
                variant,
                anomaly,
                concurrent,
                stops,
                runs,
            };
            (experiment, seed)
        }));
    };
    for &concurrent in &grid.concurrent {
        for seed in 0..seeds {
            for &stops in &grid.stops {
                for &runs in &grid.runs {
                    cell(concurrent, stops, Some(runs), seed);
                }
            }
        }
        for seed in 0..seeds * ONCE_SEEDS {
            cell(concurrent, ONCE, None, seed);
        }
    }
    Ok(work)
}

impl Row {
    fn add(&mut self, experiment: &Experiment, outcome: &Outcome) {
        if experiment.runs.is_none() {
            self.once += experiment.concurrent;
            self.first
                .extend(outcome.first.iter().map(Duration::as_secs_f64));
            self.full
                .extend(outcome.full.iter().map(Duration::as_secs_f64));
            return;
        }
        self.false_failures += outcome.false_failures;
        self.at_healthy += outcome.at_healthy;
        self.messages += outcome.messages;
        self.bytes += outcome.bytes;
        let by = experiment.concurrent;
        *self.false_failures_by_concurrent.entry(by).or_default() += outcome.false_failures;
        *self.at_healthy_by_concurrent.entry(by).or_default() += outcome.at_healthy;
    }

    /// Returns the totals in the order of [`PAPER`].
    fn totals(&self) -> [u64; 4] {
        [
            self.false_failures,
            self.at_healthy,
            self.messages,
            self.bytes,
        ]
    }
}

fn tables(rows: &[Row]) -> String {
    let percent = |value: f64| format!("{value:.2} %");
    let heads = [
        "", "FP", "FP-", "messages", "MB", "FP", "paper", "FP-", "paper", "messages", "paper",
        "bytes", "paper",
    ];
    let totals = rows.iter().zip(PAPER).map(|(row, paper)| {
        let totals = row.totals();
        let mut line = vec![row.variant.to_owned()];
        line.extend(totals[..3].iter().map(u64::to_string));
        line.push((row.bytes / 1_000_000).to_string());
        for ((ours, swim), paper) in totals.into_iter().zip(rows[0].totals()).zip(paper) {
            line.push(match swim {
                0 => "-".to_owned(),
                _ => percent(ours as f64 * 100.0 / swim as f64),
            });
            line.push(percent(paper));
        }
        line
    });
    let totals = table(heads, totals);

    let counts = || rows[0].false_failures_by_concurrent.keys();
    let heads = Vec::from_iter(counts().map(usize::to_string));
    let by_count = rows.iter().map(|row| {
        let by = |of: &BTreeMap<usize, u64>, count| of.get(count).copied().unwrap_or_default();
        let cells = counts().map(|count| {
            let all = by(&row.false_failures_by_concurrent, count);
            format!("{all}, {}", by(&row.at_healthy_by_concurrent, count))
        });
        [row.variant.to_owned()].into_iter().chain(cells).collect()
    });
    let by_count = table(
        [""].into_iter().chain(heads.iter().map(|it| &**it)),
        by_count,
    );

    let heads = [
        "", "noticed", "50 %", "99 %", "99.9 %", "by all", "50 %", "99 %", "99.9 %",
    ];
    let times = rows.iter().map(|row| {
        let mut line = vec![row.variant.to_owned()];
        for times in [&row.first, &row.full] {
            line.push(format!("{} of {}", times.len(), row.once));
            line.extend([0.5, 0.99, 0.999].map(|share| seconds(percentile(times, share))));
        }
        line
    });
    format!(
        "Repeated anomalies: false positives (FP), those at healthy members (FP-), and load\n{totals}\n\
         FP and FP- by the number of anomalous members\n{by_count}\n\
         Single anomaly: time until the first and the last healthy member detected it\n{}",
        table(heads, times)
    )
}
