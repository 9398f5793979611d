//! The timeline of faults and workloads.

use super::Page;
use crate::chart::scale::Scale;
use crate::chart::svg::{failure, line, rect, text, time_axis};
use crate::chart::{LEFT, RIGHT, WIDE};

/// The maximum number of fault rows.
const ROWS: usize = 24;
const ROW: f64 = 22.0;

/// Renders one row per fault and workload.
pub(super) fn faults(page: &Page<'_>) -> String {
    let (low, high) = page.span();
    let mut rows: Vec<(f64, f64, String, &str)> = Vec::new();
    let with_targets = |label: String, fault| match page.scenario.targets(fault) {
        Some(targets) => format!("{label} \u{b7} {targets}"),
        None => label,
    };
    for fault in &page.scenario.faults {
        let from = fault.at.0.as_secs_f64();
        let to = fault.end(page.report.nodes);
        let to = to.map_or(high, |end| end.as_secs_f64());
        rows.push((from, to, with_targets(fault.label(), fault), "fault"));
    }
    for work in &page.scenario.work {
        let kind = work.kind();
        let from = work.from.0.as_secs_f64();
        let to = work.end(page.scenario.lasts.0).as_secs_f64();
        let what = format!("{} every {}", kind.replace('_', " "), work.every);
        rows.push((from, to, what, "work"));
    }
    if rows.is_empty() {
        return String::new();
    }
    let note = match rows.len() {
        ..=ROWS => String::new(),
        all => format!("<p class=\"note\">The first {ROWS} of {all} entries.</p>\n"),
    };
    rows.truncate(ROWS);
    let height = rows.len() as f64 * ROW + 26.0;
    let x = Scale::new((low, high), (LEFT, WIDE - RIGHT));
    let mut out = format!(
        "<figure class=\"wide\"><h2>Faults and workload</h2>\n{note}<svg viewBox=\"0 0 {WIDE} \
         {height}\" role=\"img\" aria-label=\"Faults and workload\">\n"
    );
    for (nth, (from, to, what, class)) in rows.iter().enumerate() {
        let top = nth as f64 * ROW;
        let (left, right) = (x.place(*from), x.place(*to));
        // Put the label on the side of the bar that has space.
        let (at, anchor) = match right < (x.from + x.to) * 0.6 {
            true => (right.max(left + 4.0) + 8.0, "start"),
            false => (left - 8.0, "end"),
        };
        let (at, anchor) = match at < x.from + 90.0 && anchor == "end" {
            true => (left + 8.0, "start"),
            false => (at, anchor),
        };
        out += &line("grid", (x.from, x.to), (top + 11.0, top + 11.0));
        out += &rect(class, (left, top + 4.0), ((right - left).max(4.0), 14.0), 2);
        out += &text("bar", at, top + 15.0, anchor, what);
    }
    out += &failure(page.failed_at(), x, (0.0, height - 22.0));
    out += &time_axis(x, height - 6.0, "");
    out.push_str("</svg></figure>\n");
    out
}
