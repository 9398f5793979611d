//! `serf-sim bench`: times and costs at several cluster sizes.

mod bystanders;
mod convergence;
mod faults;
mod findings;
mod healing;
mod lifeguard;
mod load;
mod membership;
mod repair;
mod withheld;

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;
use serf_sim::scenario::{Cluster, Report, quantile};
use serf_sim_report::table::percentile;
use serf_sim_report::table::{TOO_FEW, counted, seconds, table};
use serf_sim_report::withheld::{WITHHELD, Withheld, legend};
use serf_sim_report::{Samples, distributions_with_remarks};

use self::withheld::{NOT_PLOTTED, remarks};
use crate::arguments::{bench_seeds, count, jobs, pair, pairs_text};
use crate::gate::{self, Gate, Subject};
use crate::pool::{Limits, run_all};
use crate::source::{check_effective, check_writable, parse, write};
use crate::{BadInput, Verdict};

pub(crate) use findings::Findings;

/// The benchmark to run.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum What {
    /// Time until an event reaches the last node; with --plot also a join, a crash and a healed split
    Convergence,
    /// Time until the first and the last node detect a crash
    Detection,
    /// Time to converge after a one-minute partition into halves
    Partition,
    /// The Lifeguard paper's experiment: the effect of each extension
    Lifeguard,
    /// Event latency and bytes against the event rate, beside plain gossip
    Load,
    /// Time and bytes to repair one missed event or member update
    Repair,
    /// Time to agree, traffic, CPU time and memory of failures, partitions and churn
    Membership,
    /// Flaps, detection and the fate of all work during network faults of many shapes
    Faults,
    /// Time for two sites with a backlog to heal, against the bandwidth between them
    Healing,
    /// Detection and event latency among healthy members, while a few others are sick
    Bystanders,
}

/// Benchmarks simulated clusters of several sizes
#[derive(clap::Args)]
pub(crate) struct Args {
    /// What to measure
    what: What,
    /// Cluster sizes (default: 100 and 1000; lifeguard 128, load 100, repair 1000, membership
    /// 100, 300 and 1000, faults 20 and 200, healing 12, bystanders 20 and 100). Clusters above 1,000 nodes start joined, unless
    /// `--set cluster.joined=false`
    #[arg(long, value_delimiter = ',')]
    pub(crate) nodes: Vec<usize>,
    /// Seeds per case (default: 20; lifeguard and healing 3, load, membership, faults and bystanders 1, repair 5)
    #[arg(long, value_parser = bench_seeds)]
    pub(crate) seeds: Option<usize>,
    /// Override a scenario key, such as `network.loss=0.1`; not for lifeguard
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) set: Vec<(String, String)>,
    /// Also measure with this key set, such as `config.preset=hashicorp`; not for lifeguard
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    beside: Vec<(String, String)>,
    /// Simulations to run in parallel (default: one per core); not for membership
    #[arg(long, value_parser = jobs)]
    pub(crate) jobs: Option<usize>,
    /// Has no effect: a simulation runs on one thread
    #[arg(long, hide = true, value_parser = count)]
    threads: Option<usize>,
    /// Print the results as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<String>,
    #[command(flatten)]
    gate: gate::Options,
    /// Write a plot to this file: SVG for load, membership and healing, HTML otherwise; convergence can have either
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<String>,
    /// Cases to run besides `idle` (default: all)
    #[arg(long, value_delimiter = ',', value_parser = membership::CASES.map(|it| it.0), help_heading = "For membership")]
    cases: Vec<String>,
    /// Shapes of fault to run, or `all` (default: eight of them)
    #[arg(long, value_delimiter = ',', value_parser = clap::builder::PossibleValuesParser::new(faults::NAMES.into_iter().chain(["all"])), help_heading = "For faults")]
    shapes: Vec<String>,
    #[arg(from_global)]
    max_memory: Option<u32>,
    #[command(flatten)]
    pub(crate) grid: lifeguard::Grid,
    #[command(flatten)]
    load: load::Options,
    #[command(flatten)]
    healing: healing::Options,
    #[command(flatten)]
    bystanders: bystanders::Options,
}

impl Args {
    fn nodes_or<'a>(&'a self, default: &'a [usize]) -> &'a [usize] {
        if self.nodes.is_empty() {
            default
        } else {
            &self.nodes
        }
    }

    /// Returns what a baseline must have measured too.
    fn subject(&self) -> Subject {
        let what = format!("{:?}", self.what).to_lowercase();
        let sizes = Vec::from_iter(self.nodes.iter().map(usize::to_string)).join(",");
        let name = match sizes.is_empty() {
            true => format!("bench {what}"),
            false => format!("bench {what} --nodes {sizes}"),
        };
        let options = match self.what {
            What::Convergence | What::Detection | What::Partition => json!(self.beside),
            What::Bystanders => json!([self.bystanders, self.beside]),
            What::Faults => json!([self.shapes, self.beside]),
            What::Healing => json!([self.healing, self.beside]),
            What::Lifeguard => json!(self.grid),
            What::Load | What::Repair => json!([self.beside, self.load]),
            What::Membership if self.beside.is_empty() => json!(self.cases),
            What::Membership => json!([self.cases, self.beside]),
        };
        Subject::generated(&name, &options.to_string(), &self.set)
    }

