//! The connections of a host, as Linux treats them: their handshake, their buffers and their ends.
//!
//! The network delivers signals in order and retransmits them, so there are no sequence numbers here.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serf_sim::Instant;
use serf_sim::hosting::{End, Packet, Signal};

use super::errno::Errno;
use super::host::{Host, State, Waiters};
use super::ports::{as_seen_by, covers};
use super::probes::{Keepalive, Probes};

/// The bytes that a writer can be ahead of its reader, at first and at most: the buffers of both hosts. As on Linux,
/// they grow while the reader keeps up.
const WINDOW: usize = 256 * 1024;
const LARGEST_WINDOW: usize = 4 * 1024 * 1024;

/// The bytes that one [`Signal::Room`] stands for.
pub(super) const ROOM: usize = WINDOW / 4;

/// The bytes of a stream in one packet.
const PACKET: usize = 1_448;

/// The dials of one connection. The wait after each doubles, and they take 127 s in all.
const DIALS: u32 = 7;

/// How long Linux asks for the hardware address of a host in its subnet.
const ARP_TIMEOUT: Duration = Duration::from_millis(3_100);

/// What a service has set on a socket.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options {
    pub(super) nodelay: bool,
    pub(super) keepalive: Option<Keepalive>,
    pub(super) resets_on_close: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Dialling,
    Established,
    /// It was refused or reset, or has timed out.
    Broken,
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) local: SocketAddr,
    pub(super) peer: SocketAddr,
    pub(super) phase: Phase,
    /// Why it broke, until one call has reported that.
    pub(super) error: Option<Errno>,
    pub(super) unread: VecDeque<u8>,
    /// How many of those a read gets at most, because it comes before the other packets of a write.
    pub(super) first_part: Option<usize>,
    /// The bytes that were read since the peer last learnt of room.
    pub(super) freed: usize,
    /// The bytes that can be written.
    pub(super) room: usize,
    window: usize,
    /// Whether the last dial went to a host of the subnet that was not there.
    misses_neighbour: bool,
    pub(super) has_finished: bool,
    pub(super) has_peer_finished: bool,
    pub(super) options: Options,
    pub(super) probes: Probes,
    pub(super) readers: Waiters,
    pub(super) writers: Waiters,
}

impl Connection {
    fn new(
        local: SocketAddr,
        peer: SocketAddr,
        phase: Phase,
        options: Options,
        now: Instant,
    ) -> Self {
        Self {
            local,
            peer,
            phase,
            error: None,
            unread: VecDeque::new(),
            first_part: None,
            freed: 0,
            room: WINDOW,
            window: WINDOW,
            misses_neighbour: false,
            has_finished: false,
            has_peer_finished: false,
            options,
            probes: Probes::new(now),
            readers: Waiters::default(),
            writers: Waiters::default(),
        }
    }

    /// Returns `true` once nothing more travels in either direction.
    pub(super) fn is_over(&self) -> bool {
        self.phase == Phase::Broken || self.has_finished && self.has_peer_finished
    }

    pub(super) fn fail(&mut self, error: Errno) {
        if !self.is_over() {
            self.phase = Phase::Broken;
            self.error = Some(error);
            self.readers.wake();
            self.writers.wake();
        }
    }
}

/// The connections that wait for a listener.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) ends: VecDeque<End>,
    /// Once there are more, further dials are ignored.
    pub(super) limit: usize,
    /// The connections inherit these.
    pub(super) options: Options,
    pub(super) waiters: Waiters,
}

#[derive(Debug)]
pub(super) struct Tcp {
    pub(super) connections: BTreeMap<End, Connection>,
    pub(super) listeners: BTreeMap<SocketAddr, Backlog>,
    /// The number of the last connection that this process has dialled.
    latest: u64,
}

impl Tcp {
    pub(super) fn new(process: u32) -> Self {
        Self {
            connections: BTreeMap::new(),
            listeners: BTreeMap::new(),
            latest: u64::from(process) << 32,
        }
    }
}

impl Host {
    /// Tells whether a dial of this connection has gone to a host of the subnet that is not there.
    pub fn route_dial(&self, connection: u64, misses_neighbour: bool) {
        let is_dialer = true;
        let end = End {
            connection,
            is_dialer,
        };
        let mut state = self.lock();
        if let Some(connection) = state.tcp.connections.get_mut(&end) {
            connection.misses_neighbour = misses_neighbour;
        }
        if misses_neighbour {
            state.after(ARP_TIMEOUT, move |state| {
                let is_lost =
                    |it: &&mut Connection| it.phase == Phase::Dialling && it.misses_neighbour;
                if let Some(connection) = state.tcp.connections.get_mut(&end).filter(is_lost) {
                    connection.fail(Errno::HOST_UNREACHABLE);
                }
            });
        }
    }
}

impl State {
    /// Returns the address that a socket gets if it asks for this one.
    pub(super) fn free_tcp_address(&mut self, addr: SocketAddr) -> Result<SocketAddr, Errno> {
        self.ports.bind(addr, self.tcp.listeners.keys().copied())
    }

    pub(super) fn dial(
        &mut self,
        bound: Option<SocketAddr>,
        to: SocketAddr,
        options: Options,
    ) -> Result<End, Errno> {
        let bound = bound.unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
        let mut local = self.ports.source(bound, to.ip())?;
        if local.port() == 0 {
            local.set_port(self.ports.next_ephemeral());
        }
        self.tcp.latest += 1;
        let end = End {
            connection: self.tcp.latest,
            is_dialer: true,
        };
        let connection = Connection::new(local, to, Phase::Dialling, options, self.now);
        self.tcp.connections.insert(end, connection);
        self.redial(end, 0);
        Ok(end)
    }

