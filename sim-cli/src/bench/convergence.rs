//! `bench convergence --plot`: the time against the cluster size, for an event, a join, a crash and a healed split.

use std::time::Duration;

use serf_sim::scenario::{Report, Times, Trial};
use serf_sim::{Latency, Link};
use serf_sim_report::chart::plot::{Plot, Point};
use serf_sim_report::html::{escaped, figure, grid, list, shell};
use serf_sim_report::table::{TOO_FEW, percentile};
use serf_sim_report::withheld::Withheld;

use super::{
    Args, EVENT, EVENTS, Findings, HEADS, HEALED, LAST, Measurement, NOT_PLOTTED, Row, check_nodes,
    percentiles, remarks, short, with,
};
use crate::arguments::pairs_text;
use crate::gate::Gate;
use crate::pool::{Limits, run_all};
use crate::source::{parse, write};
use crate::{BadInput, Verdict};

const TITLE: &str = "Time to converge against the cluster size";

/// The label of the model, and the largest cluster that it is run with.
const MODEL: &str = "the model of HashiCorp's agent";
const MAX_MODELLED: usize = 1_000;

/// Unless `--seeds` is given, the further cases have as many seeds as make this many nodes, and at most 20.
const NODES_IN_ALL_SEEDS: usize = 3_000;

/// What has to spread.
struct Case {
    title: &'static str,
    toml: &'static str,
    measurement: Measurement,
    /// The trips over a link that any protocol needs.
    trips: f64,
    /// Whether the model predicts real agents in it.
    is_modelled: bool,
}

/// Each run ends once all views have converged. The first seconds let the cluster reach its steady state.
const CASES: [Case; 4] = [
    Case {
        title: "An event reaches the last node",
        toml: EVENTS,
        measurement: EVENT,
        trips: 1.0,
        is_modelled: true,
    },
    Case {
        title: "All nodes list a newcomer",
        toml: r#"lasts = "17s"
cluster.joined = true
cluster.late = 1
fault = [{ at = "16s", join.nodes = -1 }]
expect.converged_within = "9m""#,
        measurement: ("join at the last node", HEALED.1),
        trips: 2.0,
        is_modelled: true,
    },
    Case {
        title: "All nodes notice a crash",
        toml: r#"lasts = "17s"
cluster.joined = true
fault = [{ at = "16s", crash.nodes = "any 1" }]
expect.converged_within = "9m""#,
        measurement: ("crash at the last node", LAST.1),
        trips: 1.0,
        is_modelled: true,
    },
    Case {
        title: "Two halves are one cluster again",
        toml: r#"lasts = "61s"
cluster.joined = true
fault = [{ at = "1s", for = "60s", partition.side = "50%" }]
expect.converged_within = "9m""#,
        measurement: HEALED,
        trips: 1.0,
        is_modelled: false,
    },
];

/// One case at one size, with one set of settings.
struct Job {
    case: &'static Case,
    beside: Option<String>,
    scenario: Trial,
    /// Whether `bench convergence` runs it without `--plot` too. Only those jobs are part of a baseline.
    is_usual: bool,
}

pub(super) fn bench(args: &Args, gate: &Gate<'_>, path: &str) -> Result<Verdict, BadInput> {
    let jobs = jobs(args)?;
    let mut rows = Vec::new();
    let mut findings = Findings::default();
    for (nth, job) in jobs.iter().enumerate() {
        let nodes = job.scenario.cluster.nodes;
        let what = job.case.measurement.0;
        let case = format!("{nodes} nodes{}", with(job.beside.as_deref()));
        errln!("{} of {}: {what}, {case}", nth + 1, jobs.len());
        let fitting = if job.is_usual {
            20
        } else {
            (NODES_IN_ALL_SEEDS / nodes).clamp(1, 20)
        };
        let seeds = args.seeds.unwrap_or(fitting) as u64;
        let run = |seed| Ok((job.scenario.clone(), seed));
        let mut reports: Vec<Report> = Vec::new();
        let withheld = Withheld::of(&job.scenario.model());
        let is_complete = run_all(
            seeds,
            Limits::new(args.jobs, None),
            run,
            |_, _, mut report| {
                args.excuse_healing(&withheld, &mut report);
                findings.check(&format!("{what}, {case}"), &report);
                reports.push(report);
            },
        )?;
        if job.is_usual {
            findings.measure_medians(&case, job.case.measurement, &reports);
        }
        rows.push(Row::of(
            nodes,
            job.beside.clone(),
            job.case.measurement,
            &reports,
            &withheld,
        ));
        if !is_complete {
            findings.stop_early();
            break;
        }
    }
    let verdict = findings.conclude(args, gate, &rows, percentiles)?;
    let image = image(&rows, &jobs[0].scenario);
    let is_image = path.ends_with(".svg");
    write(
        path,
        &if is_image {
            image
        } else {
            page(args, &rows, &image)
        },
    )?;
    Ok(verdict)
}

