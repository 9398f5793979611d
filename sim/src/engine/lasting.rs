//! Faults that have a duration. Several of one kind can overlap, and the latest one applies.

use std::mem::{Discriminant, discriminant};

pub(crate) use super::event::LastingId;
use super::event::Op;

/// The faults that have begun and not ended, oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lasting {
    last_id: u32,
    /// Each with whether it is negligible.
    active: Vec<(LastingId, Op, bool)>,
}

impl Lasting {
    pub(crate) fn next_id(&mut self) -> LastingId {
        self.last_id += 1;
        LastingId(self.last_id)
    }

    /// Begins a fault. Returns whether it is still negligible, which it is not if it replaces a larger one.
    pub(crate) fn begin(&mut self, id: LastingId, op: Op, is_negligible: bool) -> bool {
        let is_larger =
            |(_, other, is_negligible): &(_, Op, bool)| !is_negligible && kind(other) == kind(&op);
        let is_negligible = is_negligible && !self.active.iter().any(is_larger);
        self.active.push((id, op, is_negligible));
        is_negligible
    }

    /// Ends a fault, and returns the operation to apply: the overlapping fault that it had
    /// replaced, or `undo` if there is none. The flag is `true` if both faults are negligible.
    pub(crate) fn end(&mut self, id: LastingId, undo: Op) -> Option<(Op, bool)> {
        let index = self.active.iter().position(|(other, ..)| *other == id)?;
        let (_, ended, was_negligible) = self.active.remove(index);
        let is_alike = |(_, op, _): &(_, Op, _)| kind(op) == kind(&ended);
        match self.active.iter().rposition(is_alike) {
            None => Some((undo, was_negligible)),
            // A later fault is in effect already.
            Some(latest) if latest >= index => None,
            Some(latest) => {
                let (_, op, is_negligible) = &self.active[latest];
                Some((op.clone(), was_negligible && *is_negligible))
            }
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
