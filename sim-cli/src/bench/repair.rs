//! `serf-sim bench repair`: the time and bytes that a node needs to recover one missed update.

use serde::Serialize;
use serf_sim::scenario::{Missed, quantile};
use serf_sim_report::table::{optional, table};

use super::load::{measure, trial};
use super::{Args, Findings, with};
use crate::gate::Gate;
use crate::{BadInput, Verdict};

#[derive(Serialize)]
struct Row<'a> {
    what: &'a str,
    nodes: usize,
    unrepaired: usize,
    seconds: Vec<f64>,
    bytes: Vec<f64>,
}

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    if args.plot.is_some() {
        return Err(BadInput("bench repair does not support --plot".to_owned()));
    }
    let tags = [(
        "work.0".to_owned(),
        r#"{ every = "250ms", tags.nodes = "1.." }"#.to_owned(),
    )];
    let mut cases = Vec::new();
    for &nodes in args.nodes_or(&[1_000]) {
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
            for (beside, more) in args.variants() {
                let what = what.to_owned() + &with(beside.as_deref());
                cases.push((what, missed, trial(args, nodes, &[keys, more].concat())?));
            }
        }
    }
    let mut findings = Findings::default();
    let results = measure(
        args,
        &cases,
        5,
        &mut findings,
        |(_, missed, trial), seed, _| Some(trial.measure_repair(*missed, args.load.warm_up, seed)),
    )?;
    for ((what, _, trial), runs) in cases.iter().zip(&results) {
        let case = format!("{what}, {} nodes", trial.cluster.nodes);
        for run in runs {
            let seconds = run.map(|it| it.0.as_secs_f64());
            findings.measure(format!("time to repair: {case} [s]"), seconds);
            findings.measure(
                format!("bytes to repair: {case}"),
                run.map(|it| it.1 as f64),
            );
        }
    }
    let rows = cases.iter().zip(results).map(|((what, _, trial), runs)| {
        let repaired = runs.iter().flatten();
        Row {
            what,
            nodes: trial.cluster.nodes,
            unrepaired: runs.len() - repaired.clone().count(),
            seconds: repaired.clone().map(|run| run.0.as_secs_f64()).collect(),
            bytes: repaired.map(|run| run.1 as f64).collect(),
        }
    });
    let heads = "missed,nodes,unrepaired,median s,max s,median bytes,max bytes".split(',');
    findings.conclude(args, gate, &Vec::from_iter(rows), |rows| {
        table(heads.clone(), rows.iter().map(cells))
    })
}

fn cells(row: &Row<'_>) -> Vec<String> {
    let mut line = vec![row.what.to_owned()];
    line.extend([row.nodes, row.unrepaired].map(|count| count.to_string()));
    for samples in [&row.seconds, &row.bytes] {
        line.extend([0.5, 1.0].map(|share| optional(quantile(samples, share))));
    }
    line
}
