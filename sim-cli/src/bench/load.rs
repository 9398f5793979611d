//! `serf-sim bench load`: latency and bytes against the event rate.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use serf_sim::scenario::{Load, LoadResult, Span, Trial, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::resolves;

use super::runner::{Findings, Method, Ran, Runs};
use super::scenario::{Keys, key};
use super::table::{Cells, Table};
use super::{Args, Benchmark};
use crate::BadInput;
use crate::arguments::{count, pairs_text, time};
use crate::pool::Stop;
use crate::source::parse;

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "load",
    about: "Event latency and bytes against the event rate, beside plain gossip",
    options: "rates senders duration payload no-gossip power-off warm-up latency loss memberlist regions distance \
              untagged set beside jobs",
    nodes: &[100],
    fewest_nodes: 2,
    seeds: 1,
    subject: |args| json!([args.beside, args.load]),
    method: &Method {
        cases,
        run,
        is_serial: false,
        rows,
        tables: &[Table::new(Row::cells, "")],
        plot: Some(("SVG", plot)),
    },
};

/// The most events of one run, which keeps a record of each.
const MAX_EVENTS: f64 = 1e7;

/// Options of `bench load`. Those of the cluster and its network also apply to `bench repair`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[group(id = "load")]
pub(super) struct Options {
    /// Events per second in the whole cluster
    #[arg(long, value_delimiter = ',', default_value = "2,10,100,1000", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rates: Vec<u32>,
    /// Number of nodes that send [default: all]
    #[arg(long, value_parser = count)]
    senders: Option<usize>,
    /// How long events are sent, in simulated time
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = time)]
    duration: Duration,
    /// Payload size of each event
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = clap::value_parser!(u16).range(8..))]
    payload: u16,
    /// Skip the comparison with plain gossip
    #[arg(long)]
    no_gossip: bool,
    /// Nodes that lose power just before the first event, such as `10%`
    #[arg(long, value_name = "NODES")]
    power_off: Option<String>,
    /// Idle time before the first event
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = time)]
    pub(super) warm_up: Duration,
    /// One-way latency of every link
    #[arg(long, value_name = "TIME", default_value = "1ms", value_parser = time)]
    latency: Duration,
    /// Packet loss, from 0 to 1
    #[arg(long, default_value_t = 0.0)]
    loss: f64,
    /// Number of nodes that only use the memberlist wire format
    #[arg(long, value_name = "COUNT", value_parser = count)]
    memberlist: Option<usize>,
    /// Split the nodes evenly into this many regions
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(2..))]
    regions: Option<u8>,
    /// Additional one-way latency between regions
    #[arg(long, value_name = "TIME", default_value = "150ms", value_parser = time, requires = "regions")]
    distance: Duration,
    /// Do not give the nodes a `region` tag
    #[arg(long, requires = "regions")]
    untagged: bool,
}

/// The results of one cluster size, variant and rate, over all seeds.
#[derive(Debug, Serialize)]
struct Row {
    variant: String,
    nodes: usize,
    rate: u32,
    accepted: u64,
    refused: u64,
    lost: u64,
    out_of_order: u64,
    duplicates: u64,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    max_ms: Option<f64>,
    bytes_per_event_and_node: f64,
    busiest_over_mean: f64,
    crossings_per_event: f64,
    crossing_bytes_per_event: f64,
}

struct Case {
    variant: String,
    trial: Trial,
    load: Load,
}

