//! `serf-sim bench membership`: the cost of membership changes against the cluster size.

use std::io::{self, Read};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use serde::Serialize;
use serf_sim::scenario::{Report, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::{optional, table};
use serf_sim_report::withheld::{Withheld, cell, legend};

use super::{Args, Findings, NOT_PLOTTED, check_nodes, with};
use crate::gate::Gate;
use crate::resources::Resources;
use crate::source::{Source, write};
use crate::{BadInput, Verdict, interrupt};

const CHURN: &str = r#"work.0={every="500ms", until="60s", churn={nodes="all", away="10s"}}"#;
const EVENTS: &str = r#"work.1={every="1s", event.payload=100}"#;
const SPLIT: &str = r#"fault.0={at="1s", for="60s", partition.side="50%"}"#;
const CRASH: &str = r#"fault.0={at="5s", crash.nodes="any 1"}"#;
const POWER_OFF: &str = r#"fault.0={at="5s", power_off.nodes="any 1"}"#;
const TENTH: &str = r#"fault.0={at="5s", power_off.nodes="10%"}"#;

/// A name, the number of status changes that each of n nodes learns, and overrides of a minute's
/// rest.
type Case = (&'static str, fn(usize) -> usize, &'static [&'static str]);

/// The first is the baseline for traffic, and always runs.
pub(super) const CASES: [Case; 8] = [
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

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    if args.jobs.is_some() {
        return Err(BadInput(
            "bench membership does not support --jobs".to_owned(),
        ));
    }
    let wanted =
        |name| args.cases.is_empty() || name == "idle" || args.cases.iter().any(|it| it == name);
    let mut work = Vec::new();
    for &nodes in args.nodes_or(&[100, 300, 1_000]) {
        check_nodes(nodes)?;
        for (beside, keys) in args.variants() {
            for case in CASES.iter().filter(|it| wanted(it.0)) {
                let own = ["cluster.joined=true", "lasts=60s"].iter().chain(case.2);
                let own = own.filter_map(|it| crate::arguments::pair(it).ok());
                let source = Source {
                    scenario: Some("calm".to_owned()),
                    nodes: Some(nodes),
                    set: own.chain([&args.set, keys].concat()).collect(),
                    faults: Vec::new(),
                };
                let withheld = Withheld::of(&source.load()?.of(0)?.model());
                work.push((case, beside.clone(), source, withheld));
            }
        }
    }
    interrupt::watch();
    let mut rows: Vec<Row> = Vec::new();
    let mut findings = Findings::default();
    let ended = work
        .iter()
        .try_for_each(|(case, beside, source, withheld)| {
            let nodes = source.nodes.unwrap_or_default();
            let name = format!("{}, {nodes} nodes{}", case.0, with(beside.as_deref()));
            errln!("{} of {}: {name}", rows.len() + 1, work.len());
            let runs = (0..args.seeds.unwrap_or(1)).map(|seed| run(args, source, seed));
            let mut runs = runs.collect::<Result<Vec<_>, _>>()?;
            for (report, _) in &mut runs {
                args.excuse_healing(withheld, report);
                findings.check(&name, report);
                findings.measure(format!("agreed after: {name} [s]"), report.converged_after);
                let bytes = Some(report.bytes_per_node_per_second);
                findings.measure(format!("bytes per node and second: {name}"), bytes);
            }
            let idle = rows
                .iter()
                .rfind(|it| it.case == "idle" && case.0 != "idle");
            rows.push(Row {
                beside: beside.clone(),
                is_withheld: withheld.has_healing(),
                ..Row::new(case, nodes, &runs, idle)
            });
            Ok(())
        });
    if ended.is_err() {
        findings.stop_early();
    }
    let verdict = findings.conclude(args, gate, &rows, |rows| {
        let heads = [
            "",
            "nodes",
            "agreed s",
            "B/node/s",
            "extra kB/node",
            "B/change",
            "CPU s",
            "MiB",
        ];
        table(heads, rows.iter().map(Row::cells)) + &legend(rows.iter().any(|row| row.is_withheld))
    })?;
    if let Some(path) = &args.plot {
        write(path, &plot(&rows))?;
    }
    match ended {
        Err(error) if !interrupt::requested() => Err(error),
        _ => Ok(verdict),
    }
}

/// Runs one seed in a process of its own, whose peak memory is that of this run alone.
fn run(args: &Args, source: &Source, seed: usize) -> Result<(Report, Resources), BadInput> {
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
    result.ok_or_else(|| failed(status.to_string()))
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
    fn new(case: &Case, nodes: usize, runs: &[(Report, Resources)], idle: Option<&Self>) -> Self {
        let median = |of: fn(&(Report, Resources)) -> Option<f64>| {
            quantile(&runs.iter().map(of).collect::<Option<Vec<_>>>()?, 0.5)
        };
        let rate = median(|it| Some(it.0.bytes_per_node_per_second)).unwrap_or_default();
        let seconds = median(|it| Some(it.0.simulated - it.0.began_at)).unwrap_or_default();
        let extra = (rate - idle.map_or(rate, |it| it.bytes_per_node_per_second)) * seconds;
        Self {
            case: case.0,
            beside: None,
            nodes,
            agreed_after: median(|it| it.0.converged_after),
            bytes_per_node_per_second: rate,
            extra_bytes_per_node: extra,
            bytes_per_change: extra / case.1(nodes) as f64,
            cpu_seconds: median(|it| it.1.cpu_seconds),
            peak_memory_bytes: median(|it| Some(it.1.peak_memory_bytes? as f64)),
            failed: runs.iter().filter(|it| it.0.failure.is_some()).count(),
            is_withheld: false,
        }
    }

    fn cells(&self) -> Vec<String> {
        let agreed = cell(self.is_withheld, optional(self.agreed_after));
        let numbers = [
            Some(self.bytes_per_node_per_second.round()),
            Some(self.extra_bytes_per_node / 1e3),
            Some(self.bytes_per_change.round()),
            self.cpu_seconds,
            self.peak_memory_bytes.map(|it| (it / 1_048_576.0).round()),
        ];
        let name = format!(
            "{}{}{}",
            self.case,
            with(self.beside.as_deref()),
            if self.failed > 0 { " (FAILED)" } else { "" }
        );
        [name, self.nodes.to_string(), agreed]
            .into_iter()
            .chain(numbers.map(optional))
            .collect()
    }
}

fn plot(rows: &[Row]) -> String {
    let point = |row: &Row| Point {
        series: row.case.to_owned() + &with(row.beside.as_deref()),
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
