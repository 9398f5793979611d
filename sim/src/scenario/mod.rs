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

mod bench;
mod builtin;
#[cfg(feature = "internal")]
mod cause;
mod draw;
mod format;
mod judge;
mod live;
#[cfg(feature = "internal")]
pub mod model;
mod released;
mod report;
mod run;
mod shrink;
#[doc(hidden)]
pub mod tune;
#[cfg(feature = "internal")]
pub mod worst;

#[cfg(feature = "internal")]
pub use bench::healing::{Backlog, Healing};
pub use bench::load::{Load, LoadResult, Missed};
pub use builtin::{Builtin, builtins};
#[doc(hidden)]
pub use format::fault::Affected as Whom;
pub use format::fault::{
    Affected, Back, Crash, Drift, Flap, ForceLeave, GiveKeys, Join, Links, Namesake, Narrow,
    Partition, Poison, Restart, ReuseAddress, RotateKey, Slander, Slow, Stutter, Traffic,
};
pub use format::invalid::Invalid;
pub use format::tables::expect::Standard;
pub use format::tables::group::{Group, Speaks};
pub use format::tables::network::BurstLoss;
pub use format::tables::settings::Profile;
pub use format::values::nodes::{End, Node, Nodes, Part};
pub use format::values::times::Times;
pub use format::values::units::{Share, Span};
pub use format::work::query::Query;
pub use format::work::{Churn, Event};
pub use judge::required::Required;
pub use live::{Frame, Live};
#[expect(deprecated)]
pub use released::shrink;
pub use released::{
    Cluster, Distances, Expect, Fault, HostFault, Network, Scenario, Settings, Shrunk, Trial, Work,
    Workload,
};
pub use report::recorder::Recorder;
#[cfg(feature = "internal")]
pub use report::statistics::Judging;
pub use report::{Report, TAIL, Wrong, quantile};
pub use run::clock::Progress;

#[cfg(test)]
mod tests;
