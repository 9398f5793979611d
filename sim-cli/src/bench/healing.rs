//! `serf-sim bench healing`: the time that two sites take to heal, against the bandwidth between them.

use serde::Serialize;
use serde_json::json;
use serf_sim::scenario::{Backlog, Healing, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::{number, optional};
use serf_sim_report::withheld::cell;

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{NOT_PLOTTED, Scenario};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::BadInput;
use crate::pool::Stop;

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "healing",
    about: "Time for two sites with a backlog to heal, against the bandwidth between them",
    options: "bandwidths backlogs items set beside jobs",
    nodes: &[12],
    fewest_nodes: 2,
    seeds: 3,
    subject: |args| json!([args.healing, args.beside]),
    method: &Method {
        cases,
        run,
        is_serial: false,
        rows,
        tables: &[Table::new(Row::cells, LEGEND)],
        plot: Some(("SVG", plot)),
    },
};

const LEGEND: &str = "
members, backlog: median seconds until all nodes are one cluster, and have both backlogs
copies: bytes sent to the link until then, in multiples of one site's backlog
limit: seconds that the link needs for one copy
failures, missed: members marked as failed, and reports of missed events, in all seeds";

/// Options of `bench healing`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[group(id = "healing")]
pub(super) struct Options {
    /// Bandwidths of the link between the sites, in kbit/s
    #[arg(long, value_name = "KBITS", value_delimiter = ',', default_value = "128,256,1000,10000,100000", value_parser = clap::value_parser!(u32).range(8..))]
    bandwidths: Vec<u32>,
    /// What the sites have missed; `busy` is events, and one more per second while they heal [default: all]
    #[arg(long, value_delimiter = ',')]
    backlogs: Vec<Kind>,
    /// Events or keys of 400 bytes at each site
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..))]
    items: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
enum Kind {
    Events,
    Busy,
    Keys,
}

impl Kind {
    const fn backlog(self) -> Backlog {
        match self {
            Self::Events => Backlog::Events,
            Self::Busy => Backlog::BusyEvents,
            Self::Keys => Backlog::Keys,
        }
    }
}

struct Case {
    series: String,
    kind: Kind,
    kbits: u32,
    scenario: Scenario,
}

impl Case {
    fn bytes_per_second(&self) -> u64 {
        u64::from(self.kbits) * 125
    }
}

/// The results of one series at one bandwidth. Times are in seconds, and leave out the seeds that did not heal.
#[derive(Serialize)]
struct Row {
    series: String,
    kbits: u32,
    unhealed: usize,
    members: Vec<f64>,
    backlog: Vec<f64>,
    /// The time that the link needs for one copy of a site's backlog.
    limit: f64,
    /// The bytes sent to the link, in multiples of the backlog.
    copies: Vec<f64>,
    failures: u64,
    missed: u64,
    /// Whether only JSON has what was measured.
    #[serde(skip)]
    is_withheld: bool,
}

fn run(args: &Args, case: &Case, seed: u64, _: &Stop<'_>) -> Ran<Healing> {
    let (backlog, items) = (case.kind.backlog(), args.healing.items.into());
    let ran = case
        .scenario
        .trial
        .measure_healing(backlog, items, case.bytes_per_second(), seed);
    ran.map(Some).map_err(|failure| BadInput(failure.found))
}

fn rows(runs: Runs<Case, Healing>, findings: &mut Findings) -> Vec<Row> {
    for (case, runs) in &runs {
        runs.iter().for_each(|run| record(case, run, findings));
    }
    runs.iter()
        .map(|(case, runs)| Row::new(case, runs))
        .collect()
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let options = &args.healing;
    let is_wanted = |kind: &Kind| options.backlogs.is_empty() || options.backlogs.contains(kind);
    let mut cases = Vec::new();
    for &nodes in &args.sizes {
        let toml = format!(
            "lasts = '1h'
            cluster = {{ nodes = {nodes}, region_tags = true }}
            network.regions = {{ nodes = [{}, {}], distances = [['0s', '10ms'], ['10ms', '0s']] }}",
            nodes / 2,
            nodes - nodes / 2
        );
        for variant in args.variants() {
            let scenario = args.scenario(&toml, variant)?;
            for kind in [Kind::Events, Kind::Busy, Kind::Keys]
                .into_iter()
                .filter(is_wanted)
            {
                let name = format!("{kind:?}").to_lowercase();
                cases.extend(options.bandwidths.iter().map(|&kbits| Case {
                    series: scenario.label(&format!("{name}, {nodes} nodes")),
                    kind,
                    kbits,
                    scenario: scenario.clone(),
                }));
            }
        }
    }
    Ok(cases)
}

