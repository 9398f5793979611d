//! Invariants that are checked while a world runs.
//!
//! [`Admission`], [`Backpressure`], [`Calm`], [`ClockSkew`], [`ClusterKeys`], [`Commands`],
//! [`Coordinates`], [`Freshness`], [`KeyValues`], [`Lifeguard`], [`MemberEvents`], [`Messages`],
//! [`Metrics`], [`NameVotes`], [`QueryOutcomes`] and [`Suspicions`] are optional. All others are on by
//! default; see [`Builder::unchecked`](crate::Builder::unchecked). They never affect the simulation, and they
//! work incrementally, so they scale to 10,000 nodes. [`World::tallies`](crate::World::tallies)
//! shows how much each one judged.

mod admission;
mod agreement;
mod backpressure;
mod bounds;
mod calm;
mod clock_skew;
mod clocks;
mod cluster_keys;
mod commands;
mod coordinates;
mod deadlines;
mod delivery;
mod differences;
mod false_failures;
mod freshness;
mod incarnations;
mod key_values;
mod ledger;
mod lifeguard;
mod member_events;
mod messages;
mod metrics;
mod name_votes;
mod node_set;
mod packets;
mod queries;
mod query_outcomes;
mod reachability;
mod returns;
mod rows;
mod suspicions;
mod traffic;
mod views;

use std::any::Any;
use std::net::SocketAddr;
use std::ops::BitOr;
use std::time::Duration;

use serf_core::snapshot::State;
use serf_core::{
    Answer, CommandError, CommandId, Event, Instant, LamportTime, Params, QueryKey, QueryParams,
    StateBatch, StateScope, Status, StreamFailure,
};

use crate::world::World;

pub use admission::Admission;
pub use agreement::Agreement;
pub use backpressure::Backpressure;
pub use bounds::Bounds;
pub use calm::Calm;
pub use clock_skew::ClockSkew;
pub use clocks::Clocks;
pub use cluster_keys::ClusterKeys;
pub use commands::Commands;
pub use coordinates::Coordinates;
pub use deadlines::Deadlines;
pub use delivery::Delivery;
pub use differences::Differences;
pub use false_failures::FalseFailures;
pub use freshness::Freshness;
pub use incarnations::Incarnations;
pub use key_values::KeyValues;
pub(crate) use ledger::{Ledger, Receipt};
pub use lifeguard::Lifeguard;
pub use member_events::MemberEvents;
pub use messages::Messages;
pub use metrics::Metrics;
pub use name_votes::NameVotes;
pub(crate) use node_set::NodeSet;
pub use packets::Packets;
pub use queries::Queries;
pub use query_outcomes::QueryOutcomes;
pub use returns::Returns;
pub use suspicions::Suspicions;
pub use traffic::Traffic;
pub(crate) use views::Truth;
pub use views::{Views, Wrong};

/// Something that happened at one node, as passed to a [`Check`].
#[derive(Clone, Copy)]
pub struct Observation<'a> {
    /// The simulated time.
    pub at: Instant,
    /// The index of the node.
    pub node: usize,
    /// What happened.
    pub what: What<'a>,
    /// The world immediately afterwards.
    pub world: &'a World,
}

