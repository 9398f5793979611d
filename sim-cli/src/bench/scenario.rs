//! The scenario of a benchmark's case, with the keys of `--set` and `--beside`.

use serf_sim::World;
use serf_sim::check::Check;
use serf_sim::scenario::model::VERDICTS;
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::withheld::Withheld;

use super::Args;
use crate::BadInput;
use crate::arguments::pairs_text;
use crate::pool::Stop;
use crate::source::parse;

/// Ends the caption of an image that lacks the model's time to heal.
pub(super) const NOT_PLOTTED: &str = " Withheld: the model cannot predict healing.";

/// Overrides of a scenario.
pub(super) type Keys = [(String, String)];

pub(super) fn key(key: &str, value: impl ToString) -> (String, String) {
    (key.to_owned(), value.to_string())
}

#[derive(Clone)]
pub(super) struct Scenario {
    pub(super) trial: Trial,
    /// The keys of `--beside`, if this is the comparison.
    pub(super) beside: Option<String>,
    pub(super) withheld: Withheld,
    /// Whether slow healing is no failure, because that time is withheld. Expectations from the command line keep
    /// their verdicts.
    excuses_healing: bool,
}

impl Args {
    /// Returns the overrides of what is measured: none, and then those of `--beside`.
    pub(super) fn variants(&self) -> impl Iterator<Item = &Keys> {
        let beside = Some(&self.beside[..]).filter(|keys| !keys.is_empty());
        [&[][..]].into_iter().chain(beside)
    }

    /// Parses a scenario with `--set`, and then the keys of a variant.
    pub(super) fn scenario(&self, toml: &str, variant: &Keys) -> Result<Scenario, BadInput> {
        let trial = parse(toml, &[&self.set, variant].concat())?;
        Ok(self.variant_of(trial, variant))
    }

    /// Describes a trial that has the keys of this variant already.
    pub(super) fn variant_of(&self, trial: Trial, variant: &Keys) -> Scenario {
        let withheld = Withheld::of(&trial.model());
        let mut keys = self.set.iter().chain(&self.beside);
        Scenario {
            excuses_healing: withheld.has_healing() && !keys.any(|it| it.0.starts_with("expect")),
            trial,
            beside: pairs_text(variant),
            withheld,
        }
    }
}

/// Appends the keys of `--beside` to the name of a case, if it has them.
pub(super) fn labelled(name: &str, beside: Option<&str>) -> String {
    beside.map_or_else(|| name.to_owned(), |keys| format!("{name} with {keys}"))
}

impl Scenario {
    pub(super) fn nodes(&self) -> usize {
        self.trial.cluster.nodes
    }

    pub(super) fn label(&self, name: &str) -> String {
        labelled(name, self.beside.as_deref())
    }

    /// Runs a seed with further checks. Returns `None` if it is stopped.
    pub(super) fn run(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        stop: &Stop<'_>,
    ) -> Option<(Report, World)> {
        let (mut report, world) = self.trial.run_observed(seed, checks, &mut |_| !stop());
        self.excuse_healing(&mut report);
        (!report.stopped).then_some((report, world))
    }

    /// Drops the failure of a run that has only healed too slowly, if that is excused.
    pub(super) fn excuse_healing(&self, report: &mut Report) {
        let verdicts = report.checks.get(VERDICTS).into_iter().flatten();
        let unmet = Vec::from_iter(verdicts.filter_map(|(what, _)| {
            what.strip_suffix(" violated")
                .or(what.strip_suffix(" undecided"))
        }));
        let is_healing = |key: &&str| matches!(*key, "converged_within" | "agreement");
        if self.excuses_healing && !unmet.is_empty() && unmet.iter().all(is_healing) {
            report.failure = None;
        }
    }
}