    fn check_beside(&self) -> Result<(), BadInput> {
        let mut settings = [&self.set[..], &self.beside].concat();
        settings.retain(|(key, _)| key.starts_with("config."));
        // Each benchmark reports invalid settings itself.
        let scenario = parse("lasts = '1s'\ncluster.nodes = 1", &settings);
        scenario.map_or(Ok(()), |scenario| check_effective(&self.beside, &scenario))
    }

    fn beside_label(&self) -> Option<String> {
        pairs_text(&self.beside)
    }

    /// Returns the label and the overrides of what is measured: none, and then those of `--beside`.
    fn variants(&self) -> Vec<Variant<'_>> {
        let mut variants = vec![(None, &[][..])];
        variants.extend(self.beside_label().map(|it| (Some(it), &self.beside[..])));
        variants
    }
}

type Variant<'a> = (Option<String>, &'a [(String, String)]);

/// Returns what follows the name of a case that is measured with `--beside`.
fn with(beside: Option<&str>) -> String {
    beside.map_or(String::new(), |it| format!(" with {it}"))
}

/// The results for one cluster size, in simulated seconds.
#[derive(Serialize)]
struct Row {
    nodes: usize,
    what: &'static str,
    /// The `--beside` overrides, if this row is the comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    beside: Option<String>,
    /// Keyed by name, such as `p50`.
    percentiles: BTreeMap<&'static str, f64>,
    seconds: Vec<f64>,
    failed: usize,
    /// Whether only JSON has the times.
    #[serde(skip)]
    is_withheld: bool,
}

impl Row {
    fn of(
        nodes: usize,
        beside: Option<String>,
        (what, samples): Measurement,
        reports: &[Report],
        withheld: &Withheld,
    ) -> Self {
        let mut seconds: Vec<f64> = reports.iter().flat_map(samples).copied().collect();
        seconds.sort_by(f64::total_cmp);
        let named = |&(name, share)| Some((name, quantile(&seconds, share)?));
        Self {
            nodes,
            what,
            beside,
            percentiles: PERCENTILES.iter().filter_map(named).collect(),
            seconds,
            failed: reports.iter().filter(|it| it.failure.is_some()).count(),
            is_withheld: what == HEALED.0 && withheld.has_healing(),
        }
    }

    /// Returns the samples for a plot.
    fn shown(&self) -> &[f64] {
        match self.is_withheld {
            true => &[],
            false => &self.seconds,
        }
    }

    /// Returns one cell for each of [`HEADS`].
    fn cells(&self) -> Vec<String> {
        let what = self.what.to_owned() + &with(self.beside.as_deref());
        let what = match self.failed {
            0 => what,
            failed => format!("{what} ({} FAILED)", counted(failed, "seed")),
        };
        if self.is_withheld {
            return vec![what, self.nodes.to_string(), WITHHELD.to_owned()];
        }
        let mut line = vec![what, self.nodes.to_string(), self.seconds.len().to_string()];
        line.extend(PERCENTILES.map(|(_, share)| seconds(percentile(&self.seconds, share))));
        line
    }
}

const HEADS: [&str; 8] = [
    "", "nodes", "samples", "50 %", "90 %", "99 %", "99.9 %", "most",
];

/// The reported percentiles, with their JSON keys.
const PERCENTILES: [(&str, f64); 5] = [
    ("p50", 0.5),
    ("p90", 0.9),
    ("p99", 0.99),
    ("p99.9", 0.999),
    ("p100", 1.0),
];

