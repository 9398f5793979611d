//! `serf-sim bench repair`: the time and bytes that a node needs to recover one missed update.

use std::time::Duration;

use serde::Serialize;
use serf_sim::scenario::{Missed, quantile};
use serf_sim_report::table::optional;

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{Scenario, key};
use super::table::{Cells, Table};
use super::{Args, Benchmark, load};
use crate::BadInput;
use crate::pool::Stop;

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "repair",
    about: "Time and bytes to repair one missed event or member update",
    options: "duration power-off warm-up latency loss memberlist regions distance untagged set beside jobs",
    nodes: &[1_000],
    seeds: 5,
    method: &Method {
        cases,
        run,
        is_serial: false,
        rows,
        tables: &[Table::new(Row::cells, "")],
        plot: None,
    },
    ..load::BENCHMARK
};

struct Case {
    what: &'static str,
    missed: Missed,
    scenario: Scenario,
}

/// The time and the bytes, if the update was repaired.
type Run = Option<(Duration, u64)>;

#[derive(Serialize)]
struct Row {
    what: String,
    nodes: usize,
    unrepaired: usize,
    seconds: Vec<f64>,
    bytes: Vec<f64>,
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let tags = [key("work.0", r#"{ every = "250ms", tags.nodes = "1.." }"#)];
    let mut cases = Vec::new();
    for &nodes in &args.sizes {
        for (what, missed, keys) in [
            ("event", Missed::Event, &[][..]),
            ("member update", Missed::MemberUpdate, &[]),
            ("event, 4 tag changes/s", Missed::Event, &tags),
            (
                "member update, 4 tag changes/s",
                Missed::MemberUpdate,
                &tags,
            ),
        ] {
            for variant in args.variants() {
                let trial = load::trial(args, nodes, &[keys, variant].concat())?;
                let scenario = args.variant_of(trial, variant);
                cases.push(Case {
                    what,
                    missed,
                    scenario,
                });
            }
        }
    }
    Ok(cases)
}

fn run(args: &Args, case: &Case, seed: u64, _: &Stop<'_>) -> Ran<Run> {
    let ran = case
        .scenario
        .trial
        .measure_repair(case.missed, args.load.warm_up, seed);
    ran.map(Some).map_err(|failure| BadInput(failure.found))
}

fn rows(runs: Runs<Case, Run>, findings: &mut Findings) -> Vec<Row> {
    let mut rows = Vec::new();
    for (case, runs) in runs {
        let (what, nodes) = (case.scenario.label(case.what), case.scenario.nodes());
        let name = format!("{what}, {nodes} nodes");
        for run in &runs {
            findings.measure(
                "time to repair [s]",
                &name,
                run.map(|it| it.0.as_secs_f64()),
            );
            findings.measure("bytes to repair", &name, run.map(|it| it.1 as f64));
        }
        let repaired = runs.iter().flatten();
        rows.push(Row {
            what,
            nodes,
            unrepaired: runs.len() - repaired.clone().count(),
            seconds: repaired.clone().map(|run| run.0.as_secs_f64()).collect(),
            bytes: repaired.map(|run| run.1 as f64).collect(),
        });
    }
    rows
}

impl Row {
    fn cells(&self) -> Cells {
        cells![
            "missed" => self.what,
            "nodes" => self.nodes,
            "unrepaired" => self.unrepaired,
            "median s" => optional(quantile(&self.seconds, 0.5)),
            "max s" => optional(quantile(&self.seconds, 1.0)),
            "median bytes" => optional(quantile(&self.bytes, 0.5)),
            "max bytes" => optional(quantile(&self.bytes, 1.0)),
        ]
    }
}
