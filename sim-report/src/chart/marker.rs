//! Single measurements in a chart, with their error bars and labels.

use super::scale::Scale;
use super::svg::{line, text};
use crate::html::escaped;

/// The room that a label takes, in SVG units.
const LABEL_WIDTH: f64 = 40.0;
const LABEL_HEIGHT: f64 = 13.0;

/// A label that is farther from its point would seem to belong to another, so it is left to the tooltip.
const MAX_GAP: u8 = 32;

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

/// Renders the markers. A label takes the nearest free place above or below its point.
pub(super) fn all(markers: &[Marker], x: Scale, y: Scale) -> String {
    let mut out = String::new();
    // A point takes the room of a label that is centred on it.
    let point = |marker: &Marker| Some((x.place(marker.x), y.place(marker.value?) + 4.5));
    let mut taken = Vec::from_iter(markers.iter().filter_map(point));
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
        let is_free = |place: &f64| {
            let covers = |other: &(f64, f64)| {
                (other.0 - centre).abs() < LABEL_WIDTH && (other.1 - place).abs() < LABEL_HEIGHT
            };
            *place < y.from && !taken.iter().any(covers)
        };
        let (above, below) = (top - 9.0, top + 18.0);
        let mut places = (0..MAX_GAP).map(f64::from).flat_map(|gap| {
            // An error bar may reach down from the point.
            let below = marker.bounds.is_none().then_some(below + gap);
            [above - gap].into_iter().chain(below)
        });
        let Some(top) = places.find(is_free) else {
            continue;
        };
        taken.push((centre, top));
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
