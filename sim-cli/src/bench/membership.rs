//! `serf-sim bench membership`: the cost of membership changes against the cluster size.

use std::io::{self, Read};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use serf_sim::scenario::{Report, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::optional;
use serf_sim_report::withheld::cell;

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{NOT_PLOTTED, Scenario, labelled};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::pool::Stop;
use crate::resources::Resources;
use crate::source::Source;
use crate::{BadInput, interrupt};

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "membership",
    about: "Time to agree, traffic, CPU time and memory of failures, partitions and churn",
    options: "cases set beside",
    nodes: &[100, 300, 1_000],
    fewest_nodes: 2,
    seeds: 1,
    subject: |args| match args.beside[..] {
        [] => json!(args.cases),
        _ => json!([args.cases, args.beside]),
    },
    method: &Method {
        cases,
        run,
        is_serial: true,
        rows,
        tables: &[Table::new(Row::cells, "")],
        plot: Some(("SVG", plot)),
    },
};

const CHURN: &str = r#"work.0={every="500ms", until="60s", churn={nodes="all", away="10s"}}"#;
const EVENTS: &str = r#"work.1={every="1s", event.payload=100}"#;
const SPLIT: &str = r#"fault.0={at="1s", for="60s", partition.side="50%"}"#;
const CRASH: &str = r#"fault.0={at="5s", crash.nodes="any 1"}"#;
const POWER_OFF: &str = r#"fault.0={at="5s", power_off.nodes="any 1"}"#;
const TENTH: &str = r#"fault.0={at="5s", power_off.nodes="10%"}"#;