/// What was observed.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum What<'a> {
    /// The node started.
    Started {
        /// Its settings.
        params: &'a Params,
        /// The snapshot that it restored, if any.
        snapshot: Option<&'a State>,
    },
    /// The node emitted an event to its application.
    Event(&'a Event),
    /// The node accepted a user event for sending.
    Sent {
        /// The event's Lamport time.
        ltime: LamportTime,
        /// Its name.
        name: &'a str,
        /// Its payload.
        payload: &'a [u8],
    },
    /// The node accepted a query for sending.
    Asked {
        /// The query's key.
        query: QueryKey,
        /// Its name.
        name: &'a str,
    },
    /// The node received an answer to its query.
    Answered {
        /// The query's key.
        query: QueryKey,
        /// The answer and its sender.
        answer: &'a Answer,
    },
    /// The node sent a datagram.
    Datagram {
        /// The destination.
        to: SocketAddr,
        /// Its content.
        bytes: &'a [u8],
    },
    /// The node has no more actions and waits.
    Waits {
        /// Its next deadline, or `None` if it has stopped.
        until: Option<Instant>,
        /// Whether it has just handled a tick. If not, the deadline may already be due.
        ticked: bool,
    },
    /// A command or fault was applied to the node.
    Done(Deed),
    /// The network changed. The observation's node index is out of range.
    Network(NetworkDeed),
    /// The node refused a user event because of backpressure.
    Refused,
    /// The node accepted a key-value write, or restored its own keys from its snapshot.
    Wrote {
        /// Whose keys.
        scope: StateScope,
        /// The writes.
        batch: &'a StateBatch,
    },
    /// The node began to send a direct message.
    MessageSent {
        /// The command.
        id: CommandId,
        /// The receiver's name.
        to: &'a str,
        /// The payload.
        payload: &'a [u8],
    },
    /// A direct message of the node has ended.
    MessageEnded {
        /// The command.
        id: CommandId,
        /// Whether it was acknowledged.
        result: Result<(), StreamFailure>,
    },
    /// The application submitted tags, a query, a response or a direct message.
    Submitted {
        /// The size of the application's data.
        bytes: usize,
        /// Whether other nodes keep the data, as they do with tags.
        stored: bool,
    },
    /// The parameters of the query that was just [asked](Self::Asked).
    Addressed {
        /// The query's key.
        query: QueryKey,
        /// Its filters and options.
        params: &'a QueryParams,
    },
    /// The node wrote to a stream.
    Streamed {
        /// The index of the peer.
        to: usize,
        /// The bytes written.
        bytes: &'a [u8],
    },
    /// The node rejected a command. As with [`Done`](Self::Done), a local check may inspect it.
    Rejected(&'a CommandError),
}

/// A command or fault applied to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[allow(
    missing_docs,
    reason = "each is the method of `World` or the `KeyOperation` of that name"
)]
pub enum Deed {
    Start,
    Crash,
    Pause,
    Resume,
    Join,
    JoinReplaying,
    Leave,
    ForceLeave,
    SetTags,
    SetState,
    RemoveState,
    SetCpu,
    SetClockRate,
    UserEvent,
    Query,
    Respond,
    SetKeyring,
    InstallKey,
    UseKey,
    RemoveKey,
    ListKeys,
    Block,
    Unblock,
    Send,
}

/// A change to the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each is the method of `World` of that name")]
pub enum NetworkDeed {
    Cut,
    Heal,
    SetLinks,
    SetLink,
    SetUplink,
    SetRegions,
    Forge,
}

impl What<'_> {
    #[inline]
    fn kind(&self) -> Wants {
        match self {
            Self::Started { .. } => Wants::STARTED,
            Self::Event(_) => Wants::EVENTS,
            Self::Sent { .. } | Self::Refused | Self::Wrote { .. } | Self::Submitted { .. } => {
                Wants::SENT
            }
            Self::MessageSent { .. } | Self::MessageEnded { .. } | Self::Rejected(_) => Wants::SENT,
            Self::Streamed { .. } => Wants::STREAMS,
            Self::Asked { .. } | Self::Addressed { .. } | Self::Answered { .. } => Wants::QUERIES,
            Self::Datagram { .. } => Wants::DATAGRAMS,
            Self::Waits { .. } => Wants::WAITS,
            Self::Done(_) | Self::Network(_) => Wants::DEEDS,
        }
    }
}

/// The kinds of observations that a check subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wants(u8);

