//! The nodes that still owe one event, query, write or direct message.

use std::time::Duration;

use serf_core::{Instant, LamportTime};

use crate::node_set::NodeSet;
use crate::world::World;
use crate::world::record::{Content, Item};

#[derive(Debug, Clone)]
pub(super) struct Work {
    /// The nodes that have yet to get it, or whose response has yet to arrive.
    pub(super) waiting: NodeSet,
    /// The nodes whose ack has yet to arrive.
    pub(super) unacked: NodeSet,
    /// The nodes that were rejoining when it was sent, or all if its origin was.
    pub(super) rejoining: NodeSet,
    /// The number of nodes that have met it, and when the last did.
    pub(super) done: usize,
    pub(super) last: Instant,
    /// Whether a peer has met it, or it is only for its origin.
    pub(super) is_tested: bool,
    /// Whether a node has needed an excuse.
    pub(super) is_excused: bool,
    /// Whether a node has missed it without one.
    pub(super) is_missed: bool,
}

impl Work {
    /// Creates the obligations for an item that has just been sent.
    pub(super) fn new(world: &World, item: &Item) -> Self {
        let is_rejoining = |&node: &usize| world.are_rejoining(item.sender, node);
        let mut work = Self {
            waiting: item.audience.clone(),
            unacked: NodeSet::default(),
            rejoining: item.audience.iter().filter(is_rejoining).collect(),
            done: 0,
            last: item.at,
            is_tested: world.len() == 1,
            is_excused: false,
            is_missed: false,
        };
        if let Content::Query {
            wants_acks,
            is_for_sender,
            ..
        } = item.content
        {
            work.is_tested |= is_for_sender;
            if wants_acks {
                work.unacked = item.audience.clone();
            }
        }
        work
    }

    /// Returns the nodes that owe a response or an ack.
    pub(super) fn owing(&self) -> Vec<usize> {
        let only_acks = self
            .unacked
            .iter()
            .filter(|&node| !self.waiting.contains(node));
        self.waiting.iter().chain(only_acks).collect()
    }

    pub(super) fn is_open(&self) -> bool {
        self.waiting
            .iter()
            .chain(self.unacked.iter())
            .next()
            .is_some()
    }

    pub(super) fn release(&mut self, node: usize) {
        self.waiting.remove(node);
        self.unacked.remove(node);
    }

    /// Describes what a node had not done after this time.
    pub(super) fn unmet_by(&self, item: &Item, node: usize, time: Duration) -> String {
        let Item {
            at, sender, name, ..
        } = item;
        let late = |verb: &str, ltime: LamportTime| {
            format!(
                "node {node} did not {verb} {name:?} (time {}, from node {sender} at {at:?}) in {time:?}; \
                 {} nodes did",
                ltime.get(),
                self.done
            )
        };
        match item.content {
            Content::Event(ltime) => late("deliver", ltime),
            Content::Query { key, .. } => late("answer", key.ltime),
            Content::Write(_) => {
                format!("node {node} lacks node {sender}'s write of {name} after {time:?}")
            }
            _ => format!(
                "node {node} did not acknowledge the message of node {sender} at {at:?} in {time:?}"
            ),
        }
    }
}
