//! The faults of a scenario. Each kind is a type that defines its keys,
//! validation, effect and counters.
//!
//! CONTRIBUTING.md has the recipe for a new one.

mod affected;
mod at_call;
mod crash;
mod drift;
mod firewall;
mod force_leave;
mod join;
mod keys;
mod kind;
mod link;
mod liveness;
mod namesake;
mod narrow;
mod network;
mod partition;
mod poison;
mod query;
pub(in crate::scenario) mod recurrence;
mod restart;
mod reuse_address;
mod rotate;
mod sides;
mod slander;
mod slow;
mod starve;
mod stutter;
mod touched;
mod wall_clock;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::recurrence::Recurrence;
use super::invalid::Invalid;
use super::model::Model;
use super::plan::Plan;
use super::tables::network::Network;
use super::values::nodes::{Node, Nodes};
use super::values::units::{Span, only_one};
use super::work::query::Query;

pub use at_call::AtCall;
pub use crash::{Back, Crash};
pub use drift::Drift;
pub use firewall::Firewall;
pub use force_leave::ForceLeave;
pub use join::Join;
pub use keys::GiveKeys;
pub use link::{Flap, Links};
pub use namesake::Namesake;
pub use narrow::Narrow;
pub use partition::{Partition, Traffic};
pub use poison::Poison;
pub use restart::Restart;
pub use reuse_address::ReuseAddress;
pub use rotate::RotateKey;
pub use slander::Slander;
pub use slow::Slow;
pub use starve::Starve;
pub use stutter::Stutter;
pub use wall_clock::WallClock;

use affected::{Block, FullDisk, FullQueue, Leave, Move, Pause, PowerOff, Rename, Translate};
pub(in crate::scenario) use kind::{About, Case, Course, Kind};
pub(super) use liveness::Liveness;

/// The time that a recurring fault without `for` leaves at the end of a run.
const CALM_END: Duration = Duration::from_secs(30);

/// The nodes that a fault affects.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Affected {
    /// The affected nodes.
    pub nodes: Nodes,
}

/// Defines [`Fault`]. Each line has the key in a scenario, the field, its type, and the `Of` of the
/// [`Kind`] that this type implements: itself, unless several faults share it.
macro_rules! faults {
    ($($(#[$doc:meta])* $name:literal $field:ident: $keys:ty as $kind:ty,)*) => {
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
            $(
                $(#[$doc])*
                #[serde(rename = $name, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$keys>,
            )*
            /// Makes it strike each of its nodes repeatedly, independently of the others.
            pub recur: Option<Recurrence>,
        }

        impl Fault {
            /// Returns the name of every kind, with its constants if it is set in this fault.
            fn kinds(&self) -> Vec<(&'static str, Option<About>)> {
                vec![$((
                    $name,
                    self.$field.as_ref().map(|_| About::new::<$kind, $keys>()),
                )),*]
            }

            /// Returns its node selections.
            pub(in crate::scenario) fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
                let mut all = Vec::new();
                $(all.extend(self.$field.iter_mut().flat_map(<$keys as Kind<$kind>>::nodes_mut));)*
                all
            }

            /// Returns its single nodes, with their scenario keys.
            pub(in crate::scenario) fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
                let mut all = Vec::new();
                $(all.extend(self.$field.iter_mut().flat_map(<$keys as Kind<$kind>>::singles_mut));)*
                all
            }

            /// Returns the nodes that need a snapshot for this fault.
            pub(in crate::scenario) fn snapshot_nodes(&self) -> Option<&Nodes> {
                let found = None;
                $(let found = found.or(self.$field.as_ref().and_then(<$keys as Kind<$kind>>::snapshot_nodes));)*
                found
            }

            /// Returns its duration in a cluster of this size, if its kind determines that.
            fn takes(&self, count: usize) -> Option<Duration> {
                $(if let Some(it) = &self.$field {
                    return <$keys as Kind<$kind>>::takes(it, count);
                })*
                None
            }

            fn details(&self) -> Option<String> {
                $(if let Some(it) = &self.$field {
                    return <$keys as Kind<$kind>>::details(it);
                })*
                None
            }

            fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
                $(if let Some(it) = &self.$field {
                    <$keys as Kind<$kind>>::accept(it, case)?;
                })*
                Ok(())
            }

            /// Schedules one occurrence.
            fn strike(&self, plan: &mut Plan<'_>) {
                $(if let Some(it) = &self.$field {
                    <$keys as Kind<$kind>>::plan(it, plan);
                })*
            }
        }
    };
}

