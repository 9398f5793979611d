//! Distributions of statistics over many seeds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serf_sim::scenario::{Report, TAIL};

/// A mergeable histogram with a resolution of 0.001.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Distribution {
    /// The number of seeds in which the statistic occurred.
    pub(crate) seeds: u64,
    /// The count of each value, keyed by thousandths.
    sizes: BTreeMap<u64, u64>,
}

impl Distribution {
    /// Adds the samples of one seed.
    fn add(&mut self, happened: bool, numbers: &[f64]) {
        self.seeds += u64::from(happened);
        for number in numbers {
            let thousandths = (number * 1_000.0).round() as u64;
            *self.sizes.entry(thousandths).or_default() += 1;
        }
    }

    fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        for (size, count) in other.sizes {
            *self.sizes.entry(size).or_default() += count;
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.sizes.values().sum()
    }

    /// Returns the smallest value that at least `share` of the samples do not exceed.
    pub(crate) fn quantile(&self, share: f64) -> Option<f64> {
        let place = ((self.len() as f64 * share).ceil() as u64).max(1);
        let mut passed = 0;
        let mut sizes = self.sizes.iter();
        let found = sizes.find(|(_, count)| {
            passed += **count;
            passed >= place
        });
        found.map(|(size, _)| *size as f64 / 1_000.0)
    }

    /// Returns the percentiles listed in [`TAIL`].
    pub(crate) fn tail(&self) -> Vec<Option<f64>> {
        TAIL.iter()
            .map(|(_, share)| self.quantile(*share))
            .collect()
    }

    pub(crate) fn count_above(&self, limit: f64) -> u64 {
        let first = (limit * 1_000.0).round() as u64 + 1;
        self.sizes.range(first..).map(|(_, count)| count).sum()
    }
}

/// The statistics of many runs, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    /// The number of seeds.
    pub(crate) seeds: u64,
    of: BTreeMap<String, Distribution>,
    /// The count of each fault per seed, omitting seeds without that fault.
    faults: BTreeMap<String, Distribution>,
}

impl Numbers {
    /// Aggregates many reports.
    pub(crate) fn all(reports: &[Report]) -> Self {
        let mut numbers = Self::default();
        reports.iter().for_each(|report| numbers.add(report));
        numbers
    }

    pub(crate) fn add(&mut self, report: &Report) {
        self.seeds += 1;
        for (name, number) in report.totals() {
            let of = self.of.entry(name.to_owned()).or_default();
            // A duration of zero still counts as an occurrence.
            of.add(number > 0.0 || name.ends_with("[s]"), &[number]);
        }
        for (name, times) in report.times().into_iter().filter(|it| !it.1.is_empty()) {
            let of = self.of.entry(format!("{name} [s]")).or_default();
            of.add(true, times);
        }
        for (name, count) in &report.faults {
            let of = self.faults.entry(name.clone()).or_default();
            of.add(*count > 0, &[*count as f64]);
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        for (name, more) in other.of {
            self.of.entry(name).or_default().merge(more);
        }
        for (name, more) in other.faults {
            self.faults.entry(name).or_default().merge(more);
        }
    }

    /// Returns the names of all faults that occurred.
    pub(crate) fn fault_names(&self) -> impl Iterator<Item = &String> {
        self.faults.keys()
    }

    /// Returns the mean count of each fault per seed.
    pub(crate) fn fault_means(&self) -> BTreeMap<String, f64> {
        let mean = |(name, of): (&String, &Distribution)| {
            let sizes = of.sizes.iter();
            let sum: u64 = sizes.map(|(size, count)| size * count).sum();
            (
                name.clone(),
                sum as f64 / 1_000.0 / self.seeds.max(1) as f64,
            )
        };
        self.faults.iter().map(mean).collect()
    }

    /// Returns all statistics by name, followed by the given faults. Seeds without a fault count as
    /// zero.
    pub(crate) fn named<'a>(
        &'a self,
        faults: impl Iterator<Item = &'a String>,
    ) -> Vec<(&'a str, Distribution)> {
        let of = self.of.iter().map(|(name, it)| (name.as_str(), it.clone()));
        let faults = faults.map(|name| {
            let mut all = self.faults.get(name).cloned().unwrap_or_default();
            let without = self.seeds - all.len().min(self.seeds);
            if without > 0 {
                *all.sizes.entry(0).or_default() += without;
            }
            (name.as_str(), all)
        });
        of.chain(faults).collect()
    }

    /// Returns the statistics that have one value per seed, unlike the pooled latencies.
    pub(crate) fn per_seed(&self) -> impl Iterator<Item = (&str, &Distribution)> {
        let pooled = Report::default().times().map(|(name, _)| name);
        let all = self.of.iter().map(|(name, it)| (name.as_str(), it));
        all.filter(move |(name, _)| !pooled.contains(&name.trim_end_matches(" [s]")))
    }
}

/// Formats the share of seeds as a percentage.
pub(crate) fn share(seeds: u64, of: u64) -> String {
    let percent = seeds as f64 / of.max(1) as f64 * 100.0;
    match seeds {
        0 => "never".to_owned(),
        _ if seeds == of => "100 %".to_owned(),
        // Never round to 0 % or 100 %.
        _ => format!("{:.1} %", percent.clamp(0.1, 99.9)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_do_not_depend_on_the_order_of_seeds() {
        let part = |seeds: std::ops::Range<u32>| {
            let mut part = Distribution::default();
            seeds.for_each(|seed| part.add(seed > 900, &[f64::from(seed) / 100.0]));
            part
        };
        let mut all = part(500..1_000);
        all.merge(part(0..500));
        assert_eq!(all, part(0..1_000));
        let tail = [4.99, 8.99, 9.89, 9.98, 9.99].map(Some);
        assert_eq!(all.tail(), tail);
        assert_eq!(all.seeds, 99);
        assert_eq!(Distribution::default().quantile(0.5), None);
    }

    #[test]
    fn a_seed_without_a_fault_counts_as_zero() {
        let report = |crashes: u64| Report {
            faults: BTreeMap::from([("crashes".to_owned(), crashes)]),
            ..Report::default()
        };
        let calm = Report {
            converged_after: Some(0.0),
            ..Report::default()
        };
        let numbers = Numbers::all(&[report(4), calm.clone(), calm]);
        let named = numbers.named(numbers.fault_names());
        let converged = named.iter().find(|it| it.0 == "converged after [s]");
        assert_eq!(converged.map(|it| it.1.seeds), Some(2));
        let (name, crashes) = named.last().expect("there is one");
        assert_eq!((*name, crashes.seeds), ("crashes", 1));
        assert_eq!(
            (crashes.quantile(0.5), crashes.quantile(1.0)),
            (Some(0.0), Some(4.0))
        );
    }

    #[test]
    fn shares_are_not_rounded_to_never_or_always() {
        let shares = [(0, 10), (1, 100_000), (99_999, 100_000), (10, 10), (1, 8)];
        let shares = shares.map(|(seeds, of)| share(seeds, of));
        assert_eq!(shares, ["never", "0.1 %", "99.9 %", "100 %", "12.5 %"]);
    }
}
