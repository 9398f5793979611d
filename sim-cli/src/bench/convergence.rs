//! `bench convergence`: the time until all nodes have an event. Its plot adds a join, two kinds of failure and a split.

use std::time::Duration;

use serf_sim::scenario::Times;
use serf_sim::scenario::model::{Hardware, Network};
use serf_sim::{Latency, Link};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::html::{escaped, figure, grid, list, shell};
use serf_sim_report::table::{TOO_FEW, counted, percentile};

use super::runner::Method;
use super::scenario::{NOT_PLOTTED, key};
use super::times::{self, Case, HEALED, JOINED, LAST, Measurement, Row, TABLE, remarks, short};
use super::{Args, Benchmark};
use crate::BadInput;
use crate::arguments::pairs_text;

pub(super) const BENCHMARK: Benchmark = Benchmark {
    name: "convergence",
    about: "Time until an event reaches the last node; with --plot also a join, a crash, a silent host and a split",
    method: &Method {
        cases,
        plot: Some(("SVG if its name ends in .svg, or else as HTML", plot)),
        ..times::METHOD
    },
    ..times::DETECTION
};

const TITLE: &str = "Time to converge against the cluster size";

/// The label of the model, and the largest cluster that it is run with.
const MODEL: &str = "the model of HashiCorp's agent";
const MAX_MODELLED: usize = 1_000;

/// What has to spread.
struct Panel {
    title: &'static str,
    toml: &'static str,
    measurement: Measurement,
    /// The trips over a link that any protocol needs. Where timeouts decide, that bound is thousands of times too low,
    /// and would only flatten the curves.
    trips: Option<f64>,
    /// Whether the model predicts real agents in it.
    is_modelled: bool,
}

/// Each run ends once all views have converged. The first seconds let the cluster reach its steady state.
const PANELS: [Panel; 5] = [
    Panel {
        title: "An event reaches the last node",
        toml: r#"about = "Events spread"
lasts = "60s"
work = [{ from = "16s", until = "25s", every = "1s", event.payload = 64 }]
expect.delivered_to_all_within = "30s""#,
        measurement: ("event at the last node", |run| &run.report.delivered_after),
        trips: Some(1.0),
        is_modelled: true,
    },
    Panel {
        title: "All nodes list a newcomer",
        toml: r#"lasts = "17s"
cluster.joined = true
cluster.late = 1
fault = [{ at = "16s", join.nodes = -1 }]
expect.converged_within = "9m""#,
        measurement: JOINED,
        trips: Some(2.0),
        is_modelled: true,
    },
    Panel {
        title: "All nodes notice a crashed process",
        toml: r#"lasts = "17s"
cluster.joined = true
fault = [{ at = "16s", crash.nodes = "any 1" }]
expect.converged_within = "9m""#,
        measurement: ("crash at the last node", LAST.1),
        trips: None,
        is_modelled: true,
    },
    Panel {
        title: "All nodes notice a silent host",
        toml: r#"lasts = "17s"
cluster.joined = true
fault = [{ at = "16s", power_off.nodes = "any 1" }]
expect.converged_within = "9m""#,
        measurement: ("silent host at the last node", LAST.1),
        trips: None,
        is_modelled: true,
    },
    Panel {
        title: "Two halves are one cluster again",
        toml: r#"lasts = "61s"
cluster.joined = true
fault = [{ at = "1s", for = "60s", partition.side = "50%" }]
expect.converged_within = "9m""#,
        measurement: HEALED,
        trips: None,
        is_modelled: false,
    },
];

/// Returns the cases. Those of a plot have the smallest clusters first, and a baseline has only its events.
fn cases(args: &Args) -> Result<Vec<Case>, BadInput> {
    let events = &PANELS[0];
    if args.plot.is_none() {
        return times::cases(args, events.toml, &[events.measurement]);
    }
    // Its joins would take most of the time.
    let model = [
        key("config.preset", "hashicorp"),
        key("cluster.joined", true),
    ];
    let mut sizes = args.sizes.clone();
    sizes.sort_unstable();
    let mut cases = Vec::new();
    for nodes in sizes {
        for panel in &PANELS {
            let new = |variant| Case::new(args, panel.toml, nodes, variant, &[panel.measurement]);
            for variant in args.variants() {
                let mut case = new(variant)?;
                case.is_gated = panel.title == events.title;
                cases.push(case);
            }
            if panel.is_modelled && nodes <= MAX_MODELLED && args.beside != model[..1] {
                let mut case = new(&model)?;
                case.is_gated = false;
                case.scenario.beside = Some(MODEL.to_owned());
                cases.push(case);
            }
        }
    }
    Ok(cases)
}

