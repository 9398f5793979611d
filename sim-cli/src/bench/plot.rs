//! A standalone SVG with log-log panels, two to a row.

use crate::page::escaped;

const COLOURS: [&str; 8] = [
    "#0b62a8", "#c2570c", "#00795f", "#8d3f9e", "#7a5a14", "#5d6671", "#d0275a", "#1a9fc4",
];
const LEFT: f64 = 70.0;
const RIGHT: f64 = 410.0;
const TOP: f64 = 52.0;
const BOTTOM: f64 = 262.0;
const ROW_HEIGHT: usize = 310;

/// With more series than this, values are only shown on hover.
const MAX_LABELLED: usize = 4;

pub(super) struct Plot<'a> {
    pub(super) title: &'a str,
    pub(super) x_label: &'a str,
    /// Each panel's title and units. A unit is a thousand of the one before.
    pub(super) panels: &'a [(&'a str, &'a [&'a str])],
    pub(super) points: Vec<Point>,
    pub(super) caption: &'a str,
    /// What a hollow point means.
    pub(super) hollow: &'a str,
}

pub(super) struct Point {
    pub(super) series: String,
    pub(super) x: f64,
    /// By panel.
    pub(super) values: Vec<Option<f64>>,
    pub(super) hollow: bool,
}

impl Plot<'_> {
    pub(super) fn svg(&self) -> String {
        let mut series: Vec<&str> = Vec::new();
        for point in &self.points {
            series.extend(Some(&*point.series).filter(|it| !series.contains(it)));
        }
        let legend = ROW_HEIGHT * self.panels.len().div_ceil(2) + 20;
        let width = 40 + 8 * series.iter().map(|it| it.len()).max().unwrap_or(0);
        let columns = (840 / width).max(1);
        let height = legend + 20 * series.len().div_ceil(columns) + 18;
        // An opaque background keeps the plot readable on dark pages.
        let mut out = format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 880 {height}' width='880' \
             height='{height}' role='img' font-family='system-ui, sans-serif' font-size='12' fill='#5d6671'>\n\
             <title>{}</title>\n<rect width='880' height='{height}' rx='8' fill='#fff'/>\n",
            self.title
        );
        for nth in 0..self.panels.len() {
            let x = nth % 2 * 440;
            let y = nth / 2 * ROW_HEIGHT;
            let panel = self.panel(nth, &series);
            out += &format!("<g transform='translate({x} {y})'>\n{panel}</g>\n");
        }
        for (nth, (name, colour)) in series.iter().zip(COLOURS.iter().cycle()).enumerate() {
            let (x, y) = (20 + nth % columns * width, legend + nth / columns * 20);
            let style = format!("fill='{colour}' font-size='13' font-weight='600'");
            out += &text(x as f64, y as f64, &style, &format!("\u{25cf} {name}"));
        }
        let mut caption = self.caption.to_owned();
        if self.points.iter().any(|it| it.hollow) {
            caption += &format!(" Hollow points: {}.", self.hollow);
        }
        out + &text(20.0, height as f64 - 16.0, "", &caption) + "</svg>\n"
    }

    fn panel(&self, nth: usize, series: &[&str]) -> String {
        const CENTRED: &str = "text-anchor='middle'";
        let (title, units) = self.panels[nth];
        let points = self
            .points
            .iter()
            .filter_map(|it| Some((it, it.values[nth]?)));
        let mut points: Vec<_> = points.filter(|it| it.1 > 0.0).collect();
        points.sort_by(|a, b| a.0.x.total_cmp(&b.0.x));
        let (first, last) = exponents(self.points.iter().map(|it| it.x));
        let (low, high) = exponents(points.iter().map(|it| it.1));
        let (low, high) = (low.floor(), high.floor() + 1.0);
        let x = |x: f64| LEFT + (RIGHT - LEFT) * (x.log10() - first + 0.2) / (last - first + 0.4);
        let y = |value: f64| BOTTOM - (BOTTOM - TOP) * (value.log10() - low) / (high - low);

        let heading = "font-size='15' font-weight='600' fill='#1d2126'";
        let mut out = text(20.0, 26.0, heading, title);
        for tick in (low as i32..=high as i32).map(|exponent| 10_f64.powi(exponent)) {
            let y = y(tick);
            out += &format!("<path d='M{LEFT} {y:.1}H{RIGHT}' stroke='#dfe3e8'/>\n");
            out += &text(
                LEFT - 8.0,
                y + 4.0,
                "text-anchor='end'",
                &label(tick, units),
            );
        }
        for point in self.points.iter().filter(|it| it.series == series[0]) {
            out += &text(x(point.x), BOTTOM + 18.0, CENTRED, &point.x.to_string());
        }
        out += &text((LEFT + RIGHT) / 2.0, BOTTOM + 38.0, CENTRED, self.x_label);
        for (name, colour) in series.iter().zip(COLOURS.iter().cycle()) {
            let own = points.iter().filter(|it| it.0.series == *name);
            let line = own
                .clone()
                .map(|it| format!("{:.1},{:.1} ", x(it.0.x), y(it.1)));
            let line = String::from_iter(line);
            let stroke = format!("stroke='{colour}' stroke-width='2'");
            out += &format!("<polyline points='{line}' fill='none' {stroke}/>\n");
            let halo = "stroke='#fff' stroke-width='3' paint-order='stroke'";
            for &(point, value) in own {
                // The label goes below the point if another point is just above it.
                let mut above = points.iter().filter(|it| it.0.x == point.x && it.1 > value);
                let offset = if above.any(|it| y(value) - y(it.1) < 26.0) {
                    18.0
                } else {
                    -10.0
                };
                let x = x(point.x);
                let y = y(value);
                let label = label(value, units);
                let fill = if point.hollow { "#fff" } else { colour };
                let name = escaped(name);
                out += &format!(
                    "<circle cx='{x:.1}' cy='{y:.1}' r='3.5' fill='{fill}' {stroke}>\
                     <title>{name}: {label}</title></circle>\n"
                );
                if series.len() <= MAX_LABELLED {
                    out += &text(
                        x,
                        y + offset,
                        &format!("{CENTRED} fill='{colour}' {halo}"),
                        &label,
                    );
                }
            }
        }
        out
    }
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

fn text(x: f64, y: f64, attributes: &str, content: &str) -> String {
    let content = escaped(content);
    format!("<text x='{x:.1}' y='{y:.1}' {attributes}>{content}</text>\n")
}
