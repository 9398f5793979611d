//! Writes what this agent shares with its cluster.
//!
//! - `announcer`: its tags and services
//! - `state`: key-value state, which clients also read and watch here

pub(crate) mod announcer;
pub(crate) mod state;