    fn redial(&mut self, end: End, earlier: u32) {
        let connection = self.tcp.connections.get_mut(&end);
        let Some(connection) = connection.filter(|it| it.phase == Phase::Dialling) else {
            return;
        };
        if earlier == DIALS {
            return connection.fail(Errno::TIMED_OUT);
        }
        let (from, to) = (connection.local, connection.peer);
        let connection = end.connection;
        self.send(
            to.ip(),
            Packet::Dial {
                connection,
                from,
                to,
            },
        );
        let wait = Duration::from_secs(1 << earlier);
        self.after(wait, move |state| state.redial(end, earlier + 1));
    }

    /// Sends a signal from one of this host's ends to the other.
    pub(super) fn signal(&mut self, from: End, signal: Signal) {
        let to = from.other();
        let packet = Packet::Stream { to, signal };
        match self.tcp.connections.get(&from) {
            Some(connection) => self.send(connection.peer.ip().to_canonical(), packet),
            // This process has both ends.
            None if self.tcp.connections.contains_key(&to) => {
                self.send(Ipv4Addr::LOCALHOST.into(), packet);
            }
            None => self.emit(packet),
        }
    }

    pub(super) fn on_dial(&mut self, connection: u64, from: SocketAddr, to: SocketAddr) {
        let end = End {
            connection,
            is_dialer: false,
        };
        let mut listeners = self.tcp.listeners.iter_mut();
        let Some((&bound, backlog)) = listeners.find(|(bound, _)| covers(**bound, to)) else {
            return self.signal(end, Signal::Refused);
        };
        if backlog.ends.len() > backlog.limit || self.tcp.connections.contains_key(&end) {
            return;
        }
        backlog.ends.push_back(end);
        backlog.waiters.wake();
        let (local, peer) = (as_seen_by(bound, to), as_seen_by(bound, from));
        let accepted = Connection::new(local, peer, Phase::Established, backlog.options, self.now);
        self.tcp.connections.insert(end, accepted);
        self.signal(end, Signal::Established);
        self.keep_alive(end);
    }

    pub(super) fn on_signal(&mut self, end: End, signal: Signal) {
        let Some(connection) = self.tcp.connections.get_mut(&end) else {
            if matches!(signal, Signal::Data(_) | Signal::Established) {
                self.signal(end, Signal::Reset);
            }
            return;
        };
        connection.probes.hear_peer(self.now);
        match signal {
            _ if connection.phase == Phase::Broken => {}
            Signal::Established if connection.phase == Phase::Dialling => {
                connection.phase = Phase::Established;
                connection.writers.wake();
                self.keep_alive(end);
            }
            Signal::Established | Signal::Keepalive => {}
            Signal::Data(bytes) => {
                // The network delivers a write as a whole, but a real reader can wake up after any of its packets.
                if bytes.len() > PACKET
                    && !connection.readers.is_empty()
                    && !self.ports.is_own(connection.peer.ip().to_canonical())
                {
                    let packets = 1 + self.random.below(bytes.len().div_ceil(PACKET));
                    let part = bytes.len().min(packets * PACKET);
                    connection.first_part = Some(connection.unread.len() + part);
                }
                connection.unread.extend(bytes);
                connection.readers.wake();
            }
            Signal::Room => {
                let growth = ROOM.min(LARGEST_WINDOW - connection.window);
                connection.window += growth;
                connection.room += ROOM + growth;
                connection.writers.wake();
            }
            Signal::Finish => {
                connection.has_peer_finished = true;
                connection.readers.wake();
            }
            Signal::Refused | Signal::Reset if connection.phase == Phase::Dialling => {
                connection.fail(Errno::REFUSED);
            }
            // It answers a dial that was repeated.
            Signal::Refused => {}
            Signal::Reset if connection.has_peer_finished => connection.fail(Errno::BROKEN_PIPE),
            Signal::Reset => connection.fail(Errno::RESET),
            Signal::TimedOut => connection.fail(Errno::TIMED_OUT),
        }
    }

    /// Closes an end. The peer is reset if it `was_unaccepted`, if bytes are unread, or if the service has asked for that.
    pub(super) fn close(&mut self, end: End, was_unaccepted: bool) {
        let Some(connection) = self.tcp.connections.get(&end) else {
            return;
        };
        if connection.phase == Phase::Established && !connection.is_over() {
            if was_unaccepted || !connection.unread.is_empty() || connection.options.resets_on_close
            {
                self.signal(end, Signal::Reset);
            } else if !connection.has_finished {
                self.signal(end, Signal::Finish);
            }
        }
        self.forget(end, false);
    }

    fn forget(&mut self, end: End, is_forgotten: bool) {
        if let Some(mut connection) = self.tcp.connections.remove(&end) {
            connection.readers.wake();
            connection.writers.wake();
            self.emit(Packet::Close { end, is_forgotten });
        }
    }

    pub(super) fn close_listener(&mut self, addr: SocketAddr) {
        let backlog = self.tcp.listeners.remove(&addr).unwrap_or_default();
        for end in backlog.ends {
            self.close(end, true);
        }
    }

    /// Closes the sockets of a process that has ended. Without power, no peer is told.
    pub(super) fn close_all(&mut self, has_lost_power: bool) {
        let backlogs = mem::take(&mut self.tcp.listeners).into_values();
        let unaccepted = Vec::from_iter(backlogs.flat_map(|backlog| backlog.ends));
        for end in Vec::from_iter(self.tcp.connections.keys().copied()) {
            if has_lost_power {
                self.forget(end, true);
            } else {
                self.close(end, unaccepted.contains(&end));
            }
        }
    }
}
