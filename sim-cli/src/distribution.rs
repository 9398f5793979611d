//! Distributions of statistics over many seeds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serf_sim::scenario::{Report, TAIL};
use serf_sim_report::table::{rank, resolves};
use serf_sim_report::withheld::Withheld;

/// A count that a report has only if it is not zero.
const REFUSED: &str = "events refused";

/// A mergeable histogram. Whole numbers are exact. Others have three decimals and at most five digits,
/// so that its size does not grow with the number of samples.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Distribution {
    /// The number of seeds in which the statistic occurred.
    pub(crate) seeds: u64,
    /// The count of each value, keyed by thousandths.
    sizes: BTreeMap<u64, u64>,
    /// Absent in the results of earlier versions.
    #[serde(default)]
    sums: Sums,
}

/// The sums of values in millionths, which are too coarse in the histogram to compare short times.
/// They are integers, so that they do not depend on the order of the seeds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sums {
    count: u64,
    values: u128,
    squares: u128,
}

impl Sums {
    fn add(&mut self, value: f64, count: u64) {
        let millionths = (value * 1e6).round() as u128;
        let values = millionths.saturating_mul(count.into());
        self.merge(Self {
            count,
            values,
            squares: values.saturating_mul(millionths),
        });
    }

    fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.values = self.values.saturating_add(other.values);
        self.squares = self.squares.saturating_add(other.squares);
    }
}

/// The size, the mean and the standard deviation of a sample.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) count: u64,
    pub(crate) mean: f64,
    pub(crate) deviation: f64,
}

/// Returns a value's key in a histogram.
fn bucket(value: f64) -> u64 {
    let thousandths = (value * 1_000.0).round() as u64;
    let unit = match value.fract() == 0.0 {
        true => 1,
        false => 10_u64.pow(thousandths.max(1).ilog10().saturating_sub(4)),
    };
    thousandths.saturating_add(unit / 2) / unit * unit
}

impl Distribution {
    /// Adds the samples of one seed.
    pub(crate) fn add(&mut self, happened: bool, numbers: &[f64]) {
        self.seeds += u64::from(happened);
        for &number in numbers {
            *self.sizes.entry(bucket(number)).or_default() += 1;
            self.sums.add(number, 1);
        }
    }

    /// Adds zeros until there are as many samples as seeds.
    fn padded(mut self, seeds: u64) -> Self {
        let without = seeds.saturating_sub(self.len());
        if without > 0 {
            *self.sizes.entry(0).or_default() += without;
            self.sums.add(0.0, without);
        }
        self
    }

    fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.sums.merge(other.sums);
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

    /// Like [`quantile`](Self::quantile), but only if the samples resolve it.
    pub(crate) fn percentile(&self, share: f64) -> Option<f64> {
        self.quantile(share).filter(|_| resolves(self.len(), share))
    }

    /// Like [`tail`](Self::tail), without the percentiles that the samples do not resolve.
    pub(crate) fn resolved_tail(&self) -> Vec<Option<f64>> {
        TAIL.map(|(_, share)| self.percentile(share)).into()
    }

    /// Returns the mean and the spread, unless there are no samples.
    pub(crate) fn sample(&self) -> Option<Sample> {
        let mut sums = self.sums;
        if sums.count != self.len() {
            sums = Sums::default();
            for (size, count) in &self.sizes {
                sums.add(*size as f64 / 1_000.0, *count);
            }
        }
        let count = sums.count as f64;
        let mean = sums.values as f64 / count;
        let variance = (sums.squares as f64 - count * mean * mean) / (count - 1.0).max(1.0);
        (sums.count > 0).then(|| Sample {
            count: sums.count,
            mean: mean / 1e6,
            deviation: variance.max(0.0).sqrt() / 1e6,
        })
    }

    /// Returns the count of each value in thousandths, rounded up to two digits.
    pub(crate) fn coarse(&self) -> BTreeMap<u64, u64> {
        let mut coarse = BTreeMap::new();
        for (size, count) in &self.sizes {
            let unit = 10_u64.pow(size.max(&1).ilog10().saturating_sub(1));
            *coarse
                .entry(size.div_ceil(unit).saturating_mul(unit))
                .or_default() += count;
        }
        coarse
    }

    pub(crate) fn count_above(&self, limit: f64) -> u64 {
        let first = ((limit * 1_000.0).round() as u64).saturating_add(1);
        self.sizes.range(first..).map(|(_, count)| count).sum()
    }
}

