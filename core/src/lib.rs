//! A sans-IO implementation of Serf: cluster membership, failure detection, events and queries.
//!
//! A [`Node`] is the state machine of one cluster member. It performs no I/O, reads no clock or
//! entropy source, and has no callbacks. It consumes datagrams, stream data and the current time,
//! and produces [`Action`]s. Its driver, such as a runtime adapter or a simulator, follows six
//! rules:
//!
//! 1. **Feed.** Pass in any number of inputs, in any order:
//!    [`handle_datagram`](Node::handle_datagram), [`accept_stream`](Node::accept_stream),
//!    [`handle_stream`](Node::handle_stream), commands such as [`join`](Node::join), and
//!    [`handle_tick`](Node::handle_tick) once the deadline has passed.
//! 2. **Drain.** Call [`poll_action`](Node::poll_action) and perform each action, until it returns
//!    [`Action::Wait`] with the next deadline.
//! 3. **Sleep** until that deadline or the next input. `Wait(None)` means that the node has
//!    stopped.
//! 4. **Read before you tick.** After a late wake-up, read the sockets first. They often contain
//!    the ack that is about to time out.
//! 5. **Time** is an [`Instant`]: nanoseconds since an epoch of your choice. Read a monotonic clock
//!    once per wake-up. The node counts and ignores a backward step.
//! 6. **Randomness** comes from a 32-byte seed. Use system entropy in production and a fixed seed
//!    in tests. The same seed and inputs produce the same actions on every platform.
//!
//! Network input never causes an error or a panic. Invalid input is dropped and recorded in
//! [`Counters`]. All tables and queues are bounded; see [`Config`]. A command that returns a
//! [`CommandError`] has no effect. Asynchronous commands return a [`CommandId`] and complete with
//! [`Action::Done`].
//!
//! # The loop
//!
//! This example connects two nodes through an in-memory queue. A runtime adapter runs the same loop
//! with sockets and a timer.
//!
//! ```
//! use std::collections::VecDeque;
//! use std::net::SocketAddr;
//! use serf_core::{Action, Config, Identity, Instant, Name, Node, Params, StreamId, StreamInput};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let addrs: [SocketAddr; 2] = ["10.0.0.1:7946".parse()?, "10.0.0.2:7946".parse()?];
//! let params = Params::new(Config::lan())?;
//! let mut now = Instant::ZERO;
//! let mut nodes = [
//!     Node::new(Identity::new(Name::new("one")?, addrs[0]), params.clone(), [1; 32], now)?,
//!     Node::new(Identity::new(Name::new("two")?, addrs[1]), params, [2; 32], now)?,
//! ];
//! nodes[1].join(&[addrs[0]], now)?;
//!
//! // A datagram or stream input in flight.
//! enum Parcel { Datagram(Vec<u8>), Dialled(StreamId), Opened(StreamId), Data(StreamId, Vec<u8>) }
//! let mut network: VecDeque<(usize, Parcel)> = VecDeque::new();
//! let mut other_end = std::collections::BTreeMap::new();
//! let mut buf = Vec::new();
//!
//! while nodes.iter().any(|node| node.alive_count() < 2) {
//!     // Feed: what the network holds.
//!     while let Some((to, parcel)) = network.pop_front() {
//!         let from = 1 - to;
//!         match parcel {
//!             Parcel::Datagram(bytes) => nodes[to].handle_datagram(addrs[from], &bytes, now),
//!             Parcel::Dialled(theirs) => if let Some(id) = nodes[to].accept_stream(addrs[from], now) {
//!                 other_end.insert((from, theirs), id);
//!                 other_end.insert((to, id), theirs);
//!                 network.push_back((from, Parcel::Opened(theirs)));
//!             },
//!             Parcel::Opened(id) => nodes[to].handle_stream(id, StreamInput::Opened, now),
//!             Parcel::Data(id, bytes) => nodes[to].handle_stream(id, StreamInput::Data(&bytes), now),
//!         }
//!     }
//!     // Then tick, and drain.
//!     let mut deadline = Instant::FAR_FUTURE;
//!     for (n, node) in nodes.iter_mut().enumerate() {
//!         node.handle_tick(now);
//!         loop {
//!             buf.clear();
//!             match node.poll_action(&mut buf) {
//!                 Action::SendDatagram { .. } => network.push_back((1 - n, Parcel::Datagram(buf.clone()))),
//!                 Action::OpenStream { id, .. } => network.push_back((1 - n, Parcel::Dialled(id))),
//!                 Action::WriteStream { id } => {
//!                     network.push_back((1 - n, Parcel::Data(other_end[&(n, id)], buf.clone())));
//!                 }
//!                 Action::CloseStream { .. } => {}
//!                 Action::Event(event) => println!("{n}: {event:?}"),
//!                 Action::Answer { answer, .. } => println!("{n}: {answer:?}"),
//!                 Action::QueryEnded { summary, .. } => println!("{n}: {summary:?}"),
//!                 Action::Done { outcome, .. } => println!("{n}: {outcome:?}"),
//!                 Action::Wait(wait) => {
//!                     deadline = deadline.min(wait.unwrap_or(Instant::FAR_FUTURE));
//!                     break;
//!                 }
//!             }
//!         }
//!     }
//!     // Sleep.
//!     if network.is_empty() {
//!         now = deadline;
//!     }
//! }
//! assert_eq!(nodes[0].members().count(), 2);
//! # Ok(()) }
//! ```
//!
//! # The source
//!
//! Each part of the protocol has a folder of its own, and `node` connects them. `ARCHITECTURE.md`
//! lists the parts and their invariants.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod action;
mod batch;
mod broadcast;
mod clock;
mod config;
mod context;
mod coordinate;
mod coordinates;
mod detection_time;
mod direct;
mod dissemination;
mod error;
mod event;
mod events;
mod gossip;
mod intent;
pub mod journal;
pub mod keyring;
mod kv;
mod legacy;
mod limits;
mod member;
mod membership;
pub mod message;
mod name;
mod node;
mod packet;
mod probe;
mod push_pull;
mod queries;
mod query;
mod repair;
mod rng;
mod secret;
pub mod snapshot;
mod stats;
pub mod tags;
mod time;
mod transport;
mod user_event;
pub mod wire;

