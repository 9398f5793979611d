//! `serf-sim bench faults`: what users see during and after network faults of many shapes.

mod work;

use serde::Serialize;
use serde_json::json;
use serf_sim::World;
use serf_sim::scenario::Report;
use serf_sim::scenario::model::{Impact, Period};
use serf_sim_report::sides::{latency, percent};
use serf_sim_report::table::number;
use serf_sim_report::withheld::{Withheld, cell};

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{Scenario, labelled};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::pool::Stop;
use crate::shapes::{self, Named, SHAPES};
use crate::{BadInput, Verdict};

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "faults",
    about: "Flaps, detection and the fate of all work during network faults of many shapes",
    options: "shapes set beside jobs",
    nodes: &[20, 200],
    // In a smaller cluster, some shapes are alike.
    fewest_nodes: 10,
    seeds: 1,
    subject: |args| json!([args.shapes, args.beside]),
    method: &Method {
        cases,
        run,
        is_serial: false,
        rows,
        tables: &[Table::new(Row::cells, LEGEND)],
        plot: None,
    },
};

const DEFAULT: &str = "calm three-zones bridge no-udp flip-flop minority-3 tenth backlog";

const LEGEND: &str = "
Times are simulated seconds. Work counts at the nodes to which its sender has a path.
  flaps    members that return from failed during the fault, per node and minute
  detect   until the smaller side of a split has marked all others as failed, or the share that it has
  event    until the last node has an event: median and maximum; `write` is the maximum for a key
  lost     events that any node still lacks 40 s after the fault
  asked    nodes that receive a query; `replied`: those whose response arrives
  acked    direct messages that are acknowledged
  healed   from the end of the fault until all views agree
  late     running members that are marked as failed after the fault, per node
  verdict  passed: no check failed, every event and write arrived, and so did over half of the responses and
           acknowledgements. Only a baseline judges the other figures. A collapse with --beside fails only its row";

/// A run in which no more than this share of the responses or acknowledgements arrive has collapsed.
const LEAST_SHARE: f64 = 0.5;

struct Case {
    shape: &'static Named,
    scenario: Scenario,
    /// The size of the smaller side of a split, or zero.
    minority: usize,
}

/// One run. A time is infinite, and null in JSON, if the work never arrived.
#[derive(Serialize)]
struct Row {
    case: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    beside: Option<String>,
    nodes: usize,
    seed: u64,
    flaps: f64,
    noticed: Option<f64>,
    noticed_after: Option<f64>,
    event_median: Option<f64>,
    event_max: Option<f64>,
    write_max: Option<f64>,
    lost: u64,
    asked: Option<f64>,
    replied: Option<f64>,
    acked: Option<f64>,
    bytes_per_node_per_second: f64,
    healed_after: Option<f64>,
    late: f64,
    verdict: &'static str,
    #[serde(skip)]
    withheld: Withheld,
}

/// Returns the values of `--shapes`.
pub(super) fn names() -> Vec<&'static str> {
    SHAPES
        .iter()
        .map(|shape| shape.name)
        .chain(["all"])
        .collect()
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let shapes = match &args.shapes[..] {
        [] => Vec::from_iter(DEFAULT.split(' ').filter_map(shapes::find)),
        names if names.iter().any(|name| name == "all") => SHAPES.iter().collect(),
        names => names.iter().filter_map(|it| shapes::find(it)).collect(),
    };
    let mut cases = Vec::new();
    for shape in shapes {
        for &nodes in &args.sizes {
            let toml = work::model(shape, nodes).to_toml();
            for variant in args.variants() {
                cases.push(Case {
                    shape,
                    scenario: args.scenario(&toml, variant)?,
                    minority: shape.minority(nodes),
                });
            }
        }
    }
    Ok(cases)
}

fn run(_: &Args, case: &Case, seed: u64, stop: &Stop<'_>) -> Ran<(Row, Report)> {
    // A case with a fault replaces this recorder with its own.
    let recorder = Box::new(Impact::default());
    let ran = case.scenario.run(seed, vec![recorder], stop);
    Ok(ran.map(|(report, world)| (Row::of(case, &report, &world), report)))
}

fn rows(runs: Runs<Case, (Row, Report)>, findings: &mut Findings) -> Vec<Row> {
    let mut rows = Vec::new();
    for (row, report) in runs.into_iter().flat_map(|(_, runs)| runs) {
        let case = format!("{}, {} nodes", row.label(), row.nodes);
        findings.check(&case, &report);
        if let Some(collapse) = row.collapse().filter(|_| row.beside.is_none()) {
            findings.fail(
                format!("{case}, seed {}", row.seed),
                format!("has collapsed: {collapse}"),
            );
        }
        row.record(&case, findings);
        rows.push(row);
    }
    rows
}

