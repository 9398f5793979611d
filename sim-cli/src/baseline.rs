//! Compares the distributions of a sweep with those of an earlier one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::BadInput;
use crate::distribution::Numbers;
use crate::source::read;
use crate::table::{heading, number};

/// The quantiles that a baseline keeps of each statistic.
const QUANTILES: [f64; 2] = [0.5, 0.9];

/// How much higher than a quantile a value must be to count as above it.
const TOLERANCE: f64 = 1.2;

/// Standard deviations by which the share of such values may exceed its expectation.
const SIGMAS: f64 = 4.0;

/// The median and 90th percentile of each statistic that has one value per seed. Lower is better.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Baseline(BTreeMap<String, Entry>);

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Entry {
    seeds: u64,
    quantiles: [f64; 2],
}

impl Baseline {
    pub(crate) fn of(numbers: &Numbers) -> Self {
        let entries = numbers.per_seed().map(|(name, values)| {
            let quantiles = QUANTILES.map(|it| values.quantile(it).unwrap_or_default());
            let seeds = values.len();
            (name.to_owned(), Entry { seeds, quantiles })
        });
        Self(entries.collect())
    }

    pub(crate) fn load(path: &str) -> Result<Self, BadInput> {
        serde_json::from_str(&read(path)?).map_err(|error| {
            BadInput(format!(
                "{path} is not a file of `explore --save-baseline`: {error}"
            ))
        })
    }

    /// Describes each statistic that is worse than chance explains.
    ///
    /// The test counts seeds above a quantile, so one extreme seed cannot fail it, and it allows for
    /// the sizes of both samples.
    pub(crate) fn regressions(&self, numbers: &Numbers) -> Vec<String> {
        let mut found = Vec::new();
        for (name, values) in numbers.per_seed() {
            let Some(entry) = self.0.get(name) else {
                continue;
            };
            for (share, value) in QUANTILES.into_iter().zip(entry.quantiles) {
                let (seeds, above) = (values.len(), values.count_above(value * TOLERANCE));
                let (n, m) = (seeds as f64, entry.seeds as f64);
                let deviation = (share * (1.0 - share) * n * (1.0 + n / m)).sqrt();
                // The extra two make up for the skew of small samples.
                if above as f64 > n * (1.0 - share) + SIGMAS * deviation + 2.0 {
                    found.push(format!(
                        "{}: {above} of {seeds} seeds are well above {}, which {:.0} % of the \
                         baseline's did not exceed",
                        heading(name),
                        number(value),
                        share * 100.0
                    ));
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use serf_sim::scenario::Report;

    use super::*;

    fn sweep(rates: impl Iterator<Item = u32>) -> Numbers {
        let report = |rate: u32| Report {
            bytes_per_node_per_second: rate.into(),
            ..Report::default()
        };
        Numbers::all(&rates.map(report).collect::<Vec<_>>())
    }

    #[test]
    fn a_shift_is_a_regression_but_an_outlier_or_an_improvement_is_not() {
        let baseline = Baseline::of(&sweep(100..300));
        assert!(baseline.regressions(&sweep(50..250)).is_empty());
        assert!(
            baseline
                .regressions(&sweep((100..300).chain([1_000_000])))
                .is_empty()
        );
        let found = baseline.regressions(&sweep((100..300).map(|it| 2 * it)));
        assert!(
            found[0].starts_with("bytes per node and second"),
            "{found:?}"
        );
    }
}
