//! Chooses the wire format for each peer.
//!
//! By default a node supports both formats and advertises that in its metadata (see
//! [`Wires`](crate::Wires)). It uses the best format that a member supports, and replies in the
//! format of the request. Datagrams to an unknown peer use memberlist's format, which all peers
//! support. Streams try the native format first, and are dialled again in memberlist's if the peer
//! closes them.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Cx;
use crate::member::Profile;
use crate::wire::Wire;
use crate::wire::memberlist::Origin;

/// The first gossip protocol version that supports checksums in memberlist's format.
const CHECKSUM_SINCE: u8 = 5;

/// The destination of a datagram, and its capabilities.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dest {
    pub(crate) addr: SocketAddr,
    pub(crate) wire: Wire,
    /// Whether to add a checksum in memberlist's format. The native format always has one.
    pub(crate) checksum: bool,
    /// Whether gossip may be piggybacked. It is not for unknown peers in memberlist's format, which
    /// get no checksum: a flipped bit could corrupt an update for the whole cluster.
    pub(crate) piggyback: bool,
    /// Whether the peer supports the native messages added after the first release.
    pub(crate) extended: bool,
    /// True if both ends support the broadcast tree.
    pub(crate) tree: bool,
    /// The member's id for [`Message::Recipient`](crate::message::Message::Recipient).
    pub(crate) id: u16,
    pub(crate) key: KeyChoice,
}

/// The key that encrypts a datagram. Unlike an `Option`, it takes one byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyChoice(u8);

impl KeyChoice {
    /// The key that the peer is known to use, or else the primary key.
    pub(crate) const OF_PEER: Self = Self(u8::MAX);

    /// Chooses a key by its index in the keyring.
    pub(crate) const fn at(index: u8) -> Self {
        Self(index)
    }

    pub(crate) fn index(self) -> Option<u8> {
        (self != Self::OF_PEER).then_some(self.0)
    }
}

impl Dest {
    /// Returns the destination of a peer that is not a known member.
    pub(crate) const fn unknown(addr: SocketAddr, wire: Wire) -> Self {
        Self {
            addr,
            wire,
            checksum: false,
            piggyback: matches!(wire, Wire::Native),
            extended: false,
            tree: false,
            id: 0,
            key: KeyChoice::OF_PEER,
        }
    }
}

impl Cx {
    pub(crate) fn wire_to(&self, profile: &Profile) -> Wire {
        self.params.wires.best(profile.native)
    }

    pub(crate) fn dest(&self, profile: &Profile) -> Dest {
        let wire = self.wire_to(profile);
        Dest {
            addr: profile.addr,
            wire,
            checksum: profile.versions.protocol_max >= CHECKSUM_SINCE,
            piggyback: true,
            extended: profile.extended && wire == Wire::Native,
            tree: profile.tree && self.tree,
            id: profile.id as u16,
            key: KeyChoice::OF_PEER,
        }
    }

    /// Returns the wire format to try first on a stream to an unknown peer.
    pub(crate) fn unknown_peer_wire(&self) -> Wire {
        self.params.wires.best(true)
    }

    /// Returns the wire format of a packet or stream message, if this node supports it.
    pub(crate) fn wire_of(&self, bytes: &[u8]) -> Option<Wire> {
        let wire = Wire::of(*bytes.first()?)?;
        self.params.wires.include(wire).then_some(wire)
    }

    /// Returns the defaults for fields that memberlist's messages omit.
    pub(crate) fn origin(&self, from: SocketAddr) -> Origin {
        let own_port = self.addr.port();
        Origin { from, own_port }
    }
}

/// Returns the reply address of a request, or its source if it names none.
pub(crate) fn given_or(given: SocketAddr, from: SocketAddr) -> SocketAddr {
    match given.port() != 0 && !given.ip().is_unspecified() {
        true => given,
        false => from,
    }
}
