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
    pub(super) fn abort_stream(&mut self, connection: ConnectionId, side: Side) {
        let from = self
            .engine
            .nanos()
            .saturating_add(self.network.min_latency());
        self.network.streams.abort(connection, side, from);
    }

    pub(super) fn send_segment(&mut self, connection: ConnectionId, to: Side, segment: Segment) {
        let Some(receiver) = self.network.streams.node(connection, to) else {
            return;
        };
        let Some(sender) = self.network.streams.node(connection, to.other()) else {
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
        let len = match &segment {
            Segment::Data(payload) => payload.len(),
            _ => 0,
        };
        let (delay, severed) = self.network.segment((sender, receiver), len, now, nth);
        let at = now.saturating_add(delay);
        if severed && let Segment::Data(mut payload) = segment {
            // Half of it arrives; then both sides find the connection broken.
            payload.truncate(len / 2);
            self.queue_segment(connection, to, Segment::Data(payload), at);
            self.queue_segment(connection, to, Segment::Reset, at);
            self.queue_segment(connection, to.other(), Segment::Reset, at);
            return;
        }
        self.queue_segment(connection, to, segment, at);
    }

    fn queue_segment(&mut self, connection: ConnectionId, to: Side, segment: Segment, at: u64) {
        if let Some(at) = self.network.streams.send(connection, to, segment, at) {
            self.expect_segment(connection, to, at);
        }
    }

    fn expect_segment(&mut self, connection: ConnectionId, to: Side, at: u64) {
        if self.network.streams.node(connection, to).is_some() {
            let next = Occurrence::Segment { connection, to };
            // A segment that was queued behind another may be overdue.
            let at = at.max(self.engine.nanos());
            self.engine.queue.push(at, next);
        }
    }

    /// Delivers the first segment of a lane, unless it has to wait.
    pub(super) fn receive_segment(
        &mut self,
        connection: ConnectionId,
        to: Side,
        queued: bool,
    ) -> Option<usize> {
        let receiver = self.network.streams.node(connection, to)?;
        let sender = self.network.streams.node(connection, to.other())?;
        if self.hosts[receiver].defers_input(queued) {
            let segment = Occurrence::Segment { connection, to };
            self.defer(segment, receiver);
            return None;
        }
        let way = self.network.stream(sender, receiver);
        // A firewall lets its own refusals through.
        let refusal = matches!(
            self.network.streams.head(connection, to),
            Some((_, Segment::Refused))
        );
        let passes = way == Passage::Passes || (refusal && way == Passage::Refused);
        let passes = passes && !self.hosts[receiver].off;
        let delivered = match self.network.streams.head(connection, to) {
            None => false,
            Some((at, _)) if at > self.engine.nanos() => false,
            Some((_, Segment::Dial)) if way == Passage::Refused => {
                self.network.faults.rejected_streams += 1;
                self.network.streams.take(connection, to);
                self.send_refusal(connection);
                false
            }
            // A reset is not retransmitted.
            Some((_, Segment::Reset)) if !passes => {
                self.network.streams.take(connection, to);
                false
            }
            Some(_) if !passes => {
                self.network.faults.stalled_segments += 1;
                let now = self.engine.nanos();
                let at = self.network.streams.stall(connection, to, now)?;
                self.expect_segment(connection, to, at);
                return None;
            }
            Some(_) => {
                let segment = self.network.streams.take(connection, to)?;
                self.engine.set_sender(Some(sender));
                self.arrive(connection, to, receiver, segment)
            }
        };
        self.expect_next(connection, to);
        delivered.then_some(receiver)
    }

    fn expect_next(&mut self, connection: ConnectionId, to: Side) {
        if let Some(at) = self.network.streams.next(connection, to) {
            self.expect_segment(connection, to, at);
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
        self.send_segment(connection, Side::Dialer, Segment::Accepted);
        if let Some(id) = accepted {
            self.network.streams.accept(connection, id);
            self.hosts[target]
                .streams
                .insert(id, (connection, Side::Target));
        } else {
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
