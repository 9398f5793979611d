//! `serf-sim bench lifeguard`: the tables of the Lifeguard paper, beside its numbers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use serf_sim::lifeguard::{Anomaly, Experiment, Outcome, Variant};
use serf_sim::scenario::quantile;
use serf_sim_report::distributions;
use serf_sim_report::table::{percentile, seconds};

use super::runner::{Findings, Method, Ran, Runs};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::BadInput;
use crate::pool::Stop;

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "lifeguard",
    about: "The Lifeguard paper's experiment: the effect of each extension",
    options: "anomaly concurrent stops runs jobs",
    nodes: &[128],
    fewest_nodes: 2,
    seeds: 3,
    subject: |args| json!(args.lifeguard),
    method: &Method {
        cases,
        run,
        is_serial: false,
        rows,
        tables: &[
            Table {
                title: "Repeated anomalies: false positives (FP), those at healthy members (FP-), and load\n",
                ..Table::new(Row::totals_beside_the_paper, "")
            },
            Table {
                title: "\nFP and FP- by the number of anomalous members\n",
                ..Table::new(Row::by_concurrent, "")
            },
            Table {
                title: "\nSingle anomaly: time until the first and the last healthy member detected it\n",
                ..Table::new(Row::detection_times, "")
            },
        ],
        plot: Some(("HTML", plot)),
    },
};

/// Options of `bench lifeguard`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[group(id = "lifeguard")]
pub(super) struct Options {
    /// Delay a member's messages while its timers run, as in the paper, or pause its whole process
    #[arg(long, value_enum, default_value_t = What::Blocked)]
    anomaly: What,
    /// How many members are anomalous at a time
    #[arg(long, value_delimiter = ',', default_value = "1,4,8,16,32")]
    concurrent: Vec<usize>,
    /// Duration of each anomaly
    #[arg(long, value_delimiter = ',', value_parser = humantime::parse_duration, default_value = "2048ms,8192ms,16384ms,32768ms")]
    stops: Vec<Duration>,
    /// Healthy time between anomalies
    #[arg(long, value_delimiter = ',', value_parser = humantime::parse_duration, default_value = "4ms,64ms,1024ms,16384ms")]
    runs: Vec<Duration>,
}

#[derive(Debug, Clone, Copy, Serialize, clap::ValueEnum)]
enum What {
    Blocked,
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
    /// The totals of plain SWIM, and the paper's percentages of those.
    #[serde(skip)]
    references: [(u64, f64); 4],
}

/// Runs a seed, and returns it with its outcomes. A single anomaly gets several seeds of its own.
fn run(_: &Args, case: &Experiment, seed: u64, _: &Stop<'_>) -> Ran<(u64, Vec<Outcome>)> {
    let count = case.runs.map_or(ONCE_SEEDS, |_| 1);
    let outcomes = (0..count).map(|nth| case.run(seed.wrapping_mul(count).wrapping_add(nth)));
    let outcomes = outcomes.collect::<Result<_, _>>();
    let outcomes = outcomes.inspect_err(|failure| errln!("{failure}")).ok();
    Ok(outcomes.map(|outcomes| (seed, outcomes)))
}

fn rows(runs: Runs<Experiment, (u64, Vec<Outcome>)>, findings: &mut Findings) -> Vec<Row> {
    let mut rows = Variant::ALL.map(|variant| Row {
        variant: variant.name(),
        ..Row::default()
    });
    let mut by_seed = BTreeMap::<_, Row>::new();
    for (experiment, runs) in runs {
        let variant = experiment.variant.name();
        for (seed, outcomes) in runs {
            let of_variant = rows.iter_mut().filter(|row| row.variant == variant);
            for row in of_variant.chain([by_seed.entry((variant, seed)).or_default()]) {
                outcomes.iter().for_each(|it| row.add(&experiment, it));
            }
        }
    }
    for ((variant, _), row) in by_seed {
        findings.measure("first detection [s]", variant, quantile(&row.first, 0.5));
        findings.measure("false positives", variant, row.false_failures as f64);
        findings.measure("bytes", variant, row.bytes as f64);
    }
    let swim = rows[0].totals();
    for (row, paper) in rows.iter_mut().zip(PAPER) {
        row.first.sort_by(f64::total_cmp);
        row.full.sort_by(f64::total_cmp);
        row.references = std::array::from_fn(|nth| (swim[nth], paper[nth]));
    }
    rows.into()
}

