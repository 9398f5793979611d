//! `serf-sim bench load`: latency and bytes against the event rate.

use std::time::Duration;

use serde::Serialize;
use serf_sim::scenario::{Load, LoadResult, Span, Trial, quantile};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::table::{number, resolves, table};

use super::{Args, Findings, check_nodes};
use crate::arguments::{count, time};
use crate::gate::Gate;
use crate::pool::{Limits, Stop, spread};
use crate::source::{parse, write};
use crate::{BadInput, Verdict};

/// The most events of one run, which keeps a record of each.
const MAX_EVENTS: f64 = 1e7;

/// Options of `bench load`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[command(next_help_heading = "For load (from --warm-up on, also for repair)")]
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

struct Case<'a> {
    variant: &'a str,
    trial: Trial,
    load: Load,
}

/// Returns the scenario that the options describe, with `extra` keys set last.
pub(super) fn trial(
    args: &Args,
    nodes: usize,
    extra: &[(String, String)],
) -> Result<Trial, BadInput> {
    check_nodes(nodes)?;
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

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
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
        let plain = vec![("config.gossip_burst".to_owned(), "0".to_owned())];
        variants.push(("plain gossip".to_owned(), plain));
    }
    variants.extend(
        args.beside_label()
            .map(|label| (label, args.beside.clone())),
    );
    let mut cases = Vec::new();
    for &nodes in args.nodes_or(&[100]) {
        for (variant, keys) in &variants {
            for &rate in &options.rates {
                let mut load = Load::default();
                load.rate = rate;
                load.warm_up = options.warm_up;
                load.duration = options.duration;
                load.senders = options.senders;
                load.payload = options.payload.into();
                cases.push(Case {
                    variant,
                    trial: trial(args, nodes, keys)?,
                    load,
                });
            }
        }
    }
    let mut findings = Findings::default();
    let results = measure(args, &cases, 1, &mut findings, |case, seed, stop| {
        case.trial.measure_load(&case.load, seed, stop).transpose()
    })?;
    let finished = cases
        .iter()
        .zip(&results)
        .filter(|(_, runs)| !runs.is_empty());
    let rows: Vec<Row> = finished.map(|(case, runs)| Row::new(case, runs)).collect();
    for (case, runs) in cases.iter().zip(&results) {
        for run in runs.chunks(1) {
            Row::new(case, run).record(&mut findings);
        }
    }
    let verdict = findings.conclude(args, gate, &rows, summary)?;
    if let Some(path) = &args.plot {
        let caption = format!(
            "Simulated: {}-byte events for {}, links of {}, {} % packet loss. Below 100 events, p99 \
             is the maximum.",
            options.payload,
            Span(options.duration),
            Span(options.latency),
            (options.loss * 1e4).round() / 100.0
        );
        write(path, &plot(&rows, &caption))?;
    }
    Ok(verdict)
}

/// Runs every case with every seed in parallel, and returns the results by case.
pub(super) fn measure<C: Sync, R: Send>(
    args: &Args,
    cases: &[C],
    default_seeds: usize,
    findings: &mut Findings,
    run: impl Fn(&C, u64, &Stop<'_>) -> Option<Result<R, serf_sim::Failure>> + Sync,
) -> Result<Vec<Vec<R>>, BadInput> {
    let seeds = args.seeds.unwrap_or(default_seeds) as u64;
    let case = |nth: u64| (nth / seeds) as usize;
    let mut results: Vec<_> = cases.iter().map(|_| Vec::new()).collect();
    if !spread(
        cases.len() as u64 * seeds,
        Limits::new(args.jobs, None),
        |nth, stop| run(&cases[case(nth)], nth % seeds, stop),
        |_, nth, result| results[case(nth)].push(result),
    ) {
        findings.stop_early();
    }
    let results: Result<_, serf_sim::Failure> =
        results.into_iter().map(Result::from_iter).collect();
    results.map_err(|failure| BadInput(failure.found))
}

impl Row {
    fn new(case: &Case<'_>, runs: &[LoadResult]) -> Self {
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
            variant: case.variant.to_owned(),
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
        findings.measure(format!("median latency: {case} [s]"), seconds(self.p50_ms));
        if let Some(p99) = seconds(self.resolved_p99()) {
            findings.measure(format!("p99 latency: {case} [s]"), Some(p99));
        }
        let bytes = self.bytes_per_event_and_node;
        findings.measure(format!("bytes per event and node: {case}"), Some(bytes));
        for (what, count) in [
            ("lost", self.lost),
            ("refused", self.refused),
            ("reordered", self.out_of_order),
            ("delivered twice", self.duplicates),
        ] {
            findings.measure(format!("events {what}: {case}"), Some(count as f64));
        }
    }
}

fn summary(rows: &[Row]) -> String {
    let heads = ",nodes,events/s,accepted,refused,lost,reordered,twice,p50 ms,p99 ms,max ms,\
                 B/event/node,busiest/mean,crossings/event,crossing B/event";
    // The last two columns are about regions.
    let regions = rows.iter().any(|row| row.crossing_bytes_per_event > 0.0);
    let shown = heads.split(',').count() - if regions { 0 } else { 2 };
    let cells = |row: &Row| {
        let mut line = vec![row.variant.clone(), row.nodes.to_string()];
        let sent = [row.rate.into(), row.accepted, row.refused];
        let wrong = [row.lost, row.out_of_order, row.duplicates];
        line.extend(sent.iter().chain(&wrong).map(u64::to_string));
        let millis = |ms: Option<f64>| ms.map_or("-".to_owned(), |ms| format!("{ms:.1}"));
        line.extend([row.p50_ms, row.resolved_p99(), row.max_ms].map(millis));
        line.push(number(row.bytes_per_event_and_node.round()));
        line.extend([row.busiest_over_mean, row.crossings_per_event].map(|it| format!("{it:.1}")));
        line.push(number(row.crossing_bytes_per_event.round()));
        line[..shown].to_vec()
    };
    table(heads.split(',').take(shown), rows.iter().map(cells))
}

fn plot(rows: &[Row], caption: &str) -> String {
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
        caption,
        hollow: "some events were lost, and the time covers the rest",
    }
    .svg()
}
