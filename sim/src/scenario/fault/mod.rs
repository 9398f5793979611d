//! What goes wrong in a scenario. Each kind of fault is a type, in a file of its own: what a scenario
//! may say of it, what of that is refused, what it does to the world, and how it is counted.
//!
//! CONTRIBUTING.md has the recipe for a new one.

mod block;
mod crash;
mod drift;
mod force_leave;
mod join;
mod keys;
mod kind;
mod leave;
mod link;
mod namesake;
mod narrow;
mod network;
mod partition;
mod pause;
mod poison;
mod power_off;
mod query;
mod relocate;
mod rename;
mod restart;
mod reuse_address;
mod rotate;
mod sides;
mod slander;
mod slow;
mod stutter;
mod translate;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::effect::Lives;
use super::plan::Plan;
use super::value::only_one;
use super::{Invalid, Network, Node, Nodes, Query, Span};

pub use crash::{Back, Crash};
pub use drift::Drift;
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
pub use stutter::Stutter;

use block::Block;
pub(super) use kind::{About, Case, Course, Kind};
use leave::Leave;
use pause::Pause;
use power_off::PowerOff;
use relocate::Move;
use rename::Rename;
use translate::Translate;

/// The nodes that a fault is about.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Whom {
    /// Which.
    pub nodes: Nodes,
}

/// Defines [`Fault`]. Each line has the key in a scenario, the field, its type, and the `Of` of the
/// [`Kind`] that this type implements: itself, unless several faults share it.
macro_rules! faults {
    ($($(#[$doc:meta])* $name:literal $field:ident: $said:ty as $kind:ty,)*) => {
        /// One fault: a time, and exactly one of the things that can go wrong.
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct Fault {
            /// When it begins.
            #[serde(default)]
            pub at: Span,
            /// How long it lasts; without this, to the end.
            #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
            pub lasts: Option<Span>,
            $(
                $(#[$doc])*
                #[serde(rename = $name, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$said>,
            )*
        }

        impl Fault {
            /// The names of all kinds of faults, and what this one is.
            fn kinds(&self) -> Vec<(&'static str, Option<About>)> {
                vec![$((
                    $name,
                    self.$field.as_ref().map(|_| About::new::<$kind, $said>()),
                )),*]
            }

            /// The sets of nodes in it.
            pub(super) fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
                let mut all = Vec::new();
                $(all.extend(self.$field.iter_mut().flat_map(<$said as Kind<$kind>>::nodes_mut));)*
                all
            }

            /// The single nodes in it, by the names of their keys.
            pub(super) fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
                let mut all = Vec::new();
                $(all.extend(self.$field.iter_mut().flat_map(<$said as Kind<$kind>>::singles_mut));)*
                all
            }

            /// The nodes that have to keep a snapshot for it.
            pub(super) fn keepers(&self) -> Option<&Nodes> {
                let found = None;
                $(let found = found.or(self.$field.as_ref().and_then(<$said as Kind<$kind>>::keepers));)*
                found
            }

            /// How long it takes in a cluster of so many, if it is of a kind that says so.
            fn takes(&self, count: usize) -> Option<Duration> {
                $(if let Some(it) = &self.$field {
                    return <$said as Kind<$kind>>::takes(it, count);
                })*
                None
            }

            fn details(&self) -> Option<String> {
                $(if let Some(it) = &self.$field {
                    return <$said as Kind<$kind>>::details(it);
                })*
                None
            }

            fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
                $(if let Some(it) = &self.$field {
                    <$said as Kind<$kind>>::accept(it, case)?;
                })*
                Ok(())
            }

            /// Puts it into the world.
            pub(super) fn plan(&self, plan: &mut Plan<'_>) {
                $(if let Some(it) = &self.$field {
                    <$said as Kind<$kind>>::plan(it, plan);
                })*
            }
        }
    };
}

