//! The public form of a whole scenario.

use std::ops::Deref;
use std::time::Duration;

use serf_core::Params;

use super::subset::Subset;
use super::{Fault, HostFault, Scenario, Workload};
use crate::World;
use crate::check::Check;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::units::Span;
use crate::scenario::judge::required::Required;
use crate::scenario::report::Report;
use crate::scenario::run::clock::Progress;
use crate::world::hosting::Application;

/// A scenario, with every key of a scenario file.
///
/// The public fields give access to the common keys, and [`Trial::with`] sets any key. A trial
/// dereferences to its [`Scenario`], which is only a part of it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Trial {
    /// The scenario.
    pub scenario: Scenario,
    /// `expect.taken_for_failed`: how often running nodes may be marked as failed, for any reason.
    /// A node that recovers and fails again counts twice.
    pub taken_for_failed: Option<u64>,
    /// `expect.state_visible_within`: the deadline for key-value writes.
    pub state_visible_within: Option<Span>,
    /// `expect.audit`: whether to add the checks [`Calm`](crate::check::Calm),
    /// [`Commands`](crate::check::Commands), [`Coordinates`](crate::check::Coordinates),
    /// [`Lifeguard`](crate::check::Lifeguard), [`MemberEvents`](crate::check::MemberEvents),
    /// [`Metrics`](crate::check::Metrics), [`NameVotes`](crate::check::NameVotes) and
    /// [`Suspicions`](crate::check::Suspicions).
    pub audit: bool,
    /// `expect.recovers`: whether the run ends with a heal step, the settling time and fresh work.
    pub recovers: bool,
    /// The `[[work]]` entries that [`Scenario::work`] cannot express.
    pub workloads: Vec<Workload>,
    /// `cluster.region_tags`: whether nodes start with a `region` tag that names or numbers their region.
    pub region_tags: bool,
    /// The `[[fault]]` entries that [`Scenario::faults`] cannot express.
    pub host_faults: Vec<HostFault>,
    /// What the trial was made from. The public fields take precedence.
    original: Box<Model>,
}

impl From<Model> for Trial {
    fn from(model: Model) -> Self {
        Self {
            scenario: Scenario::part_of(&model),
            taken_for_failed: model.expect.taken_for_failed,
            state_visible_within: model.expect.state_visible_within,
            audit: model.expect.audit,
            recovers: model.expect.recovers,
            workloads: model.work.iter().filter_map(Workload::of).collect(),
            region_tags: model.cluster.region_tags,
            host_faults: model.faults.iter().filter_map(HostFault::of).collect(),
            original: Box::new(model),
        }
    }
}

impl From<&Trial> for Model {
    fn from(trial: &Trial) -> Self {
        let original = &*trial.original;
        let mut model = original.clone();
        trial.scenario.write_to(&mut model);
        model.expect.taken_for_failed = trial.taken_for_failed;
        model.expect.state_visible_within = trial.state_visible_within;
        model.expect.audit = trial.audit;
        model.expect.recovers = trial.recovers;
        model.cluster.region_tags = trial.region_tags;
        model.faults = merged(
            model.faults,
            trial.host_faults.iter().map(HostFault::whole),
            original
                .faults
                .iter()
                .map(|fault| HostFault::of(fault).is_none()),
        );
        model.work = merged(
            model.work,
            trial.workloads.iter().map(Workload::whole),
            original
                .work
                .iter()
                .map(|work| Workload::of(work).is_none()),
        );
        model
    }
}

/// Restores the order of a list that was split in two. Entries that were added since then come last.
fn merged<T>(
    plain: Vec<T>,
    mut others: impl Iterator<Item = T>,
    were_plain: impl Iterator<Item = bool>,
) -> Vec<T> {
    let mut plain = plain.into_iter();
    let mut all = Vec::new();
    for was_plain in were_plain {
        all.extend(if was_plain {
            plain.next()
        } else {
            others.next()
        });
    }
    all.extend(plain.chain(others));
    all
}

impl From<Scenario> for Trial {
    fn from(scenario: Scenario) -> Self {
        scenario.whole().into()
    }
}

impl PartialEq for Trial {
    fn eq(&self, other: &Self) -> bool {
        self.model() == other.model()
    }
}

impl Deref for Trial {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}

