//! Which wire is spoken to whom, and what is different between the two.
//!
//! A node that is not told otherwise understands both wires, and says so in its metadata (see
//! [`Wires`](crate::Wires)). To a member it speaks the best that both understand; what is asked on
//! one wire is answered on it. Where nothing is known of a peer, datagrams go out in memberlist's, as
//! everybody understands that, and a connection is tried in the native one first: a peer that does
//! not understand it closes it at once, and is dialled again in the other.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Cx;
use crate::member::Profile;
use crate::wire::Wire;
use crate::wire::memberlist::Origin;

/// Members understand checksums on the memberlist wire only from this gossip protocol version on.
const CHECKSUM_SINCE: u8 = 5;

/// Where a datagram goes, and in which form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dest {
    pub(crate) addr: SocketAddr,
    pub(crate) wire: Wire,
    /// Whether there may be a checksum on the memberlist wire; the native one always has one.
    pub(crate) checksum: bool,
    /// Whether news may go with what is sent. Not on the memberlist wire to somebody of whom
    /// nothing is known, who may not understand a checksum: a bit that flips on the way would
    /// change an event or a member for the whole cluster.
    pub(crate) piggyback: bool,
    /// Whether it understands what was added to the native wire since the first release.
    pub(crate) extended: bool,
    /// True if both ends support the broadcast tree.
    pub(crate) tree: bool,
}

impl Dest {
    /// For somebody of whom nothing is known but the wire on which it asked.
    pub(crate) const fn unknown(addr: SocketAddr, wire: Wire) -> Self {
        Self {
            addr,
            wire,
            checksum: false,
            piggyback: matches!(wire, Wire::Native),
            extended: false,
            tree: false,
        }
    }
}

impl Cx {
    /// The wire to a known member.
    pub(crate) fn wire_to(&self, profile: &Profile) -> Wire {
        self.params.wires.best(profile.native)
    }

    /// How to reach a known member.
    pub(crate) fn dest(&self, profile: &Profile) -> Dest {
        let wire = self.wire_to(profile);
        Dest {
            addr: profile.addr,
            wire,
            checksum: profile.versions.protocol_max >= CHECKSUM_SINCE,
            piggyback: true,
            extended: profile.extended && wire == Wire::Native,
            tree: profile.tree && self.tree,
        }
    }

    /// The wire in which to dial somebody of whom nothing is known, at first.
    pub(crate) fn unknown_peer_wire(&self) -> Wire {
        self.params.wires.best(true)
    }

    /// The wire of a packet or of a message on a stream, if it is one that this node understands.
    pub(crate) fn wire_of(&self, bytes: &[u8]) -> Option<Wire> {
        let wire = Wire::of(*bytes.first()?)?;
        self.params.wires.include(wire).then_some(wire)
    }

    /// What stands in for what messages of the memberlist wire leave out.
    pub(crate) fn origin(&self, from: SocketAddr) -> Origin {
        let own_port = self.addr.port();
        Origin { from, own_port }
    }
}

/// Who asks says where to answer, if it knows.
pub(crate) fn given_or(given: SocketAddr, from: SocketAddr) -> SocketAddr {
    match given.port() != 0 && !given.ip().is_unspecified() {
        true => given,
        false => from,
    }
}
