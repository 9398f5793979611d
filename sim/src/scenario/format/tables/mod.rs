//! The tables that describe the cluster, its network and the expectations.

pub(in crate::scenario) mod admission;
pub(in crate::scenario) mod cluster;
pub(in crate::scenario) mod deployment;
pub(in crate::scenario) mod expect;
pub(in crate::scenario) mod group;
pub(in crate::scenario) mod hardware;
pub(in crate::scenario) mod network;
pub(in crate::scenario) mod preset;
pub(in crate::scenario) mod roster;
pub(in crate::scenario) mod settings;
pub(in crate::scenario) mod shape;
pub(in crate::scenario) mod sides;
pub(in crate::scenario) mod variant;
