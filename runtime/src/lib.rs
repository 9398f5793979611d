//! The runtime-independent parts of Serf's async API.
//!
//! Applications use an adapter such as `serf-tokio`, which re-exports this crate: start a node with
//! [`Options`], control it through a [`Handle`], and subscribe to its [`Events`]. To support
//! another runtime, see [`adapter`].
//!
//! # Source layout
//!
//! - [`adapter`]: the traits that a runtime implements
//! - `start`, `assembly`: start a node from its options, sockets and files
//! - `event_loop`, `streams`, `tasks`: the loop, one task per stream, and task tracking for
//!   shutdown
//! - `driver`: one loop iteration, with pending calls, subscribers, the clock and logging
//! - `handle`, `direct`, `join`, `command`, `query`, `events`, `view`, `state`, `end`, `options`, `error`,
//!   `stats`: the application API
//! - `portable`: timers, tasks, clocks and random numbers for the application
//! - `hosted`, `testing`: the interface of the simulators for services
//! - `backpressure`, `sends`, `alarms`: callers that wait for capacity, an acknowledgement or a timer
//! - `watch`, `threads`: the channel behind live views; background threads and locks
//! - `metrics`: reports to the `metrics` facade, with the feature of that name
//! - `persistence`, `recorder`, [`files`]: persistence of the snapshot, store, keyring and journal
//! - `sockets`, `address`, `advertise`, `clock`: socket setup, address parsing and selection, and
//!   time

#![forbid(unsafe_code)]

pub mod adapter;
mod address;
mod admission;
mod advertise;
mod alarms;
mod assembly;
mod backpressure;
mod clock;
mod command;
mod direct;
mod driver;
mod end;
mod error;
mod event_loop;
mod events;
pub mod files;
mod handle;
#[doc(hidden)]
pub mod hosted;
mod join;
#[cfg(feature = "metrics")]
mod metrics;
mod options;
mod persistence;
mod portable;
mod query;
mod recorder;
mod reload;
mod seeds;
mod sends;
mod sockets;
mod start;
mod state;
mod stats;
mod streams;
mod tasks;
#[doc(hidden)]
pub mod testing;
mod threads;
mod view;
mod watch;

pub use address::{AddressError, check_seed};
pub use admission::Admission;
pub use end::EndError;
pub use error::{
    AnswerError, BindError, CallError, JoinError, RequestError, SeedFailure, SeedFailureReason,
    SendError, Stopped,
};
pub use events::{EventFilter, Events, Lagged};
pub use files::{FileError, JournalLimits, SnapshotStatus};
pub use getrandom::Error as EntropyError;
pub use handle::{Handle, Left, Spread};
pub use join::Joined;
pub use options::{DEFAULT_PORT, Options};
pub use portable::{Spawned, TimeoutError};
pub use query::Answers;
pub use reload::ReloadError;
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
pub use serf_core::{Dissemination, GossipReason};
pub use serf_core::{Exclusion, QueryFilters, Request, UnknownWires, Wire, Wires, tags};
pub use state::{StateChange, StateChanges, StateSnapshot, States};
pub use stats::{SocketCounters, Stats};
pub use view::View;
pub use watch::Snapshots;
