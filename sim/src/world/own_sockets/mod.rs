//! Carries the traffic of the applications' own sockets, over the same links and queues as that of the nodes.
//!
//! The application has the ports and the buffers. The world takes a [`Packet`] from one host, and hands it to another.
//!
//! - here: packets, and the way of a datagram
//! - `connections`: the way of a stream

mod connections;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use self::connections::Connections;

use super::World;
use super::hosting::Process;
use crate::engine::event::Occurrence;
use crate::engine::trace::Entry;
use crate::hosts::State;
use crate::network::Traffic;

/// The nanoseconds after which a packet that a blocked host delays is looked at again.
const BLOCKED_RETRY: u64 = 10_000_000;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct End {
    /// A number that the dialer has chosen, and that no other connection of the world has.
    pub connection: u64,
    /// Whether this end has dialled.
    pub is_dialer: bool,
}

impl End {
    /// Returns the opposite end.
    #[must_use]
    pub fn other(self) -> Self {
        Self {
            is_dialer: !self.is_dialer,
            ..self
        }
    }
}

/// What travels on a connection, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signal {
    /// The sender has the connection. This answers a dial, and later probes whether the receiver still has it.
    Established,
    /// Nothing listens on the port.
    Refused,
    /// At least one byte. They may arrive in several parts.
    Data(Vec<u8>),
    /// The sender has made room in its buffer.
    Room,
    /// Asks whether the receiver's host still has the connection. The receiver sees nothing of it, and the world returns
    /// it to the sender as the answer.
    Keepalive,
    /// The sender writes no more.
    Finish,
    /// The sender has aborted the connection, or does not know it.
    Reset,
    /// The receiver's own host has given up retransmitting. Only the world sends this.
    TimedOut,
}

/// The traffic of an application's own sockets.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "the variants' documentation covers their fields"
)]
pub enum Packet {
    /// Asks for a connection. The dialer repeats it until it has an answer.
    Dial {
        connection: u64,
        from: SocketAddr,
        to: SocketAddr,
    },
    /// A signal for one end of a connection.
    Stream { to: End, signal: Signal },
    /// Tells the sender's own host that an end is gone. If it `is_forgotten`, that was in a power loss.
    Close { end: End, is_forgotten: bool },
    /// A datagram.
    Datagram {
        from: SocketAddr,
        to: SocketAddr,
        payload: Vec<u8>,
    },
    /// The answer to a datagram for a closed port, which is `from`.
    Unreachable { from: SocketAddr, to: SocketAddr },
}

/// Where a packet goes.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    /// The index of the receiver.
    pub to: usize,
    /// What drops it or holds it up, as far as that is known when it leaves.
    pub obstacle: Option<&'static str>,
}

#[derive(Debug, Default)]
pub(super) struct OwnSockets {
    connections: Connections,
    /// The datagrams in flight, each with its sender and its receiver.
    parcels: BTreeMap<u64, ((usize, usize), Packet)>,
    next_parcel: u64,
    arrived: VecDeque<(usize, Packet)>,
}

impl World {
    /// Removes and returns the oldest packet that has arrived, with the index of its host.
    #[doc(hidden)]
    pub fn next_packet(&mut self) -> Option<(usize, Packet)> {
        self.hosting.sockets.arrived.pop_front()
    }

    pub(super) fn is_of_application(&self, occurrence: &Occurrence) -> bool {
        match *occurrence {
            Occurrence::Parcel { .. } => true,
            Occurrence::Segment { connection, .. } | Occurrence::Transmit { connection, .. } => {
                self.hosts.has_application && self.network.streams.is_of_application(connection)
            }
            _ => false,
        }
    }

    pub(super) fn carry_for_application(&mut self, occurrence: &Occurrence) {
        match *occurrence {
            Occurrence::Parcel { number } => self.receive_parcel(number),
            Occurrence::Segment { connection, to } => self.receive_own_segment(connection, to),
            Occurrence::Transmit { connection, to } => self.retransmit_own(connection, to),
            _ => {}
        }
    }

    /// Returns the host that has the IP address of a socket.
    fn host_with(&self, socket: SocketAddr) -> Option<usize> {
        let node_port = self.hosts.first()?.identity.addr.port();
        self.node_at(SocketAddr::new(socket.ip(), node_port))
    }

