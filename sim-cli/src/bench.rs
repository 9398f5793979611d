//! `serf-sim bench`: convergence, detection and healing times at several cluster sizes.

mod load;
mod plot;
mod repair;

use std::collections::BTreeMap;

use serde::Serialize;
use serf_sim::scenario::{Cluster, Report, Trial, quantile};

use crate::arguments::{count, pair};
use crate::lifeguard;
use crate::page::{Samples, distributions};
use crate::pool::{Limits, run_all};
use crate::run::json;
use crate::source::{check_writable, write};
use crate::table::{columns, number};
use crate::{BadInput, Verdict};

/// The benchmark to run.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum What {
    /// Time until an event reaches the last node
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
}

/// Benchmarks simulated clusters of several sizes
#[derive(clap::Args)]
pub(crate) struct Args {
    /// What to measure
    what: What,
    /// Cluster sizes (default: 100 and 1000; lifeguard 128, load 100, repair 1000). Clusters above
    /// 1,000 nodes start joined, unless `--set cluster.joined=false`
    #[arg(long, value_delimiter = ',')]
    pub(crate) nodes: Vec<usize>,
    /// Seeds per case (default: 20; lifeguard 3, load 1, repair 5)
    #[arg(long, value_parser = count)]
    pub(crate) seeds: Option<usize>,
    /// Override a scenario key, such as `network.loss=0.1`; not for lifeguard
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) set: Vec<(String, String)>,
    /// Also measure with this key set, such as `config.gossip_burst=0`; not for lifeguard or repair
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    beside: Vec<(String, String)>,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = count)]
    pub(crate) jobs: Option<usize>,
    /// Has no effect: a simulation runs on one thread
    #[arg(long, hide = true, value_parser = count)]
    threads: Option<usize>,
    /// Print the results as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Write a plot to this file: SVG for load, HTML otherwise
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<String>,
    #[command(flatten)]
    pub(crate) grid: lifeguard::Grid,
    #[command(flatten)]
    load: load::Options,
}

impl Args {
    fn nodes_or<'a>(&'a self, default: &'a [usize]) -> &'a [usize] {
        if self.nodes.is_empty() {
            default
        } else {
            &self.nodes
        }
    }

    fn beside_label(&self) -> Option<String> {
        let keys = self
            .beside
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        keys.reduce(|all, key| format!("{all}, {key}"))
    }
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
    percentiles: BTreeMap<String, f64>,
    seconds: Vec<f64>,
    failed: usize,
}

/// The reported percentiles, with their JSON keys.
const PERCENTILES: [(&str, f64); 5] = [
    ("p50", 0.5),
    ("p90", 0.9),
    ("p99", 0.99),
    ("p99.9", 0.999),
    ("p100", 1.0),
];

impl What {
    /// Returns the scenario, which is empty for benchmarks that have their own module.
    fn toml(self) -> &'static str {
        match self {
            Self::Lifeguard | Self::Load | Self::Repair => "",
            Self::Convergence => {
                "about = \"Events spread\"\nlasts = \"60s\"\ncluster.nodes = 2\n\
                 [[work]]\nfrom = \"16s\"\nuntil = \"25s\"\nevery = \"1s\"\nevent.payload = 64\n\
                 [expect]\ndelivered_to_all_within = \"30s\"\n"
            }
            Self::Detection => {
                "about = \"One node crashes\"\nlasts = \"60s\"\ncluster.nodes = 2\n\
                 [[fault]]\nat = \"1s\"\ncrash.nodes = \"any 1\"\n"
            }
            Self::Partition => {
                // The run ends once all views have converged.
                "about = \"A partition into halves\"\nlasts = \"61s\"\ncluster.nodes = 2\n\
                 [[fault]]\nat = \"1s\"\nfor = \"60s\"\npartition.side = \"50%\"\n\
                 [expect]\nconverged_within = \"9m\"\n"
            }
        }
    }

    fn numbers(self, report: &Report) -> Vec<(&'static str, Vec<f64>)> {
        match self {
            Self::Lifeguard | Self::Load | Self::Repair => Vec::new(),
            Self::Convergence => vec![("event at the last node", report.delivered_after.clone())],
            Self::Detection => vec![
                ("noticed by the first node", report.noticed_first.clone()),
                ("noticed by the last node", report.noticed_last.clone()),
            ],
            Self::Partition => {
                let healed = report.converged_after.into_iter().collect();
                vec![("all views equal after the cut", healed)]
            }
        }
    }
}

