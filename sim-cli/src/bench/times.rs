//! `bench detection` and `bench partition`, and what they share with `bench convergence`: the percentiles of a time.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::json;
use serf_core::{Event, Instant, MemberEventKind};
use serf_sim::check::{Check, Observation, Wants, What};
use serf_sim::scenario::{Report, TAIL, quantile};
use serf_sim_report::table::{TOO_FEW, counted, percentile, seconds};
use serf_sim_report::withheld::{WHY, WITHHELD};
use serf_sim_report::{Samples, distributions_with_remarks};

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{Keys, Scenario, key, labelled};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::BadInput;
use crate::pool::Stop;
use crate::source::parse;

pub(super) const DETECTION: Benchmark = Benchmark {
    name: "detection",
    about: "Time until the first and the last node detect a crash",
    options: "set beside jobs",
    nodes: &[100, 1_000],
    fewest_nodes: 2,
    seeds: 20,
    subject: |args| json!(args.beside),
    method: &Method {
        cases: |args| cases(args, CRASH, &[FIRST, LAST]),
        ..METHOD
    },
};

pub(super) const PARTITION: Benchmark = Benchmark {
    name: "partition",
    about: "Time to converge after a one-minute partition into halves",
    method: &METHOD,
    ..DETECTION
};

pub(super) const METHOD: Method<Case, Run, Row> = Method {
    cases: |args| cases(args, SPLIT, &[HEALED]),
    run,
    is_serial: false,
    rows,
    tables: &[TABLE],
    plot: Some(("HTML", plot)),
};

pub(super) const TABLE: Table<Row> = Table::new(Row::cells, TOO_FEW);

/// Without the expectation, the slowest seeds would end without a sample, and pass.
const CRASH: &str = r#"about = "One node crashes"
lasts = "60s"
fault = [{ at = "1s", crash.nodes = "any 1" }]
expect.converged_within = "9m""#;

/// The run ends once all views have converged.
const SPLIT: &str = r#"about = "A partition into halves"
lasts = "61s"
fault = [{ at = "1s", for = "60s", partition.side = "50%" }]
expect.converged_within = "9m""#;

/// The keys of the percentiles of [`TAIL`] in JSON.
const PERCENTILES: [&str; 5] = ["p50", "p90", "p99", "p99.9", "p100"];