/// The statistics of many runs, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    /// The number of seeds.
    pub(crate) seeds: u64,
    of: BTreeMap<String, Distribution>,
    /// Each seed's own percentiles of the latencies. The samples of one seed depend on each other, so a
    /// gate cannot use the pooled ones. Absent in the results of earlier versions.
    #[serde(default)]
    tails: BTreeMap<String, Distribution>,
    /// The count of each fault per seed, omitting seeds without that fault.
    faults: BTreeMap<String, Distribution>,
    /// The statistics that tables withhold, because the model of HashiCorp's agent cannot predict them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    withheld: BTreeSet<String>,
}

impl Numbers {
    /// Records what is withheld of a run. That applies to the statistics of all runs.
    pub(crate) fn withhold(&mut self, withheld: Withheld) {
        self.withheld.extend(withheld.0);
    }

    pub(crate) fn withheld(&self) -> Withheld {
        Withheld(self.withheld.iter().cloned().collect())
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
        for (name, time) in report.tails() {
            self.tails.entry(name).or_default().add(true, &[time]);
        }
        for (name, count) in &report.faults {
            let of = self.faults.entry(name.clone()).or_default();
            of.add(*count > 0, &[*count as f64]);
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.withheld.extend(other.withheld);
        for (name, more) in other.of {
            self.of.entry(name).or_default().merge(more);
        }
        for (name, more) in other.tails {
            self.tails.entry(name).or_default().merge(more);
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

    pub(crate) fn get(&self, name: &str) -> Option<&Distribution> {
        self.of.get(name)
    }

    /// Returns all statistics by name, harms first, followed by the given faults. Seeds without a fault
    /// count as zero.
    pub(crate) fn named<'a>(
        &'a self,
        faults: impl Iterator<Item = &'a String>,
    ) -> Vec<(&'a str, Distribution)> {
        let of = self.of.iter().map(|(name, it)| match name == REFUSED {
            true => (REFUSED, it.clone().padded(self.seeds)),
            false => (name.as_str(), it.clone()),
        });
        let faults = faults.map(|name| {
            let all = self.faults.get(name).cloned().unwrap_or_default();
            (name.as_str(), all.padded(self.seeds))
        });
        let mut named = Vec::from_iter(of.chain(faults));
        named.sort_by_key(|it| rank(it.0));
        named
    }

    /// Returns the statistics that have one value per seed, unlike the pooled latencies.
    /// `with_unresolved` includes the percentiles for which a seed has too few samples.
    pub(crate) fn per_seed(
        &self,
        with_unresolved: bool,
    ) -> impl Iterator<Item = (&str, Distribution)> {
        let pooled = Report::default().times().map(|(name, _)| name);
        let mut all = self.named(std::iter::empty());
        all.retain(|(name, _)| !pooled.contains(&name.trim_end_matches(" [s]")));
        if self.get(REFUSED).is_none() {
            all.push((REFUSED, Distribution::default().padded(self.seeds)));
        }
        for name in pooled {
            // With few samples in a seed, its high percentiles are all its maximum.
            let samples = self
                .get(&format!("{name} [s]"))
                .map_or(0, |times| times.len() / times.seeds.max(1));
            let tail = TAIL
                .iter()
                .filter(|(_, share)| with_unresolved || resolves(samples, *share));
            let tails = tail
                .filter_map(|(label, _)| self.tails.get_key_value(&format!("{name} [s], {label}")));
            all.extend(tails.map(|(name, values)| (name.as_str(), values.clone())));
        }
        all.into_iter()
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
    use serf_sim_report::table::percentile;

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
        let mut numbers = Numbers::default();
        for report in [report(4), calm.clone(), calm] {
            numbers.add(&report);
        }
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
    fn a_percentile_needs_a_sample_beyond_it() {
        let shown = |count| TAIL.map(|(_, share)| percentile(&vec![1.0; count], share).is_some());
        assert_eq!(shown(2), [true, false, false, false, true]);
        assert_eq!(shown(100), [true, true, true, false, true]);
        assert_eq!(shown(1_000), [true; 5]);
    }

    #[test]
    fn shares_are_not_rounded_to_never_or_always() {
        let shares = [(0, 10), (1, 100_000), (99_999, 100_000), (10, 10), (1, 8)];
        let shares = shares.map(|(seeds, of)| share(seeds, of));
        assert_eq!(shares, ["never", "0.1 %", "99.9 %", "100 %", "12.5 %"]);
    }
}