fn plot(_: &Args, rows: &[Row]) -> String {
    let lines = |of: fn(&Row) -> &[f64]| {
        Vec::from_iter(rows.iter().map(|row| (row.variant.to_owned(), of(row))))
    };
    let charts = [
        (
            "noticed by the first healthy member",
            lines(|row| &row.first),
        ),
        ("noticed by the last healthy member", lines(|row| &row.full)),
    ];
    distributions("serf-sim bench lifeguard", &charts)
}

/// Returns all experiments. The variant varies fastest, so that an interruption affects all variants about equally.
fn cases(args: &Args) -> Result<Vec<Experiment>, BadInput> {
    let [nodes] = args.sizes[..] else {
        return Err(BadInput("lifeguard takes one --nodes".to_owned()));
    };
    let grid = &args.lifeguard;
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
    let per_seed = grid.stops.len() * grid.runs.len() + ONCE_SEEDS as usize;
    let factors = [per_seed, grid.concurrent.len(), args.seeds().len() as usize];
    let runs = factors
        .into_iter()
        .fold(Variant::ALL.len(), usize::saturating_mul);
    if runs > MAX_RUNS {
        return Err(BadInput(format!(
            "that makes {runs} runs, expected {MAX_RUNS} at most: use fewer --seeds or values"
        )));
    }
    let repeated = |&stops| grid.runs.iter().map(move |&runs| (stops, Some(runs)));
    let mut cases = Vec::new();
    for &concurrent in &grid.concurrent {
        for (stops, runs) in grid.stops.iter().flat_map(repeated).chain([(ONCE, None)]) {
            cases.extend(Variant::ALL.map(|variant| Experiment {
                nodes,
                variant,
                anomaly,
                concurrent,
                stops,
                runs,
            }));
        }
    }
    Ok(cases)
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

    fn totals_beside_the_paper(&self) -> Cells {
        let mut cells = cells![
            "" => self.variant,
            "FP" => self.false_failures,
            "FP-" => self.at_healthy,
            "messages" => self.messages,
            "MB" => self.bytes / 1_000_000,
        ];
        let totals = ["FP", "FP-", "messages", "bytes"]
            .into_iter()
            .zip(self.totals());
        for ((name, ours), (swim, paper)) in totals.zip(self.references) {
            let share = match swim {
                0 => "-".to_owned(),
                _ => format!("{:.2} %", ours as f64 * 100.0 / swim as f64),
            };
            cells.extend(cells![name => share, "paper" => format!("{paper:.2} %")]);
        }
        cells
    }

    fn by_concurrent(&self) -> Cells {
        let mut cells = cells!["" => self.variant];
        for (count, all) in &self.false_failures_by_concurrent {
            let at_healthy = self.at_healthy_by_concurrent[count];
            cells.extend(cells![count => format!("{all}, {at_healthy}")]);
        }
        cells
    }

    fn detection_times(&self) -> Cells {
        let mut cells = cells!["" => self.variant];
        for (name, times) in [("noticed", &self.first), ("by all", &self.full)] {
            cells.extend(cells![
                name => format!("{} of {}", times.len(), self.once),
                "50 %" => seconds(percentile(times, 0.5)),
                "99 %" => seconds(percentile(times, 0.99)),
                "99.9 %" => seconds(percentile(times, 0.999)),
            ]);
        }
        cells
    }
}