impl Wants {
    /// Nothing.
    pub const NOTHING: Self = Self(0);
    /// [`What::Started`].
    pub const STARTED: Self = Self(1);
    /// [`What::Event`].
    pub const EVENTS: Self = Self(2);
    /// [`What::Datagram`].
    pub const DATAGRAMS: Self = Self(4);
    /// [`What::Waits`].
    pub const WAITS: Self = Self(8);
    /// [`What::Sent`], [`What::Refused`], [`What::Rejected`], [`What::Wrote`], [`What::Submitted`]
    /// and direct messages.
    pub const SENT: Self = Self(16);
    /// [`What::Done`] and [`What::Network`].
    pub const DEEDS: Self = Self(32);
    /// [`What::Asked`], [`What::Addressed`] and [`What::Answered`].
    pub const QUERIES: Self = Self(64);
    /// [`What::Streamed`].
    pub const STREAMS: Self = Self(128);
    /// Everything.
    pub const ALL: Self = Self(255);

    fn includes(self, kind: Self) -> bool {
        self.0 & kind.0 != 0
    }
}

impl BitOr for Wants {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// A check's named counters.
pub type Tally = Vec<(&'static str, u64)>;

/// An invariant that is checked by observing a world.
pub trait Check: Any + Send {
    /// Returns a short statement of the invariant, used in failure messages.
    fn name(&self) -> &'static str;

    /// Returns the observations that the check needs. Fewer make the simulation faster.
    fn wants(&self) -> Wants {
        Wants::ALL
    }

    /// Handles one observation.
    ///
    /// # Errors
    /// Returns a description of the violation, which ends the run.
    fn observe(&mut self, _seen: &Observation<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Returns `true` if the check supports multithreaded simulation.
    ///
    /// [`observe`](Self::observe) may then inspect only the observed [`Node`](serf_core::Node), and
    /// only on [`What::Waits`] and [`What::Done`]. The rest of the world is always safe to inspect.
    /// A world uses one thread unless all its checks are local.
    fn is_local(&self) -> bool {
        false
    }

    /// Samples the whole world, once per simulated second.
    fn glance(&mut self, _world: &World) {}

    /// Checks the whole world, every five simulated seconds.
    ///
    /// # Errors
    /// Returns a description of the violation, which ends the run.
    fn look(&mut self, _world: &World) -> Result<(), String> {
        Ok(())
    }

    /// Returns the check's counters.
    fn tally(&self) -> Tally {
        Vec::new()
    }
}

/// The first thing that is wrong, once all have looked: those that write down what happened have to
/// know of the last moment, too.
fn first_wrong<E>(verdicts: impl Iterator<Item = Result<(), E>>) -> Result<(), E> {
    verdicts.fold(Ok(()), Result::and)
}

/// All checks of a world.
#[derive(Default)]
pub(crate) struct Checks {
    all: Vec<Box<dyn Check>>,
    /// What each of them wants.
    wants: Vec<Wants>,
    /// What any of them wants.
    wanted: u8,
}

impl Checks {
    /// Those that watch every world.
    pub(crate) fn standard() -> Self {
        let mut checks = Self::default();
        checks.add(Box::new(Agreement::default()));
        checks.add(Box::new(Bounds::default()));
        checks.add(Box::new(Clocks::default()));
        checks.add(Box::new(Deadlines::default()));
        checks.add(Box::new(Delivery::default()));
        checks.add(Box::new(Differences::default()));
        checks.add(Box::new(FalseFailures::default()));
        checks.add(Box::new(Incarnations::default()));
        checks.add(Box::new(Packets::default()));
        checks.add(Box::new(Queries::default()));
        checks.add(Box::new(Returns::default()));
        checks.add(Box::new(Traffic::default()));
        checks
    }

    /// Adds a check, in the place of one of the same name.
    pub(crate) fn add(&mut self, check: Box<dyn Check>) {
        self.all.retain(|other| other.name() != check.name());
        self.all.push(check);
        self.ask_wants();
    }

    /// Removes a check. Answers whether there was one of that name.
    pub(crate) fn remove(&mut self, name: &str) -> bool {
        let before = self.all.len();
        self.all.retain(|check| check.name() != name);
        self.ask_wants();
        self.all.len() < before
    }

    fn ask_wants(&mut self) {
        self.wants = self.all.iter().map(|check| check.wants()).collect();
        self.wanted = self.wants.iter().fold(0, |all, one| all | one.0);
    }

    #[inline]
    pub(crate) fn want(&self, what: &What<'_>) -> bool {
        self.wanted & what.kind().0 != 0
    }

    /// The first check that finds something wrong, and what.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>) -> Result<(), (&'static str, String)> {
        let kind = seen.what.kind();
        let all = self.all.iter_mut().zip(&self.wants);
        let wanting = all.filter_map(|(it, wants)| wants.includes(kind).then_some(it));
        first_wrong(wanting.map(|it| it.observe(seen).map_err(|found| (it.name(), found))))
    }

    /// Whether none looks at other nodes than the one observed.
    pub(crate) fn are_local(&self) -> bool {
        self.all.iter().all(|check| check.is_local())
    }

    pub(crate) fn glance(&mut self, world: &World) {
        self.all.iter_mut().for_each(|check| check.glance(world));
    }

    pub(crate) fn look(&mut self, world: &World) -> Result<(), (&'static str, String)> {
        let all = self.all.iter_mut();
        first_wrong(all.map(|it| it.look(world).map_err(|found| (it.name(), found))))
    }

    pub(crate) fn find<T: Check>(&self) -> Option<&T> {
        let mut all = self.all.iter().map(|check| check.as_ref() as &dyn Any);
        all.find_map(|check| check.downcast_ref())
    }

    pub(crate) fn tallies(&self) -> impl Iterator<Item = (&'static str, Tally)> + '_ {
        self.all.iter().map(|check| (check.name(), check.tally()))
    }
}

/// True if the node is well, in this cluster, and was so long before `at` that what was told to
/// all then must have reached it.
pub(crate) fn steady(world: &World, node: usize, cluster: u32, at: Instant) -> bool {
    /// Nodes that joined later than this before need not get it.
    const GRACE: Duration = Duration::from_secs(15);
    let host = &world.hosts[node];
    world.cluster_of(node) == cluster
        && host.is_healthy()
        && host.disturbed + GRACE <= at
        && !world.is_contested(node)
}

/// Returns how long a cluster may take to converge after the last fault.
///
/// This is two reconnect intervals, two push/pull periods and 30 probe intervals. Returns `None` if
/// reconnects or push/pull are disabled.
#[must_use]
pub fn settling_time(params: &Params, nodes: usize) -> Option<Duration> {
    let (sync, reconnect) = (push_pull_period(params, nodes)?, params.reconnect_interval);
    (!reconnect.is_zero()).then(|| 2 * (sync + reconnect) + 30 * params.probe_interval)
}

/// Returns the time between a node's push/pulls, which grows with each doubling beyond 32 nodes.
fn push_pull_period(params: &Params, nodes: usize) -> Option<Duration> {
    let doublings = nodes.div_ceil(32).next_power_of_two().ilog2();
    Some(params.push_pull_interval * (doublings + 1)).filter(|period| !period.is_zero())
}

/// Returns the nodes that have been healthy, on an unchanged fair network, for the settling time.
fn settled(world: &World) -> NodeSet {
    let network = world.network();
    let bound =
        settling_time(&world.params, world.len()).filter(|_| network.is_fair(&world.params));
    let calm_since = world.network.disturbed.max(network.busy_until());
    let settled = world.running().filter(|&node| {
        let host = &world.hosts[node];
        bound.is_some_and(|bound| calm_since.max(host.disturbed) + bound < world.now())
            && host.is_healthy()
            && !world.is_contested(node)
    });
    settled.collect()
}

/// Returns `true` if `node` lists `other` as alive.
fn sees_alive(world: &World, node: usize, other: usize) -> bool {
    let member = world.node(node).and_then(|it| it.member(world.name(other)));
    member.is_some_and(|member| member.status() == Status::Alive)
}
