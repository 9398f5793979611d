//! `[[fault]]` and `[[work]]`.

use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use super::Network;
use super::subset::{Subset, subset};
use crate::scenario::format::fault::{
    Affected, Crash, Drift, ForceLeave, GiveKeys, Join, Links, Namesake, Narrow, Partition, Poison,
    Restart, ReuseAddress, RotateKey, Slander, Slow, Stutter,
};
use crate::scenario::format::values::units::Span;
use crate::scenario::format::work::query::Query;
use crate::scenario::format::work::{Churn, Event};
use crate::scenario::format::{fault, is_default, work};

/// A scheduled fault. Exactly one kind must be set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it begins.
    #[serde(default)]
    pub at: Span,
    /// Its duration. By default it lasts until the run ends.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Span>,
    /// Kills processes. They restart when the fault ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash: Option<Crash>,
    /// Powers hosts off. They restart when the fault ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub power_off: Option<Affected>,
    /// Suspends nodes while their inputs queue up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Affected>,
    /// Delays messages in both directions while timers keep running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block: Option<Affected>,
    /// Pauses and resumes nodes repeatedly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stutter: Option<Stutter>,
    /// Adds processing time to every input.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow: Option<Slow>,
    /// Makes clocks run fast or slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drift: Option<Drift>,
    /// Limits outgoing bandwidth.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub narrow: Option<Narrow>,
    /// Puts nodes behind a NAT that changes their source ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub translate: Option<Affected>,
    /// Blocks traffic between two sets of nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<Partition>,
    /// Replaces the properties of the whole network.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network: Option<Network>,
    /// Restarts nodes under the same names at new addresses.
    #[serde(rename = "move", skip_serializing_if = "Option::is_none")]
    pub relocate: Option<Affected>,
    /// Restarts nodes at the same addresses under new names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rename: Option<Affected>,
    /// Makes nodes leave. They rejoin when the fault ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leave: Option<Affected>,
    /// Starts nodes and joins them to the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<Join>,
    /// Makes a node force other members to leave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force_leave: Option<ForceLeave>,
    /// Sends a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<Query>,
    /// Replaces the keyrings of nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<GiveKeys>,
    /// Runs a cluster-wide key operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotate: Option<RotateKey>,
    /// Starts stopped nodes under another node's name, and joins them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namesake: Option<Namesake>,
    /// Restarts a node at another node's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reuse_address: Option<ReuseAddress>,
    /// Forges an event, a query and intents with Lamport times far in the future.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub poison: Option<Poison>,
    /// Repeatedly forges dead messages about members, at their current incarnations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slander: Option<Slander>,
    /// Restarts nodes in groups, optionally with new tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,
    /// Changes the links between two sets of nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<Links>,
}

subset! {
    Fault => fault::Fault;
    same: at, lasts, crash, power_off, pause, block, stutter, slow, drift, narrow, translate,
        partition, relocate, rename, leave, join, force_leave, query, keys, rotate, namesake,
        reuse_address, poison, slander, restart, link;
    nested: network;
}

impl Fault {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.whole().kind()
    }

    /// Returns a readable label, including the names of any keys.
    #[must_use]
    pub fn label(&self) -> String {
        self.whole().label()
    }

    /// Returns `true` if the fault is instantaneous.
    #[must_use]
    pub fn is_momentary(&self) -> bool {
        self.whole().is_momentary()
    }

    /// Returns the names of the [counters](crate::FaultCounts) that show whether the fault occurred.
    #[must_use]
    pub fn counted(&self) -> &'static [&'static str] {
        self.whole().counted()
    }

    /// Returns when the fault ends in a cluster of the given size, or `None` if it never does.
    #[must_use]
    pub fn end(&self, nodes: usize) -> Option<Duration> {
        self.whole().end(nodes)
    }
}

/// A `[[fault]]` entry with a key that [`Fault`] lacks, such as `wall_clock`, `full_disk` or `recur`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct HostFault {
    /// The start and duration, and the kind if [`Fault`] has a field for it.
    pub schedule: Fault,
    entry: fault::Fault,
}

impl HostFault {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.whole().kind()
    }

    /// Returns a readable label.
    #[doc(hidden)]
    #[must_use]
    pub fn label(&self) -> String {
        self.whole().label()
    }

    /// Wraps an entry of the model, unless a [`Fault`] can hold it.
    pub(super) fn of(entry: &fault::Fault) -> Option<Self> {
        Fault::exactly(entry).is_none().then(|| Self {
            schedule: Fault::part_of(entry),
            entry: entry.clone(),
        })
    }

    pub(super) fn whole(&self) -> fault::Fault {
        let mut whole = self.entry.clone();
        self.schedule.write_to(&mut whole);
        whole
    }
}

impl PartialEq for HostFault {
    fn eq(&self, other: &Self) -> bool {
        self.whole() == other.whole()
    }
}

impl Serialize for HostFault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.whole().serialize(serializer)
    }
}

/// A periodic operation, performed by a random node each time. Exactly one kind must be set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// When it begins.
    #[serde(default, skip_serializing_if = "is_default")]
    pub from: Span,
    /// When it ends; by default 30 seconds before the run does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Span>,
    /// The interval between operations.
    pub every: Span,
    /// A node sends a user event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<Event>,
    /// A node changes its tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Affected>,
    /// Sends a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<Query>,
    /// The next of these nodes starts and joins, until all have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<Affected>,
    /// The next of these nodes leaves, until all have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leave: Option<Affected>,
    /// A node stops and later rejoins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn: Option<Churn>,
}

subset! {
    Work => work::Work;
    same: from, until, every, event, tags, query, join, leave, churn;
}

impl Work {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.whole().kind()
    }

    /// Returns when the work ends in a scenario of the given duration.
    #[must_use]
    pub fn end(&self, lasts: Duration) -> Duration {
        self.whole().end(lasts)
    }
}

/// A `[[work]]` entry with a key that [`Work`] lacks, such as `burst`, `state` or `message`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Workload {
    /// The schedule, and the kind of work if [`Work`] has a field for it.
    pub work: Work,
    entry: work::Work,
}

impl Workload {
    /// Returns the kind of work, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.whole().kind()
    }

    /// Wraps an entry of the model, unless a [`Work`] can hold it.
    pub(super) fn of(entry: &work::Work) -> Option<Self> {
        Work::exactly(entry).is_none().then(|| Self {
            work: Work::part_of(entry),
            entry: entry.clone(),
        })
    }

    pub(super) fn whole(&self) -> work::Work {
        let mut whole = self.entry.clone();
        self.work.write_to(&mut whole);
        whole
    }
}

impl PartialEq for Workload {
    fn eq(&self, other: &Self) -> bool {
        self.whole() == other.whole()
    }
}

impl Serialize for Workload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.whole().serialize(serializer)
    }
}