impl Row {
    fn of(case: &Case, report: &Report, world: &World) -> Self {
        let Scenario {
            beside, withheld, ..
        } = &case.scenario;
        let of_first = |count: usize, when| {
            let nodes = Vec::from_iter(0..count.min(world.len()));
            let impact = world.find_check::<Impact>();
            impact
                .and_then(|impact| impact.figures(world, 0, when, &nodes))
                .unwrap_or_default()
        };
        let when = if case.shape.name == "calm" {
            Period::Before
        } else {
            Period::During
        };
        let all = of_first(report.nodes, when);
        let minority = of_first(case.minority, when);
        let mut row = Self {
            case: case.shape.name,
            beside: beside.clone(),
            nodes: report.nodes,
            seed: report.seed,
            flaps: all.flaps,
            noticed: minority.noticed,
            noticed_after: minority.noticed_after,
            event_median: all.events.quantile(0.5),
            event_max: all.events.quantile(1.0),
            write_max: all.writes.quantile(1.0),
            lost: report
                .tally("events that did not reach everybody")
                .unwrap_or(0),
            asked: all.asked,
            replied: all.replied,
            // The model refuses all direct messages, because HashiCorp's agent has none.
            acked: all.messages.completed().filter(|_| !withheld.any()),
            bytes_per_node_per_second: report.bytes_per_node_per_second,
            healed_after: report.converged_after,
            late: of_first(report.nodes, Period::After).failures,
            verdict: "",
            withheld: withheld.clone(),
        };
        row.verdict = Verdict::of(report.failure.is_none() && row.collapse().is_none()).label();
        row
    }

    /// Describes the work that did not arrive although it had a path, if that fails the run.
    fn collapse(&self) -> Option<&'static str> {
        let is_never = |time: Option<f64>| time.is_some_and(f64::is_infinite);
        let is_few = |share: Option<f64>| share.is_some_and(|share| share <= LEAST_SHARE);
        let all = [
            (is_never(self.event_max), "an event never arrived"),
            (is_never(self.write_max), "a write never arrived"),
            (is_few(self.replied), "most responses did not arrive"),
            (is_few(self.acked), "most messages were not acknowledged"),
        ];
        all.into_iter()
            .find_map(|(holds, what)| holds.then_some(what))
    }

    fn label(&self) -> String {
        labelled(self.case, self.beside.as_deref())
    }

    /// Records the figures that apply to the case for a baseline. In each of them, more is worse.
    fn record(&self, case: &str, findings: &mut Findings) {
        let or_never = |time: Option<f64>| time.unwrap_or(f64::INFINITY);
        let missing = |share: Option<f64>| share.map(|share| 100.0 * (1.0 - share));
        let noticed_after = self.noticed.map(|_| or_never(self.noticed_after));
        let bytes = self.bytes_per_node_per_second;
        for (name, value) in [
            ("flaps per node and minute", Some(self.flaps)),
            ("time to notice [s]", noticed_after),
            ("median event latency [s]", self.event_median),
            ("longest event latency [s]", self.event_max),
            ("longest write latency [s]", self.write_max),
            ("lost events", Some(self.lost as f64)),
            ("nodes not asked [%]", missing(self.asked)),
            ("missing responses [%]", missing(self.replied)),
            ("unacknowledged messages [%]", missing(self.acked)),
            ("bytes per node and second", Some(bytes)),
            ("time to heal [s]", Some(or_never(self.healed_after))),
            ("late failures per node", Some(self.late)),
        ] {
            if let Some(value) = value {
                findings.measure(name, case, value);
            }
        }
    }

    fn cells(&self) -> Cells {
        let healed = latency(self.healed_after.or(Some(f64::INFINITY)));
        cells![
            "case" => self.label(),
            "nodes" => self.nodes,
            "seed" => self.seed,
            "flaps" => cell(self.withheld.any(), format!("{:.1}", self.flaps)),
            "detect" => self.noticed_after.map_or_else(|| percent(self.noticed), number),
            "event" => latency(self.event_median),
            "max" => latency(self.event_max),
            "write" => latency(self.write_max),
            "lost" => self.lost,
            "asked" => percent(self.asked),
            "replied" => percent(self.replied),
            "acked" => percent(self.acked),
            "B/s" => self.bytes_per_node_per_second.round(),
            "healed" => cell(self.withheld.has_healing(), healed),
            "late" => cell(self.withheld.any(), format!("{:.1}", self.late)),
            "verdict" => self.verdict,
        ]
    }
}