impl Trial {
    /// Parses a scenario file.
    ///
    /// # Errors
    /// Names the invalid key, its value and what was expected.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        Self::parse_with(text, &[])
    }

    /// Parses a scenario file with overrides for keys such as `cluster.nodes` or `fault.0.at`.
    ///
    /// # Errors
    /// See [`Trial::parse`].
    pub fn parse_with(text: &str, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        Model::parse_with(text, overrides).map(Self::from)
    }

    /// Returns a copy in which keys have other values, as with `serf-sim --set`.
    ///
    /// # Errors
    /// See [`Trial::parse`].
    pub fn with(&self, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        Self::parse_with(&self.to_toml(), overrides)
    }

    /// Generates the random scenario that `serf-sim explore` runs for a seed.
    ///
    /// It extends [`Scenario::draw`] to every kind of fault and work, admission rules and the `wan`
    /// profile, and ends with a heal step and fresh work. Unless `nodes` fixes the cluster size, a third of
    /// the seeds have more than 32 nodes, one in a hundred has 100 to 300, and one in 280 has over 512.
    #[must_use]
    pub fn draw(seed: u64, nodes: Option<usize>) -> Self {
        Model::draw(seed, nodes).into()
    }

    /// Returns the whole scenario as the simulator represents it.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn model(&self) -> Model {
        self.into()
    }

    #[cfg(not(feature = "internal"))]
    pub(crate) fn model(&self) -> Model {
        self.into()
    }

    /// Returns the smallest scenario that was found to fail too, calling `fails` at most `limit` times.
    ///
    /// It removes faults, work, nodes, time and settings, and keeps the causes of the failure.
    #[must_use]
    pub fn shrink(&self, limit: usize, fails: &mut dyn FnMut(&Self) -> bool) -> Self {
        let mut fails = |candidate: &Model| fails(&candidate.clone().into());
        let (smallest, _) = self.model().shrink(limit, &mut fails);
        smallest.into()
    }

    /// Returns the node settings that `[config]` describes.
    ///
    /// # Errors
    /// Names the key that is out of range.
    pub fn params(&self) -> Result<Params, Invalid> {
        self.model().params()
    }

    /// Returns TOML that [`Trial::parse`] accepts.
    #[must_use]
    pub fn to_toml(&self) -> String {
        self.model().to_toml()
    }

    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.model().run(seed)
    }

    /// Runs the scenario, calling `watch` every simulated second, and more often while a cluster of
    /// 1,000 nodes or more is busy. Stops early if it returns `false`.
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.model().run_watched(seed, watch)
    }

    /// Like [`Trial::run_watched`], with additional checks. Also returns the final world, for
    /// [`World::find_check`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.model().run_observed(seed, checks, watch)
    }

    /// Like [`Trial::run_observed`], with an application on every node.
    #[doc(hidden)]
    pub fn run_hosting(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        application: Application,
    ) -> (Report, World) {
        self.model().run_hosting(seed, checks, application)
    }

    /// Calls [`Trial::run_observed`]. A world runs on one thread, so `_cores` has no effect.
    #[doc(hidden)]
    pub fn run_on(
        &self,
        _cores: usize,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.run_observed(seed, checks, watch)
    }

    /// Returns a description of each requirement.
    #[must_use]
    pub fn requirements(&self) -> Vec<String> {
        self.model().requirements()
    }

    /// Returns the faults that had no effect in a run, such as `fault.2, narrow`.
    #[must_use]
    pub fn missed(&self, report: &Report) -> Vec<String> {
        self.model().missed(report)
    }

    /// Returns each requirement of a run, with its result.
    #[must_use]
    pub fn required(&self, report: &Report) -> Vec<Required> {
        self.model().required(report)
    }

    /// Returns `true` if any node has the preset `hashicorp`.
    #[doc(hidden)]
    #[must_use]
    pub fn models_hashicorp(&self) -> bool {
        self.model().models_hashicorp()
    }

    /// Returns when the last fault ends, including those that recur.
    #[doc(hidden)]
    #[must_use]
    pub fn calm_from(&self) -> Duration {
        self.model().calm_from()
    }

    /// Returns the top-level keys in which two scenarios differ, such as `cluster` or `config`. The
    /// description and the default seed do not count, and `variant` counts as `config`.
    #[doc(hidden)]
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        self.model().differences(&other.model())
    }

    /// Describes the fault or work that makes a run longer than `lasts`, if there is one.
    #[doc(hidden)]
    #[must_use]
    pub fn overrun(&self) -> Option<String> {
        self.model().overrun()
    }

    /// Returns the name that each node starts with.
    #[doc(hidden)]
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.model().names()
    }

    /// Returns `true` if the scenario gives its nodes names of their own.
    #[doc(hidden)]
    #[must_use]
    pub fn has_names(&self) -> bool {
        self.original.has_names()
    }

    /// Describes the nodes of a fault by their names, or by the tag or region that they share. Returns
    /// `None` if the scenario has neither, or if the seed chooses the nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn targets(&self, fault: &Fault) -> Option<String> {
        self.model().targets(&fault.whole())
    }

    /// Estimates the bytes of memory that the scheduled faults and work take, besides the nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn schedule_bytes(&self) -> u64 {
        self.model().schedule_bytes()
    }
}
