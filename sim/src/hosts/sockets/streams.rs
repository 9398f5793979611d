//! The streams of hosts: how segments are sent, arrive, stall and break.

use std::net::SocketAddr;

use serf_core::{StreamFailure, StreamId, StreamInput};

use super::{Held, Sockets};
use crate::engine::event::Occurrence;
use crate::engine::trace::Entry;
use crate::network::Passage;
use crate::network::stream::{ConnectionId, Segment, Side};

impl Sockets<'_> {
    pub(crate) fn open_stream(&mut self, node: usize, id: StreamId, to: SocketAddr) {
        self.hosts[node].usage.streams_opened += 1;
        let Some(target) = self.directory.node_at(self.hosts, to) else {
            self.deliver(node, id, StreamInput::Failed(StreamFailure::Unreachable));
            return;
        };
        let connection = self.network.streams.open(node, id, target);
        self.hosts[node]
            .streams
            .insert(id, (connection, Side::Dialer));
        self.send_segment(connection, Side::Target, Segment::Dial);
    }

    /// Counts the bytes of a write, and returns the peer, if the stream is still open.
    pub(crate) fn count_write(&mut self, node: usize, id: StreamId, len: usize) -> Option<usize> {
        let host = &mut self.hosts[node];
        let &(connection, side) = host.streams.get(&id)?;
        host.usage.stream_bytes_sent += len as u64;
        self.network.streams.node(connection, side.other())
    }

    pub(crate) fn write_stream(&mut self, node: usize, id: StreamId, payload: Vec<u8>) {
        let Some(&(connection, side)) = self.hosts[node].streams.get(&id) else {
            self.network.buffers.give(payload);
            return;
        };
        self.send_segment(connection, side.other(), Segment::Data(payload));
    }

    pub(crate) fn close_stream(&mut self, node: usize, id: StreamId, abort: bool) {
        let Some((connection, side)) = self.hosts[node].streams.remove(&id) else {
            return;
        };
        let last = if abort {
            self.abort_stream(connection, side);
            Segment::Reset
        } else {
            self.network.streams.close(connection, side);
            Segment::Finish
        };
        self.send_segment(connection, side.other(), last);
    }

    /// Closes one end and discards what it has in flight, except what is about to arrive.
    pub(crate) fn abort_stream(&mut self, connection: ConnectionId, side: Side) {
        let from = self
            .engine
            .nanos()
            .saturating_add(self.network.min_latency());
        self.network.streams.abort(connection, side, from);
    }

    pub(crate) fn send_segment(&mut self, connection: ConnectionId, to: Side, segment: Segment) {
        let Some((sender, receiver)) = self.network.streams.path(connection, to) else {
            return;
        };
        if self.hosts[sender].blocked {
            return self.hosts[sender].held.push(Held::Segment {
                connection,
                to,
                segment,
            });
        }
        let now = self.engine.nanos();
        let nth = self.hosts[sender].nth_sent(self.engine.now());
        let severed = matches!(segment, Segment::Data(_))
            && self.network.severs((sender, receiver), now, nth);
        let Some(lane) = self.network.streams.lane_mut(connection, to) else {
            return;
        };
        match segment {
            Segment::Data(mut payload) if severed => {
                payload.truncate(payload.len() / 2);
                lane.write(Segment::Data(payload));
                lane.write(Segment::Severed);
            }
            whole => lane.write(whole),
        }
        self.advance_lane(connection, to, Some(nth));
    }

    /// Handles [`Occurrence::Transmit`].
    pub(crate) fn wake_sender(&mut self, connection: ConnectionId, to: Side) {
        let lane = self.network.streams.lane_mut(connection, to);
        if lane.is_some_and(|lane| lane.wake(self.engine.nanos())) {
            self.advance_lane(connection, to, None);
        }
    }

    /// Sends what a lane can send now, and queues its next events. `nth` is the number of the write
    /// that causes it, if one does.
    pub(crate) fn advance_lane(&mut self, connection: ConnectionId, to: Side, nth: Option<u32>) {
        let Some((sender, receiver)) = self.network.streams.path(connection, to) else {
            return;
        };
        let now = self.engine.nanos();
        let nth = nth.unwrap_or_else(|| self.hosts[sender].nth_sent(self.engine.now()));
        let have_power = !self.hosts[sender].off && !self.hosts[receiver].off;
        if let Some(at) = self
            .network
            .advance_lane((connection, to), have_power, now, nth)
        {
            self.engine
                .queue
                .push(at, Occurrence::Transmit { connection, to });
        }
        self.expect_next(connection, to);
    }

    /// Delivers the first segment of a lane, unless it has to wait.
    pub(super) fn receive_segment(
        &mut self,
        connection: ConnectionId,
        to: Side,
        queued: bool,
    ) -> Option<usize> {
        let (sender, receiver) = self.network.streams.path(connection, to)?;
        if self.hosts[receiver].defers_input(queued) {
            let segment = Occurrence::Segment { connection, to };
            self.defer(segment, receiver);
            return None;
        }
        let lane = self.network.streams.lane_mut(connection, to)?;
        let awaits_reader = lane.awaits_reader();
        let delivered = match lane.receive(self.engine.nanos()) {
            Some(Segment::Dial) if self.network.stream(sender, receiver) == Passage::Refused => {
                self.network.faults.rejected_streams += 1;
                self.send_refusal(connection);
                false
            }
            Some(segment) if !self.hosts[receiver].off => {
                self.engine.set_sender(Some(sender));
                self.arrive(connection, to, receiver, segment)
            }
            _ => false,
        };
        if awaits_reader {
            self.advance_lane(connection, to, None);
        } else {
            self.expect_next(connection, to);
        }
        delivered.then_some(receiver)
    }

    pub(crate) fn expect_next(&mut self, connection: ConnectionId, to: Side) {
        let lane = self.network.streams.lane_mut(connection, to);
        if let Some(at) = lane.and_then(|lane| lane.expect_arrival()) {
            // A segment that was queued behind another may be overdue.
            let at = at.max(self.engine.nanos());
            self.engine
                .queue
                .push(at, Occurrence::Segment { connection, to });
        }
        self.network.streams.release_if_done(connection);
    }

    /// Handles a segment at its destination. Returns `true` if the node got an input.
    fn arrive(
        &mut self,
        connection: ConnectionId,
        to: Side,
        receiver: usize,
        segment: Segment,
    ) -> bool {
        let end = self.network.streams.end(connection, to);
        match (segment, end) {
            (Segment::Dial, _) => self.accept(connection, receiver),
            (Segment::Accepted, Some(id)) => self.deliver(receiver, id, StreamInput::Opened),
            (Segment::Finish, Some(id)) => self.deliver(receiver, id, StreamInput::Finished),
            (Segment::Refused, Some(id)) => {
                self.broken(connection, to, receiver, id, StreamFailure::Refused)
            }
            (Segment::Reset, Some(id)) => {
                self.broken(connection, to, receiver, id, StreamFailure::Reset)
            }
            (Segment::Severed, _) => {
                let delivered = self.arrive(connection, to, receiver, Segment::Reset);
                self.send_segment(connection, to.other(), Segment::Reset);
                delivered
            }
            (Segment::Data(payload), Some(id)) => {
                for chunk in payload.chunks(self.network.stream_chunk) {
                    self.deliver(receiver, id, StreamInput::Data(chunk));
                }
                self.hosts[receiver].usage.stream_bytes_received += payload.len() as u64;
                self.network.buffers.give(payload);
                true
            }
            // The operating system resets a connection that the node has closed.
            (Segment::Data(payload), None) => {
                self.network.buffers.give(payload);
                if self.network.streams.end(connection, to.other()).is_some() {
                    self.send_segment(connection, to.other(), Segment::Reset);
                }
                false
            }
            (Segment::Accepted | Segment::Finish | Segment::Refused | Segment::Reset, None) => {
                false
            }
        }
    }

    fn accept(&mut self, connection: ConnectionId, target: usize) -> bool {
        let now = self.engine.now();
        let dialer = self
            .network
            .streams
            .node(connection, Side::Dialer)
            .unwrap_or_default();
        // An ephemeral source port, which differs from the dialer's listening port.
        let from = SocketAddr::new(
            self.hosts[dialer].identity.addr.ip(),
            49_152 + (now.as_nanos() % 16_384) as u16,
        );
        let local = self.hosts[target].clock.local(now);
        let Some(node) = self.hosts[target].running() else {
            self.send_refusal(connection);
            return false;
        };
        let accepted = node.accept_stream(from, local);
        let number = accepted.map_or(u64::MAX, StreamId::as_u64);
        self.engine.record(Entry::Accept, target, number);
        if let Some(id) = accepted {
            self.network.streams.accept(connection, id);
            self.hosts[target]
                .streams
                .insert(id, (connection, Side::Target));
        }
        self.send_segment(connection, Side::Dialer, Segment::Accepted);
        if accepted.is_none() {
            // The operating system has accepted it, and the node closes it unread.
            self.send_segment(connection, Side::Dialer, Segment::Reset);
        }
        true
    }

    fn send_refusal(&mut self, connection: ConnectionId) {
        self.network.faults.refused_streams += 1;
        self.send_segment(connection, Side::Dialer, Segment::Refused);
    }

    fn broken(
        &mut self,
        connection: ConnectionId,
        side: Side,
        node: usize,
        id: StreamId,
        why: StreamFailure,
    ) -> bool {
        self.hosts[node].streams.remove(&id);
        self.abort_stream(connection, side);
        self.deliver(node, id, StreamInput::Failed(why))
    }

    fn deliver(&mut self, node: usize, id: StreamId, input: StreamInput<'_>) -> bool {
        let local = self.hosts[node].clock.local(self.engine.now());
        self.record_input(node, id, &input);
        if let Some(it) = self.hosts[node].running() {
            it.handle_stream(id, input, local);
        }
        true
    }

    fn record_input(&mut self, node: usize, id: StreamId, input: &StreamInput<'_>) {
        self.engine.record(Entry::Stream, node, id.as_u64());
        match input {
            // The bytes were hashed when they were written.
            StreamInput::Data(bytes) => {
                self.engine.trace.number(bytes.len() as u64);
            }
            StreamInput::Opened => self.engine.trace.bytes(b"Opened"),
            other => self.engine.trace.bytes(format!("{other:?}").as_bytes()),
        }
    }
}
