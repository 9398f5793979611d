//! Turns a live run into a scenario that reproduces it.

use super::{Live, SOON};
use crate::scenario::format::model::Model;
use crate::scenario::format::values::units::Span;
use crate::scenario::released::{Scenario, Trial};

impl Live {
    /// Returns a scenario that reproduces the run so far.
    #[must_use]
    pub fn trial(&self) -> Trial {
        self.recorded().into()
    }

    /// Returns the part of [`Live::trial`] that fits in a [`Scenario`].
    #[deprecated(note = "use `Live::trial`, which keeps every key")]
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        self.trial().scenario
    }

    fn recorded(&self) -> Model {
        let mut scenario = self.scenario.clone();
        scenario.expect = self.original.expect.clone();
        let last = scenario.faults.iter().map(|fault| fault.at.0 + SOON);
        let work = scenario.work.iter().filter_map(|work| work.until);
        let last = last.chain(work.map(|until| until.0)).max();
        scenario.lasts = Span(last.unwrap_or_default().max(self.ran).max(SOON));
        // Keep the original duration, which the scenario's own faults, work and expectations need.
        if !self.original.faults.is_empty() || !self.original.work.is_empty() {
            scenario.lasts = scenario.lasts.max(self.original.lasts);
        }
        scenario
    }

    /// Returns the interventions as overrides for [`Trial::parse_with`]. `faults` and `work` are
    /// the lengths of those lists in the original scenario.
    #[must_use]
    pub fn additions(&self, faults: usize, work: usize) -> Vec<(String, String)> {
        let inline = |text: Result<String, _>| {
            let text: String = text.expect("every scenario is representable in TOML");
            toml::Value::Table(text.parse().expect("it was just written")).to_string()
        };
        let scenario = self.recorded().with_resets();
        let trial = self.trial();
        let faults = faults + trial.host_faults.len();
        let work = work + trial.workloads.len();
        let mut all = vec![("lasts".to_owned(), scenario.lasts.to_string())];
        for (nth, (fault, original)) in scenario
            .faults
            .iter()
            .zip(&self.original.faults)
            .enumerate()
        {
            // The end of a recurring fault would otherwise follow `lasts`.
            let lasts = fault
                .lasts
                .filter(|_| fault != original || fault.recur.is_some());
            all.extend(lasts.map(|lasts| (format!("fault.{nth}.for"), lasts.to_string())));
        }
        for (nth, work) in self.original.work.iter().enumerate() {
            all.extend(
                work.until
                    .map(|until| (format!("work.{nth}.until"), until.to_string())),
            );
        }
        for (nth, fault) in scenario.faults.iter().enumerate().skip(faults) {
            all.push((format!("fault.{nth}"), inline(toml::to_string(fault))));
        }
        for (nth, work) in scenario.work.iter().enumerate().skip(work) {
            all.push((format!("work.{nth}"), inline(toml::to_string(work))));
        }
        all
    }
}