fn plot(args: &Args, rows: &[Row]) -> String {
    let first = Case::new(args, PANELS[0].toml, args.sizes[0], &[], &[]);
    let model = first
        .expect("it was among the cases")
        .scenario
        .trial
        .model();
    let caption = caption(args, &model.network, &model.hardware);
    let image = image(rows, trip(&model.network), &caption);
    if args
        .plot
        .as_ref()
        .is_some_and(|path| path.ends_with(".svg"))
    {
        return image;
    }
    let size = |row: Option<&Row>| row.map_or(0, |row| row.nodes);
    let (least, most) = (size(rows.first()), size(rows.last()));
    let conditions = [
        format!("The clusters have {least} to {most} nodes."),
        "Unless a key in the caption changes it, events have 64 bytes, and the split lasts a minute. Its time counts from \
         when the network heals, and is rounded up to 20 ms."
            .to_owned(),
        "The host of a crashed process refuses connections, which speeds up its detection. A silent host has lost \
         power, and answers nothing."
            .to_owned(),
        "The lower bound is one trip over a link of median latency, and two for a newcomer, which knows only one member."
            .to_owned(),
        format!(
            "The model of HashiCorp's agent is a preset of our nodes, up to {MAX_MODELLED} nodes. It does not \
             predict how real agents heal a split, so that panel leaves it out."
        ),
        format!("serf-sim {}", serf_core::BUILD),
    ];
    let mut cells = TABLE.grid(rows);
    let headings = cells.remove(0);
    let body = [
        format!(
            "<header><h1>{}</h1></header>\n<figure>{image}</figure>\n",
            escaped(TITLE)
        ),
        list("Conditions", &conditions),
        list("Remarks", &remarks(rows)),
        figure(
            "Percentiles",
            TOO_FEW,
            &grid(headings.iter().map(String::as_str), cells),
        ),
    ];
    shell(TITLE, &body.concat())
}

/// Returns the median seconds of one trip over a link.
fn trip(network: &Network) -> f64 {
    let time = match (network.latency, Link::lan().latency) {
        (Some(Times::Constant(time) | Times::LogNormal { median: time, .. }), _) => time.0,
        (Some(Times::Uniform { from, to }), _) => (from.0 + to.0) / 2,
        (None, Latency::Constant(time) | Latency::LogNormal { median: time, .. }) => time,
        (None, Latency::Uniform(from, to)) => (from + to) / 2,
        (None, _) => Duration::ZERO,
    };
    time.as_secs_f64()
}

/// Describes the conditions under which the cases ran.
fn caption(args: &Args, network: &Network, hosts: &Hardware) -> String {
    let regions = network.regions.as_ref().map(|it| it.nodes.len());
    let regions = regions.map_or(String::new(), |it| {
        format!(", plus the distances of {it} regions,")
    });
    let hosts = if *hosts == Hardware::default() {
        "no limits"
    } else {
        "limited bandwidth or processors"
    };
    let keys = pairs_text(&args.set).unwrap_or_else(|| "default settings".to_owned());
    format!(
        "Simulated, {} for each point. Links typically take {} ms{regions} and lose {} % of packets. Hosts have {hosts}. With {keys}.",
        counted(args.seeds().len(), "seed"),
        (trip(network) * 1e5).round() / 100.0,
        (network.loss.0 * 1e4).round() / 100.0,
    )
}

/// Renders one panel for each case.
fn image(rows: &[Row], trip: f64, caption: &str) -> String {
    let mut points = Vec::new();
    let mut add = |series: &str, row: &Row, seconds: &dyn Fn(&Panel) -> Option<f64>| {
        let value = |panel: &Panel| seconds(panel).filter(|_| panel.measurement.0 == row.what);
        points.push(Point {
            series: series.to_owned(),
            x: row.nodes as f64,
            values: PANELS.iter().map(|it| Some(value(it)? * 1e3)).collect(),
            hollow: row.failed > 0,
        });
    };
    // A percentile is drawn at all sizes or at none, so that no curve ends where its samples do.
    let has_tail = |row: &Row| row.is_withheld || percentile(row.shown(), 0.9).is_some();
    let shows_tail = rows.iter().filter(|row| row.beside.is_none()).all(has_tail);
    for row in rows {
        let at = |share| percentile(row.shown(), share);
        match row.beside.as_deref() {
            None => {
                add("median", row, &|_| at(0.5));
                if shows_tail {
                    add("90 %", row, &|_| at(0.9));
                }
                add("lower bound", row, &|panel| Some(panel.trips? * trip));
            }
            Some(MODEL) => add("model of HashiCorp's, median", row, &|_| at(0.5)),
            Some(keys) => add(&format!("{}, median", short(keys)), row, &|_| at(0.5)),
        }
    }
    let is_withheld = rows.iter().any(|row| row.is_withheld);
    Plot {
        title: TITLE,
        x_label: "nodes",
        panels: &PANELS.map(|panel| (panel.title, &["ms", "s"][..])),
        points,
        caption: &[caption, if is_withheld { NOT_PLOTTED } else { "" }].concat(),
        hollow: "some seeds failed",
    }
    .svg()
}
