//! Selects the few recorded packets that explain a symptom, however large the cluster is.

use std::collections::BTreeSet;

use super::recording::{Packet, Recording};
use super::relevance::Role;
use super::{AGAIN, Chain, Step};
use crate::chronicle::seconds;
use crate::world::{Symptom, World};

/// Packets that only add detail may bring a chain to this many nodes.
const MAX_NODES: usize = 8;

/// A failed probe began at most this many probe intervals before its suspicion. Local health
/// stretches the interval up to eight times.
const PROBE_INTERVALS: f64 = 10.0;

/// A chain in the making.
struct Selection<'a> {
    recording: &'a Recording,
    world: &'a World,
    nodes: BTreeSet<usize>,
    chain: Chain,
}

impl Recording {
    /// Returns the chain, with its steps in no particular order.
    pub(crate) fn chain(&self, world: &World) -> Chain {
        let mut selection = Selection {
            recording: self,
            world,
            nodes: BTreeSet::new(),
            chain: Chain::default(),
        };
        let name = self.relevance.name.as_deref().unwrap_or_default();
        let title = match self.relevance.symptom {
            Symptom::Event { sender, node, .. } => {
                selection.spread("event", sender, node);
                format!(
                    "the way of the event {name:?} from {} to {}",
                    world.name(sender),
                    world.name(node)
                )
            }
            Symptom::Response {
                requester, node, ..
            } => {
                selection.spread("query", requester, node);
                selection.response(requester, node);
                format!(
                    "the way of the query {name:?} from {} to {} and back",
                    world.name(requester),
                    world.name(node)
                )
            }
            Symptom::FalseFailure {
                observer,
                at,
                member,
            } => {
                selection.detection(observer, member, seconds(at));
                format!(
                    "the probes of {} until it was marked as failed",
                    world.name(member)
                )
            }
        };
        let names = selection
            .nodes
            .iter()
            .map(|&node| (node, world.name(node).to_string()));
        let mut chain = Chain {
            title,
            names: names.collect(),
            ..selection.chain
        };
        if self.relevance.origin().is_some() {
            self.add_waits(&mut chain);
        }
        chain
    }

    /// Returns the copy that completed the event or the query at a node.
    pub(super) fn decisive_copy(&self, node: usize) -> Option<&Step> {
        let copies = self.packets.iter().filter(
            |packet| matches!(packet.role, Role::Copy { addressee, .. } if addressee == node),
        );
        let copies = copies.map(|packet| &packet.step);
        let received = copies.filter(|step| step.to == Some(node) && !step.is_lost);
        let arrival = |step: &Step| {
            step.arrived
                .or(self.delivered.get(&node).copied())
                .unwrap_or(f64::MAX)
        };
        let order = |step: &Step| (arrival(step).to_bits(), step.arrived.is_none());
        received.min_by_key(|step| order(step))
    }
}

