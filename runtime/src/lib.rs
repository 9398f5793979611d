//! The runtime-independent parts of Serf's async API.
//!
//! Applications use an adapter such as `serf-tokio`, which re-exports this crate: start a node with
//! [`Options`], control it through a [`Handle`], and subscribe to its [`Events`]. To support
//! another runtime, see [`adapter`].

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
pub use api::events::{EventFilter, Events, Lagged};
pub use api::options::{DEFAULT_PORT, Options};
pub use api::query::Answers;
pub use api::state::{StateChange, StateChanges, StateSnapshot, States};
pub use api::stats::{SocketCounters, Stats};
pub use api::view::View;
pub use api::watch::Snapshots;
pub use files::{FileError, JournalLimits, SnapshotStatus};
pub use getrandom::Error as EntropyError;
pub use handle::{Handle, Joined, Left, ReloadError, Spawned, Spread, TimeoutError};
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
pub use serf_core::{Detour, Dissemination, GossipReason, PeerPath, Reachability, Side};
pub use serf_core::{Exclusion, QueryFilters, Request, UnknownWires, Wire, Wires, tags};
