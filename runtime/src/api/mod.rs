//! The types that an application passes to a node and gets back.
//!
//! - `options`, `address`, `admission`: how a node is configured
//! - `events`, `query`, `view`, `state`, `end`: subscriptions, each with the half that the driver feeds
//! - `stop`: the request that a service stops
//! - `watch`: the channel behind the live views
//! - `backlog`: the order in which waiting requests are taken
//! - `error`, `stats`: the results of calls

pub(crate) mod address;
pub(crate) mod admission;
pub(crate) mod backlog;
pub(crate) mod end;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod options;
pub(crate) mod query;
pub(crate) mod state;
pub(crate) mod stats;
pub(crate) mod stop;
pub(crate) mod view;
pub(crate) mod watch;