    /// Passes a packet to the application, before more time passes.
    fn hand_over(&mut self, node: usize, packet: Packet) {
        self.hosting.sockets.arrived.push_back((node, packet));
        self.wake_application();
        self.engine.halted = true;
    }

    fn send_parcel(&mut self, sender: usize, mut packet: Packet, to: SocketAddr) -> Option<Sent> {
        let receiver = self.host_with(to)?;
        let path = (sender, receiver);
        let nth = self.hosts[sender].nth_sent(self.engine.now());
        let mut empty = Vec::new();
        let payload = match &mut packet {
            Packet::Datagram { payload, .. } => payload,
            _ => &mut empty,
        };
        let delays = self
            .network
            .datagram(path, payload, self.engine.nanos(), nth);
        for delay in delays.into_iter().flatten() {
            let sockets = &mut self.hosting.sockets;
            let number = sockets.next_parcel;
            sockets.next_parcel += 1;
            sockets.parcels.insert(number, (path, packet.clone()));
            self.engine.push_after(delay, Occurrence::Parcel { number });
        }
        let mut sent = self.sent(path, Traffic::Datagrams);
        if delays[0].is_none() {
            self.hosts[sender].tenant.usage.datagrams_lost += 1;
            sent.obstacle.get_or_insert("it is lost");
        }
        Some(sent)
    }

    fn receive_parcel(&mut self, number: u64) {
        let Some(((sender, receiver), packet)) = self.hosting.sockets.parcels.remove(&number)
        else {
            return;
        };
        if self.hosts[sender].blocked || self.hosts[receiver].blocked {
            let parcel = ((sender, receiver), packet);
            self.hosting.sockets.parcels.insert(number, parcel);
            self.engine
                .push_after(BLOCKED_RETRY, Occurrence::Parcel { number });
        } else if !self.hosts[receiver].off {
            self.hand_over(receiver, packet);
        }
    }

    fn sent(&self, (from, to): (usize, usize), traffic: Traffic) -> Sent {
        let host = &self.hosts[to];
        let obstacles = [
            (
                !self.network.passes(from, to, traffic),
                "a partition is in the way",
            ),
            (host.off, "that host has no power"),
            (host.state == State::Paused, "that process is paused"),
            (
                host.blocked || self.hosts[from].blocked,
                "a host is blocked",
            ),
        ];
        let obstacle = obstacles
            .into_iter()
            .find_map(|(is, what)| is.then_some(what));
        Sent { to, obstacle }
    }
}

impl Process<'_> {
    /// Returns `true` if this address is in the host's subnet, and no host with power has it.
    ///
    /// Unless the scenario has subnets, a world has them if its seed is odd. A service must cope with both networks.
    #[must_use]
    pub fn misses_neighbour(&self, addr: SocketAddr) -> bool {
        let Self { world, node } = self;
        let has_subnets = world.network.has_subnets || world.seed % 2 == 1;
        let is_missing =
            |other: usize| world.hosts[other].off && world.network.share_region((*node, other));
        has_subnets && world.host_with(addr).is_none_or(is_missing)
    }

    /// Sends a packet of the application's own sockets. Returns `None` if it goes to no host.
    pub fn transmit(&mut self, packet: Packet) -> Option<Sent> {
        let Self { world, node } = self;
        let usage = &mut world.hosts[*node].tenant.usage;
        let len = match &packet {
            Packet::Stream {
                signal: Signal::Data(bytes),
                ..
            } => {
                usage.stream_bytes_sent += bytes.len() as u64;
                bytes.len()
            }
            Packet::Datagram { payload, .. } => {
                usage.datagrams_sent += 1;
                usage.datagram_bytes_sent += payload.len() as u64;
                payload.len()
            }
            _ => 0,
        };
        // The bytes are not hashed, because libraries put the real time into them, as in HTTP's `Date`.
        world.engine.record(Entry::OwnSocket, *node, len as u64);
        match packet {
            Packet::Dial {
                connection,
                from,
                to,
            } => world.dial_own(*node, connection, from, to),
            Packet::Stream { to, signal } => world.signal(*node, to, signal),
            Packet::Close { end, is_forgotten } => {
                world.close_own(end, is_forgotten);
                None
            }
            Packet::Datagram { to, .. } | Packet::Unreachable { to, .. } => {
                world.send_parcel(*node, packet, to)
            }
        }
    }
}
