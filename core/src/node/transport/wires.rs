//! Which wire is spoken to whom, and what is different between the two.
//!
//! A node that is not told otherwise understands both wires, and says so in its metadata (see
//! [`Wires`](crate::Wires)). To a member it speaks the best that both understand; what is asked on
//! one wire is answered on it. Where nothing is known of a peer, datagrams go out in memberlist's, as
//! everybody understands that, and a connection is tried in the native one first: a peer that does
//! not understand it closes it at once, and is dialled again in the other.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::member::Profile;
use crate::message::{Message, RawName};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::swim::record::Record;
use crate::wire::memberlist::{self, Origin};
use crate::wire::{Wire, native};

/// Members understand checksums on the memberlist wire only from this gossip protocol version on.
const CHECKSUM_SINCE: u8 = 5;

/// Where a datagram goes, and in which form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::node) struct Dest {
    pub(in crate::node) addr: SocketAddr,
    pub(in crate::node) wire: Wire,
    /// Whether there may be a checksum on the memberlist wire; the native one always has one.
    pub(in crate::node) checksum: bool,
    /// Whether news may go with what is sent. Not on the memberlist wire to somebody of whom
    /// nothing is known, who may not understand a checksum: a bit that flips on the way would
    /// change an event or a member for the whole cluster.
    pub(in crate::node) news: bool,
    /// Whether it understands what was added to the native wire since the first release.
    pub(in crate::node) extended: bool,
    /// True if both ends support the broadcast tree.
    pub(in crate::node) tree: bool,
}

impl Dest {
    /// For somebody of whom nothing is known but the wire on which it asked.
    pub(in crate::node) const fn stranger(addr: SocketAddr, wire: Wire) -> Self {
        Self {
            addr,
            wire,
            checksum: false,
            news: matches!(wire, Wire::Native),
            extended: false,
            tree: false,
        }
    }
}

/// What packets are filled with, on either wire.
pub(in crate::node) trait Writer {
    /// Adds a message, or leaves the packet as it is and returns false.
    #[must_use = "false means that the message is not in the packet"]
    fn push(&mut self, message: &Message<'_>) -> bool;

    /// The same for the announcement of a member.
    #[must_use = "false means that the message is not in the packet"]
    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool;

    /// How many bytes are left, at the most.
    fn remaining(&self) -> usize;
}

impl Writer for native::PacketWriter<'_> {
    #[inline(always)]
    fn push(&mut self, message: &Message<'_>) -> bool {
        native::PacketWriter::push(self, message)
    }

    #[inline]
    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool {
        native::PacketWriter::push_alive(self, incarnation, &profile.announced)
    }

    #[inline]
    fn remaining(&self) -> usize {
        native::PacketWriter::remaining(self)
    }
}

impl Writer for memberlist::PacketWriter<'_> {
    fn push(&mut self, message: &Message<'_>) -> bool {
        memberlist::PacketWriter::push(self, message)
    }

    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool {
        memberlist::PacketWriter::push_alive(self, incarnation, profile)
    }

    fn remaining(&self) -> usize {
        memberlist::PacketWriter::remaining(self)
    }
}

impl Cx {
    /// The wire to a known member.
    pub(in crate::node) fn wire_to(&self, profile: &Profile) -> Wire {
        self.params.wires.best(profile.native)
    }

    /// How to reach a known member.
    pub(in crate::node) fn dest(&self, profile: &Profile) -> Dest {
        let wire = self.wire_to(profile);
        Dest {
            addr: profile.addr,
            wire,
            checksum: profile.versions.protocol_max >= CHECKSUM_SINCE,
            news: true,
            extended: profile.extended && wire == Wire::Native,
            tree: profile.tree && self.tree,
        }
    }

    /// How to answer somebody who asked on this wire and says that this is its name.
    pub(in crate::node) fn answer_to(
        &self,
        members: &Members,
        name: RawName<'_>,
        addr: SocketAddr,
        wire: Wire,
    ) -> Dest {
        match wire {
            Wire::Native => Dest::stranger(addr, wire),
            Wire::Memberlist => match known_at(members, name, addr) {
                Some(record) => Dest {
                    wire,
                    extended: false,
                    tree: false,
                    ..self.dest(&record.profile)
                },
                None => Dest::stranger(addr, wire),
            },
        }
    }

    /// How to reach somebody who may be a known member. Whoever is not is spoken to as everybody
    /// understands it, unless it has said that it understands the native wire.
    pub(in crate::node) fn dest_named(
        &self,
        members: &Members,
        name: RawName<'_>,
        addr: SocketAddr,
        native: bool,
    ) -> Dest {
        match known_at(members, name, addr) {
            Some(record) => self.dest(&record.profile),
            None => Dest::stranger(addr, self.params.wires.best(native)),
        }
    }

    /// The wire in which to dial a member. One of which nothing but the address is left from an
    /// earlier run of this node is dialled like a stranger.
    pub(in crate::node) fn dial_wire(&self, record: &Record) -> Wire {
        match record.incarnation {
            0 => self.stranger_wire(),
            _ => self.wire_to(&record.profile),
        }
    }

    /// The wire in which to dial somebody of whom nothing is known, at first.
    pub(in crate::node) fn stranger_wire(&self) -> Wire {
        self.params.wires.best(true)
    }

    /// The wire of a packet or of a message on a stream, if it is one that this node understands.
    pub(in crate::node) fn wire_of(&self, bytes: &[u8]) -> Option<Wire> {
        let wire = Wire::of(*bytes.first()?)?;
        self.params.wires.include(wire).then_some(wire)
    }

    /// What stands in for what messages of the memberlist wire leave out.
    pub(in crate::node) fn origin(&self, from: SocketAddr) -> Origin {
        let own_port = self.addr.port();
        Origin { from, own_port }
    }
}

fn known_at<'a>(members: &'a Members, name: RawName<'_>, addr: SocketAddr) -> Option<&'a Record> {
    let table = members.table();
    let known = table.get(table.find(name)?)?;
    (known.profile.addr == addr).then_some(known)
}

/// Who asks says where to answer, if it knows.
pub(in crate::node) fn given_or(given: SocketAddr, from: SocketAddr) -> SocketAddr {
    match given.port() != 0 && !given.ip().is_unspecified() {
        true => given,
        false => from,
    }
}
