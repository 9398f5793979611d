//! Puts the connections of applications onto the network's model of TCP.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::{BLOCKED_RETRY, End, Packet, Sent, Signal};
use crate::engine::event::Occurrence;
use crate::network::stream::{ConnectionId, Segment, Side};
use crate::network::{Passage, Traffic};
use crate::world::World;

/// The timeouts in a row at which Linux gives up, after about a quarter of an hour.
const MOST_TIMEOUTS: u32 = 16;

#[derive(Debug)]
struct Connection {
    /// The applications' name for it.
    number: u64,
    from: SocketAddr,
    to: SocketAddr,
    is_accepted: bool,
    /// Whether each side has lost it in a power loss.
    is_forgotten: [bool; 2],
}

/// The connections that the network has not freed.
#[derive(Debug, Default)]
pub(super) struct Connections {
    by_id: BTreeMap<ConnectionId, Connection>,
    ids: BTreeMap<u64, ConnectionId>,
}

impl Connections {
    fn find(&mut self, number: u64) -> Option<(ConnectionId, &mut Connection)> {
        let id = *self.ids.get(&number)?;
        Some((id, self.by_id.get_mut(&id)?))
    }
}

fn side_of(end: End) -> Side {
    if end.is_dialer {
        Side::Dialer
    } else {
        Side::Target
    }
}

