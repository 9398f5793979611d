//! A sans-IO implementation of Serf: cluster membership, failure detection, events and queries.
//!
//! A [`Node`] is the state machine of one cluster member. It performs no I/O, reads no clock or
//! entropy source, and has no callbacks. It consumes datagrams, stream data and the current time,
//! and produces [`Action`]s. Its driver, such as a runtime adapter or a simulator, follows seven
//! rules:
//!
//! 1. **Start** with [`Node::start`]. It takes a 32-byte seed, from which all randomness comes, and
//!    the wall time. Use system entropy in production and a fixed seed in tests. The same seed and
//!    inputs produce the same actions on every platform.
//! 2. **Feed.** Pass in any number of inputs, in any order:
//!    [`handle_datagram`](Node::handle_datagram), [`accept_stream`](Node::accept_stream),
//!    [`handle_stream`](Node::handle_stream), commands such as [`join`](Node::join), and
//!    [`handle_tick`](Node::handle_tick) once the deadline has passed.
//! 3. **Drain.** Call [`poll_action`](Node::poll_action) and perform each action, until it returns
//!    [`Action::Wait`] with the next deadline. Answer each [`Event::Request`] with
//!    [`reply`](Node::reply), if only to refuse it.
//! 4. **Sleep** until that deadline or the next input. `Wait(None)` means that the node has
//!    stopped.
//! 5. **Read the clocks** once per wake-up. An [`Instant`] is a monotonic clock's nanoseconds since an
//!    epoch of your choice; the node counts and ignores a backward step. Pass the wall time to
//!    [`set_wall_time`](Node::set_wall_time), because it can jump.
//! 6. **Read before you tick.** After a late wake-up, read the sockets first. They often contain
//!    the ack that is about to time out.
//! 7. **Report why a stream failed.** The node takes a refusal, unlike a timeout, as evidence that
//!    its peer has exited. With the feature `std`, a [`StreamFailure`] converts from `&io::Error`.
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
//! use serf_core::{Action, Config, Event, Identity, Instant, Name, Node, Params, StreamId, StreamInput};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let addrs: [SocketAddr; 2] = ["10.0.0.1:7946".parse()?, "10.0.0.2:7946".parse()?];
//! let params = Params::new(Config::lan())?;
//! let mut now = Instant::ZERO;
//! let started = std::time::SystemTime::UNIX_EPOCH.elapsed()?;
//! let mut nodes = [
//!     Node::start(Identity::new(Name::new("one")?, addrs[0]), params.clone(), [1; 32], started, now)?,
//!     Node::start(Identity::new(Name::new("two")?, addrs[1]), params, [2; 32], started, now)?,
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
//!     for node in &mut nodes {
//!         node.set_wall_time(started + now.since(Instant::ZERO), now);
//!     }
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
//!                 Action::Event(Event::Request(request)) => drop(node.reply(&request, None, now)),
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
#[cfg(feature = "std")]
extern crate std;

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
mod leave;
mod legacy;
mod limits;
mod member;
mod membership;
mod name;
mod node;
mod ownership;
mod packet;
mod paths;
mod probe;
mod push_pull;
mod queries;
mod query;
mod reachability;
mod reconcile;
mod repair;
mod rng;
mod secret;
pub mod snapshot;
mod spread;
mod stats;
mod status;
pub mod tags;
mod time;
mod transport;
mod user_event;
mod versions;
pub mod wire;

/// The messages of the gossip protocol as plain values (wire-protocol reference, section 3).
///
/// The state machine reads and writes these; [`wire`] encodes them. Fields borrow from
/// the received packet, so decoding does not allocate.
pub mod message {
    pub use crate::wire::message::*;
}

pub use action::{Action, CommandId, Outcome, StreamFailure, StreamId, StreamInput};
pub use clock::LamportTime;
pub use config::{Config, ConfigError, Identity, Lifeguard, Params};
pub use coordinate::Coordinate;
pub use dissemination::{Dissemination, GossipReason};
pub use error::{CommandError, SizeError};
pub use event::{Cause, Event, Exclusion, MemberEvent, MemberEventKind, MessageIntake, Request};
pub use events::coalesce;
pub use intent::Intent;
pub use keyring::report::{KeyOperation, KeyReport};
#[doc(hidden)]
pub use kv::data::StateWrites as StateBatch;
pub use kv::data::{ClusterState, ClusterValue, NodeState, StateScope, StateValue, StateWrites};
pub use member::{InvalidName, Member, Name, Profile, Status, VersionRange, Versions};
pub use membership::table::pool::ProfilePool;
pub use node::Node;
pub use ownership::owners;
pub use probe::lossy::{LossTracker, LossyMember};
pub use push_pull::redial::Seeds;
pub use queries::pattern;
pub use queries::responder::RespondError;
pub use query::{Answer, QuerySummary};
pub use query::{NoAnswer, Query, QueryFilters, QueryParams};
pub use reachability::{Detour, PeerPath, Reachability, Side, SlowPeer, SlowSite};
pub use stats::{Counters, QueueReport, QueueStats};
pub use tags::Tags;
pub use time::Instant;
pub use user_event::UserEvent;
pub use wire::query::{QueryFlags, QueryKey};
pub use wire::{UnknownWires, Wire, Wires};

/// Identifies this build of the protocol: the crate's version, `+`, and a fingerprint of its sources.
///
/// A [journal] records it, and is only guaranteed to replay on the same build.
pub const BUILD: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "+",
    env!("SERF_CORE_FINGERPRINT")
);
