//! Heat maps of failures by node and time.

use std::fmt::Write;

use serf_sim::chronicle::Sample;

use super::Page;
use super::panels::{shades, time_label};
use crate::chart::scale::{Scale, label};
use crate::chart::svg::{failure, line, rect, text, time_axis};
use crate::chart::{LEFT, RIGHT, WIDE};
use crate::html::escaped;
use crate::names::shortened;

const TOP: f64 = 16.0;
const BOTTOM: f64 = 40.0;

/// The most zones that have room for a label.
const MAX_ZONES: usize = 20;

/// The minimum size of a coloured cell in SVG units, so that a single one-second false positive
/// stays visible.
const SMALLEST: f64 = 7.0;

/// The upper bound of each colour level.
const LEVELS: [f32; 6] = [0.02, 0.1, 0.25, 0.5, 0.75, 1.0];

pub(super) fn maps(page: &Page<'_>) -> String {
    if page.withheld.any() {
        return String::new();
    }
    let samples = page.chronicle.samples();
    let members = map(
        page,
        "Nodes marked as failed",
        "Each row is a node or a group of neighbours. A stronger colour means that more \
         running nodes list it as failed, or have forgotten it while it ran.",
        "of running nodes list it as failed or forgot it",
        true,
        &|sample, row| {
            sample
                .members
                .get(row)
                .map_or((0.0, 0.0), |it| (it.rightly, it.wrongly))
        },
    );
    let observers = map(
        page,
        "Failures seen by each node",
        "The rows are the same. A darker colour means that the node lists more members as \
         failed, or has forgotten them while they ran.",
        "of all members listed as failed or forgotten",
        false,
        &|sample, row| (sample.observers.get(row).copied().unwrap_or(0.0), 0.0),
    );
    match samples.is_empty() || members.is_empty() && observers.is_empty() {
        true => String::new(),
        false => format!("<section class=\"pair\">\n{members}{observers}</section>\n"),
    }
}

fn level(share: f32) -> usize {
    let below = LEVELS.iter().take_while(|most| share > **most).count();
    usize::from(share > 0.0) + below.min(LEVELS.len() - 1)
}

fn map(
    page: &Page<'_>,
    title: &str,
    note: &str,
    what: &str,
    kinds: bool,
    value: &dyn Fn(&Sample, usize) -> (f32, f32),
) -> String {
    let samples = page.chronicle.samples();
    let rows = samples.first().map_or(0, |it| it.members.len());
    let blank = |row| samples.iter().all(|it| value(it, row) == (0.0, 0.0));
    if (0..rows).all(blank) {
        return String::new();
    }
    let height = TOP + BOTTOM + (rows as f64 * 14.0).clamp(112.0, 320.0);
    let (low, high) = page.span();
    let x = Scale::new((low, high), (LEFT, WIDE - RIGHT));
    let y = Scale::new((0.0, rows as f64), (TOP, height - BOTTOM));
    // Draw one path per level, because there can be thousands of cells.
    let mut paths = vec![String::new(); 2 * (LEVELS.len() + 1)];
    let mut cells = String::new();
    for row in 0..rows {
        let (top, bottom) = (y.place(row as f64), y.place(row as f64 + 1.0));
        let levels: Vec<usize> = samples
            .iter()
            .map(|sample| {
                let (rightly, wrongly) = value(sample, row);
                match wrongly > rightly {
                    true => LEVELS.len() + 1 + level(wrongly),
                    false => level(rightly),
                }
            })
            .collect();
        let mut start = 0;
        for run in levels.chunk_by(PartialEq::eq).map(<[_]>::len) {
            if levels[start] != 0 {
                let begin = match start {
                    0 => low,
                    _ => page.time(samples[start - 1].at),
                };
                let left = x.place(begin);
                let right = x.place(page.time(samples[start + run - 1].at));
                let (left, right) = widened(left, right);
                let (top, bottom) = widened(top, bottom);
                let _ = write!(
                    paths[levels[start]],
                    "M{left:.1} {top:.1}H{right:.1}V{bottom:.1}H{left:.1}z"
                );
            }
            start += run;
        }
        cells.extend(levels.iter().map(|kind| (b'a' + *kind as u8) as char));
        cells.push(' ');
    }
    let mut out = format!(
        "<figure class=\"wide\"><h2>{}</h2>\n<p class=\"note\">{}{}</p>\n\
         <svg class=\"heat\" viewBox=\"0 0 {WIDE} {height}\" role=\"img\" aria-label=\"{}\" \
         data-left=\"{LEFT}\" data-right=\"{}\" data-top=\"{TOP}\" data-bottom=\"{}\" \
         data-low=\"{low}\" data-high=\"{high}\" data-nodes=\"{}\" data-what=\"{}\" \
         data-names=\"{}\" data-times=\"{}\" data-cells=\"{}\">\n",
        escaped(title),
        escaped(note),
        legend(title),
        escaped(title),
        x.to,
        y.to,
        page.report.nodes,
        escaped(what),
        escaped(&serde_json::json!(own_names(page)).to_string()),
        samples
            .iter()
            .map(|it| label(page.time(it.at)))
            .collect::<Vec<_>>()
            .join(" ")
            .replace('\u{2212}', "-"),
        cells.trim_end(),
    );
    out += &rect("field", (LEFT, TOP), (x.to - x.from, y.to - y.from), 0);
    for (kind, path) in paths
        .iter()
        .enumerate()
        .filter(|(_, path)| !path.is_empty())
    {
        let (class, level) = match (kind > LEVELS.len(), kinds) {
            (true, _) => ("wrongly", kind - LEVELS.len() - 1),
            (false, true) => ("rightly", kind),
            (false, false) => ("either", kind),
        };
        let opacities = match class {
            "wrongly" => [0.0, 0.6, 0.66, 0.72, 0.8, 0.9, 1.0],
            _ => [0.0, 0.35, 0.45, 0.55, 0.68, 0.84, 1.0],
        };
        let opacity = opacities[level.min(6)];
        let _ = writeln!(
            out,
            "<path class=\"{class}\" fill-opacity=\"{opacity}\" d=\"{path}\"/>"
        );
    }
    frame(&mut out, page, x, y);
    out.push_str("<line class=\"cross\"/>\n</svg></figure>\n");
    out
}

