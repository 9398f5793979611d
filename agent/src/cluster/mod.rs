//! What this agent knows about its cluster.
//!
//! - `catalogue`: indexed snapshots of the members, their services and their state
//! - `catch_up`: whether that knowledge is complete since the agent started
//! - `distance`: estimated round-trip times to members
//! - `seeds`: the addresses at which to join, also from SRV records and commands

pub(crate) mod catalogue;
pub(crate) mod catch_up;
pub(crate) mod distance;
pub(crate) mod seeds;
