//! Decides whether the content of a packet concerns a symptom, and in which role.

use std::collections::{BTreeMap, BTreeSet};

use serf_core::message::Message;

use super::dissect::{Content, Route, begins_repair, covers, name_hash};
use crate::node_set::NodeSet;
use crate::world::{Symptom, World};

/// The most bytes of an event's payload in its signature, which has to fit in one fragment.
const SIGNED_PAYLOAD: usize = 16;

/// The part that a packet plays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It carries the event or the query. `is_for_node` says that its addressee is the node of the
    /// symptom, or has to forward it there.
    Copy {
        addressee: usize,
        is_for_node: bool,
    },
    Response,
    /// It belongs to a probe of the member by this node.
    Probe(usize),
    /// It answers such a probe.
    Ack(usize),
    /// It can notify the member of a suspicion.
    Suspicion,
    /// It can carry the member's refutation.
    Refutation,
    /// It declares the member failed.
    Verdict,
}

/// A packet's role, and the name of its content.
pub(super) type Part = (Role, &'static str);

/// Follows the packets of a symptom.
#[derive(Debug)]
pub(super) struct Relevance {
    pub(super) symptom: Symptom,
    /// The name of the event or the query, once it has been sent.
    pub(super) name: Option<String>,
    /// The payload of the event.
    payload: Vec<u8>,
    /// The bytes with which it begins in the native format. They reveal it inside any message.
    signature: Vec<u8>,
    /// The nodes that have it, or a fragment of it. Another node can only send a like one of another sender.
    pub(super) holders: NodeSet,
    /// Whether it is in each fragmented payload that begins like it, by the hash of that.
    fragmented: BTreeMap<u64, bool>,
    /// The hashes of the fragmented payloads that are repairs.
    repairs: BTreeSet<u64>,
    /// The node on whose behalf a probe runs, by sender and sequence number.
    probes: BTreeMap<(usize, u32), usize>,
    /// The node that has last asked each helper for a probe.
    helpers: BTreeMap<usize, usize>,
}

impl Relevance {
    pub(super) fn new(symptom: Symptom) -> Self {
        Self {
            symptom,
            name: None,
            payload: Vec::new(),
            holders: NodeSet::default(),
            signature: Vec::new(),
            fragmented: BTreeMap::new(),
            repairs: BTreeSet::new(),
            probes: BTreeMap::new(),
            helpers: BTreeMap::new(),
        }
    }

    /// Notes that the event or the query has been sent.
    pub(super) fn begin(&mut self, name: &str, payload: &[u8]) {
        let signature = match self.symptom {
            Symptom::Event { ltime, .. } => postcard::to_vec(&(ltime, name, payload.len())),
            Symptom::Response { query, .. } => postcard::to_vec(&(query.ltime, query.id)),
            Symptom::FalseFailure { .. } => return,
        };
        self.signature = signature.expect("numbers and text can be encoded");
        self.signature.extend(payload.iter().take(SIGNED_PAYLOAD));
        self.name = Some(name.to_owned());
        self.payload = payload.to_vec();
        self.holders = self.origin().into_iter().collect();
    }

    /// Returns the sender of the event or the query.
    pub(super) const fn origin(&self) -> Option<usize> {
        match self.symptom {
            Symptom::Event { sender, .. } => Some(sender),
            Symptom::Response { requester, .. } => Some(requester),
            Symptom::FalseFailure { .. } => None,
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.name.is_some() || matches!(self.symptom, Symptom::FalseFailure { .. })
    }

    /// Returns the part of a content on its way between two nodes, if it has one.
    pub(super) fn of(
        &mut self,
        world: &World,
        (from, to): (usize, usize),
        content: Content<'_>,
        route: Route,
    ) -> Option<Part> {
        let (node, what) = match (self.symptom, content) {
            (Symptom::FalseFailure { member, .. }, _) => {
                return self.of_detection(world, (from, to), content, member);
            }
            (
                Symptom::Event {
                    ltime,
                    sender,
                    node,
                    ..
                },
                Content::Event(event, name),
            ) if (event.ltime, event.payload) == (ltime, &self.payload[..])
                && self.name.as_deref() == Some(event.name)
                && name.is_none_or(|name| name == *world.name(sender)) =>
            {
                (
                    node,
                    if route.link.is_some() {
                        "event"
                    } else {
                        "gossiped event"
                    },
                )
            }
            (Symptom::Event { node, .. }, _) => {
                let is_holder = self.holders.contains(from) || route.is_relayed;
                (node, self.container(content, is_holder)?)
            }
            (Symptom::Response { query, node, .. }, Content::Query(copy))
                if copy.key() == query =>
            {
                (
                    node,
                    if route.link.is_some() {
                        "query"
                    } else {
                        "unacknowledged query"
                    },
                )
            }
            (Symptom::Response { query, node, .. }, Content::Response(response)) => {
                let is_awaited = response.key() == query && response.from == *world.name(node);
                let what = if response.is_ack() {
                    "query ack"
                } else {
                    "response"
                };
                return is_awaited.then_some((Role::Response, what));
            }
            (
                Symptom::Response {
                    requester, node, ..
                },
                _,
            ) => {
                let what = self.container(content, true)?;
                if to == requester {
                    return (from == node).then_some((Role::Response, what));
                }
                (node, what)
            }
        };
        let mut addressee = to;
        let mut is_for_node = to == node && !route.is_relayed;
        if let Some((hash, span)) = route.link {
            let mut candidates = [to].into_iter().chain(0..world.len());
            addressee = candidates
                .find(|&node| name_hash(world, node) == hash)
                .unwrap_or(to);
            is_for_node = addressee == node || covers(world, addressee, span, node);
        }
        Some((
            Role::Copy {
                addressee,
                is_for_node,
            },
            what,
        ))
    }

    /// Names a content that has the event or the query inside it. `is_holder` says whether its sender can have that.
    fn container(&mut self, content: Content<'_>, is_holder: bool) -> Option<&'static str> {
        let has_it = |bytes: &[u8]| {
            bytes
                .windows(self.signature.len())
                .any(|part| part == self.signature)
        };
        match content {
            Content::Repair(bytes) => (is_holder && has_it(bytes)).then_some("repair"),
            Content::Opaque(bytes) => (is_holder && has_it(bytes)).then_some("copy"),
            Content::Fragment(hash, bytes) => {
                if has_it(bytes) {
                    self.fragmented.entry(hash).or_insert(is_holder);
                }
                if begins_repair(bytes) {
                    self.repairs.insert(hash);
                }
                let name = match self.repairs.contains(&hash) {
                    true => "repair fragment",
                    false => "fragment",
                };
                self.fragmented.get(&hash)?.then_some(name)
            }
            _ => None,
        }
    }

    fn of_detection(
        &mut self,
        world: &World,
        (from, to): (usize, usize),
        content: Content<'_>,
        member: usize,
    ) -> Option<Part> {
        let name = world.name(member);
        let message = match content {
            Content::Message(message) => message,
            Content::Batch if to == member => return Some((Role::Suspicion, "batch of updates")),
            Content::Batch if from == member => {
                return Some((Role::Refutation, "batch of updates"));
            }
            _ => return None,
        };
        match message {
            Message::Ping(ping) if ping.target == *name => {
                let requester = self
                    .helpers
                    .remove(&from)
                    .filter(|node| world.sender() == Some(*node));
                let prober = requester.unwrap_or(from);
                self.probes.insert((from, ping.seq), prober);
                Some((Role::Probe(prober), "ping"))
            }
            Message::IndirectPing(ping) | Message::IndirectDial(ping) if ping.target == *name => {
                self.probes.insert((from, ping.seq), from);
                self.helpers.insert(to, from);
                Some((Role::Probe(from), "probe request"))
            }
            Message::Ack(ack) => Some((Role::Ack(*self.probes.get(&(to, ack.seq))?), "ack")),
            Message::Suspect(claim) if claim.name == *name && to == member => {
                Some((Role::Suspicion, "suspicion"))
            }
            Message::Dead(claim) if claim.name == *name => Some((Role::Verdict, "dead message")),
            Message::Alive(alive) if alive.name == *name => Some((Role::Refutation, "refutation")),
            _ => None,
        }
    }
}
