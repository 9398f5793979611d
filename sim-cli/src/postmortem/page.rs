//! The report of `serf-sim postmortem`.

use std::collections::BTreeSet;

use serf_sim::postmortem::{Case, Condition, Postmortem};
use serf_sim_report::chart::scale::Scale;
use serf_sim_report::chart::svg::{rect, text, time_axis};
use serf_sim_report::chart::{RIGHT, WIDE};
use serf_sim_report::html::{escaped, list, shell};
use serf_sim_report::names::shortened;

use super::{Reconstruction, condition, network, title};

const ROW: f64 = 26.0;

/// The left margin, which holds the node names.
const LEFT: f64 = 150.0;

/// The maximum number of rows. Members that were marked as failed come first.
const ROWS: usize = 60;

/// Renders the page. `gaps` say what could not be read.
pub(super) fn html(
    found: &Postmortem,
    gaps: &[String],
    reconstruction: Option<&Reconstruction>,
) -> String {
    let names: BTreeSet<&str> = found
        .witnesses()
        .iter()
        .map(|it| it.name.as_str())
        .collect();
    let failed: BTreeSet<&str> = found.cases().iter().map(|it| it.member.as_str()).collect();
    let head = format!(
        "<header><h1>Postmortem</h1>\n<p class=\"about\">{} of {} members provided records. \
         {} marked as failed.</p>\n<p class=\"fine\">{}</p></header>\n",
        names.len(),
        found
            .witnesses()
            .iter()
            .flat_map(|it| &it.members)
            .collect::<BTreeSet<_>>()
            .len(),
        match failed.len() {
            0 if !gaps.is_empty() => "It is unknown whether any was".to_owned(),
            0 => "None was".to_owned(),
            1 => "One was".to_owned(),
            some => format!("{some} were"),
        },
        escaped(&network(found))
    );
    let rows = failed
        .iter()
        .copied()
        .chain(names.difference(&failed).copied());
    let rows: Vec<&str> = rows.take(ROWS).collect();
    let scenario = reconstruction.map(scenario).unwrap_or_default();
    shell(
        "postmortem",
        &[
            head,
            list("These records are incomplete", gaps),
            timeline(found, &rows),
            scenario,
            stories(found),
        ]
        .concat(),
    )
}

/// Shows the inferred faults, and whether they reproduce the failures.
fn scenario(it: &Reconstruction) -> String {
    let (class, badge) = match it.reproduces {
        Some(true) => ("held", "reproduced"),
        Some(false) => ("failed", "not reproduced"),
        None => ("stopped", "no failures"),
    };
    let faults = it.faults.iter();
    let faults: String = faults
        .map(|it| format!("<p class=\"note\">Fault: {}</p>\n", escaped(it)))
        .collect();
    let rows = it.failures.iter().enumerate().map(|(nth, row)| {
        let tag = if nth == 0 { "th" } else { "td" };
        let cells = row.iter().enumerate().map(|(column, text)| {
            let style = match (nth, column, text.as_str()) {
                (0, 0, _) => " style=\"text-align: left; padding: 0\"",
                (_, 1.., "missing" | "extra") => " class=\"wrong\"",
                _ => "",
            };
            format!("<{tag}{style}>{}</{tag}>", escaped(text))
        });
        format!("<tr>{}</tr>\n", cells.collect::<String>())
    });
    format!(
        "<figure class=\"wide\"><h2>Scenario <span class=\"verdict {class}\">{badge}</span></h2>\n\
         <p>{}</p>\n{faults}<table>\n{}</table></figure>\n",
        escaped(&it.verdict),
        rows.collect::<String>()
    )
}

/// Draws a row for each member, with its records, its condition and its failures.
fn timeline(found: &Postmortem, rows: &[&str]) -> String {
    let spans = (0..found.witnesses().len()).map(|nth| found.span(nth));
    let (low, high) = spans.fold((0.0_f64, 1.0_f64), |all, it| {
        (all.0.min(it.0), all.1.max(it.1))
    });
    let x = Scale::new((low, high), (LEFT, WIDE - RIGHT));
    let height = rows.len() as f64 * ROW + 40.0;
    let mut out = format!(
        "<figure class=\"wide\"><h2>Members marked as failed</h2>\n<p class=\"note\" \
         style=\"max-width: none\">A line \
         is a journal or log. <span class=\"key fault\"></span> stalled or partitioned <span \
         class=\"key rightly\"></span> marked as failed while down or stalled <span \
         class=\"key wrongly\"></span> marked as failed while running, or state \
         unknown</p>\n<svg viewBox=\"0 0 {WIDE} {height}\" role=\"img\" aria-label=\"Members \
         marked as failed\">\n"
    );
    let mut bar = |class: &str, row: usize, (from, to): (f64, f64), (top, high): (f64, f64)| {
        let (left, right) = (x.place(from), x.place(to));
        let size = ((right - left).max(3.0), high);
        out += &rect(class, (left, row as f64 * ROW + top), size, 2);
    };
    for (row, name) in rows.iter().enumerate() {
        for (nth, it) in found.witnesses().iter().enumerate() {
            if it.name.as_str() == *name {
                bar("journal", row, found.span(nth), (12.0, 2.0));
            }
        }
        for case in found
            .cases()
            .iter()
            .filter(|it| it.member.as_str() == *name)
        {
            if let Condition::StoodStill(from, to)
            | Condition::HeardNobody(from, to)
            | Condition::CutOff(from, to)
            | Condition::Silent(from, Some(to)) = case.condition
            {
                bar("fault", row, (from, to), (4.0, 6.0));
            }
            let class = match case.condition {
                Condition::Ended(_) | Condition::StoodStill(..) | Condition::Silent(..) => {
                    "rightly"
                }
                _ => "wrongly",
            };
            let failed = (case.failed_at, case.over_at.unwrap_or(high));
            bar(class, row, failed, (10.0, 9.0));
        }
    }
    for (row, name) in shortened(rows, 20).iter().enumerate() {
        let y = row as f64 * ROW + 17.0;
        out += &text("bar", LEFT - 12.0, y, "end", name);
    }
    out + &time_axis(x, height - 22.0, "seconds since the earliest record") + "</svg></figure>\n"
}

fn stories(found: &Postmortem) -> String {
    if found.cases().is_empty() {
        return String::new();
    }
    let stories: String = found.cases().iter().map(story).collect();
    format!(
        "<figure class=\"wide\"><h2>Timelines</h2>\n<ol \
         class=\"chains\">\n{stories}</ol></figure>\n"
    )
}

fn story(case: &Case) -> String {
    let steps = case.steps.iter();
    let steps =
        steps.map(|(at, text)| format!("<tr><td>{at:.2} s</td><td>{}</td></tr>\n", escaped(text)));
    format!(
        "<li><h3>{}</h3><table>\n<tr><td></td><td><em>{}</em></td></tr>\n{}</table></li>\n",
        escaped(&title(case)),
        escaped(&condition(case)),
        steps.collect::<String>()
    )
}
