//! The plot of when a failure became inevitable, and the packets of that moment.

use std::time::Duration;

use serf_sim::chronicle::Chain;
use serf_sim::scenario::Report;
use serf_sim::scenario::model::Inevitability;

use crate::chart::scale::TIMES;
use crate::chart::{Axis, Chart, Line};
use crate::html::{figure, grid};

/// The heading of the plot.
pub const TITLE: &str = "When the failure became inevitable";

/// Renders the share of `branches` that fail, against the time at which they leave the run.
pub fn html(
    found: &Inevitability,
    branches: u64,
    packets: Option<&Chain>,
    report: &Report,
) -> String {
    let time = |at: Duration| at.as_secs_f64() - report.began_at;
    let finding = match found.moment {
        Some((_, decided)) => format!(
            "From {:.3} s on, all {branches} branches of a moment fail.",
            time(decided)
        ),
        None => "Every branch fails, so the luck of the packets does not matter to this seed."
            .to_owned(),
    };
    let points = found
        .shares
        .iter()
        .map(|(at, share)| (time(*at), share * 100.0));
    let line = Line::new("failing", "b", points);
    let chart = Chart {
        title: TITLE,
        note: format!(
            "{finding} A branch repeats the run until a moment, and then draws the loss and latency of each \
             packet anew. The faults, the work and the nodes' own random choices stay."
        ),
        x: Axis {
            label: "the moment of branching, in seconds",
            unit: " s",
            low: time(Duration::ZERO),
            high: found
                .shares
                .last()
                .map_or(1.0, |(end, _)| time(end.mul_f64(1.08))),
            steps: TIMES,
            ..Axis::default()
        },
        y: Axis {
            label: "branches that fail in the same way, in per cent",
            unit: " %",
            high: 100.0,
            steps: &[25.0],
            ..Axis::default()
        },
        lines: vec![line],
        failed_at: report
            .failure
            .as_ref()
            .map(|wrong| wrong.at - report.began_at),
        wide: true,
        ..Chart::default()
    };
    chart.html() + &packets.map_or_else(String::new, |chain| table(chain, report.began_at))
}

fn table(chain: &Chain, origin: f64) -> String {
    let name = |node| chain.names.get(&node).cloned().unwrap_or_default();
    let rows = chain.steps.iter().map(|step| {
        vec![
            format!("{:.4} s", step.at - origin),
            name(step.node),
            step.to.map(name).unwrap_or_default(),
            step.what.clone(),
            step.fate(origin),
        ]
    });
    let mut note =
        "A branch that drew the fate of these packets anew could still escape.".to_owned();
    if chain.omitted > 0 {
        note += &format!(" It leaves out {} more.", chain.omitted);
    }
    let heads = ["time", "from", "to", "content", "fate"];
    figure("The packets of that moment", &note, &grid(heads, rows))
}
