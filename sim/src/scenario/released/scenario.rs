//! A scenario as a plain struct.

use serde::{Deserialize, Serialize};

use super::subset::{Subset, subset};
use super::{Cluster, Expect, Fault, Network, Settings, Work};
use crate::World;
use crate::check::Check;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::group::Group;
use crate::scenario::format::values::units::Span;
use crate::scenario::report::Report;
use crate::scenario::run::clock::Progress;

/// A cluster with its network, faults, workload and expectations.
///
/// It has fields for only some keys of a scenario file. A [`Trial`](crate::scenario::Trial) holds all of them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// A one-sentence description of the scenario.
    #[serde(default)]
    pub about: String,
    /// The default seed.
    #[serde(default)]
    pub seed: u64,
    /// The duration, counted from when all nodes have joined.
    pub lasts: Span,
    /// The nodes.
    pub cluster: Cluster,
    /// Overrides for some of the nodes.
    #[serde(default, rename = "group", skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// Their settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub config: Settings,
    /// The network between them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub network: Network,
    /// The scheduled faults.
    #[serde(default, rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// The workload.
    #[serde(default, rename = "work", skip_serializing_if = "Vec::is_empty")]
    pub work: Vec<Work>,
    /// Expectations in addition to the standard [checks](crate::check).
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect: Expect,
}

subset! {
    Scenario => Model;
    same: about, seed, lasts, groups;
    nested: cluster, config, network, faults, work, expect;
}

impl Scenario {
    /// Parses a scenario. Prefer [`Trial::parse`](crate::scenario::Trial::parse), which supports every key.
    ///
    /// # Errors
    /// Fails on invalid keys or values, on entries that could never have an effect, and on keys that
    /// this type has no field for.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        Self::parse_with(text, &[])
    }

    /// Parses a scenario with overrides for keys such as `cluster.nodes` or `fault.0.at`.
    ///
    /// # Errors
    /// See [`Scenario::parse`].
    pub fn parse_with(text: &str, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        let model = Model::parse_with(text, overrides)?;
        Self::exactly(&model).ok_or_else(|| {
            let tables = model.differences(&Self::part_of(&model).whole()).join(", ");
            Invalid(format!(
                "some keys of this file ({tables}) do not fit in a `Scenario`: use `Trial::parse`"
            ))
        })
    }

    /// Generates a random scenario: the cluster size, settings, kinds of faults and their
    /// intensity.
    ///
    /// It favours extremes and omits most kinds of faults, which finds more bugs than uniform
    /// noise. All faults end, followed by the settling time. It has no heal step, so node 0 stays
    /// up and keys are not rotated. [`Trial::draw`](crate::scenario::Trial::draw) lifts both limits.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        Self::part_of(&Model::draw_unattended(seed, None))
    }

    /// Like [`Scenario::draw`], for a cluster of `nodes` nodes, at least two.
    #[must_use]
    pub fn draw_for(seed: u64, nodes: usize) -> Self {
        Self::part_of(&Model::draw_unattended(seed, Some(nodes.max(2))))
    }

    /// Returns TOML that [`Scenario::parse`] accepts.
    #[must_use]
    pub fn to_toml(&self) -> String {
        self.whole().to_toml()
    }

    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.whole().run(seed)
    }

    /// Runs the scenario, calling `watch` every simulated second, and more often while a cluster of
    /// 1,000 nodes or more is busy. Stops early if it returns `false`.
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.whole().run_watched(seed, watch)
    }

    /// Like [`Scenario::run_watched`], with additional checks. Also returns the final world, for
    /// [`World::find_check`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.whole().run_observed(seed, checks, watch)
    }
}

/// The result of [`shrink`].
#[derive(Debug, Clone, PartialEq)]
pub struct Shrunk {
    /// The smallest scenario found.
    pub scenario: Scenario,
    /// The number of candidates that were tried.
    pub tried: usize,
}

/// Minimises a failing scenario, calling `fails` at most `limit` times.
#[deprecated(note = "use `Trial::shrink`: this function sees only a part of a `Trial`")]
pub fn shrink(
    scenario: &Scenario,
    limit: usize,
    fails: &mut dyn FnMut(&Scenario) -> bool,
) -> Shrunk {
    let mut fails =
        |candidate: &Model| Scenario::exactly(candidate).is_some_and(|plain| fails(&plain));
    let (smallest, tried) = scenario.whole().shrink(limit, &mut fails);
    Shrunk {
        scenario: Scenario::part_of(&smallest),
        tried,
    }
}
