//! Decides which members and messages the agent trusts.
//!
//! - `bans`: the cluster's list of banned members
//! - `signing`: signed events and queries

pub(crate) mod bans;
pub(crate) mod signing;