/// A name, the number of status changes that each of n nodes learns, and overrides of a minute's
/// rest.
type Change = (&'static str, fn(usize) -> usize, &'static [&'static str]);

/// The first is the baseline for traffic, and always runs.
pub(super) const CASES: [Change; 8] = [
    ("idle", |_| 1, &[]),
    ("one-crash", |_| 1, &[CRASH]),
    ("one-power-off", |_| 1, &[POWER_OFF]),
    ("tenth-power-off", |n| (n / 10).max(1), &[TENTH]),
    ("split", |n| n, &["lasts=90s", SPLIT]),
    (
        "cold-start",
        |n| n,
        &["cluster.cold=true", "cluster.joined=false"],
    ),
    ("churn", |_| 240, &["lasts=120s", CHURN]),
    ("churn-events", |_| 240, &["lasts=120s", CHURN, EVENTS]),
];

struct Case {
    change: &'static Change,
    /// The scenario that is passed to the process of a run.
    source: Source,
    scenario: Scenario,
}

/// The medians of one case and size over all seeds.
#[derive(Serialize)]
struct Row {
    case: &'static str,
    /// The `--beside` overrides, if this row is the comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    beside: Option<String>,
    nodes: usize,
    /// Simulated seconds from the end of the fault until all views agreed, unless one never did.
    agreed_after: Option<f64>,
    bytes_per_node_per_second: f64,
    /// The bytes that a node sent beyond those of an idle node.
    extra_bytes_per_node: f64,
    bytes_per_change: f64,
    cpu_seconds: Option<f64>,
    peak_memory_bytes: Option<f64>,
    failed: usize,
    /// Whether only JSON has the time to agree.
    #[serde(skip)]
    is_withheld: bool,
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let wanted =
        |name| args.cases.is_empty() || name == "idle" || args.cases.iter().any(|it| it == name);
    let mut cases = Vec::new();
    for &nodes in &args.sizes {
        for variant in args.variants() {
            for change in CASES.iter().filter(|it| wanted(it.0)) {
                let own = ["cluster.joined=true", "lasts=60s"].iter().chain(change.2);
                let own = own.filter_map(|it| crate::arguments::pair(it).ok());
                let source = Source {
                    scenario: Some("calm".to_owned()),
                    nodes: Some(nodes),
                    set: own.chain([&args.set, variant].concat()).collect(),
                    faults: Vec::new(),
                };
                let scenario = args.variant_of(source.load()?.of(0)?, variant);
                cases.push(Case {
                    change,
                    source,
                    scenario,
                });
            }
        }
    }
    Ok(cases)
}

fn rows(runs: Runs<Case, (Report, Resources)>, findings: &mut Findings) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for (case, runs) in runs {
        let (change, nodes) = (case.change.0, case.scenario.nodes());
        let name = case.scenario.label(&format!("{change}, {nodes} nodes"));
        for (report, _) in &runs {
            findings.check(&name, report);
            findings.measure("agreed after [s]", &name, report.converged_after);
            findings.measure(
                "bytes per node and second",
                &name,
                report.bytes_per_node_per_second,
            );
        }
        let idle = rows
            .iter()
            .rfind(|it| it.case == "idle" && change != "idle");
        rows.push(Row::new(&case, &runs, idle));
    }
    rows
}

/// Runs one seed in a process of its own, whose peak memory is that of this run alone.
fn run(args: &Args, case: &Case, seed: u64, _: &Stop<'_>) -> Ran<(Report, Resources)> {
    let source = &case.source;
    let failed = |why| {
        BadInput(format!(
            "the run did not finish ({why}); later ones were skipped"
        ))
    };
    let mut command = Command::new(std::env::current_exe().map_err(|it| failed(it.to_string()))?);
    command.args([
        "run",
        "calm",
        "--json",
        "--resources",
        &format!("--seed={seed}"),
    ]);
    command.args(source.nodes.map(|it| format!("--nodes={it}")));
    command.args(args.max_memory.map(|it| format!("--max-memory={it}")));
    command.args(
        source
            .set
            .iter()
            .map(|(key, value)| format!("--set={key}={value}")),
    );
    let (status, output) = output_of(&mut command).map_err(|it| failed(it.to_string()))?;
    let report = serde_json::from_slice(&output).ok();
    let report = report.filter(|it: &Report| !it.stopped && !interrupt::requested());
    let result = report.zip(serde_json::from_slice(&output).ok());
    let (mut report, resources) = result.ok_or_else(|| failed(status.to_string()))?;
    case.scenario.excuse_healing(&mut report);
    Ok(Some((report, resources)))
}

/// Runs a command, and ends it if this process is interrupted. SIGTERM may not reach both.
fn output_of(command: &mut Command) -> io::Result<(ExitStatus, Vec<u8>)> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut stdout = child.stdout.take().expect("it is piped");
    let reader = std::thread::spawn(move || {
        let mut output = Vec::new();
        stdout.read_to_end(&mut output).map(|_| output)
    });
    while !reader.is_finished() {
        if interrupt::requested() {
            child.kill()?;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    let output = reader.join().expect("reading does not panic")?;
    Ok((child.wait()?, output))
}

impl Row {
    fn new(case: &Case, runs: &[(Report, Resources)], idle: Option<&Self>) -> Self {
        let nodes = case.scenario.nodes();
        let median = |of: fn(&(Report, Resources)) -> Option<f64>| {
            quantile(&runs.iter().map(of).collect::<Option<Vec<_>>>()?, 0.5)
        };
        let rate = median(|it| Some(it.0.bytes_per_node_per_second)).unwrap_or_default();
        let seconds = median(|it| Some(it.0.simulated - it.0.began_at)).unwrap_or_default();
        let extra = (rate - idle.map_or(rate, |it| it.bytes_per_node_per_second)) * seconds;
        Self {
            case: case.change.0,
            beside: case.scenario.beside.clone(),
            nodes,
            agreed_after: median(|it| it.0.converged_after),
            bytes_per_node_per_second: rate,
            extra_bytes_per_node: extra,
            bytes_per_change: extra / case.change.1(nodes) as f64,
            cpu_seconds: median(|it| it.1.cpu_seconds),
            peak_memory_bytes: median(|it| Some(it.1.peak_memory_bytes? as f64)),
            failed: runs.iter().filter(|it| it.0.failure.is_some()).count(),
            is_withheld: case.scenario.withheld.has_healing(),
        }
    }

    fn label(&self) -> String {
        labelled(self.case, self.beside.as_deref())
    }

    fn cells(&self) -> Cells {
        cells![
            "" => self.label() + if self.failed > 0 { " (FAILED)" } else { "" },
            "nodes" => self.nodes,
            "agreed s" => cell(self.is_withheld, optional(self.agreed_after)),
            "B/node/s" => self.bytes_per_node_per_second.round(),
            "extra kB/node" => optional(Some(self.extra_bytes_per_node / 1e3)),
            "B/change" => self.bytes_per_change.round(),
            "CPU s" => optional(self.cpu_seconds),
            "MiB" => optional(self.peak_memory_bytes.map(|it| (it / 1_048_576.0).round())),
        ]
    }
}

fn plot(_: &Args, rows: &[Row]) -> String {
    let point = |row: &Row| Point {
        series: row.label(),
        x: row.nodes as f64,
        values: vec![
            row.agreed_after
                .filter(|_| !row.is_withheld)
                .map(|it| it * 1e3),
            Some(row.extra_bytes_per_node),
            row.cpu_seconds.map(|it| it * 1e3),
            row.peak_memory_bytes,
        ],
        hollow: row.failed > 0,
    };
    let mut caption = "Simulated on one thread. Values of zero are not drawn.".to_owned();
    if rows.iter().any(|row| row.is_withheld) {
        caption += NOT_PLOTTED;
    }
    Plot {
        title: "The cost of membership changes against the cluster size",
        x_label: "nodes",
        panels: &[
            ("Simulated time until all views agree", &["ms", "s"]),
            ("Bytes sent per node, above idle", &["B", "kB", "MB"]),
            ("CPU time of the simulation", &["ms", "s"]),
            ("Peak memory of the simulation", &["B", "kB", "MB", "GB"]),
        ],
        points: rows.iter().map(point).collect(),
        caption: &caption,
        hollow: "a check failed",
    }
    .svg()
}
