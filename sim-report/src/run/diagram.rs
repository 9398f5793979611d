//! The chain of messages behind a failure, as a sequence diagram.

use serf_sim::chronicle::{Chain, Step};

use super::Page;
use crate::chart::WIDE;
use crate::chart::svg::{line, text};
use crate::html::{escaped, figure};
use crate::names::shortened;
use crate::table::counted;

const ROW: f64 = 27.0;
const TOP: f64 = 36.0;

/// The lanes lie between the times on the left and the fates on the right.
const LEFT: f64 = 70.0;
const RIGHT: f64 = 740.0;

/// The width of a letter, in SVG units.
const LETTER: f64 = 7.0;

/// Renders a lane for each node, and a row for each step.
pub(super) fn messages(page: &Page<'_>, chain: &Chain) -> String {
    let mut lanes = Vec::new();
    for step in &chain.steps {
        for node in [step.node].into_iter().chain(step.to) {
            if !lanes.contains(&node) {
                lanes.push(node);
            }
        }
    }
    let gap = (RIGHT - LEFT) / lanes.len() as f64;
    let place = |node| {
        let nth = lanes.iter().position(|lane| *lane == node).unwrap_or(0);
        LEFT + (nth as f64 + 0.5) * gap
    };
    let height = TOP + (chain.steps.len() as f64 + 0.5) * ROW;
    let mut out = format!(
        "<div class=\"scrolls\"><svg class=\"messages\" viewBox=\"0 0 {WIDE} {height}\" role=\"img\" aria-label=\"{}\">\n",
        escaped(&chain.title)
    );
    // A short name must also differ from those of the nodes that are not drawn.
    let all = page.scenario.names();
    let names = Vec::from_iter(lanes.iter().map(|node| &chain.names[node]).chain(&all));
    let mut names = shortened(&names, 20);
    names.truncate(lanes.len());
    let is_crowded = names
        .iter()
        .any(|name| name.chars().count() as f64 * LETTER > gap);
    for (nth, (&node, name)) in lanes.iter().zip(&names).enumerate() {
        let x = place(node);
        let y = if is_crowded && nth % 2 == 1 {
            TOP - 22.0
        } else {
            TOP - 7.0
        };
        out += &text("bar end", x, y, "middle", name);
        out += &line("lane", (x, x), (TOP, height));
    }
    for (nth, step) in chain.steps.iter().enumerate() {
        let y = TOP + (nth + 1) as f64 * ROW;
        out += &text(
            "tick",
            LEFT - 6.0,
            y + 4.0,
            "end",
            &format!("{:.3} s", page.time(step.at)),
        );
        let x = place(step.node);
        match step.to {
            Some(to) => out += &arrow(page, step, (x, place(to)), y),
            None => {
                out += &format!("<circle class=\"point\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\"/>\n");
                out += &text("value end", x + 9.0, y + 4.0, "start", &step.what);
            }
        }
    }
    out += "</svg></div>\n";
    figure("The messages behind the failure", &note(page, chain), &out)
}

/// Draws a message. One that was dropped ends in a cross, short of its receiver.
fn arrow(page: &Page<'_>, step: &Step, (from, to): (f64, f64), y: f64) -> String {
    let direction = (to - from).signum();
    let (class, end, head) = if step.is_lost {
        (
            "failed",
            to - 14.0 * direction,
            "m-4 -4l8 8m0 -8l-8 8".to_owned(),
        )
    } else {
        let back = -7.0 * direction;
        let class = if step.is_hindered() { "e" } else { "a" };
        (class, to, format!("m{back} -4l{} 4l{back} 4", -back))
    };
    let anchor = if direction > 0.0 { "start" } else { "end" };
    let colour = format!("value {class}");
    format!("<path class=\"arrow {class}\" d=\"M{from:.1} {y:.1}H{end:.1}{head}\"/>\n")
        + &text(&colour, from + 6.0 * direction, y - 6.0, anchor, &step.what)
        + &text(
            &colour,
            RIGHT,
            y + 4.0,
            "start",
            &step.fate(page.report.began_at),
        )
}

fn note(page: &Page<'_>, chain: &Chain) -> String {
    let mut note = format!("This shows {}.", chain.title);
    if chain.omitted > 0 {
        note += &format!(" It leaves out {}.", counted(chain.omitted, "more message"));
    }
    let faults = chain.faults.iter().map(|&nth| {
        let fault = &page.scenario.faults[nth];
        let targets = page
            .scenario
            .targets(fault)
            .map(|nodes| format!(" of {nodes}"));
        format!(
            "{}{} at {}",
            fault.label(),
            targets.unwrap_or_default(),
            fault.at
        )
    });
    match Vec::from_iter(faults).join("; ") {
        none if none.is_empty() => note,
        faults => format!("{note} These faults touched the messages: {faults}."),
    }
}
