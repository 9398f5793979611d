//! `serf-sim bench healing`: the time that two sites take to heal, against the bandwidth between them.

use serde::Serialize;
use serf_sim::scenario::{Backlog, Healing, Trial, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::{number, optional, table};
use serf_sim_report::withheld::{Withheld, cell, legend};

use super::load::measure;
use super::{Args, Findings, NOT_PLOTTED, check_nodes, with};
use crate::gate::Gate;
use crate::source::{parse, write};
use crate::{BadInput, Verdict};

/// Options of `bench healing`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[command(next_help_heading = "For healing")]
#[group(id = "healing")]
pub(super) struct Options {
    /// Bandwidths of the link between the sites, in kbit/s
    #[arg(long, value_name = "KBITS", value_delimiter = ',', default_value = "128,256,1000,10000,100000", value_parser = clap::value_parser!(u32).range(8..))]
    bandwidths: Vec<u32>,
    /// What the sites have missed [default: all]
    #[arg(long, value_delimiter = ',')]
    backlogs: Vec<Kind>,
    /// Events or keys of 400 bytes at each site
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..))]
    items: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
enum Kind {
    /// User events
    Events,
    /// User events, and one more per second while the sites heal
    Busy,
    /// Keys of the cluster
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
    trial: Trial,
    /// Whether all nodes are the model of HashiCorp's agent. The benchmark itself cuts the link.
    is_withheld: bool,
}

impl Case {
    fn bytes_per_second(&self) -> u64 {
        u64::from(self.kbits) * 125
    }
}

/// The results of one series at one bandwidth. Times are in seconds, and leave out the seeds that did not heal.
#[derive(Serialize)]
struct Row<'a> {
    series: &'a str,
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

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    let cases = cases(args)?;
    let items = args.healing.items.into();
    let mut findings = Findings::default();
    let results = measure(args, &cases, 3, &mut findings, |case, seed, _| {
        let bandwidth = case.bytes_per_second();
        Some(
            case.trial
                .measure_healing(case.kind.backlog(), items, bandwidth, seed),
        )
    })?;
    let mut rows = Vec::new();
    for (case, runs) in cases.iter().zip(&results) {
        runs.iter().for_each(|run| record(case, run, &mut findings));
        rows.extend(Row::new(case, runs));
    }
    let verdict = findings.conclude(args, gate, &rows, summary)?;
    if let Some(path) = &args.plot {
        write(path, &plot(&rows, items))?;
    }
    Ok(verdict)
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let options = &args.healing;
    let is_wanted = |kind: &Kind| options.backlogs.is_empty() || options.backlogs.contains(kind);
    let mut cases = Vec::new();
    for &nodes in args.nodes_or(&[12]) {
        check_nodes(nodes)?;
        let scenario = format!(
            "lasts = '1h'
            cluster = {{ nodes = {nodes}, region_tags = true }}
            network.regions = {{ nodes = [{}, {}], distances = [['0s', '10ms'], ['10ms', '0s']] }}",
            nodes / 2,
            nodes - nodes / 2
        );
        for (beside, keys) in args.variants() {
            let trial = parse(&scenario, &[&args.set, keys].concat())?;
            let is_withheld = Withheld::of(&trial.model()).any();
            let with = with(beside.as_deref());
            for kind in [Kind::Events, Kind::Busy, Kind::Keys]
                .into_iter()
                .filter(is_wanted)
            {
                let name = format!("{kind:?}").to_lowercase();
                cases.extend(options.bandwidths.iter().map(|&kbits| Case {
                    series: format!("{name}, {nodes} nodes{with}"),
                    kind,
                    kbits,
                    trial: trial.clone(),
                    is_withheld,
                }));
            }
        }
    }
    Ok(cases)
}

/// Records one seed for the gate. One that does not heal fails the benchmark, unless that is withheld.
fn record(case: &Case, run: &Healing, findings: &mut Findings) {
    let name = format!("{}, {} kbit/s", case.series, case.kbits);
    if !is_healed(run) && !case.is_withheld {
        findings.fail(name.clone(), "did not heal in ten minutes".to_owned());
    }
    findings.measure(format!("time to one cluster: {name} [s]"), run.members);
    findings.measure(
        format!("time to the whole backlog: {name} [s]"),
        run.backlog,
    );
    for (what, count) in [
        ("bytes on the link", run.crossing_bytes),
        ("members marked as failed", run.failures),
        ("reports of missed events", run.missed),
    ] {
        findings.measure(format!("{what}: {name}"), Some(count as f64));
    }
}

const fn is_healed(run: &Healing) -> bool {
    run.members.is_some() && run.backlog.is_some()
}

impl<'a> Row<'a> {
    /// Returns `None` without a run.
    fn new(case: &'a Case, runs: &[Healing]) -> Option<Self> {
        let backlog_bytes = runs.first()?.backlog_bytes as f64;
        let copies = |run: &Healing| run.crossing_bytes as f64 / backlog_bytes;
        Some(Self {
            series: &case.series,
            kbits: case.kbits,
            unhealed: runs.iter().filter(|run| !is_healed(run)).count(),
            members: runs.iter().filter_map(|run| run.members).collect(),
            backlog: runs.iter().filter_map(|run| run.backlog).collect(),
            limit: backlog_bytes / case.bytes_per_second() as f64,
            copies: runs.iter().map(copies).collect(),
            failures: runs.iter().map(|run| run.failures).sum(),
            missed: runs.iter().map(|run| run.missed).sum(),
            is_withheld: case.is_withheld,
        })
    }

    fn cells(&self) -> Vec<String> {
        let measured = |text| cell(self.is_withheld, text);
        let mut cells = vec![self.series.to_owned(), self.kbits.to_string()];
        for samples in [&self.members, &self.backlog, &self.copies] {
            cells.extend([0.5, 1.0].map(|share| measured(optional(quantile(samples, share)))));
        }
        cells.push(number(self.limit));
        cells.extend(
            [self.unhealed as u64, self.failures, self.missed].map(|it| measured(it.to_string())),
        );
        cells
    }
}

fn summary(rows: &[Row<'_>]) -> String {
    let heads = ",kbit/s,members,max,backlog,max,copies,max,limit,unhealed,failures,missed";
    table(heads.split(','), rows.iter().map(Row::cells))
        + "\nmembers, backlog: median seconds until all nodes are one cluster, and have both backlogs\n\
           copies: bytes sent to the link until then, in multiples of one site's backlog\n\
           limit: seconds that the link needs for one copy\n\
           failures, missed: members marked as failed, and reports of missed events, in all seeds\n"
        + &legend(rows.iter().any(|row| row.is_withheld))
}

fn plot(rows: &[Row<'_>], items: usize) -> String {
    let point = |row: &Row<'_>| Point {
        series: row.series.to_owned(),
        x: row.kbits.into(),
        values: vec![quantile(&row.backlog, 0.5), quantile(&row.members, 0.5)],
        hollow: row.unhealed > 0 || row.failures > 0,
    };
    let limit = |row: &Row<'_>| Point {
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
