//! SVG elements that all figures of a page share.

use super::escaped;
use super::scale::{Scale, TIMES, label};

/// Renders text. `anchor` is `start`, `middle` or `end`.
pub(crate) fn text(class: &str, x: f64, y: f64, anchor: &str, content: &str) -> String {
    let place = format!("x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\"");
    format!(
        "<text class=\"{class}\" {place}>{}</text>\n",
        escaped(content)
    )
}

pub(crate) fn line(class: &str, (x1, x2): (f64, f64), (y1, y2): (f64, f64)) -> String {
    let ends = format!("x1=\"{x1:.1}\" x2=\"{x2:.1}\" y1=\"{y1:.1}\" y2=\"{y2:.1}\"");
    format!("<line class=\"{class}\" {ends}/>\n")
}

/// Renders a rectangle. `radius` rounds its corners.
pub(crate) fn rect(class: &str, (x, y): (f64, f64), size: (f64, f64), radius: u8) -> String {
    let size = format!("width=\"{:.1}\" height=\"{:.1}\"", size.0, size.1);
    format!("<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" {size} rx=\"{radius}\"/>\n")
}

/// Renders the labels of a time axis at height `y`, and its name below them.
pub(crate) fn time_axis(x: Scale, y: f64, name: &str) -> String {
    let tick = |value| text("tick", x.place(value), y, "middle", &label(value));
    let ticks: String = x.marks(12, TIMES).into_iter().map(tick).collect();
    ticks + &text("name", (x.from + x.to) / 2.0, y + 18.0, "middle", name)
}
