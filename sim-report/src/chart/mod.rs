//! The one chart of all pages and plots: lines and points on linear or logarithmic axes, in SVG.

mod axis;
mod marker;
pub mod plot;
pub mod scale;
pub mod svg;

use std::fmt::Write;

use serf_sim::scenario::quantile;

use crate::html::escaped;
pub use axis::Axis;
pub use marker::Marker;
use scale::{Scale, label, nice};
use svg::{failure, line, rect, text};

/// A data series.
#[derive(Debug, Clone)]
pub struct Line {
    /// The label at the line's end, or empty for none.
    pub label: String,
    /// The CSS class: `a` to `h`, or `faint`.
    pub class: &'static str,
    /// The points, from left to right.
    pub points: Vec<(f64, f64)>,
    /// Whether to draw it as a step function.
    pub steps: bool,
}

impl Line {
    /// Creates a line that connects its points directly.
    pub fn new(label: &str, class: &'static str, points: impl Iterator<Item = (f64, f64)>) -> Self {
        Self {
            label: label.to_owned(),
            class,
            points: points.collect(),
            steps: false,
        }
    }
}

/// A chart.
#[derive(Default)]
pub struct Chart<'a> {
    /// The heading.
    pub title: &'a str,
    /// The caption below the title.
    pub note: String,
    /// The horizontal axis.
    pub x: Axis<'a>,
    /// The vertical axis. Unless it is logarithmic or has `steps`, its top follows from the lines.
    pub y: Axis<'a>,
    /// The data series.
    pub lines: Vec<Line>,
    /// Single measurements.
    pub markers: Vec<Marker>,
    /// Shaded intervals, such as partitions.
    pub shades: Vec<(f64, f64)>,
    /// A value to stay below, with its label.
    pub goal: Option<(f64, String)>,
    /// The moment at which the run failed.
    pub failed_at: Option<f64>,
    /// Whether it takes the width of the page, or half of it.
    pub wide: bool,
}

/// The width of a wide figure, in SVG units.
pub const WIDE: f64 = 1_080.0;
const HALF: f64 = 530.0;
const HEIGHT: f64 = 250.0;
/// The left margin.
pub const LEFT: f64 = 56.0;
/// The least right margin.
pub const RIGHT: f64 = 104.0;
const TOP: f64 = 22.0;
const BOTTOM: f64 = 40.0;

