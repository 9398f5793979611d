//! The timeline of faults and workloads.

use serf_sim::scenario::Nodes;
use serf_sim::scenario::model::Fault;

use super::Page;
use crate::chart::scale::Scale;
use crate::chart::svg::{failure, line, rect, text, time_axis};
use crate::chart::{LEFT, RIGHT, WIDE};

/// The maximum number of fault rows.
const ROWS: usize = 24;
const ROW: f64 = 22.0;

/// A fault or a workload.
struct Row {
    from: f64,
    to: f64,
    what: String,
    class: &'static str,
    is_blamed: bool,
}

fn label(page: &Page<'_>, fault: &Fault) -> String {
    let targets = page
        .scenario
        .targets(fault)
        .or_else(|| match fault.targets() {
            Nodes::All => None,
            Nodes::These(nodes) if nodes.len() == 1 => Some(format!("node {}", nodes[0].0)),
            nodes => Some(format!("nodes {nodes}")),
        });
    match targets {
        Some(targets) => format!("{} \u{b7} {targets}", fault.label()),
        None => fault.label(),
    }
}

/// Returns the faults and workloads within the times of the page.
fn rows(page: &Page<'_>) -> Vec<Row> {
    let (low, high) = page.span();
    let mut rows = Vec::new();
    for (nth, fault) in page.scenario.faults.iter().enumerate() {
        let is_blamed = page.blamed.contains(&nth);
        rows.push(Row {
            from: fault.at.0.as_secs_f64(),
            to: fault
                .end(page.report.nodes)
                .map_or(high, |end| end.as_secs_f64()),
            what: label(page, fault),
            class: if is_blamed { "wrongly" } else { "fault" },
            is_blamed,
        });
    }
    for work in &page.scenario.work {
        rows.push(Row {
            from: work.from.0.as_secs_f64(),
            to: work.end(page.scenario.lasts.0).as_secs_f64(),
            what: format!("{} every {}", work.kind().replace('_', " "), work.every),
            class: "work",
            is_blamed: false,
        });
    }
    if page.period.is_some() {
        rows.retain(|row| row.from <= high && row.to >= low);
    }
    rows
}

/// Keeps the rows that matter most, in their order: those behind the failure, and then those that began
/// closest to it. Returns a note if there were more.
fn select(rows: &mut Vec<Row>, failed_at: Option<f64>) -> String {
    let all = rows.len();
    if all <= ROWS {
        return String::new();
    }
    let distance = |row: &Row| failed_at.map_or(0, |at| ((row.from - at).abs() * 1e3) as u64);
    let mut numbered = Vec::from_iter(rows.drain(..).enumerate());
    numbered.sort_by_key(|(_, row)| (!row.is_blamed, distance(row)));
    numbered.truncate(ROWS);
    numbered.sort_by_key(|(nth, _)| *nth);
    rows.extend(numbered.into_iter().map(|(_, row)| row));
    match failed_at {
        Some(_) => format!("The {ROWS} of {all} entries that are closest to the failure."),
        None => format!("The first {ROWS} of {all} entries."),
    }
}

/// Renders one row per fault and workload.
pub(super) fn faults(page: &Page<'_>) -> String {
    let (low, high) = page.span();
    let mut rows = rows(page);
    if rows.is_empty() {
        return String::new();
    }
    let mut note = select(&mut rows, page.failed_at());
    if rows.iter().any(|row| row.is_blamed) {
        note += " <span class=\"key wrongly\"></span> named with the failure";
    }
    if !note.is_empty() {
        note = format!("<p class=\"note\">{note}</p>\n");
    }
    let height = rows.len() as f64 * ROW + 26.0;
    let x = Scale::new((low, high), (LEFT, WIDE - RIGHT));
    let mut out = format!(
        "<figure class=\"wide\"><h2>Faults and workload</h2>\n{note}<svg viewBox=\"0 0 {WIDE} \
         {height}\" role=\"img\" aria-label=\"Faults and workload\">\n"
    );
    for (
        nth,
        Row {
            from,
            to,
            what,
            class,
            is_blamed,
        },
    ) in rows.iter().enumerate()
    {
        let top = nth as f64 * ROW;
        let (left, right) = (x.place(*from), x.place(*to));
        // Put the label on the side of the bar that has space.
        let (at, anchor) = match right < (x.from + x.to) * 0.6 {
            true => (right.max(left + 4.0) + 8.0, "start"),
            false => (left - 8.0, "end"),
        };
        let is_inside = at < x.from + 90.0 && anchor == "end";
        let (at, anchor) = match is_inside {
            true => (left + 8.0, "start"),
            false => (at, anchor),
        };
        out += &line("grid", (x.from, x.to), (top + 11.0, top + 11.0));
        out += &rect(class, (left, top + 4.0), ((right - left).max(4.0), 14.0), 2);
        let ink = if is_inside && *is_blamed {
            "bar blamed"
        } else {
            "bar"
        };
        out += &text(ink, at, top + 15.0, anchor, what);
    }
    out += &failure(page.failed_at(), x, (0.0, height - 22.0));
    out += &time_axis(x, height - 6.0, "");
    out.push_str("</svg></figure>\n");
    out
}