/// Returns the scenario that the options describe, with `extra` keys set last.
pub(super) fn trial(args: &Args, nodes: usize, extra: &Keys) -> Result<Trial, BadInput> {
    let options = &args.load;
    let mut keys = Vec::new();
    let mut set = |key: &str, value: String| keys.push((key.to_owned(), value));
    // Leaves room for work added with `--set` to continue while events drain.
    let lasts = options
        .warm_up
        .saturating_add(options.duration)
        .saturating_add(Duration::from_secs(90));
    set("lasts", Span(lasts).to_string());
    set("cluster.nodes", nodes.to_string());
    set("network.latency", Span(options.latency).to_string());
    set("network.loss", options.loss.to_string());
    if let Some(victims) = &options.power_off {
        set("fault.0.at", Span(options.warm_up).to_string());
        set("fault.0.power_off.nodes", victims.clone());
    }
    if let Some(count) = options.memberlist {
        set("group.0.nodes", format!("-{count}.."));
        set("group.0.wires", "memberlist".to_owned());
    }
    if let Some(count) = options.regions.map(usize::from) {
        let distance = |from, to| Span(options.distance * u32::from(from != to)).to_string();
        let rows: Vec<Vec<_>> = (0..count)
            .map(|from| (0..count).map(|to| distance(from, to)).collect())
            .collect();
        set(
            "network.regions.nodes",
            format!("{:?}", vec![nodes / count; count]),
        );
        set("cluster.region_tags", (!options.untagged).to_string());
        set("network.regions.distances", format!("{rows:?}"));
    }
    parse(
        "lasts = \"1s\"\ncluster.nodes = 2",
        &[&keys, &args.set, extra].concat(),
    )
}

fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let options = &args.load;
    if options.duration.is_zero() {
        return Err(BadInput("--duration must be greater than zero".to_owned()));
    }
    let fastest = options.rates.iter().max().copied().unwrap_or_default();
    let events = f64::from(fastest) * options.duration.as_secs_f64();
    if events > MAX_EVENTS {
        return Err(BadInput(format!(
            "a run would send {events:.0} events, expected {MAX_EVENTS} at most: lower --rates or \
             --duration"
        )));
    }
    let mut variants = vec![("tree".to_owned(), Vec::new())];
    if !options.no_gossip {
        let plain = vec![key("config.gossip_burst", 0)];
        variants.push(("plain gossip".to_owned(), plain));
    }
    variants.extend(pairs_text(&args.beside).map(|label| (label, args.beside.clone())));
    let mut cases = Vec::new();
    for &nodes in &args.sizes {
        for (variant, keys) in &variants {
            for &rate in &options.rates {
                let mut load = Load::default();
                load.rate = rate;
                load.warm_up = options.warm_up;
                load.duration = options.duration;
                load.senders = options.senders;
                load.payload = options.payload.into();
                cases.push(Case {
                    variant: variant.clone(),
                    trial: trial(args, nodes, keys)?,
                    load,
                });
            }
        }
    }
    Ok(cases)
}

fn run(_: &Args, case: &Case, seed: u64, stop: &Stop<'_>) -> Ran<LoadResult> {
    let ran = case.trial.measure_load(&case.load, seed, stop);
    ran.map_err(|failure| BadInput(failure.found))
}

fn rows(runs: Runs<Case, LoadResult>, findings: &mut Findings) -> Vec<Row> {
    for (case, runs) in &runs {
        for run in runs.chunks(1) {
            Row::new(case, run).record(findings);
        }
    }
    runs.iter()
        .map(|(case, runs)| Row::new(case, runs))
        .collect()
}

impl Row {
    fn new(case: &Case, runs: &[LoadResult]) -> Self {
        let sum = |field: fn(&LoadResult) -> u64| runs.iter().map(field).sum::<u64>();
        let millis: Vec<f64> = runs
            .iter()
            .flat_map(|run| &run.seconds)
            .map(|seconds| (seconds * 1e9).round() / 1e6)
            .collect();
        let accepted = millis.len() as u64 + sum(|run| run.lost);
        let per_event = |total: f64| total / accepted.max(1) as f64;
        let mean =
            |run: &LoadResult| run.bytes.iter().sum::<u64>() as f64 / run.bytes.len().max(1) as f64;
        let busiest = |run: &LoadResult| {
            run.bytes
                .iter()
                .max()
                .map_or(0.0, |&most| most as f64 / mean(run))
        };
        Self {
            variant: case.variant.clone(),
            nodes: case.trial.cluster.nodes,
            rate: case.load.rate,
            accepted,
            refused: sum(|run| run.refused),
            lost: sum(|run| run.lost),
            out_of_order: sum(|run| run.out_of_order),
            duplicates: sum(|run| run.duplicates),
            p50_ms: quantile(&millis, 0.5),
            p99_ms: quantile(&millis, 0.99),
            max_ms: quantile(&millis, 1.0),
            bytes_per_event_and_node: per_event(runs.iter().map(mean).sum()),
            busiest_over_mean: runs.iter().map(busiest).fold(0.0, f64::max),
            crossings_per_event: per_event(sum(|run| run.crossings) as f64),
            crossing_bytes_per_event: per_event(sum(|run| run.crossing_bytes) as f64),
        }
    }

