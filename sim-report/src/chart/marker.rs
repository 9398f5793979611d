//! Single measurements in a chart, with their error bars and labels.

use super::scale::Scale;
use super::svg::{line, text};
use crate::html::escaped;

/// The room that a label takes, in SVG units.
const LABEL_WIDTH: f64 = 40.0;
const LABEL_HEIGHT: f64 = 13.0;

/// A measurement.
#[derive(Debug, Clone, Default)]
pub struct Marker {
    /// Its place on the horizontal axis.
    pub x: f64,
    /// Its value, unless only bounds are known.
    pub value: Option<f64>,
    /// The ends of its error bar.
    pub bounds: Option<(f64, f64)>,
    /// Whether the point is drawn as a ring.
    pub hollow: bool,
    /// The CSS class that gives its colour.
    pub class: &'static str,
    /// The text above it.
    pub label: String,
    /// The text that appears under the pointer.
    pub tooltip: String,
}

/// Renders the markers. A label that would cover another moves up.
pub(super) fn all(markers: &[Marker], x: Scale, y: Scale) -> String {
    let mut out = String::new();
    let mut labels: Vec<(f64, f64)> = Vec::new();
    for marker in markers {
        let class = marker.class;
        let centre = x.place(marker.x);
        let mut top = y.from;
        if let Some((low, high)) = marker.bounds {
            top = y.place(high);
            let class = format!("bounds {class}");
            out += &line(&class, (centre, centre), (y.place(low), top));
            out += &line(&class, (centre - 5.0, centre + 5.0), (top, top));
        }
        if let Some(value) = marker.value {
            top = top.min(y.place(value));
            out += &format!(
                "<circle class=\"point {class}{}\" cx=\"{centre:.1}\" cy=\"{:.1}\" r=\"3.5\">\
                 <title>{}</title></circle>\n",
                if marker.hollow { " hollow" } else { "" },
                y.place(value),
                escaped(&marker.tooltip)
            );
        }
        if marker.label.is_empty() {
            continue;
        }
        top -= 9.0;
        let is_taken = |top: f64| {
            labels.iter().any(|other| {
                (other.0 - centre).abs() < LABEL_WIDTH && (other.1 - top).abs() < LABEL_HEIGHT
            })
        };
        while is_taken(top) {
            top -= 1.0;
        }
        labels.push((centre, top));
        out += &text(
            &format!("value {class}"),
            centre,
            top,
            "middle",
            &marker.label,
        );
    }
    out
}
