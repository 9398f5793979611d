//! A standalone SVG with log-log panels, two to a row.

use super::svg::{rect, text};
use super::{Axis, Chart, Line, Marker};
use crate::html::{STYLE, escaped};

/// The CSS classes that colour the series.
const CLASSES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const ROW_HEIGHT: usize = 310;

/// With more series than this, values are only shown on hover.
const MAX_LABELLED: usize = 4;

/// The characters in a line of the caption.
const CAPTION_WIDTH: usize = 135;

/// Several charts of the same series.
pub struct Plot<'a> {
    /// The title of the image.
    pub title: &'a str,
    /// What the horizontal axes measure.
    pub x_label: &'a str,
    /// Each panel's title and units. A unit is a thousand of the one before.
    pub panels: &'a [(&'a str, &'a [&'a str])],
    /// The measurements.
    pub points: Vec<Point>,
    /// The text below the legend.
    pub caption: &'a str,
    /// What a hollow point means.
    pub hollow: &'a str,
}

/// The measurements of one series at one place.
pub struct Point {
    /// The name of the series.
    pub series: String,
    /// The place on the horizontal axis.
    pub x: f64,
    /// The value in each panel.
    pub values: Vec<Option<f64>>,
    /// Whether it is drawn as a ring.
    pub hollow: bool,
}

impl Plot<'_> {
    /// Renders the image.
    pub fn svg(&self) -> String {
        let mut series: Vec<&str> = Vec::new();
        for point in &self.points {
            series.extend(Some(&*point.series).filter(|name| !series.contains(name)));
        }
        let legend = ROW_HEIGHT * self.panels.len().div_ceil(2) + 20;
        let width = 40 + 8 * series.iter().map(|name| name.len()).max().unwrap_or(0);
        let columns = (840 / width).max(1);
        let mut caption = self.caption.to_owned();
        if self.points.iter().any(|point| point.hollow) {
            caption += &format!(" Hollow points: {}.", self.hollow);
        }
        let caption = wrapped(&caption);
        let below_legend = legend + 20 * series.len().div_ceil(columns) + 2;
        let height = below_legend + 16 * caption.len();
        let mut out = format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 880 {height}' width='880' \
             height='{height}' role='img' font-family='system-ui, sans-serif'>\n\
             <title>{}</title>\n<style>\n{}</style>\n",
            escaped(self.title),
            escaped(STYLE)
        );
        // An opaque background keeps the plot readable on any page.
        out += &rect("card", (0.0, 0.0), (880.0, height as f64), 8);
        for nth in 0..self.panels.len() {
            let x = nth % 2 * 440 + 14;
            let y = nth / 2 * ROW_HEIGHT + 30;
            let panel = self.panel(nth, &series);
            out += &format!("<g transform='translate({x} {y})'>\n{panel}</g>\n");
        }
        for (nth, (name, class)) in series.iter().zip(CLASSES.iter().cycle()).enumerate() {
            let x = (20 + nth % columns * width) as f64;
            let y = (legend + nth / columns * 20) as f64;
            out += &text(
                &format!("end value {class}"),
                x,
                y,
                "start",
                &format!("\u{25cf} {name}"),
            );
        }
        for (nth, line) in caption.iter().enumerate() {
            out += &text(
                "name",
                20.0,
                (below_legend + 16 * nth) as f64,
                "start",
                line,
            );
        }
        out + "</svg>\n"
    }

    fn panel(&self, nth: usize, series: &[&str]) -> String {
        let (title, units) = self.panels[nth];
        let points = self
            .points
            .iter()
            .filter_map(|point| Some((point, point.values[nth]?)));
        let mut points: Vec<_> = points.filter(|(_, value)| *value > 0.0).collect();
        points.sort_by(|one, other| one.0.x.total_cmp(&other.0.x));

        let (first, last) = exponents(self.points.iter().map(|point| point.x));
        let places = self.points.iter().filter(|point| point.series == series[0]);
        let mut x_ticks = Vec::from_iter(places.map(|point| (point.x, point.x.to_string())));
        x_ticks.dedup();
        let (low, high) = exponents(points.iter().map(|(_, value)| *value));
        let y_ticks = Vec::from_iter(
            ticks(low, high)
                .into_iter()
                .map(|it| (it, label(it, units))),
        );
        let (low, high) = exponents(y_ticks.iter().map(|tick| tick.0));
        let axis = |label, low: f64, high: f64, ticks| Axis {
            label,
            low: 10_f64.powf(low),
            high: 10_f64.powf(high),
            ticks,
            logarithmic: true,
            ..Axis::default()
        };
        let mut chart = Chart {
            x: axis(self.x_label, first - 0.2, last + 0.2, &x_ticks),
            y: axis("", low, high, &y_ticks),
            ..Chart::default()
        };
        for (name, class) in series.iter().zip(CLASSES.iter().cycle()) {
            let own = points.iter().filter(|(point, _)| point.series == *name);
            chart.lines.push(Line::new(
                "",
                class,
                own.clone().map(|(point, value)| (point.x, *value)),
            ));
            chart.markers.extend(own.map(|&(point, value)| Marker {
                x: point.x,
                value: Some(value),
                bounds: None,
                hollow: point.hollow,
                class,
                label: if series.len() <= MAX_LABELLED {
                    label(value, units)
                } else {
                    String::new()
                },
                tooltip: format!("{name}: {}", label(value, units)),
            }));
        }
        let (x, y) = chart.scales(396.0, 272.0);
        text("title", 6.0, -4.0, "start", title) + &chart.drawing(x, y)
    }
}

/// Returns the ticks that enclose two decimal logarithms: powers of ten, and in a narrow range also 2 and 5.
fn ticks(low: f64, high: f64) -> Vec<f64> {
    let factors: &[f64] = if high - low < 1.5 {
        &[1.0, 2.0, 5.0]
    } else {
        &[1.0]
    };
    let decade = |exponent| {
        factors
            .iter()
            .map(move |factor| factor * 10_f64.powi(exponent))
    };
    let all = Vec::from_iter((low.floor() as i32..=high.floor() as i32 + 1).flat_map(decade));
    let first = all
        .partition_point(|tick| tick.log10() <= low)
        .saturating_sub(1);
    let last = all
        .partition_point(|tick| tick.log10() <= high)
        .min(all.len() - 1);
    all[first..=last].to_vec()
}

/// Breaks a caption into lines.
fn wrapped(caption: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in caption.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < CAPTION_WIDTH => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Formats a value in the largest unit that it reaches, with at least two significant digits.
fn label(value: f64, units: &[&str]) -> String {
    let unit = ((value.log10() / 3.0) as usize).min(units.len() - 1);
    let value = value / 1e3_f64.powi(unit as i32);
    let scale = 10_f64.powf((1.0 - value.log10().floor()).max(0.0));
    format!("{} {}", (value * scale).round() / scale, units[unit])
}

/// Returns the decimal logarithms of the smallest and the largest value.
fn exponents(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let ranges = values.map(|value| (value.log10(), value.log10()));
    let range = ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    range.unwrap_or_default()
}