    /// Returns the 99th percentile, if enough events arrived to show it.
    fn resolved_p99(&self) -> Option<f64> {
        self.p99_ms
            .filter(|_| resolves(self.accepted - self.lost, 0.99))
    }

    /// Records the row of one seed for the gate.
    fn record(&self, findings: &mut Findings) {
        let case = format!("{}, {} nodes, {}/s", self.variant, self.nodes, self.rate);
        let seconds = |millis: Option<f64>| millis.map(|it| it / 1e3);
        findings.measure("median latency [s]", &case, seconds(self.p50_ms));
        if let Some(p99) = seconds(self.resolved_p99()) {
            findings.measure("p99 latency [s]", &case, p99);
        }
        for (name, value) in [
            ("bytes per event and node", self.bytes_per_event_and_node),
            ("events lost", self.lost as f64),
            ("events refused", self.refused as f64),
            ("events reordered", self.out_of_order as f64),
            ("events delivered twice", self.duplicates as f64),
        ] {
            findings.measure(name, &case, value);
        }
    }

    fn cells(&self) -> Cells {
        let millis = |ms: Option<f64>| ms.map_or("-".to_owned(), |ms| format!("{ms:.1}"));
        let mut cells = cells![
            "" => self.variant,
            "nodes" => self.nodes,
            "events/s" => self.rate,
            "accepted" => self.accepted,
            "refused" => self.refused,
            "lost" => self.lost,
            "reordered" => self.out_of_order,
            "twice" => self.duplicates,
            "p50 ms" => millis(self.p50_ms),
            "p99 ms" => millis(self.resolved_p99()),
            "max ms" => millis(self.max_ms),
            "B/event/node" => self.bytes_per_event_and_node.round(),
            "busiest/mean" => format!("{:.1}", self.busiest_over_mean),
        ];
        if self.crossing_bytes_per_event > 0.0 {
            cells.extend(cells![
                "crossings/event" => format!("{:.1}", self.crossings_per_event),
                "crossing B/event" => self.crossing_bytes_per_event.round(),
            ]);
        }
        cells
    }
}

fn plot(args: &Args, rows: &[Row]) -> String {
    let options = &args.load;
    let caption = format!(
        "Simulated: {}-byte events for {}, links of {}, {} % packet loss. Below 100 events, p99 \
         is the maximum.",
        options.payload,
        Span(options.duration),
        Span(options.latency),
        (options.loss * 1e4).round() / 100.0
    );
    let point = |row: &Row| Point {
        series: format!("{}, {} nodes", row.variant, row.nodes),
        x: row.rate.into(),
        values: vec![row.p99_ms, Some(row.bytes_per_event_and_node)],
        hollow: row.lost > 0,
    };
    Plot {
        title: "Event latency and traffic against the event rate",
        x_label: "events per second",
        panels: &[
            ("Time until the last node has an event (p99)", &["ms", "s"]),
            ("Bytes sent per event and node", &["B", "kB"]),
        ],
        points: rows.iter().map(point).collect(),
        caption: &caption,
        hollow: "some events were lost, and the time covers the rest",
    }
    .svg()
}
