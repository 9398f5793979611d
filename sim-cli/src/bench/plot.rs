//! The plot of `bench load`: a standalone SVG with two log-log panels.

use super::load::Row;
use crate::page::escaped;

const COLOURS: [&str; 6] = [
    "#0b62a8", "#c2570c", "#00795f", "#8d3f9e", "#7a5a14", "#5d6671",
];
const PANEL_WIDTH: f64 = 340.0;
const PANEL_TOP: f64 = 52.0;
const PANEL_BOTTOM: f64 = 262.0;
const LEGEND_TOP: f64 = 330.0;

struct Panel {
    title: &'static str,
    left: f64,
    value: fn(&Row) -> Option<f64>,
    /// The unit, and the name of a thousand of them.
    units: [&'static str; 2],
}

const PANELS: [Panel; 2] = [
    Panel {
        title: "Time until the last node has an event (p99)",
        left: 70.0,
        value: |row| row.p99_ms,
        units: ["ms", "s"],
    },
    Panel {
        title: "Bytes sent per event and node",
        left: 510.0,
        value: |row| Some(row.bytes_per_event_and_node),
        units: ["B", "kB"],
    },
];

pub(super) fn svg(rows: &[Row], caption: &str) -> String {
    let series: Vec<&[Row]> = rows
        .chunk_by(|a, b| (a.nodes, &a.variant) == (b.nodes, &b.variant))
        .collect();
    let height = LEGEND_TOP + 20.0 * series.len().div_ceil(2) as f64 + 18.0;
    // An opaque background keeps the plot readable on dark pages.
    let mut out = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 880 {height}' width='880' \
         height='{height}' role='img' font-family='system-ui, sans-serif' font-size='12' fill='#5d6671'>\n\
         <title>Event latency and traffic against the event rate</title>\n\
         <rect width='880' height='{height}' rx='8' fill='#fff'/>\n"
    );
    for panel in &PANELS {
        out += &panel.draw(rows, &series);
    }
    for (nth, (rows, colour)) in series.iter().zip(COLOURS.iter().cycle()).enumerate() {
        let (x, y) = (
            20.0 + 220.0 * (nth % 2) as f64,
            LEGEND_TOP + 20.0 * (nth / 2) as f64,
        );
        let label = format!("\u{25cf} {}, {} nodes", rows[0].variant, rows[0].nodes);
        out += &text(
            x,
            y,
            &format!("fill='{colour}' font-size='13' font-weight='600'"),
            &label,
        );
    }
    let mut caption = caption.to_owned();
    if rows.iter().any(|row| row.lost > 0) {
        caption += " Hollow points: some events were lost, and the time covers the rest.";
    }
    out + &text(20.0, height - 16.0, "", &caption) + "</svg>\n"
}

impl Panel {
    fn draw(&self, rows: &[Row], series: &[&[Row]]) -> String {
        const CENTRED: &str = "text-anchor='middle'";
        let left = self.left;
        let value = |row: &Row| (self.value)(row).filter(|value| *value > 0.0);
        let (first, last) = exponents(rows.iter().map(|row| row.rate.into()));
        let (low, high) = exponents(rows.iter().filter_map(value));
        let (low, high) = (low.floor(), high.floor() + 1.0);
        let x = |rate: u32| {
            left + PANEL_WIDTH * (f64::from(rate).log10() - first + 0.2) / (last - first + 0.4)
        };
        let y = |value: f64| {
            PANEL_BOTTOM - (PANEL_BOTTOM - PANEL_TOP) * (value.log10() - low) / (high - low)
        };

        let mut out = text(
            left - 50.0,
            26.0,
            "font-size='15' font-weight='600' fill='#1d2126'",
            self.title,
        );
        for tick in (low as i32..=high as i32).map(|exponent| 10_f64.powi(exponent)) {
            out += &format!(
                "<path d='M{left} {:.1}h{PANEL_WIDTH}' stroke='#dfe3e8'/>\n",
                y(tick)
            );
            out += &text(
                left - 8.0,
                y(tick) + 4.0,
                "text-anchor='end'",
                &self.label(tick),
            );
        }
        for row in series.first().copied().unwrap_or_default() {
            out += &text(
                x(row.rate),
                PANEL_BOTTOM + 18.0,
                CENTRED,
                &row.rate.to_string(),
            );
        }
        out += &text(
            left + PANEL_WIDTH / 2.0,
            PANEL_BOTTOM + 38.0,
            CENTRED,
            "events per second",
        );
        for (line, colour) in series.iter().zip(COLOURS.iter().cycle()) {
            let mut points: Vec<_> = line
                .iter()
                .filter_map(|row| Some((row, value(row)?)))
                .collect();
            points.sort_by_key(|(row, _)| row.rate);
            let line: Vec<_> = points
                .iter()
                .map(|(row, value)| format!("{:.1},{:.1}", x(row.rate), y(*value)))
                .collect();
            let stroke = format!("stroke='{colour}' stroke-width='2'");
            out += &format!(
                "<polyline points='{}' fill='none' {stroke}/>\n",
                line.join(" ")
            );
            for (row, value) in points {
                // The label goes below the point if another point is just above it.
                let others = rows.iter().filter(|other| other.rate == row.rate);
                let crowded = others
                    .filter_map(self.value)
                    .any(|other| other > value && y(value) - y(other) < 26.0);
                let offset = if crowded { 18.0 } else { -10.0 };
                let (x, y) = (x(row.rate), y(value));
                let fill = if row.lost > 0 { "#fff" } else { colour };
                out +=
                    &format!("<circle cx='{x:.1}' cy='{y:.1}' r='3.5' fill='{fill}' {stroke}/>\n");
                let style = format!(
                    "{CENTRED} fill='{colour}' stroke='#fff' stroke-width='3' paint-order='stroke'"
                );
                out += &text(x, y + offset, &style, &self.label(value));
            }
        }
        out
    }

    fn label(&self, value: f64) -> String {
        let (value, unit) = if value < 1e3 {
            (value, self.units[0])
        } else {
            (value / 1e3, self.units[1])
        };
        // At least two significant digits.
        let scale = 10_f64.powf((1.0 - value.log10().floor()).max(0.0));
        format!("{} {unit}", (value * scale).round() / scale)
    }
}

/// Returns the decimal logarithms of the smallest and the largest value.
fn exponents(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let ranges = values.map(|value| (value.log10(), value.log10()));
    ranges
        .reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
        .unwrap_or_default()
}

fn text(x: f64, y: f64, attributes: &str, content: &str) -> String {
    format!(
        "<text x='{x:.1}' y='{y:.1}' {attributes}>{}</text>\n",
        escaped(content)
    )
}