/// A name, and where a run has the samples.
pub(super) type Measurement = (&'static str, fn(&Run) -> &[f64]);

const FIRST: Measurement = ("noticed by the first node", |run| &run.report.noticed_first);
pub(super) const LAST: Measurement = ("noticed by the last node", |run| {
    // Until the views agree, the last node has yet to notice.
    match run.report.converged_after {
        Some(_) => &run.report.noticed_last,
        None => &[],
    }
});
pub(super) const HEALED: Measurement = ("all views equal after the cut", |run| {
    run.report.converged_after.as_slice()
});
pub(super) const JOINED: Measurement = ("join at the last node", |run| run.listed_after.as_slice());

pub(super) struct Case {
    pub(super) scenario: Scenario,
    measurements: Vec<Measurement>,
    /// Whether a baseline has its figures.
    pub(super) is_gated: bool,
}

impl Case {
    pub(super) fn new(
        args: &Args,
        toml: &str,
        nodes: usize,
        variant: &Keys,
        measurements: &[Measurement],
    ) -> Result<Self, BadInput> {
        // The size applies last, so that the one in the table is the one that ran.
        let keys = [&args.set, variant, &[key("cluster.nodes", nodes)]].concat();
        let trial = parse(&format!("cluster.nodes = 2\n{toml}"), &keys)?;
        Ok(Self {
            scenario: args.variant_of(trial, variant),
            measurements: measurements.to_vec(),
            is_gated: true,
        })
    }
}

pub(super) fn cases(
    args: &Args,
    toml: &str,
    measurements: &[Measurement],
) -> Result<Vec<Case>, BadInput> {
    let variants = |&nodes| {
        args.variants()
            .map(move |it| Case::new(args, toml, nodes, it, measurements))
    };
    args.sizes.iter().flat_map(variants).collect()
}

pub(super) struct Run {
    pub(super) report: Report,
    /// The seconds from the start of a newcomer until all nodes listed it.
    listed_after: Option<f64>,
}

fn run(_: &Args, case: &Case, seed: u64, stop: &Stop<'_>) -> Ran<Run> {
    let mut checks: Vec<Box<dyn Check>> = Vec::new();
    if case.measurements.iter().any(|it| it.0 == JOINED.0) {
        checks.push(Box::new(Newcomer::default()));
    }
    Ok(case
        .scenario
        .run(seed, checks, stop)
        .map(|(report, world)| {
            let newcomer = world.find_check::<Newcomer>();
            let listed_after = report
                .converged_after
                .and(newcomer)
                .map(|it| it.listed_after);
            Run {
                report,
                listed_after,
            }
        }))
}

/// Times the join of the last node. The report's time to converge is too coarse for that, with steps of 20 ms.
#[derive(Debug, Default)]
struct Newcomer {
    started: Instant,
    listed_by: BTreeSet<usize>,
    listed_after: f64,
}

impl Check for Newcomer {
    fn name(&self) -> &'static str {
        "the newcomer is measured"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let newcomer = seen.world.len() - 1;
        match seen.what {
            What::Started { .. } if seen.node == newcomer && self.listed_by.is_empty() => {
                self.started = seen.at;
            }
            What::Event(Event::Member(change)) if change.kind == MemberEventKind::Join => {
                let is_newcomer = seen.world.index_of(change.member.name()) == Some(newcomer);
                if is_newcomer && self.listed_by.insert(seen.node) {
                    self.listed_after = seen.at.since(self.started).as_secs_f64();
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// The results for one cluster size, in simulated seconds.
#[derive(Serialize)]
pub(super) struct Row {
    pub(super) nodes: usize,
    pub(super) what: &'static str,
    /// The `--beside` overrides, if this row is the comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) beside: Option<String>,
    /// Keyed by name, such as `p50`.
    percentiles: BTreeMap<&'static str, f64>,
    seconds: Vec<f64>,
    pub(super) failed: usize,
    /// Whether only JSON has the times.
    #[serde(skip)]
    pub(super) is_withheld: bool,
}

fn rows(runs: Runs<Case, Run>, findings: &mut Findings) -> Vec<Row> {
    let mut rows = Vec::new();
    for (case, runs) in runs {
        let scenario = &case.scenario;
        let name = scenario.label(&format!("{} nodes", scenario.nodes()));
        for run in &runs {
            findings.check(&format!("{}, {name}", case.measurements[0].0), &run.report);
        }
        for &(what, samples) in &case.measurements {
            for run in runs.iter().filter(|_| case.is_gated) {
                findings.add(format!("{what}, {name} [s]"), quantile(samples(run), 0.5));
            }
            let mut seconds: Vec<f64> = runs.iter().flat_map(samples).copied().collect();
            seconds.sort_by(f64::total_cmp);
            let named = |(name, (_, share))| Some((name, quantile(&seconds, share)?));
            rows.push(Row {
                nodes: scenario.nodes(),
                what,
                beside: scenario.beside.clone(),
                percentiles: PERCENTILES
                    .into_iter()
                    .zip(TAIL)
                    .filter_map(named)
                    .collect(),
                seconds,
                failed: runs.iter().filter(|it| it.report.failure.is_some()).count(),
                is_withheld: what == HEALED.0 && scenario.withheld.has_healing(),
            });
        }
    }
    rows
}

impl Row {
    /// Returns the samples for a plot.
    pub(super) fn shown(&self) -> &[f64] {
        if self.is_withheld { &[] } else { &self.seconds }
    }

    fn cells(&self) -> Cells {
        let mut what = labelled(self.what, self.beside.as_deref());
        if self.failed > 0 {
            what += &format!(" ({} FAILED)", counted(self.failed, "seed"));
        }
        if self.is_withheld {
            return cells!["" => what, "nodes" => self.nodes, "samples" => WITHHELD];
        }
        let mut cells = cells!["" => what, "nodes" => self.nodes, "samples" => self.seconds.len()];
        cells.extend(
            TAIL.map(|(name, share)| (name.to_owned(), seconds(percentile(&self.seconds, share)))),
        );
        cells
    }
}

/// Returns what a page has to say about the rows that it does not plot.
pub(super) fn remarks(rows: &[Row]) -> Vec<String> {
    let is_needed = rows.iter().any(|row| row.is_withheld);
    Vec::from_iter(is_needed.then(|| WHY.to_owned()))
}

/// Strips the table prefix from a `KEY=VALUE` setting, to fit a chart label.
pub(super) fn short(setting: &str) -> &str {
    let key = setting.split('=').next().unwrap_or_default();
    &setting[key.rfind('.').map_or(0, |dot| dot + 1)..]
}

/// Renders one chart per measurement, with one line per cluster size.
fn plot(_: &Args, rows: &[Row]) -> String {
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
