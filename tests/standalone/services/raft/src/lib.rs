//! A replicated key-value store on TiKV's crate `raft`, which is used as it is published.
//!
//! Its sockets and files come from `serf-io`, and nothing else in it knows of a simulation or of Serf. The crate
//! `raft` draws its election timeouts from `rand`, so a test needs `simulate_std`.
//!
//! - [`server`]: a server's sockets, and its main loop
//! - `replica`: its Raft node, its values, and the requests that wait
//! - `records`: its files
//! - [`client`]: the protocol, and a call to one server

pub mod client;
mod records;
mod replica;
pub mod server;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The TCP port for clients, and the UDP port for the other servers.
const PORT: u16 = 2379;

/// A mistake that a server can be told to make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A leader answers a read without asking a majority whether it still leads.
    LocalReads,
    /// A server writes its term and its vote, but does not sync them.
    UnsyncedVote,
}
