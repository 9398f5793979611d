//! The axes of a chart, and their labels.

use super::scale::{Scale, label};

/// An axis and its labels.
#[derive(Debug, Clone, Copy, Default)]
pub struct Axis<'a> {
    /// What it measures.
    pub label: &'a str,
    /// The suffix of each value, such as ` s`.
    pub unit: &'a str,
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
    /// The preferred intervals between ticks, in ascending order.
    pub steps: &'static [f64],
    /// The labels at 0, 1, 2 and so on, for a categorical axis.
    pub names: &'a [String],
    /// Ticks with their labels, instead of round values.
    pub ticks: &'a [(f64, String)],
    /// Whether equal ratios take equal space. Such an axis needs `ticks`, and a positive `low`.
    pub logarithmic: bool,
}

impl Axis<'_> {
    pub(super) fn scale(&self, coordinates: (f64, f64)) -> Scale {
        Scale {
            logarithmic: self.logarithmic,
            ..Scale::new((self.low, self.high), coordinates)
        }
    }

    /// Returns the ticks, about `wanted` of them unless they are given.
    pub(super) fn ticks(&self, scale: Scale, wanted: usize) -> Vec<(f64, String)> {
        if !self.ticks.is_empty() {
            return self.ticks.to_vec();
        }
        if !self.names.is_empty() {
            return (0_u32..)
                .map(f64::from)
                .zip(self.names.iter().cloned())
                .collect();
        }
        let marks = scale.marks(wanted, self.steps).into_iter();
        marks.map(|value| (value, label(value))).collect()
    }
}