pub(crate) fn bench(args: &Args) -> Result<Verdict, BadInput> {
    args.plot.as_deref().map_or(Ok(()), check_writable)?;
    match args.what {
        What::Lifeguard => return lifeguard::bench(args),
        What::Load => return load::bench(args),
        What::Repair => return repair::bench(args),
        What::Convergence | What::Detection | What::Partition => {}
    }
    let mut rows: Vec<Row> = Vec::new();
    // Validate all scenarios before running any.
    let mut scenarios = Vec::new();
    for &nodes in args.nodes_or(&[100, 1_000]) {
        scenarios.push((None, scenario(args, nodes, &[])?));
        if let Some(label) = args.beside_label() {
            scenarios.push((Some(label), scenario(args, nodes, &args.beside)?));
        }
    }
    for (beside, scenario) in scenarios {
        let nodes = scenario.cluster.nodes;
        let work: Vec<_> = (0..args.seeds.unwrap_or(20) as u64)
            .map(|seed| (scenario.clone(), seed))
            .collect();
        let first = rows.len();
        let limits = Limits::new(args.jobs, None);
        let all = run_all(&work, limits, |_, report| {
            for (nth, (what, seconds)) in args.what.numbers(&report).into_iter().enumerate() {
                if rows.len() <= first + nth {
                    rows.push(Row {
                        nodes,
                        what,
                        beside: beside.clone(),
                        percentiles: BTreeMap::new(),
                        seconds: Vec::new(),
                        failed: 0,
                    });
                }
                let row = &mut rows[first + nth];
                row.seconds.extend(seconds);
                row.failed += usize::from(report.failure.is_some());
            }
            if let Some(wrong) = &report.failure {
                errln!("seed {}: {}: {}", report.seed, wrong.expected, wrong.found);
            }
        });
        if !all {
            errln!("stopped early");
            break;
        }
    }
    for row in &mut rows {
        row.seconds.sort_by(f64::total_cmp);
        let shares = PERCENTILES.into_iter();
        row.percentiles = shares
            .filter_map(|(name, share)| Some((name.to_owned(), quantile(&row.seconds, share)?)))
            .collect();
    }
    print(args, &rows);
    if let Some(path) = &args.plot {
        write(path, &plot(&rows))?;
    }
    Ok(Verdict::of(rows.iter().all(|row| row.failed == 0)))
}

fn check_nodes(count: usize) -> Result<(), BadInput> {
    let most = Cluster::MOST;
    if !(2..=most).contains(&count) {
        return Err(BadInput(format!(
            "--nodes is {count}, expected 2 to {most}"
        )));
    }
    Ok(())
}

fn scenario(args: &Args, count: usize, beside: &[(String, String)]) -> Result<Trial, BadInput> {
    check_nodes(count)?;
    let nodes = count.to_string();
    let set = args.set.iter().chain(beside);
    let mut overrides: Vec<_> = set
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    // Applied last, so that the size in the table is the size that ran.
    overrides.push(("cluster.nodes", nodes.as_str()));
    let scenario = Trial::parse_with(args.what.toml(), &overrides);
    scenario.map_err(|error| BadInput(error.to_string()))
}

fn print(args: &Args, rows: &[Row]) {
    if args.json {
        return outln!("{}", json(&rows));
    }
    let heads = [
        "", "nodes", "samples", "50 %", "90 %", "99 %", "99.9 %", "most",
    ];
    let mut cells = vec![heads.map(str::to_owned).to_vec()];
    for row in rows {
        let what = match &row.beside {
            Some(set) => format!("{} with {set}", row.what),
            None => row.what.to_owned(),
        };
        let mut line = vec![what, row.nodes.to_string(), row.seconds.len().to_string()];
        line.extend(
            PERCENTILES.map(|(_, share)| match quantile(&row.seconds, share) {
                Some(seconds) => format!("{} s", number(seconds)),
                None => "-".to_owned(),
            }),
        );
        cells.push(line);
    }
    out!("{}", columns(&cells));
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
        let line = (name, row.seconds.as_slice());
        match charts.iter_mut().find(|(what, _)| *what == row.what) {
            Some((_, lines)) => lines.push(line),
            None => charts.push((row.what, vec![line])),
        }
    }
    distributions("serf-sim bench", &charts)
}
