//! The statistics of a sweep, and the file that keeps them as a baseline.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Subject;
use crate::BadInput;
use crate::distribution::{Distribution, Numbers, Sample};
use crate::source::read_results;

/// The quantiles that a baseline keeps of each statistic.
const QUANTILES: [f64; 2] = [0.5, 0.9];

/// The version of the file. The first had no such field, and only the quantiles of each statistic.
/// The second had no histograms, and no percentiles of latencies.
const FORMAT: u64 = 3;

/// Statistics with at most one value per seed, by name. Lower is better.
#[derive(Debug, Default)]
pub(crate) struct Measurements(pub(super) BTreeMap<String, Series>);

#[derive(Debug, Default)]
pub(super) struct Series {
    pub(super) values: Distribution,
    /// The seeds without a value, such as those that never converged.
    pub(super) missing: u64,
    /// Whether it only repeats another statistic, so that a baseline need not have it.
    pub(super) is_redundant: bool,
}

impl Measurements {
    pub(crate) fn of(numbers: &Numbers) -> Self {
        let resolved = Vec::from_iter(numbers.per_seed(false).map(|(name, _)| name));
        let series = numbers.per_seed(true).map(|(name, values)| {
            let missing = numbers.seeds.saturating_sub(values.len());
            let is_redundant = !resolved.contains(&name);
            (
                name.to_owned(),
                Series {
                    values,
                    missing,
                    is_redundant,
                },
            )
        });
        Self(series.collect())
    }

    /// Adds one seed's value. The name of a time ends with `[s]`.
    pub(crate) fn add(&mut self, name: String, value: Option<f64>) {
        let series = self.0.entry(name).or_default();
        series.values.add(true, value.as_slice());
        series.missing += u64::from(value.is_none());
    }

    /// Returns the largest number of seeds of a statistic.
    pub(super) fn seeds(&self) -> u64 {
        let seeds = self.0.values().map(|it| it.values.len() + it.missing);
        seeds.max().unwrap_or(0)
    }
}

/// The summary of a sweep, with which later ones are compared.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Baseline {
    format: u64,
    /// The version that wrote it. Those before 0.1.6 did not say.
    #[serde(default)]
    pub(super) version: Option<String>,
    pub(super) scenario: Option<Subject>,
    pub(super) statistics: BTreeMap<String, Entry>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The seeds with a value.
    pub(super) seeds: u64,
    #[serde(default)]
    pub(super) missing: u64,
    pub(super) quantiles: [f64; 2],
    /// Absent in the first format, like `deviation`.
    pub(super) mean: Option<f64>,
    /// The standard deviation between seeds.
    pub(super) deviation: Option<f64>,
    /// The seeds with each value, which is in thousandths and rounded up.
    #[serde(default)]
    histogram: BTreeMap<u64, u64>,
}

impl Entry {
    pub(super) fn sample(&self) -> Option<Sample> {
        Some(Sample {
            count: self.seeds,
            mean: self.mean?,
            deviation: self.deviation?,
        })
    }

    /// Returns values, each with the most seeds that can have exceeded it.
    pub(super) fn thresholds(&self) -> Vec<(f64, u64)> {
        if self.mean == Some(0.0) {
            return vec![(0.0, 0)];
        }
        if self.histogram.is_empty() {
            let above = QUANTILES.map(|share| (self.seeds as f64 * (1.0 - share)).round() as u64);
            return self.quantiles.into_iter().zip(above).collect();
        }
        let mut above = self.seeds;
        let thresholds = self.histogram.iter().map(|(thousandths, count)| {
            above = above.saturating_sub(*count);
            (*thousandths as f64 / 1_000.0, above)
        });
        thresholds.collect()
    }
}

impl Baseline {
    /// Returns `true` if a sweep has repeated the very runs of the baseline. Other runs do not have the
    /// same mean and spread in every statistic by chance.
    pub(super) fn is_repeated_by(&self, now: &Measurements) -> bool {
        // JSON does not keep the last digit.
        let is_equal = |one: f64, other: f64| (one - other).abs() <= 1e-12 * one.abs();
        let is_same = |(name, before): (&String, &Entry)| {
            let now = now.0.get(name).filter(|now| now.missing == before.missing);
            let both = before.sample().zip(now.and_then(|now| now.values.sample()));
            both.is_some_and(|(before, now)| {
                before.count == now.count
                    && is_equal(before.mean, now.mean)
                    && is_equal(before.deviation, now.deviation)
            })
        };
        self.statistics.iter().all(is_same)
    }

    pub(super) fn of(scenario: Option<&Subject>, measurements: &Measurements) -> Self {
        let entry = |Series {
                         values, missing, ..
                     }: &Series| {
            let sample = values.sample()?;
            Some(Entry {
                seeds: sample.count,
                missing: *missing,
                quantiles: QUANTILES.map(|it| values.quantile(it).unwrap_or_default()),
                mean: Some(sample.mean),
                deviation: Some(sample.deviation),
                histogram: values.coarse(),
            })
        };
        let all = measurements
            .0
            .iter()
            .filter(|(_, series)| !series.is_redundant);
        let entries = all.filter_map(|(name, series)| Some((name.clone(), entry(series)?)));
        Self {
            format: FORMAT,
            version: Some(serf_core::BUILD.to_owned()),
            scenario: scenario.cloned(),
            statistics: entries.collect(),
        }
    }

    pub(super) fn load(path: &str) -> Result<Self, BadInput> {
        #[derive(Deserialize)]
        struct Version {
            format: Option<u64>,
        }
        let text = read_results(path)?;
        let wrong = |what: String| {
            BadInput(format!(
                "{path} {what}, expected a file that `--save-baseline` wrote"
            ))
        };
        let unreadable = |error: serde_json::Error| {
            wrong(format!("is not a baseline (see line {})", error.line()))
        };
        let Version { format } = serde_json::from_str(&text).map_err(unreadable)?;
        let baseline = match format {
            None => Self::of_first_format(serde_json::from_str(&text).map_err(unreadable)?),
            Some(..=FORMAT) => serde_json::from_str(&text).map_err(unreadable)?,
            Some(format) => {
                return Err(BadInput(format!(
                    "{path} has format {format}, expected {FORMAT} at most: a newer serf-sim wrote it"
                )));
            }
        };
        let entries = &baseline.statistics;
        match !entries.is_empty() && entries.values().all(|it| it.seeds > 0) {
            true => Ok(baseline),
            false => Err(wrong("has no measurements".to_owned())),
        }
    }

    fn of_first_format(mut statistics: BTreeMap<String, Entry>) -> Self {
        // Every seed has a value for its traffic.
        let seeds = statistics.values().map(|it| it.seeds).max().unwrap_or(0);
        for entry in statistics.values_mut() {
            entry.missing = seeds - entry.seeds;
        }
        Self {
            format: 1,
            version: None,
            scenario: None,
            statistics,
        }
    }
}