pub use action::{Action, CommandId, Outcome, StreamFailure, StreamId, StreamInput};
pub use clock::LamportTime;
pub use config::{Config, ConfigError, Identity, Lifeguard, Params};
pub use coordinate::Coordinate;
pub use dissemination::{Dissemination, GossipReason};
pub use error::CommandError;
pub use event::{Cause, Event, Exclusion, MemberEvent, MemberEventKind, Request};
pub use events::coalesce;
pub use intent::Intent;
pub use keyring::report::{KeyOperation, KeyReport};
pub use kv::data::{ClusterState, ClusterValue, NodeState, StateBatch, StateScope, StateValue};
pub use limits::SizeError;
pub use member::{InvalidName, Member, Name, Profile, Status, VersionRange, Versions};
pub use membership::table::pool::ProfilePool;
pub use node::Node;
pub use probe::lossy::{LossTracker, LossyMember};
pub use push_pull::redial::Seeds;
pub use queries::pattern;
pub use queries::responder::RespondError;
pub use query::{Answer, QuerySummary};
pub use query::{NoAnswer, Query, QueryFilters, QueryFlags, QueryKey, QueryParams};
pub use stats::{Counters, QueueReport, QueueStats};
pub use tags::Tags;
pub use time::Instant;
pub use user_event::UserEvent;
pub use wire::{UnknownWires, Wire, Wires};

/// Identifies this build of the protocol: the crate's version, `+`, and a fingerprint of its sources.
///
/// A [journal] records it, and is only guaranteed to replay on the same build.
pub const BUILD: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "+",
    env!("SERF_CORE_FINGERPRINT")
);
