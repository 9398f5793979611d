//! Decides which members and messages the agent trusts.
//!
//! - `bans`: the cluster's list of banned members
//! - `signing`: signed events and queries
//! - `tokens`: what the tokens of RPC and HTTP clients allow

pub(crate) mod bans;
pub(crate) mod signing;
pub(crate) mod tokens;
