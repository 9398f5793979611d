//! Exactly which user events a node had delivered when it stopped.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;

/// The last delivered event of each sender.
///
/// A snapshot has a single event time, which cannot tell a delivered event from a concurrent one that
/// was still in flight. Save these with [`Recorder::cursors`](super::Recorder::cursors) when a node
/// stops, and pass them to [`Node::restore_event_cursors`](crate::Node::restore_event_cursors) once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventCursors {
    /// The event clock of the snapshot to which they belong.
    pub(crate) event_clock: u64,
    /// Earlier events may have been delivered without a cursor.
    pub(crate) floor: LamportTime,
    pub(crate) origins: BTreeMap<u64, LamportTime>,
}