faults! {
    /// Kills processes. They restart when the fault ends.
    "crash" crash: Crash as Crash,
    /// Powers hosts off. They restart when the fault ends.
    "power_off" power_off: Affected as PowerOff,
    /// Suspends nodes while their inputs queue up.
    "pause" pause: Affected as Pause,
    /// Delays messages in both directions while timers keep running.
    "block" block: Affected as Block,
    /// Pauses and resumes nodes repeatedly.
    "stutter" stutter: Stutter as Stutter,
    /// Adds processing time to every input.
    "slow" slow: Slow as Slow,
    /// Makes clocks run fast or slow.
    "drift" drift: Drift as Drift,
    /// Limits outgoing bandwidth.
    "narrow" narrow: Narrow as Narrow,
    /// Puts nodes behind a NAT that changes their source ports.
    "translate" translate: Affected as Translate,
    /// Blocks traffic between two sets of nodes.
    "partition" partition: Partition as Partition,
    /// Changes the properties of the whole network.
    "network" network: Network as Network,
    /// Restarts nodes under the same names at new addresses.
    "move" relocate: Affected as Move,
    /// Restarts nodes at the same addresses under new names.
    "rename" rename: Affected as Rename,
    /// Makes nodes leave. They rejoin when the fault ends.
    "leave" leave: Affected as Leave,
    /// Starts nodes and joins them to the cluster.
    "join" join: Join as Join,
    /// Makes a node force other members to leave.
    "force_leave" force_leave: ForceLeave as ForceLeave,
    /// Sends a query.
    "query" query: Query as Query,
    /// Replaces the keyrings of nodes.
    "keys" keys: GiveKeys as GiveKeys,
    /// Runs a cluster-wide key operation.
    "rotate" rotate: RotateKey as RotateKey,
    /// Starts stopped nodes under another node's name, and joins them.
    "namesake" namesake: Namesake as Namesake,
    /// Restarts a node at another node's address.
    "reuse_address" reuse_address: ReuseAddress as ReuseAddress,
    /// Forges an event, a query and intents with Lamport times far in the future.
    "poison" poison: Poison as Poison,
    /// Repeatedly forges dead messages about members, at their current incarnations.
    "slander" slander: Slander as Slander,
    /// Restarts nodes in groups, optionally with new tags.
    "restart" restart: Restart as Restart,
    /// Changes the links between two sets of nodes.
    "link" link: Links as Links,
    /// Sets wall clocks forward or back.
    "wall_clock" wall_clock: WallClock as WallClock,
    /// Fills the queues of direct messages.
    "full_queue" full_queue: Affected as FullQueue,
    /// Fills disks.
    "full_disk" full_disk: Affected as FullDisk,
    /// Lets only one side open connections.
    "firewall" firewall: Firewall as Firewall,
    /// Lets processes run only for short slices, at random times.
    "starve" starve: Starve as Starve,
    /// Strikes services just before or after a call.
    "at_call" at_call: AtCall as AtCall,
}