/// A name, and where a report has the samples.
type Measurement = (&'static str, fn(&Report) -> &[f64]);

const EVENT: Measurement = ("event at the last node", |it| &it.delivered_after);
const FIRST: Measurement = ("noticed by the first node", |it| &it.noticed_first);
const LAST: Measurement = ("noticed by the last node", |it| {
    // Until the views agree, the last node has yet to notice.
    match it.converged_after {
        Some(_) => &it.noticed_last,
        None => &[],
    }
});
const HEALED: Measurement = ("all views equal after the cut", |it| {
    it.converged_after.as_slice()
});

const EVENTS: &str = r#"about = "Events spread"
lasts = "60s"
work = [{ from = "16s", until = "25s", every = "1s", event.payload = 64 }]
expect.delivered_to_all_within = "30s""#;

/// Without the expectation, the slowest seeds would end without a sample, and pass.
const CRASH: &str = r#"about = "One node crashes"
lasts = "60s"
fault = [{ at = "1s", crash.nodes = "any 1" }]
expect.converged_within = "9m""#;

/// The run ends once all views have converged.
const PARTITION: &str = r#"about = "A partition into halves"
lasts = "61s"
fault = [{ at = "1s", for = "60s", partition.side = "50%" }]
expect.converged_within = "9m""#;

pub(crate) fn bench(args: &Args) -> Result<Verdict, BadInput> {
    args.check_beside()?;
    for path in args.plot.iter().chain(&args.junit) {
        check_writable(path)?;
    }
    let gate = &args.gate.load(Some(args.subject()))?;
    match args.what {
        What::Bystanders => bystanders::bench(args, gate),
        What::Faults => faults::bench(args, gate),
        What::Convergence => match &args.plot {
            Some(path) => convergence::bench(args, gate, path),
            None => times(args, gate, EVENTS, &[EVENT]),
        },
        What::Detection => times(args, gate, CRASH, &[FIRST, LAST]),
        What::Partition => times(args, gate, PARTITION, &[HEALED]),
        What::Healing => healing::bench(args, gate),
        What::Lifeguard => lifeguard::bench(args, gate),
        What::Load => load::bench(args, gate),
        What::Repair => repair::bench(args, gate),
        What::Membership => membership::bench(args, gate),
    }
}

/// Runs a scenario at each size, and reports the percentiles of each measurement.
fn times(
    args: &Args,
    gate: &Gate<'_>,
    toml: &str,
    measurements: &[Measurement],
) -> Result<Verdict, BadInput> {
    let variants = args.variants();
    // Validate all scenarios before running any.
    let mut scenarios = Vec::new();
    for &nodes in args.nodes_or(&[100, 1_000]) {
        check_nodes(nodes)?;
        // Applied last, so that the size in the table is the size that ran.
        let size = [("cluster.nodes".to_owned(), nodes.to_string())];
        for (label, keys) in &variants {
            let toml = format!("cluster.nodes = 2\n{toml}");
            scenarios.push((label, parse(&toml, &[&args.set, *keys, &size].concat())?));
        }
    }
    let mut rows = Vec::new();
    let mut findings = Findings::default();
    let count = scenarios.len();
    for (nth, (beside, scenario)) in scenarios.into_iter().enumerate() {
        let with = with(beside.as_deref());
        let case = format!("{} nodes{with}", scenario.cluster.nodes);
        errln!("{} of {count}: {case}", nth + 1);
        let seeds = args.seeds.unwrap_or(20) as u64;
        let limits = Limits::new(args.jobs, None);
        let job = |seed| Ok((scenario.clone(), seed));
        let mut reports = Vec::new();
        let withheld = Withheld::of(&scenario.model());
        let all = run_all(seeds, limits, job, |_, _, mut report| {
            args.excuse_healing(&withheld, &mut report);
            findings.check(&case, &report);
            reports.push(report);
        })?;
        for &measurement in measurements.iter().filter(|_| !reports.is_empty()) {
            findings.measure_medians(&case, measurement, &reports);
            let nodes = scenario.cluster.nodes;
            rows.push(Row::of(
                nodes,
                beside.clone(),
                measurement,
                &reports,
                &withheld,
            ));
        }
        if !all {
            findings.stop_early();
            break;
        }
    }
    let verdict = findings.conclude(args, gate, &rows, percentiles)?;
    if let Some(path) = &args.plot {
        write(path, &plot(&rows))?;
    }
    Ok(verdict)
}

pub(crate) fn check_nodes(count: usize) -> Result<(), BadInput> {
    let most = Cluster::MOST;
    if !(2..=most).contains(&count) {
        return Err(BadInput(format!(
            "--nodes is {count}, expected 2 to {most}"
        )));
    }
    Ok(())
}

fn percentiles(rows: &[Row]) -> String {
    let legend = legend(rows.iter().any(|row| row.is_withheld));
    format!(
        "{}{TOO_FEW}\n{legend}",
        table(HEADS, rows.iter().map(Row::cells))
    )
}

/// Strips the table prefix from a `KEY=VALUE` setting, to fit a chart label.
fn short(setting: &str) -> &str {
    let key = setting.split('=').next().unwrap_or_default();
    &setting[key.rfind('.').map_or(0, |dot| dot + 1)..]
}

/// Renders one chart per measurement, with one line per cluster size.
fn plot(rows: &[Row]) -> String {
    let mut charts: Vec<(&str, Samples<'_>)> = Vec::new();
    for row in rows {
        let name = match &row.beside {
            Some(set) => format!("{}, {}", row.nodes, short(set)),
            None => format!("{} nodes", row.nodes),
        };
        let line = (name, row.shown());
        match charts.iter_mut().find(|(what, _)| *what == row.what) {
            Some((_, lines)) => lines.push(line),
            None => charts.push((row.what, vec![line])),
        }
    }
    distributions_with_remarks("serf-sim bench", &charts, &remarks(rows))
}
