//! How the dispatcher reaches a node, which a driver or a simulated world owns.

use std::net::SocketAddr;

use serf_core::{
    CommandId, KeyOperation, LamportTime, Node, QueryKey, QueryParams, StateScope, StateWrites,
};

#[cfg(feature = "internal")]
use crate::files::Store;

/// The owner of a node.
pub trait Owner {
    /// Returns the node.
    fn node(&mut self) -> &mut Node;

    /// Reports a command that the node has accepted, before the node is drained.
    fn accepted(&mut self, _command: Accepted<'_>) {}

    /// Reports a join. Returns `true` if it counts as done, because the node began in the seeds' cluster.
    fn has_joined(&mut self, _seeds: &[SocketAddr]) -> bool {
        false
    }

    /// Saves the node's keys and returns its store, if its disk is simulated.
    #[cfg(feature = "internal")]
    fn save_state(&mut self) -> Option<Store> {
        None
    }

    /// Returns how long a sleep of `duration` lasts.
    #[cfg(feature = "internal")]
    fn sleep_time(&mut self, duration: std::time::Duration) -> std::time::Duration {
        duration
    }

    /// Reports the content of a request that the node has accepted.
    #[cfg(feature = "internal")]
    fn requested(&mut self, _id: CommandId, _to: &str, _payload: &[u8]) {}

    /// Reports the content of a reply that the node has accepted.
    #[cfg(feature = "internal")]
    fn replied(&mut self, _to: &str, _payload: &[u8]) {}
}

impl Owner for Node {
    fn node(&mut self) -> &mut Node {
        self
    }
}

/// A command that a node has accepted, with what a simulator's checks need to know of it.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
#[allow(missing_docs, reason = "named after the methods of `Handle`")]
pub enum Accepted<'a> {
    Join {
        replay: bool,
    },
    SetSeeds,
    Leave,
    ForceLeave {
        member: &'a str,
    },
    SetBans,
    SetTags {
        bytes: usize,
    },
    Keys(&'a KeyOperation),
    UserEvent {
        ltime: LamportTime,
        name: &'a str,
        payload: &'a [u8],
    },
    Query {
        query: QueryKey,
        name: &'a str,
        payload: &'a [u8],
        params: &'a QueryParams,
    },
    Respond {
        bytes: usize,
    },
    Send {
        id: CommandId,
        to: &'a str,
        payload: &'a [u8],
    },
    /// A request or a reply.
    Exchange {
        bytes: usize,
    },
    WriteState {
        scope: StateScope,
        writes: &'a StateWrites,
    },
    StateDefaults {
        bytes: usize,
    },
    /// A join that has failed without the node, because no seed has an address.
    JoinWithoutAddress,
}