impl World {
    pub(super) fn dial_own(
        &mut self,
        node: usize,
        number: u64,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<Sent> {
        let id = match self.hosting.sockets.connections.find(number) {
            Some((id, _)) => id,
            None => {
                let target = self.host_with(to)?;
                let id = self.network.streams.open_for_application(node, target);
                let connection = Connection {
                    number,
                    from,
                    to,
                    is_accepted: false,
                    is_forgotten: [false; 2],
                };
                let connections = &mut self.hosting.sockets.connections;
                connections.ids.insert(number, id);
                connections.by_id.insert(id, connection);
                self.hosts[node].tenant.usage.streams_opened += 1;
                id
            }
        };
        // The network itself repeats a dial that it has lost.
        if self
            .network
            .streams
            .lane_mut(id, Side::Target)?
            .outstanding()
            .is_none()
        {
            self.sockets().send_segment(id, Side::Target, Segment::Dial);
        }
        let path = self.network.streams.path(id, Side::Target)?;
        Some(self.sent(path, Traffic::Streams))
    }

    pub(super) fn signal(&mut self, node: usize, to: End, signal: Signal) -> Option<Sent> {
        let (id, connection) = self.hosting.sockets.connections.find(to.connection)?;
        let side = side_of(to);
        let segment = match signal {
            Signal::Established => {
                if !std::mem::replace(&mut connection.is_accepted, true) {
                    self.network.streams.accept_for_application(id);
                }
                Segment::Accepted
            }
            Signal::Refused => Segment::Refused,
            Signal::Data(bytes) => Segment::Data(bytes),
            Signal::Room => Segment::Data(Vec::new()),
            Signal::Keepalive => {
                let is_forgotten = connection.is_forgotten[side as usize];
                return self.keep_alive(id, side, is_forgotten);
            }
            Signal::Finish => Segment::Finish,
            Signal::Reset | Signal::TimedOut => {
                // What has left the host still arrives.
                self.network.streams.abort(id, side.other(), u64::MAX);
                Segment::Reset
            }
        };
        let receiver = self.network.streams.node(id, side)?;
        self.sockets().send_segment(id, side, segment);
        self.free_own(id);
        Some(self.sent((node, receiver), Traffic::Streams))
    }

    /// Sends a probe that is not retransmitted. If it and its answer get through, the sender has that at once.
    fn keep_alive(&mut self, id: ConnectionId, to: Side, is_forgotten: bool) -> Option<Sent> {
        let path @ (sender, receiver) = self.network.streams.path(id, to)?;
        // On Linux, only the limit on retransmissions ends a connection that has bytes to deliver.
        if self
            .network
            .streams
            .lane_mut(id, to)?
            .outstanding()
            .is_some()
        {
            self.hand_over_signal(id, to.other(), Signal::Keepalive);
            return None;
        }
        let nth = self.hosts[sender].nth_sent(self.engine.now());
        let is_up = |node: usize| !self.hosts[node].off && !self.hosts[node].blocked;
        let are_up = is_up(sender) && is_up(receiver);
        if are_up && self.network.answers_probe(path, self.engine.nanos(), nth) {
            if is_forgotten {
                self.sockets().send_segment(id, to.other(), Segment::Reset);
            } else {
                self.hand_over_signal(id, to.other(), Signal::Keepalive);
            }
        }
        Some(self.sent(path, Traffic::Streams))
    }

    pub(super) fn close_own(&mut self, end: End, is_forgotten: bool) {
        let Some((id, connection)) = self.hosting.sockets.connections.find(end.connection) else {
            return;
        };
        let side = side_of(end);
        connection.is_forgotten[side as usize] = is_forgotten;
        if is_forgotten {
            // What has left the host still arrives.
            self.network.streams.abort(id, side, u64::MAX);
        } else {
            self.network.streams.close(id, side);
        }
        self.free_own(id);
    }

    pub(super) fn retransmit_own(&mut self, id: ConnectionId, to: Side) {
        self.sockets().wake_sender(id, to);
        let lane = self.network.streams.lane_mut(id, to);
        if lane.is_some_and(|lane| lane.timeouts() >= MOST_TIMEOUTS) {
            self.network.streams.abort(id, to.other(), u64::MAX);
            self.hand_over_signal(id, to.other(), Signal::TimedOut);
        }
        self.free_own(id);
    }

    pub(super) fn receive_own_segment(&mut self, id: ConnectionId, to: Side) {
        let Some((sender, receiver)) = self.network.streams.path(id, to) else {
            return;
        };
        if self.hosts[receiver].blocked {
            let again = Occurrence::Segment { connection: id, to };
            return self.engine.push_after(BLOCKED_RETRY, again);
        }
        let Some(lane) = self.network.streams.lane_mut(id, to) else {
            return;
        };
        let awaits_reader = lane.awaits_reader();
        match lane.receive(self.engine.nanos()) {
            Some(Segment::Dial) if self.network.stream(sender, receiver) == Passage::Refused => {
                self.network.faults.rejected_streams += 1;
                self.sockets()
                    .send_segment(id, Side::Dialer, Segment::Refused);
            }
            Some(segment) if !self.hosts[receiver].off => {
                self.arrive_own(id, to, receiver, segment)
            }
            _ => {}
        }
        if awaits_reader {
            self.sockets().advance_lane(id, to, None);
        } else {
            self.sockets().expect_next(id, to);
        }
        self.free_own(id);
    }

    fn arrive_own(&mut self, id: ConnectionId, side: Side, receiver: usize, segment: Segment) {
        let Some(connection) = self.hosting.sockets.connections.by_id.get(&id) else {
            return;
        };
        if connection.is_forgotten[side as usize] {
            if segment != Segment::Reset {
                self.sockets()
                    .send_segment(id, side.other(), Segment::Reset);
            }
            return;
        }
        let signal = match segment {
            Segment::Dial => {
                let &Connection {
                    number, from, to, ..
                } = connection;
                let is_wanted =
                    !connection.is_accepted && self.network.streams.is_open(id, Side::Dialer);
                // The host may have moved meanwhile.
                if is_wanted && self.host_with(to) == Some(receiver) {
                    self.hand_over(
                        receiver,
                        Packet::Dial {
                            connection: number,
                            from,
                            to,
                        },
                    );
                }
                return;
            }
            Segment::Accepted => Signal::Established,
            Segment::Refused => Signal::Refused,
            Segment::Data(bytes) if bytes.is_empty() => Signal::Room,
            Segment::Data(bytes) => Signal::Data(bytes),
            Segment::Finish => Signal::Finish,
            Segment::Reset => {
                self.network.streams.abort(id, side, u64::MAX);
                Signal::Reset
            }
            Segment::Severed => {
                self.network.streams.abort(id, side, u64::MAX);
                self.sockets()
                    .send_segment(id, side.other(), Segment::Reset);
                Signal::Reset
            }
        };
        self.hand_over_signal(id, side, signal);
    }

    fn hand_over_signal(&mut self, id: ConnectionId, side: Side, signal: Signal) {
        let connection = self.hosting.sockets.connections.by_id.get(&id);
        if let Some((connection, node)) = connection.zip(self.network.streams.node(id, side)) {
            let to = End {
                connection: connection.number,
                is_dialer: side == Side::Dialer,
            };
            self.hand_over(node, Packet::Stream { to, signal });
        }
    }

    /// Forgets a connection once both ends are closed and nothing is in flight.
    fn free_own(&mut self, id: ConnectionId) {
        self.network.streams.release_if_done(id);
        let connections = &mut self.hosting.sockets.connections;
        if !self.network.streams.is_of_application(id)
            && let Some(connection) = connections.by_id.remove(&id)
        {
            connections.ids.remove(&connection.number);
        }
    }
}