impl Fault {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        let mut kinds = self.kinds().into_iter();
        kinds.find(|it| it.1.is_some()).map_or("", |it| it.0)
    }

    /// Returns a readable label, including the names of any keys.
    #[must_use]
    pub fn label(&self) -> String {
        let kind = self.kind().replace('_', " ");
        if let Some(recur) = &self.recur {
            return format!("{kind}, at each node about every {}", recur.every);
        }
        match self.details() {
            Some(more) => format!("{kind}: {more}"),
            None => kind,
        }
    }

    /// Returns `true` if the fault is instantaneous.
    #[must_use]
    pub fn is_momentary(&self) -> bool {
        self.lasts.is_none() && self.course().is_some_and(Course::is_momentary)
    }

    /// Returns the names of the [counters](crate::FaultCounts) that show whether the fault occurred.
    #[must_use]
    pub fn counted(&self) -> &'static [&'static str] {
        self.about().map_or(&[], |it| it.counted)
    }

    fn about(&self) -> Option<About> {
        self.kinds().into_iter().find_map(|it| it.1)
    }

    pub(super) fn course(&self) -> Option<Course> {
        self.about().map(|it| it.course)
    }

    /// Returns `true` if it can separate running nodes from each other.
    pub(in crate::scenario) fn divides(&self) -> bool {
        self.about().is_some_and(|it| it.divides)
    }

    /// Returns when the fault ends in a cluster of the given size, or `None` if it never does.
    #[must_use]
    pub fn end(&self, nodes: usize) -> Option<Duration> {
        let lasts = self.lasts.map(|lasts| lasts.0);
        match lasts.or_else(|| self.takes(nodes)) {
            Some(lasts) => Some(self.at.0 + lasts),
            None if matches!(self.course(), Some(Course::Lasting | Course::Away)) => None,
            None => Some(self.at.0),
        }
    }

    /// Returns `true` if views need not converge until it has ended.
    pub(in crate::scenario) fn delays_convergence(&self) -> bool {
        let spares_views = matches!(
            self.kind(),
            "query" | "wall_clock" | "full_queue" | "full_disk"
        );
        !spares_views || self.recur.is_some()
    }

    /// Gives a recurring fault without `for` an end, so that the cluster can settle within `lasts`.
    pub(super) fn end_within(&mut self, lasts: Duration) {
        let left = lasts.saturating_sub(self.at.0);
        if self.recur.is_some() && self.lasts.is_none() && !left.is_zero() {
            self.lasts = Some(Span(left - CALM_END.min(left / 2)));
        }
    }

    /// Returns the nodes that it strikes. Those of a partition are its `side`.
    #[must_use]
    pub fn targets(&self) -> Nodes {
        let first = self.clone().nodes_mut().into_iter().next().cloned();
        first.unwrap_or(Nodes::All)
    }

    /// Schedules the fault.
    pub(in crate::scenario) fn plan(&self, plan: &mut Plan<'_>) {
        let Some(recur) = &self.recur else {
            return self.strike(plan);
        };
        for node in plan.pick(&self.targets()) {
            let mut own = self.clone();
            if let Some(nodes) = own.nodes_mut().into_iter().next() {
                *nodes = Nodes::these(&[node]);
            }
            recur.repeat(plan, |plan| own.strike(plan));
        }
    }

    /// Returns `true` if it may affect `node` in a cluster of `count` nodes.
    pub(super) fn may_affect(&self, node: usize, count: usize) -> bool {
        let mut it = self.clone();
        let mut sets = it.nodes_mut().into_iter();
        let reused = self.reuse_address.iter().flat_map(|it| [it.by, it.of]);
        sets.any(|nodes| nodes.may_include(node, count))
            || reused.into_iter().any(|it| it.index(count) == Some(node))
    }

    /// Checks that exactly one kind is set, and that its nodes and values are in range.
    pub(in crate::scenario) fn validate(
        &self,
        key: &str,
        liveness: &Liveness<'_>,
    ) -> Result<(), Invalid> {
        let scenario = liveness.scenario;
        let count = liveness.scenario.cluster.nodes;
        let kinds = self.kinds().into_iter();
        let kinds: Vec<_> = kinds.map(|(name, it)| (name, it.is_some())).collect();
        let kind = only_one(key, &kinds)?;
        if let Some(recur) = &self.recur {
            recur.validate(&format!("{key}.recur"), kind)?;
        }
        let whole = key;
        let key = format!("{key}.{kind}");
        for (field, node) in self.clone().singles_mut() {
            node.validate(&format!("{key}.{field}"), count)?;
        }
        for nodes in self.clone().nodes_mut() {
            nodes.validate(&key, count)?;
        }
        let end = scenario.lasts.0.max(scenario.calm_from());
        self.validate_time(whole, scenario, end)?;
        let until = match self.course() {
            Some(Course::Lasting) => end,
            _ => self.at.0,
        };
        self.accept(&Case {
            key,
            fault: self,
            liveness,
            time: (self.at.0, self.end(count).unwrap_or(until)),
        })
    }

    /// Rejects a start after the end of the run, and a duration that could have no effect.
    fn validate_time(&self, key: &str, scenario: &Model, end: Duration) -> Result<(), Invalid> {
        let goes_on = scenario.expect.converged_within.is_some() && self.query.is_none();
        if self.at.0 >= end && !goes_on {
            let accepted = format!("less than {}, when the run ends", scenario.lasts);
            return Err(Invalid::new(&format!("{key}.at"), self.at, &accepted));
        }
        let accepted = match (self.lasts, self.course()) {
            (Some(_), Some(course)) if course.is_momentary() => {
                format!("no value, because {} is instantaneous", self.kind())
            }
            (Some(_), _) if self.takes(scenario.cluster.nodes).is_some() => {
                format!(
                    "no value, because {} ends when all nodes are back",
                    self.kind()
                )
            }
            (Some(lasts), Some(Course::Lasting)) if lasts.0.is_zero() => {
                "a time longer than zero".to_owned()
            }
            _ => return Ok(()),
        };
        let lasts = self.lasts.unwrap_or_default();
        Err(Invalid::new(&format!("{key}.for"), lasts, &accepted))
    }
}
