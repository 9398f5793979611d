//! SVG elements that all figures of a page share.

use super::scale::{Scale, TIMES, label};
use crate::html::escaped;

/// Renders text. `anchor` is `start`, `middle` or `end`.
pub fn text(class: &str, x: f64, y: f64, anchor: &str, content: &str) -> String {
    let place = format!("x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\"");
    format!(
        "<text class=\"{class}\" {place}>{}</text>\n",
        escaped(content)
    )
}

/// Renders a straight line.
pub fn line(class: &str, (x1, x2): (f64, f64), (y1, y2): (f64, f64)) -> String {
    let ends = format!("x1=\"{x1:.1}\" x2=\"{x2:.1}\" y1=\"{y1:.1}\" y2=\"{y2:.1}\"");
    format!("<line class=\"{class}\" {ends}/>\n")
}

/// Renders a rectangle. `radius` rounds its corners.
pub fn rect(class: &str, (x, y): (f64, f64), size: (f64, f64), radius: u8) -> String {
    let size = format!("width=\"{:.1}\" height=\"{:.1}\"", size.0, size.1);
    format!("<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" {size} rx=\"{radius}\"/>\n")
}

/// Renders the labels of a time axis at height `y`, and its name below them.
pub fn time_axis(x: Scale, y: f64, name: &str) -> String {
    let tick = |value| text("tick", x.place(value), y, "middle", &label(value));
    let ticks: String = x.marks(12, TIMES).into_iter().map(tick).collect();
    ticks + &text("name", (x.from + x.to) / 2.0, y + 18.0, "middle", name)
}

/// Marks the moment of a failure, if there is one, between two heights.
pub fn failure(at: Option<f64>, x: Scale, (top, bottom): (f64, f64)) -> String {
    at.map_or_else(String::new, |at| {
        let at = x.place(at);
        line("moment", (at, at), (top, bottom))
            + &text("value failed", at, top - 4.0, "middle", "failure")
    })
}
