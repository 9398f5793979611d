//! The percentiles of a run's latencies.
//!
//! A report has samples only of what finished. Its percentiles also count what did not, so that no figure
//! improves when work is refused or lost, or a crash goes unnoticed.

use super::recorder::Recorder;
use super::{NOTICED, Report, TAIL, quantile};
use crate::World;

impl Report {
    /// Returns each percentile of [`TAIL`] for each of the [times](Self::times), with its name.
    #[must_use]
    pub fn tails(&self) -> Vec<(String, f64)> {
        let mut all = Vec::new();
        for (name, _) in self.times() {
            all.extend(TAIL.into_iter().filter_map(|(label, share)| {
                Some((
                    format!("{name} [s], {label}"),
                    self.percentile(name, share)?,
                ))
            }));
        }
        all
    }

    /// Returns a percentile of [`TAIL`] for the times of this name.
    pub(super) fn percentile(&self, name: &str, share: f64) -> Option<f64> {
        self.latency(&counter(name, share))
            .or_else(|| quantile(self.samples(name), share))
    }

    /// Makes the percentiles of some times count further cases, which had not finished after these seconds.
    pub(super) fn add_unfinished(&mut self, name: &str, unfinished: &[f64]) {
        if !unfinished.is_empty() {
            self.set_percentiles(name, &[self.samples(name), unfinished].concat());
        }
    }

    /// Adds the detection times. A crash that a node has yet to notice counts until now.
    pub(in crate::scenario) fn add_detections(&mut self, world: &World) {
        let Some(recorder) = world.find_check::<Recorder>() else {
            return;
        };
        let seconds = recorder
            .detections()
            .map(|(first, last)| (first.as_secs_f64(), last.as_secs_f64()));
        (self.noticed_first, self.noticed_last) = seconds.unzip();
        let until_all = recorder.until_all_know(world);
        if until_all != self.noticed_last {
            self.set_percentiles(NOTICED, &until_all);
        }
    }

    fn set_percentiles(&mut self, name: &str, all: &[f64]) {
        for (_, share) in TAIL {
            self.set_latency(&counter(name, share), quantile(all, share));
        }
    }

    fn samples(&self, name: &str) -> &[f64] {
        let own = self.times().into_iter().find(|(other, _)| *other == name);
        own.map_or(&[], |(_, samples)| samples)
    }
}

/// Returns the name under which a report keeps a percentile that its samples do not show.
fn counter(name: &str, share: f64) -> String {
    format!("most for the quantile {share} of: {name}")
}