impl Selection<'_> {
    fn note(&mut self, at: f64, node: usize, what: String) {
        self.nodes.insert(node);
        self.chain.steps.push(Step::note(at, node, what));
    }

    /// Adds the packets that match, as far as there is room for their nodes.
    fn add(&mut self, matches: impl Fn(&Step, Role) -> bool) {
        let mut attempts = BTreeSet::new();
        for Packet { step, role } in &self.recording.packets {
            if !matches(step, *role) {
                continue;
            }
            let ends = [step.node].into_iter().chain(step.to);
            let new = ends
                .clone()
                .filter(|node| !self.nodes.contains(node))
                .count();
            if new > 0 && self.nodes.len() + new > MAX_NODES {
                self.chain.omitted += 1;
                continue;
            }
            self.nodes.extend(ends);
            let is_first = attempts.insert((step.node, step.to, &step.what));
            let mut step = step.clone();
            if !is_first && !step.what.ends_with("fragment") {
                step.what += AGAIN;
            }
            self.chain.steps.push(step);
        }
    }

    /// Adds the way of an event or a query: the copies that got it to `node`, and those that should have.
    fn spread(&mut self, what: &str, origin: usize, node: usize) {
        let recording = self.recording;
        self.note(recording.began, origin, format!("sends the {what}"));
        let mut path = BTreeSet::from([origin]);
        let mut next = Some(node);
        while let Some(holder) = next.filter(|holder| path.insert(*holder)) {
            next = recording.decisive_copy(holder).map(|copy| copy.node);
        }
        self.nodes.extend(&path);

        let lacks = |node: usize, at: f64| {
            recording
                .delivered
                .get(&node)
                .is_none_or(|since| at <= *since)
        };
        let is_needed = |step: &Step, role| match role {
            Role::Copy {
                addressee,
                is_for_node,
            } => {
                (is_for_node || path.contains(&addressee))
                    && lacks(addressee, step.at)
                    && lacks(node, step.at)
            }
            _ => false,
        };
        // The copies that failed are the explanation, so they get their nodes even after a long path.
        let needed = recording
            .packets
            .iter()
            .filter(|packet| is_needed(&packet.step, packet.role));
        if let Some(first) = needed
            .map(|packet| &packet.step)
            .find(|step| step.is_hindered())
        {
            self.nodes.extend([first.node].into_iter().chain(first.to));
        }
        self.add(is_needed);

        // A node that stops before it has passed the message on takes its copy with it.
        for stop in &recording.stops {
            let has_forwarded = |step: &Step| {
                step.node == stop.node
                    && step.arrived.is_some()
                    && !step.is_hindered()
                    && step.at <= stop.at
            };
            let holds = self.nodes.contains(&stop.node) && !lacks(stop.node, stop.at);
            if holds && lacks(node, stop.at) && !self.chain.steps.iter().any(has_forwarded) {
                self.chain.steps.push(stop.clone());
            }
        }
        self.chain.steps.extend(recording.notes.iter().cloned());
        let is_addressed = self.chain.steps.iter().any(|step| step.to == Some(node));
        let now = seconds(self.world.now());
        match recording.delivered.get(&node) {
            Some(at) => self.note(*at, node, format!("delivers the {what}")),
            None if is_addressed => self.note(now, node, format!("still lacks the {what}")),
            None => self.note(
                now,
                node,
                format!("has not been sent the {what} by any node"),
            ),
        }
    }

    fn response(&mut self, requester: usize, node: usize) {
        self.add(|_, role| role == Role::Response);
        match self.recording.ended {
            Some(at) => self.note(at, requester, "receives the response".to_owned()),
            None if self.recording.delivered.contains_key(&node) => {
                self.note(
                    seconds(self.world.now()),
                    requester,
                    "still lacks the response".to_owned(),
                );
            }
            None => {}
        }
    }

    /// Adds the probe that raised the suspicion, and what could have ended it before the failure.
    fn detection(&mut self, observer: usize, member: usize, failed: f64) {
        let recording = self.recording;
        let name = self.world.name(member);
        let (accuser, suspected) = recording.suspicion.unwrap_or((observer, failed));
        self.nodes.extend([accuser, member, observer]);

        let interval = self.world.hosts[accuser]
            .params
            .probe_interval
            .as_secs_f64();
        let acks = recording
            .packets
            .iter()
            .filter(|packet| packet.role == Role::Ack(accuser));
        let acks = acks
            .map(|packet| &packet.step)
            .filter(|ack| ack.to == Some(accuser) && !ack.is_hindered());
        let answered = acks
            .filter_map(|ack| ack.arrived)
            .filter(|at| *at < suspected - interval);
        let since = answered.fold(suspected - PROBE_INTERVALS * interval, f64::max);
        let is_by = |role, node| role == Role::Probe(node) || role == Role::Ack(node);
        self.add(|step, role| is_by(role, accuser) && since < step.at && step.at < suspected);
        if recording.suspicion.is_some() {
            self.note(suspected, accuser, format!("suspects {name}"));
        }

        let refutation = recording.notes.iter().find(|note| note.at >= suspected);
        let refuted = refutation.map_or(failed, |note| note.at);
        self.chain.steps.extend(refutation.cloned());
        self.add(|step, role| match role {
            Role::Probe(_) | Role::Ack(_) => is_by(role, observer) && step.at >= suspected,
            Role::Suspicion => {
                (suspected..=refuted).contains(&step.at)
                    && (step.node == accuser || step.arrived == Some(refuted))
            }
            Role::Refutation => {
                step.at >= refuted && (step.node == member || step.to == Some(observer))
            }
            Role::Verdict => step.to == Some(observer) && step.arrived == Some(failed),
            Role::Copy { .. } | Role::Response => false,
        });
        self.note(failed, observer, format!("marks {name} as failed"));
    }
}
