//! Axis scales and tick marks.

/// A mapping from values to coordinates.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    /// The lowest value.
    pub low: f64,
    /// The highest value.
    pub high: f64,
    /// The coordinate of the lowest value.
    pub from: f64,
    /// The coordinate of the highest value.
    pub to: f64,
    pub(super) logarithmic: bool,
}

impl Scale {
    /// Maps a range of values to a range of coordinates.
    pub fn new((low, high): (f64, f64), (from, to): (f64, f64)) -> Self {
        Self {
            low,
            high,
            from,
            to,
            logarithmic: false,
        }
    }

    /// Returns the coordinate of a value, which is clamped to the range.
    pub fn place(self, value: f64) -> f64 {
        let share = if self.logarithmic {
            (value.max(self.low) / self.low).log(self.high / self.low)
        } else {
            (value - self.low) / (self.high - self.low).max(1e-12)
        };
        self.from + share.clamp(0.0, 1.0) * (self.to - self.from)
    }

    /// Returns about `wanted` round values within the range.
    pub fn marks(self, wanted: usize, steps: &[f64]) -> Vec<f64> {
        let rough = (self.high - self.low) / wanted.max(1) as f64;
        let step = steps.iter().copied().find(|step| *step >= rough * 0.9);
        let step = step.unwrap_or_else(|| nice(rough));
        let first = (self.low / step).ceil() as i64;
        let last = (self.high / step + 1e-9).floor() as i64;
        (first..=last).map(|nth| nth as f64 * step).collect()
    }
}

/// Tick intervals for a time axis, in seconds.
pub const TIMES: &[f64] = &[
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0,
    120.0, 300.0, 600.0, 1_800.0, 3_600.0,
];

/// Rounds up to the next of 1, 2, 5, 10 and so on.
pub fn nice(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1e-9).log10().floor());
    let factors = [1.0, 2.0, 5.0, 10.0];
    let fits = factors.into_iter().find(|f| f * power >= value * 0.999_999);
    fits.unwrap_or(10.0) * power
}

/// Formats a tick label.
pub fn label(value: f64) -> String {
    if value.abs() >= 1_000_000.0 {
        return format!("{}M", trimmed(value / 1_000_000.0));
    }
    if value.abs() >= 10_000.0 {
        return format!("{}k", trimmed(value / 1_000.0));
    }
    trimmed(value)
}

fn trimmed(value: f64) -> String {
    let digits = if value.abs() < 0.1 { 3 } else { 2 };
    let text = format!("{value:.digits$}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    match text {
        "-0" => "0".to_owned(),
        text => text.replace('-', "\u{2212}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_round_and_within() {
        let scale = Scale {
            low: -3.0,
            high: 480.0,
            from: 50.0,
            to: 500.0,
            logarithmic: false,
        };
        assert_eq!(
            scale.marks(8, TIMES),
            [0.0, 60.0, 120.0, 180.0, 240.0, 300.0, 360.0, 420.0, 480.0]
        );
        let events = Scale {
            low: 0.0,
            high: 0.012,
            ..scale
        };
        let marks = events.marks(6, TIMES).into_iter().map(label);
        assert_eq!(
            marks.collect::<Vec<_>>(),
            ["0", "0.002", "0.004", "0.006", "0.008", "0.01", "0.012"]
        );
        assert_eq!(scale.place(480.0), 500.0);
        assert_eq!(scale.place(1e9), 500.0);
        assert_eq!([nice(0.3), nice(2.0), nice(21.0)], [0.5, 2.0, 50.0]);
        assert_eq!(
            [label(12_500.0), label(0.5), label(-1.0)],
            ["12.5k", "0.5", "\u{2212}1"]
        );
    }
}
