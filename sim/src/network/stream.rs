//! Simulated connections, which carry ordered bytes in both directions.
//!
//! All traffic, including the handshake, is a [`Segment`] in the [`Lane`] toward one end.

use serf_core::StreamId;

use super::lane::Lane;
pub(crate) use super::lane::Segment;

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
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId {
    index: u32,
    generation: u32,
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

/// All connections of a world.
#[derive(Debug, Clone, Default)]
pub(crate) struct Streams {
    slots: Vec<Connection>,
    free: Vec<u32>,
}

impl Streams {
    /// Starts a connection; its target end has no id until it is accepted.
    pub(crate) fn open(&mut self, dialer: usize, id: StreamId, target: usize) -> ConnectionId {
        self.add(dialer, Some(id), target)
    }

    /// The connection of an application's own sockets has no ids.
    fn add(&mut self, dialer: usize, id: Option<StreamId>, target: usize) -> ConnectionId {
        let fresh = |generation| Connection {
            generation,
            nodes: [dialer, target],
            ids: [id, None],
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

    /// Returns the sender and the receiver of the lane toward `to`.
    pub(crate) fn path(&self, id: ConnectionId, to: Side) -> Option<(usize, usize)> {
        self.node(id, to.other()).zip(self.node(id, to))
    }

    pub(crate) fn lane_mut(&mut self, id: ConnectionId, to: Side) -> Option<&mut Lane> {
        Some(&mut self.get_mut(id)?.lanes[to as usize])
    }

    /// Returns the segment that arrives next at `to`.
    pub(crate) fn head(&self, id: ConnectionId, to: Side) -> Option<&Segment> {
        self.get(id)?.lanes[to as usize].head()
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
        if let Some(lane) = self.lane_mut(id, side.other()) {
            lane.abort(from);
        }
    }

    /// Once both ends are closed, stops sending, and frees the connection if nothing is in flight.
    pub(crate) fn release_if_done(&mut self, id: ConnectionId) {
        let Some(connection) = self.get_mut(id) else {
            return;
        };
        if connection.open != [false, false] {
            return;
        }
        connection.lanes.iter_mut().for_each(Lane::stop_sending);
        if connection.lanes.iter().all(|lane| lane.head().is_none()) {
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

/// The connections between the sockets of applications.
#[cfg(feature = "internal")]
impl Streams {
    pub(crate) fn open_for_application(&mut self, dialer: usize, target: usize) -> ConnectionId {
        self.add(dialer, None, target)
    }

    pub(crate) fn is_of_application(&self, id: ConnectionId) -> bool {
        let dialer = |it: &Connection| it.ids[Side::Dialer as usize];
        self.get(id).is_some_and(|it| dialer(it).is_none())
    }

    pub(crate) fn accept_for_application(&mut self, id: ConnectionId) {
        if let Some(connection) = self.get_mut(id) {
            connection.open[Side::Target as usize] = true;
        }
    }

    pub(crate) fn is_open(&self, id: ConnectionId, side: Side) -> bool {
        self.get(id).is_some_and(|it| it.open[side as usize])
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Config, Identity, Instant, Name, Node, Params};

    use super::*;
    use crate::network::flow::Fate;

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

    /// Sends a segment that reaches the target at time 10.
    fn send(streams: &mut Streams, id: ConnectionId, segment: Segment) {
        let lane = streams.lane_mut(id, Side::Target).expect("it exists");
        lane.write(segment);
        lane.advance(0, |_| Fate {
            leaves: 0,
            arrives: Some(10),
            acked: Some(20),
        });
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
        send(&mut streams, it, Segment::Data(vec![1]));
        streams.close(it, Side::Dialer);
        assert!(streams.head(it, Side::Target).is_some());
        streams.abort(it, Side::Dialer, 10);
        assert!(streams.head(it, Side::Target).is_none());
    }

    #[test]
    fn a_connection_is_freed_once_it_is_closed_and_drained() {
        let (mut streams, it, id) = opened();
        streams.accept(it, id);
        send(&mut streams, it, Segment::Finish);
        streams.close(it, Side::Dialer);
        streams.close(it, Side::Target);
        streams.release_if_done(it);
        assert_eq!(streams.len(), 1, "the end of the stream is in flight");
        streams
            .lane_mut(it, Side::Target)
            .expect("it exists")
            .receive(10);
        streams.release_if_done(it);
        assert_eq!(streams.len(), 0);
        let next = streams.open(5, id, 6);
        assert_eq!(next.index, it.index, "the slot is reused");
        assert_eq!(streams.node(it, Side::Dialer), None, "the old id is stale");
        assert_eq!(streams.node(next, Side::Dialer), Some(5));
    }
}
