//! The runtime-independent parts of Serf's async API.
//!
//! Applications use an adapter such as `serf-tokio`, which re-exports this crate: start a node with
//! [`Options`], control it through a [`Handle`], and subscribe to its [`Events`].
//!
//! A library that takes a [`Handle`] needs only this crate, and then runs on every runtime and in the
//! simulators. Only the program that starts the node names a runtime:
//!
//! ```
//! use serf_runtime::{Handle, Options, Stopped};
//!
//! /// Waits until the cluster has this many live members.
//! async fn wait_for_members(node: &Handle, count: usize) -> Result<(), Stopped> {
//!     let mut view = node.view().await?;
//!     while view.alive().len() < count {
//!         view.changed().await?;
//!     }
//!     Ok(())
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # futures_lite::future::block_on(async {
//! let alice = serf_smol::bind(Options::new("alice").bind("127.0.0.1:0")).await?;
//! let bob = serf_smol::bind(Options::new("bob").bind("127.0.0.1:0")).await?;
//! bob.join(&[alice.bind_addr().to_string()]).await?;
//! wait_for_members(&alice, 2).await?;
//! # Ok(()) })
//! # }
//! ```
//!
//! | To | Use |
//! |---|---|
//! | join a cluster | [`Handle::join_with`] |
//! | receive events, messages and requests | [`Handle::subscribe`] |
//! | divide the requests among cores or tasks | [`Handle::subscribe_shared`] |
//! | follow the members, or find the owner of a key | [`Handle::view`] |
//! | reach all members | [`Handle::user_event`], [`Handle::query`] |
//! | reach one member | [`Handle::send`], [`Handle::request`] |
//! | share key-value state | [`Handle::write_state`], [`Handle::watch_state`] |
//! | use timers and tasks that also work in a simulation | [`Handle::sleep`], [`Handle::spawn`] |
//! | keep data beside the node's own | [`files`] |
//! | support another runtime | [`adapter`] |
//!
//! `ARCHITECTURE.md` describes the folders of the source, and `docs/internals/walks.md` follows a
//! request through them.

#![forbid(unsafe_code)]

pub mod adapter;
mod api;
mod command;
mod driver;
mod event_loop;
pub mod files;
mod handle;
#[doc(hidden)]
pub mod hosted;
mod persistence;
mod platform;
mod start;
#[doc(hidden)]
pub mod testing;
mod threads;

pub use api::address::{AddressError, check_seed};
pub use api::admission::Admission;
pub use api::end::EndError;
pub use api::error::{
    AnswerError, BindError, CallError, JoinError, RequestError, SeedFailure, SeedFailureReason,
    SendError, Stopped,
};
pub use api::events::{EventFilter, Events, Lagged, Sharing};
pub use api::options::{DEFAULT_PORT, Options};
pub use api::query::Answers;
pub use api::state::{StateChange, StateChanges, StateSnapshot, States};
pub use api::stats::{SocketCounters, Stats};
pub use api::view::View;
pub use api::watch::Snapshots;
pub use files::{FileError, JournalLimits, SnapshotStatus};
pub use getrandom::Error as EntropyError;
pub use handle::{Handle, JoinOptions, Joined, Left, ReloadError, Spawned, Spread, TimeoutError};
pub use serf_core;
#[doc(hidden)]
pub use serf_core::StateWrites as StateBatch;
pub use serf_core::keyring::{Key, Keyring, KeyringError};
pub use serf_core::wire::label::{Label, LabelTooLong};
pub use serf_core::{
    Answer, Cause, CommandError, Config, ConfigError, Coordinate, Counters, Event, Intent,
    InvalidName, KeyOperation, KeyReport, LamportTime, Lifeguard, Member, MemberEvent,
    MemberEventKind, Name, NoAnswer, Params, Profile, Query, QueryKey, QueryParams, QuerySummary,
    QueueReport, QueueStats, RespondError, SizeError, Status, StreamFailure, Tags, UserEvent,
    Versions,
};
pub use serf_core::{ClusterState, ClusterValue, NodeState, StateScope, StateValue, StateWrites};
pub use serf_core::{
    Detour, Dissemination, GossipReason, PeerPath, Reachability, Side, SlowPeer, SlowSite,
};
pub use serf_core::{Exclusion, QueryFilters, Request, UnknownWires, Wire, Wires, tags};