/// Returns all jobs, the smallest clusters first, so that a mistake in any is found before they run.
fn jobs(args: &Args) -> Result<Vec<Job>, BadInput> {
    let preset = [("config.preset".to_owned(), "hashicorp".to_owned())];
    // Its joins would take most of the time.
    let model = [
        preset[0].clone(),
        ("cluster.joined".to_owned(), "true".to_owned()),
    ];
    let mut sizes = args.nodes_or(&[100, 1_000]).to_vec();
    sizes.sort();
    let mut jobs = Vec::new();
    for nodes in sizes {
        check_nodes(nodes)?;
        let size = [("cluster.nodes".to_owned(), nodes.to_string())];
        for case in &CASES {
            let mut variants = args.variants();
            let usual = if case.toml == EVENTS {
                variants.len()
            } else {
                0
            };
            if case.is_modelled && nodes <= MAX_MODELLED && args.beside != preset {
                variants.push((Some(MODEL.to_owned()), &model));
            }
            for (nth, (beside, keys)) in variants.into_iter().enumerate() {
                let toml = format!("cluster.nodes = 2\n{}", case.toml);
                jobs.push(Job {
                    case,
                    beside,
                    scenario: parse(&toml, &[&args.set, keys, &size].concat())?,
                    is_usual: nth < usual,
                });
            }
        }
    }
    Ok(jobs)
}

/// Returns the median seconds of one trip over a link.
fn trip(scenario: &Trial) -> f64 {
    let time = match (scenario.model().network.latency, Link::lan().latency) {
        (Some(Times::Constant(time) | Times::LogNormal { median: time, .. }), _) => time.0,
        (Some(Times::Uniform { from, to }), _) => (from.0 + to.0) / 2,
        (None, Latency::Constant(time) | Latency::LogNormal { median: time, .. }) => time,
        (None, Latency::Uniform(from, to)) => (from + to) / 2,
        (None, _) => Duration::ZERO,
    };
    time.as_secs_f64()
}

/// Renders one panel for each case.
fn image(rows: &[Row], scenario: &Trial) -> String {
    let mut points = Vec::new();
    let mut add = |series: &str, row: &Row, seconds: &dyn Fn(&Case) -> Option<f64>| {
        let value = |case: &Case| seconds(case).filter(|_| case.measurement.0 == row.what);
        points.push(Point {
            series: series.to_owned(),
            x: row.nodes as f64,
            values: CASES.iter().map(|case| Some(value(case)? * 1e3)).collect(),
            hollow: row.failed > 0,
        });
    };
    for row in rows {
        let at = |share| percentile(row.shown(), share);
        match row.beside.as_deref() {
            None => {
                add("median", row, &|_| at(0.5));
                add("90 %", row, &|_| at(0.9));
                add("slowest", row, &|_| at(1.0));
                add("lower bound", row, &|case| {
                    Some(case.trips * trip(scenario))
                });
            }
            Some(MODEL) => add("model of HashiCorp's, median", row, &|_| at(0.5)),
            Some(keys) => add(&format!("{}, median", short(keys)), row, &|_| at(0.5)),
        }
    }
    let mut caption = format!("Simulated, on links of {:.2} ms.", trip(scenario) * 1e3);
    if rows.iter().any(|row| row.is_withheld) {
        caption += NOT_PLOTTED;
    }
    let plot = Plot {
        title: TITLE,
        x_label: "nodes",
        panels: &CASES.map(|case| (case.title, &["ms", "s"][..])),
        points,
        caption: &caption,
        hollow: "some seeds failed",
    };
    plot.svg()
}

fn page(args: &Args, rows: &[Row], image: &str) -> String {
    let settings = match pairs_text(&args.set) {
        Some(keys) => format!("The defaults of a scenario apply, except for {keys}."),
        None => {
            "Nodes have the profile lan. Links lose nothing, and hosts have no limits.".to_owned()
        }
    };
    let size = |row: Option<&Row>| row.map_or(0, |row| row.nodes);
    let (least, most) = (size(rows.first()), size(rows.last()));
    let conditions = [
        format!("The clusters are simulated, and have {least} to {most} nodes."),
        settings,
        "Events have 64 bytes. The crash kills one process, whose host refuses connections. The split lasts a \
         minute, and its time counts from when the network heals."
            .to_owned(),
        "After a join and a split, the views are compared every 20 ms, so those times are rounded up to that."
            .to_owned(),
        "The lower bound is one trip over a link of median latency, and two for a newcomer, which knows only one \
         member. No protocol with less than unlimited traffic reaches it for a crash or a split."
            .to_owned(),
        format!(
            "The model of HashiCorp's agent is a preset of our nodes, up to {MAX_MODELLED} nodes. It does not \
             predict how real agents heal a split, so that panel leaves it out."
        ),
        format!("serf-sim {}", serf_core::BUILD),
    ];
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
            &grid(HEADS, rows.iter().map(Row::cells)),
        ),
    ];
    shell(TITLE, &body.concat())
}
