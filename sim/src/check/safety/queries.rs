//! Each member answers a query at most once, and optionally by a deadline.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serf_core::{Answer, Instant, Name, QueryKey, QueryParams};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::{Duty, Excuse, Symptom, World};

/// Checks that acks and responses arrive at most once, and only from nodes that the name filter
/// includes.
///
/// With [`Queries::within`] and [`World::answer_queries`], every addressed node that has been
/// healthy for 15 seconds must also answer in time. That does not apply to queries with tag
/// filters, or if the network is partitioned or changes. There is no deadline by default.
#[derive(Debug, Clone, Default)]
pub struct Queries {
    within: Option<Duration>,
    /// By requester and key.
    sent: BTreeMap<(usize, QueryKey), Query>,
    /// All names that nodes ever had.
    names: BTreeSet<Name>,
    /// Queries before their deadline, oldest first.
    pending: VecDeque<(usize, QueryKey)>,
    answers: u64,
    /// How long the last response to each judged query took.
    latencies: Vec<Duration>,
}

#[derive(Debug, Clone, Default)]
struct Query {
    at: Instant,
    name: String,
    params: QueryParams,
    acked: BTreeSet<Name>,
    /// When each member first responded.
    responded: BTreeMap<Name, Instant>,
}

impl Query {
    fn addresses(&self, name: &Name) -> bool {
        self.params.filter_nodes.is_empty() || self.params.filter_nodes.contains(name)
    }
}

impl Queries {
    /// Creates a check that requires all responses within `bound`.
    #[must_use]
    pub fn within(bound: Duration) -> Self {
        Self {
            within: Some(bound),
            ..Self::default()
        }
    }

    /// Returns the time to the last response of each judged query, in sending order.
    #[must_use]
    pub fn latencies(&self) -> &[Duration] {
        &self.latencies
    }

    fn on_answer(
        &mut self,
        seen: &Observation<'_>,
        key: QueryKey,
        from: &Name,
        ack: bool,
    ) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        let query = self.sent.get_mut(&(node, key));
        let requested = |it: &&mut Query| it.addresses(from) && (!ack || it.params.request_ack);
        let known = world.index_of(from).is_some() || self.names.contains(from);
        let Some(query) = query.filter(requested).filter(|_| known) else {
            bail!("node {node} got an answer from {from} that it did not request");
        };
        self.answers += 1;
        let repeated = match ack {
            true => !query.acked.insert(from.clone()),
            false => query.responded.insert(from.clone(), seen.at).is_some(),
        };
        if repeated {
            bail!("{from} answered {:?} of node {node} twice", query.name);
        }
        Ok(())
    }
}

impl Check for Queries {
    describe!("queries are answered once by each", QUERIES | STARTED);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        match seen.what {
            What::Started { .. } => drop(self.names.insert(seen.world.name(seen.node).clone())),
            What::Asked { query, name } => {
                let new = Query {
                    at: seen.at,
                    name: name.to_owned(),
                    ..Query::default()
                };
                self.sent.insert((seen.node, query), new);
                self.pending.extend(self.within.map(|_| (seen.node, query)));
            }
            What::Addressed { query, params } => {
                self.sent.entry((seen.node, query)).or_default().params = params.clone();
            }
            What::Answered { query, answer } => match answer {
                Answer::Ack { from } => self.on_answer(seen, query, from, true)?,
                Answer::Response { from, .. } => self.on_answer(seen, query, from, false)?,
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        while let (Some(&(requester, key)), Some(bound)) = (self.pending.front(), self.within)
            && let query @ Query { at, name, .. } = &self.sent[&(requester, key)]
            && world.now().since(*at) > bound
        {
            self.pending.pop_front();
            let bound_by = |&node: &usize| world.is_established(node, requester, *at);
            let disturbed = world.network.is_cut() || world.network.disturbed > *at;
            let filtered = !query.params.filter_tags.is_empty();
            let excuse = Excuse::first([
                (disturbed, Excuse::NetworkChanged),
                (filtered, Excuse::Filtered),
                (!bound_by(&requester), Excuse::Unhealthy),
            ]);
            if !world.hosts.answering || world.excuses(Duty::QueryInTime, excuse) {
                continue;
            }
            let responses = query.responded.iter();
            let took = responses.map(|(name, it)| (name, it.since(*at)));
            let in_time: BTreeMap<_, _> = took.filter(|it| it.1 <= bound).collect();
            for node in world.running().filter(bound_by) {
                let peer = world.name(node);
                let acked = !query.params.request_ack || query.acked.contains(peer);
                if query.addresses(peer) && !(acked && in_time.contains_key(peer)) {
                    world.note_symptom(Symptom::Response {
                        requester,
                        query: key,
                        node,
                    });
                    bail!("{peer} did not answer {name:?} of node {requester} within {bound:?}");
                }
            }
            self.latencies
                .push(in_time.into_values().max().unwrap_or_default());
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("answers", self.answers),
            ("queries judged", self.latencies.len() as u64),
        ]
    }
}
