//! One event, query, write or direct message, and the nodes that still owe it.

use std::time::Duration;

use serf_core::{CommandId, Instant, LamportTime, QueryKey, QueryParams};

use crate::check::Observation;
use crate::check::lasting::filters::addressed;
use crate::check::lasting::writes::{Owner, Write};
use crate::node_set::NodeSet;
use crate::world::{Symptom, World};

/// What identifies work when it arrives. Several pieces can have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Event(LamportTime),
    Query(QueryKey),
    Write(Owner),
    Message(usize, CommandId),
}

#[derive(Debug, Clone)]
pub(super) struct Work {
    pub(super) key: Key,
    pub(super) at: Instant,
    pub(super) origin: usize,
    /// The name of an event or a query, or the key of a write.
    pub(super) name: String,
    pub(super) write: Option<Write>,
    /// When a write expires, or when its key was first deleted after it.
    pub(super) obsolete_at: Option<Instant>,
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
    /// Creates work that the observed node has just sent, for the members of its cluster that `is_for` selects.
    pub(super) fn new(
        seen: &Observation<'_>,
        key: Key,
        name: &str,
        is_for: impl Fn(usize) -> bool,
    ) -> Self {
        let (world, origin) = (seen.world, seen.node);
        let is_member = |node: usize| world.hosts[node].is_up() && world.is_together(origin, node);
        let waiting: NodeSet = (0..world.len())
            .filter(|&node| is_member(node) && is_for(node))
            .collect();
        let is_rejoining = |&node: &usize| world.are_rejoining(origin, node);
        Self {
            key,
            at: seen.at,
            origin,
            name: name.to_owned(),
            write: None,
            obsolete_at: None,
            rejoining: waiting.iter().filter(is_rejoining).collect(),
            waiting,
            unacked: NodeSet::default(),
            done: 0,
            last: seen.at,
            is_tested: world.len() == 1,
            is_excused: false,
            is_missed: false,
        }
    }

    /// Restricts a query to the nodes that pass its filters.
    pub(super) fn address(&mut self, world: &World, params: &QueryParams) {
        self.waiting = addressed(world, params, self.waiting.iter());
        self.is_tested |= params.filter_nodes == [world.name(self.origin).clone()];
        if params.request_ack {
            self.unacked = self.waiting.clone();
        }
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
    pub(super) fn unmet_by(&self, node: usize, time: Duration) -> (String, Option<Symptom>) {
        let Self {
            at,
            origin,
            done,
            ref name,
            ..
        } = *self;
        let late = |verb: &str, ltime: LamportTime| {
            format!(
                "node {node} did not {verb} {name:?} (time {}, from node {origin} at {at:?}) in {time:?}; \
                 {done} nodes did",
                ltime.get()
            )
        };
        match self.key {
            Key::Event(ltime) => {
                let symptom = Symptom::Event {
                    sender: origin,
                    at,
                    ltime,
                    node,
                };
                (late("deliver", ltime), Some(symptom))
            }
            Key::Query(query) => {
                let symptom = Symptom::Response {
                    requester: origin,
                    query,
                    node,
                };
                (late("answer", query.ltime), Some(symptom))
            }
            Key::Write(_) => {
                let found =
                    format!("node {node} lacks node {origin}'s write of {name} after {time:?}");
                (found, None)
            }
            Key::Message(..) => {
                let found = format!(
                    "node {node} did not acknowledge the message of node {origin} at {at:?} in {time:?}"
                );
                (found, None)
            }
        }
    }
}
