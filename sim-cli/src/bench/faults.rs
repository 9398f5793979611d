//! `serf-sim bench faults`: what users see during and after network faults of many shapes.

mod cases;

use serde::Serialize;
use serf_sim::World;
use serf_sim::scenario::model::{Impact, Period};
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::sides::{latency, percent};
use serf_sim_report::table::{number, table};
use serf_sim_report::withheld::{Withheld, cell, legend};

pub(super) use self::cases::NAMES;
use super::load::measure;
use super::{Args, Findings, with};
use crate::gate::Gate;
use crate::source::parse;
use crate::{BadInput, Verdict};

/// The smallest cluster in which all shapes differ.
const FEWEST_NODES: usize = 10;

const HEADS: [&str; 16] = [
    "case", "nodes", "seed", "flaps", "detect", "event", "max", "write", "lost", "asked",
    "replied", "acked", "B/s", "healed", "late", "verdict",
];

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
           acknowledgements. Only a baseline judges the other figures. A collapse with --beside fails only its row
";

/// A run in which no more than this share of the responses or acknowledgements arrive has collapsed.
const LEAST_SHARE: f64 = 0.5;

struct Job<'a> {
    case: &'a str,
    beside: Option<String>,
    trial: Trial,
    withheld: Withheld,
    /// The size of the smaller side of a split, or zero.
    minority: usize,
}

/// One run. A time is infinite, and null in JSON, if the work never arrived.
#[derive(Serialize)]
struct Row<'a> {
    case: &'a str,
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

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    if args.plot.is_some() {
        return Err(BadInput("bench faults does not support --plot".to_owned()));
    }
    let jobs = jobs(args)?;
    let mut findings = Findings::default();
    let results = measure(args, &jobs, 1, &mut findings, |job, seed, stop| {
        // A case with a fault replaces this recorder with its own.
        let recorder = Box::new(Impact::default());
        let (mut report, world) = job
            .trial
            .run_observed(seed, vec![recorder], &mut |_| !stop());
        args.excuse_healing(&job.withheld, &mut report);
        (!report.stopped).then(|| Ok((Row::of(job, &report, &world), report)))
    })?;
    let mut rows = Vec::new();
    for (row, report) in results.into_iter().flatten() {
        let case = format!("{}, {} nodes", row.label(), row.nodes);
        findings.check(&case, &report);
        if let Some(collapse) = row.collapse().filter(|_| row.beside.is_none()) {
            findings.fail(
                format!("{case}, seed {}", row.seed),
                format!("has collapsed: {collapse}"),
            );
        }
        row.record(&case, &mut findings);
        rows.push(row);
    }
    findings.conclude(args, gate, &rows, |rows| {
        let has_model = rows.iter().any(|row| row.withheld.any());
        table(HEADS, rows.iter().map(Row::cells)) + LEGEND + &legend(has_model)
    })
}

fn jobs(args: &Args) -> Result<Vec<Job<'_>>, BadInput> {
    let names = match &args.shapes[..] {
        [] => cases::DEFAULT.to_vec(),
        names if names.iter().any(|name| name == "all") => NAMES.to_vec(),
        names => names.iter().map(String::as_str).collect(),
    };
    let mut jobs = Vec::new();
    for name in names {
        for &nodes in args.nodes_or(&[20, 200]) {
            let most = serf_sim::scenario::Cluster::MOST;
            if !(FEWEST_NODES..=most).contains(&nodes) {
                return Err(BadInput(format!(
                    "--nodes is {nodes}, expected {FEWEST_NODES} to {most}"
                )));
            }
            let case = cases::Case::named(name, nodes);
            let text = case.model(nodes).to_toml();
            for (beside, keys) in args.variants() {
                let trial = parse(&text, &[&args.set, keys].concat())?;
                jobs.push(Job {
                    case: name,
                    beside,
                    withheld: Withheld::of(&trial.model()),
                    trial,
                    minority: case.minority,
                });
            }
        }
    }
    Ok(jobs)
}

impl<'a> Row<'a> {
    fn of(job: &Job<'a>, report: &Report, world: &World) -> Self {
        let of_first = |count: usize, when| {
            let nodes = Vec::from_iter(0..count.min(world.len()));
            let impact = world.find_check::<Impact>();
            impact
                .and_then(|impact| impact.figures(world, 0, when, &nodes))
                .unwrap_or_default()
        };
        let when = if job.case == "calm" {
            Period::Before
        } else {
            Period::During
        };
        let all = of_first(report.nodes, when);
        let minority = of_first(job.minority, when);
        let mut row = Self {
            case: job.case,
            beside: job.beside.clone(),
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
            acked: all.messages.completed().filter(|_| !job.withheld.any()),
            bytes_per_node_per_second: report.bytes_per_node_per_second,
            healed_after: report.converged_after,
            late: of_first(report.nodes, Period::After).failures,
            verdict: "",
            withheld: job.withheld.clone(),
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
        self.case.to_owned() + &with(self.beside.as_deref())
    }

    /// Records the figures that apply to the case for a baseline. In each of them, more is worse.
    fn record(&self, case: &str, findings: &mut Findings) {
        let or_never = |time: Option<f64>| time.unwrap_or(f64::INFINITY);
        let missing = |share: Option<f64>| share.map(|share| 100.0 * (1.0 - share));
        for (name, unit, value) in [
            ("flaps per node and minute", "", Some(self.flaps)),
            (
                "time to notice",
                " [s]",
                self.noticed.map(|_| or_never(self.noticed_after)),
            ),
            ("median event latency", " [s]", self.event_median),
            ("longest event latency", " [s]", self.event_max),
            ("longest write latency", " [s]", self.write_max),
            ("lost events", "", Some(self.lost as f64)),
            ("nodes not asked", " [%]", missing(self.asked)),
            ("missing responses", " [%]", missing(self.replied)),
            ("unacknowledged messages", " [%]", missing(self.acked)),
            (
                "bytes per node and second",
                "",
                Some(self.bytes_per_node_per_second),
            ),
            ("time to heal", " [s]", Some(or_never(self.healed_after))),
            ("late failures per node", "", Some(self.late)),
        ] {
            if let Some(value) = value {
                findings.measure(
                    format!("{name}: {case}{unit}"),
                    value.is_finite().then_some(value),
                );
            }
        }
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.label(),
            self.nodes.to_string(),
            self.seed.to_string(),
            cell(self.withheld.any(), format!("{:.1}", self.flaps)),
            self.noticed_after
                .map_or_else(|| percent(self.noticed), number),
            latency(self.event_median),
            latency(self.event_max),
            latency(self.write_max),
            self.lost.to_string(),
            percent(self.asked),
            percent(self.replied),
            percent(self.acked),
            format!("{:.0}", self.bytes_per_node_per_second),
            cell(
                self.withheld.has_healing(),
                latency(self.healed_after.or(Some(f64::INFINITY))),
            ),
            cell(self.withheld.any(), format!("{:.1}", self.late)),
            self.verdict.to_owned(),
        ]
    }
}
