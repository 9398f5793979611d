//! Nodes of ours in one cluster with agents of the reference system. They run where `serf` is
//! installed.

mod agent;
mod capture;
mod keys;
mod membership;
mod messages;
mod partition;
mod takeover;
