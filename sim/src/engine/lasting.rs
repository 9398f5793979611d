//! Faults that have a duration. Several of one kind can overlap, and the latest one applies.

use std::mem::{Discriminant, discriminant};

pub(crate) use super::event::LastingId;
use super::event::Op;

/// The faults that have begun and not ended, oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lasting {
    last_id: u32,
    active: Vec<(LastingId, Op)>,
}

impl Lasting {
    pub(crate) fn next_id(&mut self) -> LastingId {
        self.last_id += 1;
        LastingId(self.last_id)
    }

    pub(crate) fn begin(&mut self, id: LastingId, op: Op) {
        self.active.push((id, op));
    }

    /// Ends a fault, and returns the operation to apply: the overlapping fault that it had
    /// replaced, or `undo` if there is none.
    pub(crate) fn end(&mut self, id: LastingId, undo: Op) -> Option<Op> {
        let index = self.active.iter().position(|(other, _)| *other == id)?;
        let ended = kind(&self.active.remove(index).1);
        match self.active.iter().rposition(|(_, op)| kind(op) == ended) {
            None => Some(undo),
            // A later fault is in effect already.
            Some(latest) if latest >= index => None,
            Some(latest) => Some(self.active[latest].1.clone()),
        }
    }
}

/// Returns a key that is equal for operations that replace each other. Operations that are not
/// listed apply to the whole network.
fn kind(op: &Op) -> (Discriminant<Op>, usize) {
    match op {
        // A node stays down until all faults that stopped it have ended, whatever their kind.
        Op::Leave(node) | Op::PowerOff(node) | Op::ShutDown(node) => {
            (discriminant(&Op::Crash(0)), *node)
        }
        Op::Crash(node) | Op::Pause(node) | Op::Block(node) => (discriminant(op), *node),
        Op::SetCpu { node, .. }
        | Op::SetClockRate { node, .. }
        | Op::SetWallClockOffset { node, .. }
        | Op::SetQueueFull { node, .. }
        | Op::SetDiskFull { node, .. }
        | Op::SetUplink { node, .. }
        | Op::SetTranslated { node, .. } => (discriminant(op), *node),
        network => (discriminant(network), 0),
    }
}
