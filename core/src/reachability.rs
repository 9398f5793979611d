//! What a node knows about partitions.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::name::Name;

/// How well a node reaches its cluster, as [`Node::reachability`](crate::Node::reachability) returns it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reachability {
    /// How much of the cluster is on this node's side.
    pub side: Side,
    /// The live peers that have been out of direct reach for a probe interval or more, sorted by name.
    ///
    /// A node tests only the paths that it uses, so in a large cluster this is a sample. It has at most 1,024
    /// entries, and none in a healthy cluster.
    pub detours: Vec<Detour>,
}

impl Reachability {
    /// Returns the path to a live peer. It is direct unless the peer has a detour.
    #[must_use]
    pub fn path(&self, member: &str) -> &PeerPath {
        let detour = self
            .detours
            .iter()
            .find(|detour| detour.member.as_str() == member);
        detour.map_or(&PeerPath::Direct, |detour| &detour.path)
    }
}

/// How much of its cluster a node seems to reach, by any path.
///
/// This is a local estimate, not a quorum: it lags behind the network, and a node cannot tell a partition
/// from the failure of the other side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Side {
    /// More than half of the members that have not left, as in a healthy cluster.
    #[default]
    Majority,
    /// At least one peer, but at most half of those members. Failed members count until they are reaped.
    Minority,
    /// None of its peers. The node may go on listing them as alive for a long time.
    CutOff,
}

impl Side {
    /// Returns the name used in command output and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Majority => "majority",
            Self::Minority => "minority",
            Self::CutOff => "cut_off",
        }
    }
}

/// A peer that datagrams do not reach directly.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Detour {
    /// The peer's name.
    pub member: Name,
    /// How it is reached instead.
    pub path: PeerPath,
    /// The time since the direct path was given up.
    pub age: Duration,
}

/// How a node's datagrams reach a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerPath {
    /// They are sent to its address.
    Direct,
    /// The named member relays them. The application's own connections to the peer may fail.
    Relay(Name),
    /// They travel over a stream.
    Stream,
}

impl fmt::Display for PeerPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct => f.write_str("directly"),
            Self::Relay(relay) => write!(f, "through {relay}"),
            Self::Stream => f.write_str("over a stream"),
        }
    }
}