faults! {
    /// Nodes end without a word, and come back after the time that the fault lasts.
    "crash" crash: Crash as Crash,
    /// Machines end with the nodes on them, and come back after the time that the fault lasts.
    "power_off" power_off: Whom as PowerOff,
    /// Nodes stop in mid-air and go on later; what arrives waits for them.
    "pause" pause: Whom as Pause,
    /// The messages of nodes wait, in both directions, while the nodes go on.
    "block" block: Whom as Block,
    /// Nodes stop and go on in turns.
    "stutter" stutter: Stutter as Stutter,
    /// Nodes take their time for each input.
    "slow" slow: Slow as Slow,
    /// The clocks of nodes run at another rate.
    "drift" drift: Drift as Drift,
    /// Nodes can send little.
    "narrow" narrow: Narrow as Narrow,
    /// Datagrams of nodes come from other ports than those they advertise.
    "translate" translate: Whom as Translate,
    /// Nothing passes between two sets of nodes.
    "partition" partition: Partition as Partition,
    /// The whole network is another one.
    "network" network: Network as Network,
    /// Nodes crash, and come back under their names at other addresses.
    "move" relocate: Whom as Move,
    /// Nodes crash, and come back at their addresses under other names.
    "rename" rename: Whom as Rename,
    /// Nodes leave, and join again after the time that the fault lasts.
    "leave" leave: Whom as Leave,
    /// Nodes that were late start and join.
    "join" join: Join as Join,
    /// A node is told to treat others as gone.
    "force_leave" force_leave: ForceLeave as ForceLeave,
    /// Nodes ask all others.
    "query" query: Query as Query,
    /// Nodes are given keys by hand.
    "keys" keys: GiveKeys as GiveKeys,
    /// A node sees to it that all do something with a key.
    "rotate" rotate: RotateKey as RotateKey,
    /// Nodes start under the name of another one, which may run.
    "namesake" namesake: Namesake as Namesake,
    /// A node comes back at the address of another one.
    "reuse_address" reuse_address: ReuseAddress as ReuseAddress,
    /// A node tells others Lamport times that are far ahead.
    "poison" poison: Poison as Poison,
    /// A node tells others that members are dead.
    "slander" slander: Slander as Slander,
    /// Nodes are restarted a few at a time, perhaps with other tags.
    "restart" restart: Restart as Restart,
    /// The links between two sets of nodes differ from the others.
    "link" link: Links as Links,
}

impl Fault {
    /// What kind of fault it is, as a scenario says it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        let mut kinds = self.kinds().into_iter();
        kinds.find(|it| it.1.is_some()).map_or("", |it| it.0)
    }

    /// The same in words, and with the words for keys if it is about keys.
    #[must_use]
    pub fn label(&self) -> String {
        let kind = self.kind().replace('_', " ");
        match self.details() {
            Some(more) => format!("{kind}: {more}"),
            None => kind,
        }
    }

    /// True if nothing lasts: something is done, and that is all.
    #[must_use]
    pub fn is_momentary(&self) -> bool {
        self.lasts.is_none() && self.course().is_some_and(Course::is_momentary)
    }

    /// The [counts](crate::Faults) that show that it happened, by their names; none if nothing
    /// counts it.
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

    /// True if nodes may lose sight of each other through it although they run.
    pub(super) fn divides(&self) -> bool {
        self.about().is_some_and(|it| it.divides)
    }

    /// When it is over in a cluster of so many nodes, if it ever is.
    #[must_use]
    pub fn end(&self, nodes: usize) -> Option<Duration> {
        let lasts = self.lasts.map(|lasts| lasts.0);
        match lasts.or_else(|| self.takes(nodes)) {
            Some(lasts) => Some(self.at.0 + lasts),
            None if matches!(self.course(), Some(Course::Lasting | Course::Away)) => None,
            None => Some(self.at.0),
        }
    }

    /// Whether it may be about this node of so many.
    pub(super) fn may_befall(&self, node: usize, count: usize) -> bool {
        let mut it = self.clone();
        let mut sets = it.nodes_mut().into_iter();
        let reused = self.reuse_address.iter().flat_map(|it| [it.by, it.of]);
        sets.any(|nodes| nodes.may_include(node, count))
            || reused.into_iter().any(|it| it.index(count) == Some(node))
    }

    /// Refuses what is not exactly one kind, is about nodes that there are not, or is out of bounds.
    pub(super) fn validate(&self, key: &str, lives: &Lives<'_>) -> Result<(), Invalid> {
        let (scenario, count) = (lives.scenario, lives.scenario.cluster.nodes);
        let kinds = self.kinds().into_iter();
        let kinds: Vec<_> = kinds.map(|(name, it)| (name, it.is_some())).collect();
        let kind = only_one(key, &kinds)?;
        let (whole, key) = (key, format!("{key}.{kind}"));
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
            lives,
            time: (self.at.0, self.end(count).unwrap_or(until)),
        })
    }

    /// Refuses one that begins after the end, or whose length says nothing.
    fn validate_time(
        &self,
        key: &str,
        scenario: &super::Scenario,
        end: Duration,
    ) -> Result<(), Invalid> {
        let goes_on = scenario.expect.converged_within.is_some() && self.query.is_none();
        if self.at.0 >= end && !goes_on {
            let accepted = format!("less than {}, when the run ends", scenario.lasts);
            return Err(Invalid::new(&format!("{key}.at"), self.at, &accepted));
        }
        let accepted = match (self.lasts, self.course()) {
            (Some(_), Some(course)) if course.is_momentary() => {
                format!("none with {}, which happens once", self.kind())
            }
            (Some(_), _) if self.takes(scenario.cluster.nodes).is_some() => {
                format!("none with {}, which is over when all are back", self.kind())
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
