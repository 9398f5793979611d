//! The table of what each side of a network fault experienced.

use serf_sim::scenario::model::Side;

use crate::html::{figure, grid};
use crate::table::{number, table};
use crate::withheld::{Withheld, cell};

const TITLE: &str = "Each side of the network faults";

const HEADS: [&str; 12] = [
    "side", "fault at", "when", "flaps", "failures", "noticed", "asked", "replied", "event", "max",
    "write", "message",
];

const NOTE: &str = "Times are seconds. Flaps are per node and minute, and failures of reachable members per node. Work counts\n\
at the nodes to which its sender had a path: median and maximum for events, maximum for writes and messages.";

/// The most rows that a terminal shows.
const MOST_ROWS: usize = 30;

/// Renders the figures for a terminal, or nothing if there are none.
pub fn text(sides: &[Side]) -> String {
    text_without(sides, &Withheld::default())
}

/// Like [`text`], but leaves out the figures that are withheld.
pub fn text_without(sides: &[Side], withheld: &Withheld) -> String {
    if sides.is_empty() {
        return String::new();
    }
    let shown = sides.iter().take(MOST_ROWS);
    let mut rows = table(HEADS, shown.map(|side| cells(side, withheld)));
    if sides.len() > MOST_ROWS {
        rows += &format!("--json and --report have all {} rows.\n", sides.len());
    }
    format!("\n{rows}{NOTE}\n")
}

/// Renders the figures as a section of a page, or nothing if there are none.
pub fn html(sides: &[Side]) -> String {
    html_without(sides, &Withheld::default())
}

/// Like [`html`], but leaves out the figures that are withheld.
pub fn html_without(sides: &[Side], withheld: &Withheld) -> String {
    if sides.is_empty() {
        return String::new();
    }
    let rows = sides.iter().map(|side| cells(side, withheld));
    figure(TITLE, NOTE, &grid(HEADS, rows))
}

fn cells(side: &Side, withheld: &Withheld) -> Vec<String> {
    let figures = &side.figures;
    vec![
        side.side.clone(),
        number(side.fault_at),
        side.when.to_string(),
        cell(withheld.any(), number(figures.flaps)),
        cell(withheld.any(), number(figures.failures)),
        figures
            .noticed_after
            .map_or_else(|| percent(figures.noticed), number),
        percent(figures.asked),
        percent(figures.replied),
        latency(figures.events.quantile(0.5)),
        latency(figures.events.quantile(1.0)),
        latency(figures.writes.quantile(1.0)),
        latency(figures.messages.quantile(1.0)),
    ]
}

/// Formats a share. It rounds down, so that only the whole is 100 %.
pub fn percent(share: Option<f64>) -> String {
    share.map_or_else(
        || "-".to_owned(),
        |share| format!("{}%", (share * 100.0 + 1e-9).floor()),
    )
}

/// Formats seconds, which are infinite if the work never arrived.
pub fn latency(seconds: Option<f64>) -> String {
    match seconds {
        None => "-".to_owned(),
        Some(f64::INFINITY) => "never".to_owned(),
        Some(seconds) => number(seconds),
    }
}
