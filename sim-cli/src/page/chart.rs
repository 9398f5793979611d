//! Line charts in SVG.

use std::fmt::Write;

use serf_sim::scenario::quantile;

use super::escaped;
use super::scale::{Scale, label, nice};
use super::svg::{line, rect, text};

/// A data series.
#[derive(Debug, Clone)]
pub(crate) struct Line {
    /// The label at the line's end, or empty for none.
    pub(crate) label: String,
    /// The CSS class: `a`, `b`, `c` or `faint`.
    pub(crate) class: &'static str,
    pub(crate) points: Vec<(f64, f64)>,
    /// Whether to draw it as a step function.
    pub(crate) steps: bool,
}

impl Line {
    pub(crate) fn new(
        label: &str,
        class: &'static str,
        points: impl Iterator<Item = (f64, f64)>,
    ) -> Self {
        Self {
            label: label.to_owned(),
            class,
            points: points.collect(),
            steps: false,
        }
    }
}

/// An axis and its labels.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Axis<'a> {
    pub(crate) label: &'a str,
    /// The suffix of each value, such as ` s`.
    pub(crate) unit: &'a str,
    pub(crate) low: f64,
    /// The upper bound, which is rounded up on the y axis.
    pub(crate) high: f64,
    pub(crate) steps: &'static [f64],
    /// The labels at 0, 1, 2 and so on, for a categorical axis.
    pub(crate) names: &'a [String],
}

/// A line chart.
pub(crate) struct Chart<'a> {
    pub(crate) title: &'a str,
    /// The caption below the title.
    pub(crate) note: String,
    pub(crate) x: Axis<'a>,
    pub(crate) y: Axis<'a>,
    pub(crate) lines: Vec<Line>,
    /// Shaded intervals, such as partitions.
    pub(crate) shades: Vec<(f64, f64)>,
    pub(crate) wide: bool,
}

pub(crate) const WIDE: f64 = 1_080.0;
const HALF: f64 = 530.0;
const HEIGHT: f64 = 250.0;
pub(crate) const LEFT: f64 = 56.0;
pub(crate) const RIGHT: f64 = 104.0;
const TOP: f64 = 22.0;
const BOTTOM: f64 = 40.0;

impl Chart<'_> {
    pub(crate) fn html(&self) -> String {
        let width = if self.wide { WIDE } else { HALF };
        let class = if self.wide { "wide" } else { "half" };
        format!(
            "<figure class=\"{class}\"><h2>{}</h2>\n<p class=\"note\">{}</p>\n{}</figure>\n",
            escaped(self.title),
            escaped(&self.note),
            self.svg(width, HEIGHT)
        )
    }

    pub(crate) fn svg(&self, width: f64, height: f64) -> String {
        let x = Scale::new((self.x.low, self.x.high), (LEFT, width - self.right()));
        let shown = match self.y.steps.is_empty() {
            true => self.without_spikes(),
            false => self.y.high,
        };
        let top = match shown {
            high if high <= self.y.low => self.y.low + 1.0,
            high if self.y.steps.is_empty() => nice(high / 4.0) * (high / nice(high / 4.0)).ceil(),
            high => high,
        };
        let y = Scale::new((self.y.low, top), (height - BOTTOM, TOP));
        let mut out = format!(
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
        out + &line("cross", (0.0, 0.0), (y.to, y.from)) + "</svg>\n"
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
        for value in y.marks(4, self.y.steps) {
            let at = y.place(value);
            *out += &line("grid", (x.from, x.to), (at, at));
            *out += &text("tick", x.from - 8.0, at + 4.0, "end", &label(value));
        }
        let wanted = ((x.to - x.from) / 70.0) as usize;
        let marks = match self.x.names {
            [] => x.marks(wanted, self.x.steps),
            names => (0..names.len()).map(|nth| nth as f64).collect(),
        };
        for (nth, value) in marks.into_iter().enumerate() {
            let at = x.place(value);
            let label = label(value);
            let label = self.x.names.get(nth).unwrap_or(&label);
            *out += &line("mark", (at, at), (y.from, y.from + 4.0));
            *out += &text("tick", at, y.from + 17.0, "middle", label);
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
pub(crate) fn shown(values: &[f64]) -> f64 {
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