impl Chart<'_> {
    /// Renders the chart as a figure of a page.
    pub fn html(&self) -> String {
        let width = if self.wide { WIDE } else { HALF };
        let class = if self.wide { "wide" } else { "half" };
        format!(
            "<figure class=\"{class}\"><h2>{}</h2>\n<p class=\"note\">{}</p>\n{}</figure>\n",
            escaped(self.title),
            escaped(&self.note),
            self.svg(
                width,
                if self.y.logarithmic {
                    1.5 * HEIGHT
                } else {
                    HEIGHT
                }
            )
        )
    }

    /// Returns the scales of both axes. `right` is where the plotted area ends.
    fn scales(&self, right: f64, height: f64) -> (Scale, Scale) {
        let x = self.x.scale((LEFT, right));
        let mut y = self.y.scale((height - BOTTOM, TOP));
        if self.y.steps.is_empty() && !self.y.logarithmic {
            let shown = self.without_spikes();
            let step = nice(shown / 4.0);
            y.high = step * (shown / step).ceil();
        }
        if y.high <= y.low {
            y.high = y.low + 1.0;
        }
        (x, y)
    }

    fn svg(&self, width: f64, height: f64) -> String {
        let (x, y) = self.scales(width - self.right(), height);
        let start = format!(
            "<svg class=\"chart\" viewBox=\"0 0 {width} {height}\" role=\"img\" \
             aria-label=\"{}\" data-left=\"{LEFT}\" data-right=\"{}\" data-low=\"{}\" \
             data-high=\"{}\" data-unit=\"{}\" data-names=\"{}\" data-lines=\"{}\">\n",
            escaped(self.title),
            x.to,
            x.low,
            x.high,
            escaped(self.x.unit),
            escaped(&serde_json::json!(self.x.names).to_string()),
            escaped(&self.data()),
        );
        start + &self.drawing(x, y) + &line("cross", (0.0, 0.0), (y.to, y.from)) + "</svg>\n"
    }

    /// Renders the axes and the data.
    fn drawing(&self, x: Scale, y: Scale) -> String {
        let mut out = String::new();
        self.shade(&mut out, x, y);
        self.axes(&mut out, x, y);
        for line in &self.lines {
            let path = path(line, x, y);
            let _ = writeln!(out, "<path class=\"line {}\" d=\"{path}\"/>", line.class);
            // A categorical axis has few points, so mark each one.
            for (at, value) in line.points.iter().filter(|_| !self.x.names.is_empty()) {
                let at = x.place(*at);
                let value = y.place(*value);
                let _ = writeln!(
                    out,
                    "<circle class=\"dot {}\" cx=\"{at:.1}\" cy=\"{value:.1}\" r=\"3\"/>",
                    line.class
                );
            }
        }
        self.spikes(&mut out, x, y);
        self.labels(&mut out, x, y);
        if let Some((value, name)) = &self.goal {
            let at = y.place(*value);
            out += &line("edge", (x.from, x.to), (at, at));
            out += &text("shaded", x.to + 8.0, at + 4.0, "start", name);
        }
        out + &marker::all(&self.markers, x, y) + &failure(self.failed_at, x, (y.to, y.from))
    }

    /// Returns the width of the right margin, which holds the line labels.
    fn right(&self) -> f64 {
        const LETTER: f64 = 7.6;
        let letters = self.lines.iter().map(|line| line.label.chars().count());
        RIGHT.max(letters.max().unwrap_or_default() as f64 * LETTER + 8.0)
    }

    /// Returns the upper bound of the y axis, excluding outliers that would flatten the other
    /// values.
    fn without_spikes(&self) -> f64 {
        let values = self.lines.iter().flat_map(|line| &line.points);
        shown(&values.map(|point| point.1).collect::<Vec<_>>())
    }

    /// Marks where a line exceeds the chart, and labels the highest peak.
    fn spikes(&self, out: &mut String, x: Scale, y: Scale) {
        let points = self.lines.iter().flat_map(|line| &line.points);
        let above: Vec<_> = points.filter(|point| point.1 > y.high).collect();
        let Some(most) = above.iter().max_by(|one, other| one.1.total_cmp(&other.1)) else {
            return;
        };
        for point in &above {
            let at = x.place(point.0);
            let _ = writeln!(
                out,
                "<path class=\"spike\" d=\"M{:.1} {:.1}h8l-4 -6z\"/>",
                at - 4.0,
                y.to - 1.0
            );
        }
        let (at, anchor) = match x.place(most.0) {
            at if at > x.to - 90.0 => (at - 8.0, "end"),
            at => (at + 8.0, "start"),
        };
        let peak = format!("up to {}{}", label(most.1), self.y.unit);
        *out += &text("spiked", at, y.to + 9.0, anchor, &peak);
    }

    fn shade(&self, out: &mut String, x: Scale, y: Scale) {
        for (nth, &(from, to)) in self.shades.iter().enumerate() {
            let (left, right) = (x.place(from), x.place(to));
            let size = ((right - left).max(1.0), y.from - y.to);
            *out += &rect("shade", (left, y.to), size, 0);
            if nth == 0 {
                // Below the label of a peak.
                *out += &text("shaded", left + 5.0, y.to + 26.0, "start", "partition");
            }
        }
    }

    fn axes(&self, out: &mut String, x: Scale, y: Scale) {
        for (value, label) in self.y.ticks(y, 4) {
            let at = y.place(value);
            *out += &line("grid", (x.from, x.to), (at, at));
            *out += &text("tick", x.from - 8.0, at + 4.0, "end", &label);
        }
        let wanted = ((x.to - x.from) / 70.0) as usize;
        for (value, label) in self.x.ticks(x, wanted) {
            let at = x.place(value);
            *out += &line("mark", (at, at), (y.from, y.from + 4.0));
            *out += &text("tick", at, y.from + 17.0, "middle", &label);
        }
        *out += &line("axis", (x.from, x.to), (y.from, y.from));
        *out += &text("name", 0.0, 11.0, "start", self.y.label);
        let centre = (x.from + x.to) / 2.0;
        *out += &text("name", centre, y.from + 35.0, "middle", self.x.label);
    }

    /// Labels each line at its end, and moves overlapping labels apart.
    fn labels(&self, out: &mut String, x: Scale, y: Scale) {
        const APART: f64 = 14.0;
        // On a tie the last line, which is the highest percentile, goes on top.
        let named = self
            .lines
            .iter()
            .rev()
            .filter(|line| !line.label.is_empty());
        let mut ends: Vec<(f64, &Line)> = named
            .filter_map(|line| Some((y.place(line.points.last()?.1), line)))
            .collect();
        ends.sort_by(|one, other| one.0.total_cmp(&other.0));
        let mut free = f64::MIN;
        for (at, _) in &mut ends {
            *at = at.max(free);
            free = *at + APART;
        }
        let over = free - APART - y.from;
        for (at, line) in ends {
            let at = if over > 0.0 { at - over } else { at };
            let class = format!("end {}", line.class);
            *out += &text(&class, x.to + 8.0, at + 4.0, "start", &line.label);
        }
    }

    /// Returns the data for the hover script.
    fn data(&self) -> String {
        let named = self.lines.iter().filter(|line| !line.label.is_empty());
        let lines: Vec<serde_json::Value> = named
            .map(|line| {
                let points: Vec<[f64; 2]> = thinned(&line.points)
                    .map(|(x, y)| [round(x), round(y)])
                    .collect();
                serde_json::json!([line.label, self.y.unit, line.steps, points])
            })
            .collect();
        serde_json::Value::from(lines).to_string()
    }
}

/// Returns the maximum, capped at three times the 98th percentile.
pub fn shown(values: &[f64]) -> f64 {
    let most = quantile(values, 1.0).unwrap_or_default();
    match quantile(values, 0.98) {
        Some(usual) if usual > 0.0 => most.min(usual * 3.0),
        _ => most,
    }
}

fn round(value: f64) -> f64 {
    (value * 1_000.0).round() / 1_000.0
}

/// Downsamples to the chart's resolution.
fn thinned(points: &[(f64, f64)]) -> impl Iterator<Item = (f64, f64)> + '_ {
    let every = points.len().div_ceil(500).max(1);
    let last = points.len().saturating_sub(1);
    let some = points.iter().enumerate();
    some.filter(move |(nth, _)| nth.is_multiple_of(every) || *nth == last)
        .map(|(_, point)| *point)
}

fn path(line: &Line, x: Scale, y: Scale) -> String {
    let mut out = String::new();
    for (nth, (at, value)) in thinned(&line.points).enumerate() {
        let at = x.place(at);
        let value = y.place(value);
        let _ = match (nth, line.steps) {
            (0, _) => write!(out, "M{at:.1} {value:.1}"),
            (_, true) => write!(out, "H{at:.1}V{value:.1}"),
            (_, false) => write!(out, "L{at:.1} {value:.1}"),
        };
    }
    out
}