/// Records one seed for the gate. One that does not heal fails the benchmark, unless that is withheld.
fn record(case: &Case, run: &Healing, findings: &mut Findings) {
    let name = format!("{}, {} kbit/s", case.series, case.kbits);
    if !is_healed(run) && !case.scenario.withheld.any() {
        findings.fail(name.clone(), "did not heal in ten minutes".to_owned());
    }
    findings.measure("time to one cluster [s]", &name, run.members);
    findings.measure("time to the whole backlog [s]", &name, run.backlog);
    for (what, count) in [
        ("bytes on the link", run.crossing_bytes),
        ("members marked as failed", run.failures),
        ("reports of missed events", run.missed),
    ] {
        findings.measure(what, &name, count as f64);
    }
}

const fn is_healed(run: &Healing) -> bool {
    run.members.is_some() && run.backlog.is_some()
}

impl Row {
    fn new(case: &Case, runs: &[Healing]) -> Self {
        let backlog_bytes = runs[0].backlog_bytes as f64;
        let copies = |run: &Healing| run.crossing_bytes as f64 / backlog_bytes;
        Self {
            series: case.series.clone(),
            kbits: case.kbits,
            unhealed: runs.iter().filter(|run| !is_healed(run)).count(),
            members: runs.iter().filter_map(|run| run.members).collect(),
            backlog: runs.iter().filter_map(|run| run.backlog).collect(),
            limit: backlog_bytes / case.bytes_per_second() as f64,
            copies: runs.iter().map(copies).collect(),
            failures: runs.iter().map(|run| run.failures).sum(),
            missed: runs.iter().map(|run| run.missed).sum(),
            is_withheld: case.scenario.withheld.any(),
        }
    }

    fn cells(&self) -> Cells {
        let at = |samples, share| cell(self.is_withheld, optional(quantile(samples, share)));
        let count = |count: u64| cell(self.is_withheld, count.to_string());
        cells![
            "" => self.series,
            "kbit/s" => self.kbits,
            "members" => at(&self.members, 0.5),
            "max" => at(&self.members, 1.0),
            "backlog" => at(&self.backlog, 0.5),
            "max" => at(&self.backlog, 1.0),
            "copies" => at(&self.copies, 0.5),
            "max" => at(&self.copies, 1.0),
            "limit" => number(self.limit),
            "unhealed" => count(self.unhealed as u64),
            "failures" => count(self.failures),
            "missed" => count(self.missed),
        ]
    }
}

fn plot(args: &Args, rows: &[Row]) -> String {
    let items = args.healing.items;
    let point = |row: &Row| Point {
        series: row.series.clone(),
        x: row.kbits.into(),
        values: vec![quantile(&row.backlog, 0.5), quantile(&row.members, 0.5)],
        hollow: row.unhealed > 0 || row.failures > 0,
    };
    let limit = |row: &Row| Point {
        series: "the link's limit".to_owned(),
        values: vec![Some(row.limit), None],
        hollow: false,
        ..point(row)
    };
    let first_series = rows.iter().filter(|row| row.series == rows[0].series);
    let mut caption =
        format!("Simulated medians: two sites, each with {items} items of 400 bytes.");
    if rows.iter().any(|row| row.is_withheld) {
        caption += NOT_PLOTTED;
    }
    Plot {
        title: "Healing time against bandwidth",
        x_label: "kbit/s between the sites",
        panels: &[
            ("Time until all nodes have both backlogs", &["s"]),
            ("Time until all nodes are one cluster", &["s"]),
        ],
        points: rows
            .iter()
            .filter(|row| !row.is_withheld)
            .map(point)
            .chain(first_series.map(limit))
            .collect(),
        caption: &caption,
        hollow: "a seed failed a member or did not heal",
    }
    .svg()
}