/// Returns the names of the nodes, or none if they are just numbered.
fn own_names(page: &Page<'_>) -> Vec<String> {
    let is_reordered = (0..page.report.nodes).any(|place| page.chronicle.node_at(place) != place);
    if page.scenario.has_names() || is_reordered {
        in_row_order(page, &page.scenario.names())
    } else {
        Vec::new()
    }
}

fn in_row_order(page: &Page<'_>, by_node: &[String]) -> Vec<String> {
    let nodes = (0..by_node.len()).map(|place| page.chronicle.node_at(place));
    nodes.map(|node| by_node[node].clone()).collect()
}

/// Widens an interval around its centre to the minimum visible size.
fn widened(from: f64, to: f64) -> (f64, f64) {
    let more = ((SMALLEST - (to - from)) / 2.0).max(0.0);
    (from - more, to + more)
}

fn legend(title: &str) -> &'static str {
    match title {
        "Nodes marked as failed" => {
            " <span class=\"key rightly\"></span> down or paused <span class=\"key \
             wrongly\"></span> running, possibly partitioned"
        }
        _ => "",
    }
}

fn frame(out: &mut String, page: &Page<'_>, x: Scale, y: Scale) {
    for (from, to) in shades(page) {
        for at in [x.place(from), x.place(to)] {
            *out += &line("edge", (at, at), (y.from, y.to));
        }
    }
    *out += &failure(page.failed_at(), x, (y.from, y.to));
    *out += &time_axis(x, y.to + 17.0, time_label(page));
    let nodes = page.report.nodes;
    let nodes_scale = Scale::new((0.0, nodes as f64), (y.from, y.to));
    let names = shortened(&own_names(page), 16);
    let has_zones = zones(out, page, x, nodes_scale);
    let wanted = match nodes {
        ..=20 => nodes,
        _ if names.is_empty() => 5,
        _ => 20,
    };
    for value in nodes_scale.marks(wanted, &[1.0]) {
        let node = value as usize;
        if node >= nodes {
            continue;
        }
        let at = nodes_scale.place(value + if nodes <= 128 { 0.5 } else { 0.0 });
        if !has_zones {
            *out += &text(
                "tick",
                x.from - 8.0,
                at + 4.0,
                "end",
                &page.chronicle.node_at(node).to_string(),
            );
        }
        if let Some(name) = names.get(node) {
            *out += &text("tick", x.to + 8.0, at + 4.0, "start", name);
        }
    }
    if has_zones {
        return;
    }
    let _ = writeln!(
        out,
        "<text class=\"name\" transform=\"translate(11 {:.1}) rotate(-90)\" \
         text-anchor=\"middle\">node</text>",
        (y.from + y.to) / 2.0
    );
}

/// Separates and names the zones. Returns `false` if the rows are not grouped into a few zones.
fn zones(out: &mut String, page: &Page<'_>, x: Scale, nodes: Scale) -> bool {
    let zones = in_row_order(page, &page.scenario.zones());
    let groups = Vec::from_iter(zones.chunk_by(PartialEq::eq));
    if !(2..=MAX_ZONES).contains(&groups.len()) || !zones.is_sorted() {
        return false;
    }
    let labels = shortened(&Vec::from_iter(groups.iter().map(|group| &group[0])), 12);
    let mut first = 0;
    for (group, label) in groups.iter().zip(labels) {
        let top = nodes.place(first as f64);
        first += group.len();
        let middle = (top + nodes.place(first as f64)) / 2.0;
        *out += &line("axis", (0.0, x.to), (top, top));
        *out += &text("bar", x.from - 4.0, middle + 4.0, "end", &label);
    }
    true
}
