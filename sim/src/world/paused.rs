//! What becomes of the commands for a paused node.
//!
//! A pause delays the application as well, so only an outage may make its work vanish.

use super::{Operation, What, World};
use crate::engine::event::Op;
use crate::hosts::State;

impl World {
    /// Keeps a command until its node resumes, or else returns the operation.
    pub(super) fn unless_paused(&mut self, op: Op) -> Option<Op> {
        let Some(node) = commanded(&op).filter(|&node| self.state(node) == State::Paused) else {
            return Some(op);
        };
        self.drop_work_in_outage(node);
        let is_delayed = self.delays_work && work_of(&op).is_some() && !self.is_in_outage(node);
        let host = &mut self.hosts[node];
        if is_delayed || host.is_awake() || host.is_starved {
            host.commands.push(op);
            return None;
        }
        Some(op)
    }

    /// Gives up the work that waits for the nodes whose pause has turned out to be an outage.
    pub(super) fn drop_work_in_outages(&mut self) {
        if self.delays_work && self.network.faults.pauses > 0 {
            for node in 0..self.len() {
                self.drop_work_in_outage(node);
            }
        }
    }

    /// Does the same for one node.
    pub(super) fn drop_work_in_outage(&mut self, node: usize) {
        let host = &self.hosts[node];
        let may_drop = self.delays_work && !host.commands.is_empty() && !host.is_starved;
        if may_drop && self.is_in_outage(node) {
            self.drop_waiting_work(node);
        }
    }

    /// Gives up the work that waits for a node, and counts it.
    pub(super) fn drop_waiting_work(&mut self, node: usize) {
        let commands = &mut self.hosts[node].commands;
        let work = Vec::from_iter(commands.iter().filter_map(work_of));
        commands.retain(|op| work_of(op).is_none());
        for operation in work {
            self.network.faults.work_dropped_in_pauses += 1;
            self.observe(node, What::Dropped(operation));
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

/// Returns the kind of work that an operation offers, if any.
const fn work_of(op: &Op) -> Option<Operation> {
    match op {
        Op::UserEvent { .. } => Some(Operation::UserEvent),
        Op::Query { .. } => Some(Operation::Query),
        Op::WriteState { .. } => Some(Operation::SetState),
        Op::Send { .. } => Some(Operation::Send),
        _ => None,
    }
}
