//! Simulated connections, which carry ordered bytes in both directions.
//!
//! All traffic, including the handshake, is a [`Segment`] in the lane toward one end. Lanes are
//! FIFO, and each has at most one event in the queue, for the segment at its head.

use std::collections::VecDeque;

use serf_core::StreamId;

use crate::network::link::{FIRST_RETRANSMIT, LAST_RETRANSMIT};

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Dialer = 0,
    Target = 1,
}

impl Side {
    pub(crate) fn other(self) -> Self {
        match self {
            Self::Dialer => Self::Target,
            Self::Target => Self::Dialer,
        }
    }
}

/// Identifies a connection. The generation detects stale ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionId {
    index: u32,
    generation: u32,
}

/// A unit of traffic on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Segment {
    /// A connection request, like TCP's SYN.
    Dial,
    /// The connection is established.
    Accepted,
    /// No process is listening.
    Refused,
    Data(Vec<u8>),
    /// Orderly end of this direction.
    Finish,
    /// The sender has aborted the connection, or does not know it.
    Reset,
}

#[derive(Debug, Clone)]
struct Connection {
    generation: u32,
    nodes: [usize; 2],
    ids: [Option<StreamId>; 2],
    /// Whether each end is still open.
    open: [bool; 2],
    /// The lane toward each end.
    lanes: [Lane; 2],
}

#[derive(Debug, Clone, Default)]
struct Lane {
    segments: VecDeque<(u64, Segment)>,
    /// The arrival time of the last segment, which later ones cannot precede.
    last: u64,
    /// The retransmission backoff during a partition.
    pause: u64,
    /// The time of the queued event for the head, if there is one.
    due: Option<u64>,
}

/// All connections of a world.
#[derive(Debug, Clone, Default)]
pub(crate) struct Streams {
    slots: Vec<Connection>,
    free: Vec<u32>,
}

impl Streams {
    /// Starts a connection; its target end has no id until it is accepted.
    pub(crate) fn open(&mut self, dialer: usize, id: StreamId, target: usize) -> ConnectionId {
        let fresh = |generation| Connection {
            generation,
            nodes: [dialer, target],
            ids: [Some(id), None],
            open: [true, false],
            lanes: [Lane::default(), Lane::default()],
        };
        if let Some(index) = self.free.pop() {
            let slot = &mut self.slots[index as usize];
            *slot = fresh(slot.generation);
            return ConnectionId {
                index,
                generation: slot.generation,
            };
        }
        let index =
            u32::try_from(self.slots.len()).expect("fewer than 2^32 connections fit in memory");
        self.slots.push(fresh(0));
        ConnectionId {
            index,
            generation: 0,
        }
    }

    pub(crate) fn node(&self, id: ConnectionId, side: Side) -> Option<usize> {
        Some(self.get(id)?.nodes[side as usize])
    }

    /// Returns the node's stream id for its end, while that end is open.
    pub(crate) fn end(&self, id: ConnectionId, side: Side) -> Option<StreamId> {
        let connection = self.get(id)?;
        connection.ids[side as usize].filter(|_| connection.open[side as usize])
    }

    /// Records the id under which the target accepted the connection.
    pub(crate) fn accept(&mut self, id: ConnectionId, stream: StreamId) {
        if let Some(connection) = self.get_mut(id) {
            connection.ids[Side::Target as usize] = Some(stream);
            connection.open[Side::Target as usize] = true;
        }
    }

    /// Queues a segment toward `to`, to arrive at `at` or after the segments ahead of it. Returns
    /// the time of the event to schedule, if one is needed.
    pub(crate) fn send(
        &mut self,
        id: ConnectionId,
        to: Side,
        segment: Segment,
        at: u64,
    ) -> Option<u64> {
        let lane = &mut self.get_mut(id)?.lanes[to as usize];
        lane.last = lane.last.max(at);
        lane.segments.push_back((lane.last, segment));
        let first = lane.due.is_none();
        lane.due.get_or_insert(lane.last);
        first.then_some(lane.last)
    }

    /// Returns the next segment and its arrival time. That can be later than the lane's event, if
    /// the event's own segment was aborted.
    pub(crate) fn head(&self, id: ConnectionId, to: Side) -> Option<(u64, &Segment)> {
        let (at, segment) = self.get(id)?.lanes[to as usize].segments.front()?;
        Some((*at, segment))
    }

    pub(crate) fn take(&mut self, id: ConnectionId, to: Side) -> Option<Segment> {
        let lane = &mut self.get_mut(id)?.lanes[to as usize];
        lane.pause = 0;
        lane.segments.pop_front().map(|(_, segment)| segment)
    }

    /// Returns the time of the event to schedule for the next segment, if there is one.
    pub(crate) fn next(&mut self, id: ConnectionId, to: Side) -> Option<u64> {
        let lane = &mut self.get_mut(id)?.lanes[to as usize];
        lane.due = lane.segments.front().map(|(at, _)| *at);
        lane.due
    }

    /// Backs off after the head was blocked, and returns the time of the next attempt.
    pub(crate) fn stall(&mut self, id: ConnectionId, to: Side, now: u64) -> Option<u64> {
        let lane = &mut self.get_mut(id)?.lanes[to as usize];
        lane.pause = (lane.pause * 2).clamp(FIRST_RETRANSMIT, LAST_RETRANSMIT);
        lane.due = Some(now.saturating_add(lane.pause));
        lane.due
    }

    /// Closes one end. Its segments in flight still arrive.
    pub(crate) fn close(&mut self, id: ConnectionId, side: Side) {
        if let Some(connection) = self.get_mut(id) {
            connection.open[side as usize] = false;
        }
    }

