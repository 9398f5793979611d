//! Which user events a node has delivered.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;

/// The last delivered event of each sender.
///
/// A snapshot has a single event time, which cannot tell a delivered event from a concurrent one that
/// was in flight or behind a partition, and which a leave erases. Save these from
/// [`Recorder::cursors`](super::Recorder::cursors) as events are delivered, and pass the latest to
/// [`Node::restore_event_cursors`](crate::Node::restore_event_cursors).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventCursors {
    /// The event clock of the snapshot to which they belong.
    pub(crate) event_clock: u64,
    /// Earlier events predate the node's membership, or may have been delivered without a cursor.
    pub(crate) floor: LamportTime,
    pub(crate) origins: BTreeMap<u64, LamportTime>,
    #[serde(default)]
    pub(crate) gossiped: GossipCursor,
}

impl EventCursors {
    /// Returns the [event clock](super::State::event_clock) of the snapshot to which they belong.
    #[must_use]
    pub const fn event_clock(&self) -> u64 {
        self.event_clock
    }
}

/// The position in the events that have no origin.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GossipCursor {
    /// From this time on, `hashes` lists all that were delivered or reported.
    pub(crate) from: LamportTime,
    /// An event before this time may have been delivered as a gossiped copy.
    pub(crate) until: LamportTime,
    pub(crate) hashes: BTreeSet<u32>,
}
