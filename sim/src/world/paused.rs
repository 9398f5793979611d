//! What becomes of the commands for a paused node.
//!
//! A pause delays the application as well, so only an outage may make its work vanish.

use super::World;
use crate::engine::event::Op;
use crate::hosts::State;

impl World {
    /// Keeps a command until its node resumes, or else returns the operation.
    pub(super) fn unless_paused(&mut self, op: Op) -> Option<Op> {
        let Some(node) = commanded(&op).filter(|&node| self.state(node) == State::Paused) else {
            return Some(op);
        };
        self.drop_work_in_outage(node);
        let is_delayed = self.delays_work && is_work(&op) && !self.is_in_outage(node);
        let host = &mut self.hosts[node];
        if is_delayed || host.is_awake() || host.is_starved {
            host.commands.push(op);
            return None;
        }
        Some(op)
    }

    /// Gives up the work that has waited for a paused node, if that has turned out to be an outage.
    pub(super) fn drop_work_in_outage(&mut self, node: usize) {
        if self.delays_work && self.is_in_outage(node) && !self.hosts[node].is_starved {
            let commands = &mut self.hosts[node].commands;
            let work = Vec::from_iter(commands.extract_if(.., |op| is_work(op)));
            for op in work {
                self.apply(op);
            }
        }
    }

    fn is_in_outage(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        !host.is_awake() && host.holds.held_for(self.now()) >= self.params.probe_interval
    }
}

/// Returns the node that an operation gives a command to, which fails unless the node is running.
const fn commanded(op: &Op) -> Option<usize> {
    match *op {
        Op::UserEvent { node, .. }
        | Op::Query { node, .. }
        | Op::WriteState { node, .. }
        | Op::Send { node, .. }
        | Op::SetTags { node, .. }
        | Op::Keys { node, .. }
        | Op::SetKeyring { node, .. }
        | Op::ForceLeave { node, .. }
        | Op::Leave(node) => Some(node),
        _ => None,
    }
}

const fn is_work(op: &Op) -> bool {
    matches!(
        op,
        Op::UserEvent { .. } | Op::Query { .. } | Op::WriteState { .. } | Op::Send { .. }
    )
}