    /// Like [`close`](Self::close), but drops the segments that arrive at or after `from`.
    pub(crate) fn abort(&mut self, id: ConnectionId, side: Side, from: u64) {
        self.close(id, side);
        if let Some(connection) = self.get_mut(id) {
            let lane = &mut connection.lanes[side.other() as usize];
            let soon = lane.due.is_some_and(|due| due < from);
            lane.segments.retain(|(at, _)| soon && *at < from);
        }
    }

    /// Frees the connection if both ends are closed and nothing is in flight.
    pub(crate) fn release_if_done(&mut self, id: ConnectionId) {
        let Some(connection) = self.get_mut(id) else {
            return;
        };
        let idle = connection.lanes.iter().all(|lane| lane.segments.is_empty());
        if idle && connection.open == [false, false] {
            connection.generation += 1;
            self.free.push(id.index);
        }
    }

    /// Returns the number of connections that have not been freed.
    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    fn get(&self, id: ConnectionId) -> Option<&Connection> {
        self.slots
            .get(id.index as usize)
            .filter(|slot| slot.generation == id.generation)
    }

    fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.slots
            .get_mut(id.index as usize)
            .filter(|slot| slot.generation == id.generation)
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Config, Identity, Instant, Name, Node, Params};

    use super::*;

    /// Only a node can create a stream id.
    fn stream_id() -> StreamId {
        let name = Name::new("a").expect("short enough");
        let identity = Identity::new(name, ([10, 0, 0, 1], 1).into());
        let params = Params::new(Config::lan()).expect("within bounds");
        let node = Node::new(identity, params, [0; 32], Instant::ZERO);
        let mut node = node.expect("a proper identity");
        let stream = node.accept_stream(([10, 0, 0, 2], 2).into(), Instant::ZERO);
        stream.expect("the first stream is taken")
    }

    fn opened() -> (Streams, ConnectionId, StreamId) {
        let mut streams = Streams::default();
        let id = stream_id();
        let connection = streams.open(3, id, 4);
        (streams, connection, id)
    }

    fn data(byte: u8) -> Segment {
        Segment::Data(vec![byte])
    }

    #[test]
    fn segments_keep_their_order_though_later_ones_are_faster() {
        let (mut streams, it, _) = opened();
        assert_eq!(streams.send(it, Side::Target, data(1), 50), Some(50));
        assert_eq!(
            streams.send(it, Side::Target, data(2), 20),
            None,
            "one event per lane"
        );
        assert_eq!(streams.head(it, Side::Target), Some((50, &data(1))));
        assert_eq!(streams.take(it, Side::Target), Some(data(1)));
        assert_eq!(streams.next(it, Side::Target), Some(50));
        assert_eq!(streams.take(it, Side::Target), Some(data(2)));
        assert_eq!(streams.next(it, Side::Target), None);
        assert_eq!(
            streams.send(it, Side::Target, data(3), 60),
            Some(60),
            "the lane was idle"
        );
    }

    #[test]
    fn the_target_has_no_end_until_it_accepts() {
        let (mut streams, it, id) = opened();
        assert_eq!(streams.end(it, Side::Dialer), Some(id));
        assert_eq!(streams.end(it, Side::Target), None);
        streams.accept(it, id);
        assert_eq!(streams.end(it, Side::Target), Some(id));
        assert_eq!(
            [Side::Dialer, Side::Target].map(|side| streams.node(it, side)),
            [Some(3), Some(4)]
        );
    }

    #[test]
    fn an_orderly_close_lets_what_was_written_arrive_and_an_abort_does_not() {
        let (mut streams, it, _) = opened();
        streams.send(it, Side::Target, data(1), 10);
        streams.close(it, Side::Dialer);
        assert!(streams.head(it, Side::Target).is_some());
        streams.abort(it, Side::Dialer, 10);
        assert!(streams.head(it, Side::Target).is_none());
    }

    #[test]
    fn an_abort_does_not_overtake_what_is_about_to_arrive() {
        let (mut streams, it, _) = opened();
        for (byte, at) in [(1, 10), (2, 20)] {
            streams.send(it, Side::Target, data(byte), at);
        }
        streams.abort(it, Side::Dialer, 15);
        assert_eq!(streams.take(it, Side::Target), Some(data(1)));
        assert_eq!(streams.next(it, Side::Target), None);
        streams.send(it, Side::Target, data(3), 30);
        streams.stall(it, Side::Target, 30);
        streams.abort(it, Side::Dialer, 40);
        assert_eq!(streams.next(it, Side::Target), None, "it waited for long");
    }

    #[test]
    fn a_connection_is_freed_once_it_is_closed_and_drained() {
        let (mut streams, it, id) = opened();
        streams.accept(it, id);
        streams.send(it, Side::Target, Segment::Finish, 10);
        streams.close(it, Side::Dialer);
        streams.close(it, Side::Target);
        streams.release_if_done(it);
        assert_eq!(streams.len(), 1, "the end of the stream is in flight");
        streams.take(it, Side::Target);
        streams.release_if_done(it);
        assert_eq!(streams.len(), 0);
        let next = streams.open(5, id, 6);
        assert_eq!(next.index, it.index, "the slot is reused");
        assert_eq!(streams.node(it, Side::Dialer), None, "the old id is stale");
        assert_eq!(streams.node(next, Side::Dialer), Some(5));
    }

    #[test]
    fn retransmissions_across_a_partition_back_off_up_to_a_limit() {
        let (mut streams, it, _) = opened();
        streams.send(it, Side::Target, data(1), 10);
        let pauses: Vec<u64> = (0..8)
            .filter_map(|_| streams.stall(it, Side::Target, 0))
            .collect();
        assert_eq!(pauses[..3], [200_000_000, 400_000_000, 800_000_000]);
        assert_eq!(pauses[7], 10_000_000_000);
    }
}
