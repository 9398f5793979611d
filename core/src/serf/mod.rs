//! The pieces of Serf's layer: intents, user events, queries (wire-protocol reference, sections
//! 7 and 8), each of which can be read alone.
//!
//! Like those of [`swim`](crate::swim) they know no time source and no network;
//! [`node`](crate::node) puts them together. Everything that peers can make grow has a bound,
//! which is enforced where it would be passed.
//!
//! - `clock`, `window`, `time_set`: Lamport clocks; which of their times are remembered; sets of them
//! - `intent`, `intents`: the latest word on whether a member stays; those about members that are
//!   not known yet
//! - `event`, `event_buffer`, `coalesce`: user events; those of recent times; a burst of events as
//!   one, which is for the agent
//! - `event_log`: each sender's events in order, and their history
//! - `query`, `query_buffer`, `filter`, `pattern`: queries; those of recent times; for whom they
//!   are; regular expressions as Go has them
//! - `collector`, `responder`: the asker's side of a query, and the other one
//! - `keyring`, `key_report`: the keys of a cluster, and what became of an operation on them
//! - `coordinate`: where a node is in the space of round-trip times
//! - `limits`: how large events, queries and responses may be
//! - `snapshot`: what a node remembers across restarts

pub(crate) mod clock;
pub mod coalesce;
pub(crate) mod collector;
pub(crate) mod coordinate;
pub(crate) mod event;
pub(crate) mod event_buffer;
pub(crate) mod event_log;
pub(crate) mod filter;
pub(crate) mod intent;
pub(crate) mod intents;
pub(crate) mod key_report;
pub mod keyring;
pub(crate) mod limits;
pub mod pattern;
pub(crate) mod query;
pub(crate) mod query_buffer;
pub(crate) mod query_news;
pub(crate) mod responder;
pub mod snapshot;
pub(crate) mod time_set;
pub(crate) mod window;
