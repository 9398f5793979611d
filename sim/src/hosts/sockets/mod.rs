//! The operating system of the hosts: it moves datagrams and streams between nodes and the network,
//! and queues inputs for nodes that are paused, blocked or slow.
//!
//! It passes inputs to nodes, but never polls their actions. Methods that deliver an input return
//! the node that the caller has to drain.

mod datagrams;
mod streams;

use std::collections::VecDeque;
use std::mem;
use std::net::SocketAddr;

use super::{Directory, Host, State};
use crate::engine::Engine;
use crate::engine::event::Occurrence;
use crate::engine::trace::Entry;
use crate::network::Network;
use crate::network::packet::buffer_size;
use crate::network::stream::{ConnectionId, Segment, Side};

/// The parts of a world that I/O needs.
pub(crate) struct Sockets<'a> {
    pub(crate) engine: &'a mut Engine,
    pub(crate) network: &'a mut Network,
    pub(crate) hosts: &'a mut [Host],
    pub(crate) directory: &'a Directory,
}

/// An outgoing message of a blocked node.
#[derive(Debug, Clone)]
pub(crate) enum Held {
    Datagram {
        to: SocketAddr,
        payload: Vec<u8>,
    },
    Segment {
        connection: ConnectionId,
        to: Side,
        segment: Segment,
    },
}

impl Sockets<'_> {
    /// Ticks a node whose deadline has come, unless it is paused or has inputs to read first.
    #[inline(always)]
    pub(crate) fn wake(&mut self, node: usize) -> Option<usize> {
        let host = &mut self.hosts[node];
        host.alarm.ring();
        // A paused node checks its deadline when it resumes.
        if host.state != State::Running {
            return None;
        }
        if host.cpu.is_some() && !host.blocked && !host.backlog.is_empty() {
            host.tick_due = true;
            return None;
        }
        host.tick(self.engine.now());
        self.record_wake(node);
        Some(node)
    }

    #[inline(always)]
    pub(crate) fn record_wake(&mut self, node: usize) {
        self.hosts[node].usage.ticks += 1;
        self.engine.set_sender(None);
        self.engine.record(Entry::Tick, node, 0);
    }

    /// Delivers a datagram or a segment. `queued` is set if it comes from the node's backlog.
    pub(crate) fn receive(&mut self, input: Occurrence, queued: bool) -> Option<usize> {
        match input {
            Occurrence::Datagram { from, to, payload } => {
                self.receive_datagram(from as usize, to as usize, payload, queued)
            }
            Occurrence::Segment { connection, to } => self.receive_segment(connection, to, queued),
            _ => None,
        }
    }

    #[inline(always)]
    pub(crate) fn receive_datagram(
        &mut self,
        from: usize,
        to: usize,
        payload: Vec<u8>,
        queued: bool,
    ) -> Option<usize> {
        let source = self.directory.source_of(self.hosts, from);
        let host = &mut self.hosts[to];
        if host.defers_input(queued) {
            self.engine.set_sender(Some(from));
            if host.buffered < host.receive_buffer {
                host.buffered += buffer_size(payload.len());
                let (from, to) = (from as u32, to as u32);
                let datagram = Occurrence::Datagram { from, to, payload };
                self.defer(datagram, to as usize);
            } else {
                host.usage.datagrams_dropped += 1;
                self.network.faults.socket_overflows += 1;
                self.network.buffers.give(payload);
            }
            return None;
        }
        if host.state != State::Running {
            host.usage.datagrams_dropped += 1;
            self.network.buffers.give(payload);
            return None;
        }
        self.record_datagram(from, to, payload.len());
        let host = &mut self.hosts[to];
        let now = host.clock.local(self.engine.now());
        if let Some(node) = host.running() {
            node.handle_datagram(source, &payload, now);
        }
        self.network.buffers.give(payload);
        Some(to)
    }

    /// Adds an input to a node's backlog.
    fn defer(&mut self, input: Occurrence, node: usize) {
        let host = &mut self.hosts[node];
        host.backlog.push_back(input);
        host.start_work(node, self.engine, &self.network.streams);
    }

    /// Accounts for a datagram of `len` bytes that a node has received.
    #[inline(always)]
    pub(crate) fn record_datagram(&mut self, from: usize, to: usize, len: usize) {
        self.engine.set_sender(Some(from));
        let usage = &mut self.hosts[to].usage;
        usage.datagrams_received += 1;
        usage.datagram_bytes_received += len as u64;
        // The payload was hashed when it was sent, and any damage follows from the seed.
        let number = (len as u64) << 32 | from as u64;
        self.engine.record(Entry::Datagram, to, number);
    }

    /// Sends a node's datagram, or holds it while the node is blocked.
    #[inline(always)]
    pub(crate) fn send_datagram(&mut self, from: usize, to: SocketAddr, payload: Vec<u8>) {
        let host = &mut self.hosts[from];
        host.usage.datagrams_sent += 1;
        host.usage.datagram_bytes_sent += payload.len() as u64;
        if host.blocked {
            host.held.push(Held::Datagram { to, payload });
            return;
        }
        self.transmit(from, to, payload);
    }

    /// Puts a datagram on the network.
    #[inline(always)]
    pub(crate) fn transmit(&mut self, from: usize, to: SocketAddr, payload: Vec<u8>) {
        let nth = self.hosts[from].nth_sent(self.engine.now());
        let sent = match self.directory.node_at(self.hosts, to) {
            Some(to) => self.queue_arrival((from, to), payload, nth),
            None => {
                self.hosts[from].send_errors += u64::from(to.ip().to_canonical().is_ipv6());
                self.network.buffers.give(payload);
                false
            }
        };
        if !sent {
            self.hosts[from].usage.datagrams_lost += 1;
        }
    }

    /// Unblocks a node's sockets and sends what they held.
    pub(crate) fn release(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.blocked = false;
        for held in mem::take(&mut host.held) {
            self.network.faults.held_sends += 1;
            match held {
                Held::Datagram { to, payload } => self.transmit(node, to, payload),
                Held::Segment {
                    connection,
                    to,
                    segment,
                } => self.send_segment(connection, to, segment),
            }
        }
    }

    /// Closes the sockets of a process that has ended. Returns its unread inputs.
    pub(crate) fn close_all(&mut self, node: usize) -> VecDeque<Occurrence> {
        let backlog = self.hosts[node].take_backlog();
        for (connection, side) in mem::take(&mut self.hosts[node].streams).into_values() {
            self.abort_stream(connection, side);
            if !self.hosts[node].off {
                self.send_segment(connection, side.other(), Segment::Reset);
            }
            self.network.streams.release_if_done(connection);
        }
        backlog
    }
}
