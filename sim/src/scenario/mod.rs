//! Scenarios describe a cluster, its network, faults, workload and expectations in TOML.
//!
//! ```
//! use serf_sim::scenario::Trial;
//!
//! let scenario = Trial::parse(r#"
//!     about = "Half of the nodes are partitioned for a minute"
//!     lasts = "4m"
//!     cluster.nodes = 20
//!     deployment.seeds = "0..3"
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
//!
//! A [`Trial`] holds a whole scenario. It comes from a file, such as one that `serf scenario` exports, from
//! a [`Builtin`], or from a seed ([`Trial::draw`]). [`Trial::shrink`] minimises one that fails,
//! [`Trial::to_toml`] prints it, and [`Live`] runs it interactively. `docs/reference/scenarios.md` lists the
//! keys.

#![cfg_attr(
    not(feature = "internal"),
    allow(
        unreachable_pub,
        unused_imports,
        dead_code,
        reason = "the feature exports the model"
    )
)]

mod admission;
mod builtin;
mod checks;
mod cluster;
mod coverage;
mod deployment;
mod detection;
mod draw;
mod effect;
mod endure;
mod evidence;
mod expect;
mod explain;
mod fault;
mod fresh_work;
mod group;
mod hardware;
mod heal;
#[cfg(feature = "internal")]
mod healing;
mod impact;
mod judge;
mod keys;
mod lasting;
mod live;
mod load;
mod marked;
mod mistakes;
#[cfg(feature = "internal")]
pub mod model;
#[cfg(not(feature = "internal"))]
pub(crate) mod model;
mod naming;
mod network;
mod nodes;
mod obligations;
mod overrides;
mod payload;
mod plan;
mod preset;
mod query;
mod reach;
mod recorder;
mod recurrence;
mod released;
mod report;
mod required;
mod roster;
mod run;
mod selector;
#[cfg(feature = "internal")]
mod service_faults;
mod settings;
mod setup;
mod shape;
mod shrink;
mod size;
#[cfg_attr(not(feature = "internal"), allow(dead_code, unreachable_pub))]
mod statistics;
mod times;
#[doc(hidden)]
pub mod tune;
mod value;
mod variant;
mod wording;
mod work;
mod workload;

use std::fmt;

pub use builtin::{Builtin, builtins};
pub use expect::Standard;
#[doc(hidden)]
pub use fault::Affected as Whom;
pub use fault::{
    Affected, Back, Crash, Drift, Flap, ForceLeave, GiveKeys, Join, Links, Namesake, Narrow,
    Partition, Poison, Restart, ReuseAddress, RotateKey, Slander, Slow, Stutter, Traffic,
};
pub use group::{Group, Speaks};
#[cfg(feature = "internal")]
pub use healing::{Backlog, Healing};
pub use live::{Frame, Live};
pub use load::{Load, LoadResult, Missed};
pub use network::BurstLoss;
pub use nodes::{End, Node, Nodes, Part};
pub use query::Query;
pub use recorder::Recorder;
#[expect(deprecated)]
pub use released::shrink;
pub use released::{
    Cluster, Distances, Expect, Fault, HostFault, Network, Scenario, Settings, Shrunk, Trial, Work,
    Workload,
};
pub use report::{Report, TAIL, Wrong, quantile};
pub use required::Required;
pub use run::Progress;
pub use settings::Profile;
#[cfg(feature = "internal")]
pub use statistics::Judging;
pub use times::Times;
pub use value::{Share, Span};
pub use work::{Churn, Event};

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

#[cfg(test)]
mod tests;
