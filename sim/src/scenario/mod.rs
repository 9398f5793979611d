//! Scenarios describe a cluster, its network, faults, workload and expectations in TOML.
//!
//! ```
//! use serf_sim::scenario::Scenario;
//!
//! let scenario = Scenario::parse(r#"
//!     about = "Half of the nodes are partitioned for a minute"
//!     lasts = "4m"
//!     cluster.nodes = 20
//!
//!     [[fault]]
//!     at = "10s"
//!     for = "1m"
//!     partition.side = "50%"
//!
//!     [[work]]
//!     every = "5s"
//!     event.payload = 100
//!
//!     [expect]
//!     converged_within = "1m"
//! "#)?;
//! let report = scenario.run(42);
//! assert!(report.held(), "{report}");
//! # Ok::<(), serf_sim::scenario::Invalid>(())
//! ```
//!
//! Times count from when all nodes have joined, unless `cluster.cold` is set. The standard
//! [checks](crate::check) apply in addition to the expectations.

mod admission;
mod builtin;
mod checks;
mod cluster;
mod coverage;
mod deployment;
mod detection;
mod draw;
mod effect;
mod expect;
mod fault;
mod fresh_work;
mod group;
mod hardware;
mod heal;
mod host_fault;
mod judge;
mod keys;
mod live;
mod load;
mod marked;
mod mistakes;
mod naming;
mod network;
mod nodes;
mod overrides;
mod payload;
mod plan;
mod preset;
mod query;
mod reach;
mod recorder;
mod recurrence;
mod report;
mod required;
mod roster;
mod run;
mod selector;
mod settings;
mod setup;
mod shrink;
mod size;
mod times;
mod trial;
#[doc(hidden)]
pub mod tune;
mod value;
mod variant;
mod work;
mod workload;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use builtin::{Builtin, builtins};
pub use cluster::Cluster;
pub use expect::{Expect, Standard};
#[doc(hidden)]
pub use fault::Affected as Whom;
pub use fault::{
    Affected, Back, Crash, Drift, Fault, Flap, ForceLeave, GiveKeys, Join, Links, Namesake, Narrow,
    Partition, Poison, Restart, ReuseAddress, RotateKey, Slander, Slow, Stutter, Traffic,
};
pub use group::{Group, Speaks};
pub use host_fault::HostFault;
pub use live::{Frame, Live};
pub use load::{Load, LoadResult, Missed};
pub use network::{BurstLoss, Distances, Network};
pub use nodes::{End, Node, Nodes, Part};
pub use query::Query;
pub use recorder::Recorder;
pub use report::{Report, TAIL, Wrong, quantile};
pub use required::Required;
pub use run::Progress;
pub use settings::{Profile, Settings};
pub use shrink::{Shrunk, shrink};
pub use times::Times;
pub use trial::Trial;
pub use value::{Share, Span};
pub use work::{Churn, Event, Work};
pub use workload::Workload;

/// A cluster with its network, faults, workload and expectations.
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

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A scenario error, naming the key, its value and what was expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid(String);

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.trim_end())
    }
}

impl std::error::Error for Invalid {}

impl Invalid {
    fn new(key: &str, value: impl fmt::Display, accepted: &str) -> Self {
        Self(format!("{key} is {value}, expected {accepted}"))
    }
}

impl Scenario {
    /// Parses a scenario. Prefer [`Trial::parse`], which supports every key of a scenario file.
    ///
    /// # Errors
    /// Fails on invalid keys or values, and on entries that could never have an effect.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        Self::parse_with(text, &[])
    }

    /// Parses a scenario with overrides for keys such as `cluster.nodes` or `fault.0.at`.
    ///
    /// # Errors
    /// See [`Scenario::parse`].
    pub fn parse_with(text: &str, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        let trial = Trial::parse_with(text, overrides)?;
        if trial.region_tags
            || trial.audit
            || trial.recovers
            || !is_default(&trial.deployment)
            || trial.state_visible_within.is_some()
            || !trial.workloads.is_empty()
            || !trial.host_faults.is_empty()
            || trial.admission.is_some()
            || !is_default(&trial.settings)
            || !is_default(&trial.hardware)
            || !trial.variants.is_empty()
            || trial.has_names()
        {
            let problem = "some keys of this file do not fit in a `Scenario`";
            return Err(Invalid(format!("{problem}: use `Trial::parse`")));
        }
        match trial.taken_for_failed {
            None => Ok(trial.scenario),
            Some(most) => {
                let accepted = "none in a `Scenario`: `Trial::parse` reads it";
                Err(Invalid::new("expect.taken_for_failed", most, accepted))
            }
        }
    }

    /// Returns TOML that [`Scenario::parse`] accepts.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("every scenario is representable in TOML")
    }

    fn validate(&self) -> Result<(), Invalid> {
        self.validate_with(&self.config.params()?)
    }

    fn validate_with(&self, params: &serf_core::Params) -> Result<(), Invalid> {
        self.cluster.validate()?;
        for (nth, group) in self.groups.iter().enumerate() {
            group.validate(&format!("group.{nth}"), self.cluster.nodes)?;
        }
        self.network.validate("network")?;
        for (nth, work) in self.work.iter().enumerate() {
            work.validate(&format!("work.{nth}"), self.cluster.nodes)?;
        }
        payload::validate(self, params)?;
        effect::validate(self)
    }
}

#[cfg(test)]
mod tests;
