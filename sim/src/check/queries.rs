//! Each query is answered at most once by each member and, if that is asked for, by all.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serf_core::{Answer, Instant, Name, QueryKey, QueryParams};

use super::node_set::NodeSet;
use super::{Check, Observation, Tally, Wants, What, steady};
use crate::world::World;

/// Checks that acks and responses arrive at most once, and only from nodes that the name filter
/// includes.
///
/// With [`Queries::within`] and [`World::answer_queries`], every addressed node that has been
/// healthy for 15 seconds must also answer in time. That does not apply to queries with tag
/// filters, or if the network is partitioned or changes. There is no deadline by default.
#[derive(Debug, Clone, Default)]
pub struct Queries {
    within: Option<Duration>,
    asked: BTreeMap<Id, Asked>,
    /// All names that nodes ever had.
    names: BTreeSet<Name>,
    /// Those to be judged, oldest first.
    pending: VecDeque<(Id, Instant)>,
    answers: u64,
    acks: u64,
    judged: u64,
    unjudged: u64,
    /// How long the last answer to each judged query took.
    latencies: Vec<Duration>,
}

/// The asker, and what tells its queries apart.
type Id = (usize, QueryKey);

#[derive(Debug, Clone)]
struct Asked {
    at: Instant,
    name: String,
    /// The names that answered: of a node that is renamed in the meantime two may.
    answered: BTreeSet<Name>,
    /// The nodes that did within the bound.
    in_time: NodeSet,
    last: Instant,
    params: QueryParams,
    acked: BTreeSet<Name>,
}

impl Asked {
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

    fn judge(&mut self, world: &World, id: Id, bound: Duration) -> Result<(), String> {
        let Some(query) = self.asked.get(&id) else {
            return Ok(());
        };
        let (asker, cluster) = (id.0, world.cluster_of(id.0));
        let steady = |node| steady(world, node, cluster, query.at);
        let disturbed = world.network().is_cut() || world.network.disturbed > query.at;
        if disturbed
            || !query.params.filter_tags.is_empty()
            || !world.hosts.answering
            || !steady(asker)
        {
            self.unjudged += 1;
            return Ok(());
        }
        self.judged += 1;
        let mut running = world
            .running()
            .filter(|&node| query.addresses(world.name(node)));
        let acked = |node| !query.params.request_ack || query.acked.contains(world.name(node));
        let silent =
            running.find(|&node| steady(node) && !(query.in_time.contains(node) && acked(node)));
        let Some(node) = silent else {
            self.latencies.push(query.last.since(query.at));
            return Ok(());
        };
        let (name, at) = (&query.name, query.at);
        Err(format!(
            "node {node} did not answer {name:?} of node {asker} of {at:?} within {bound:?}"
        ))
    }

    fn acked(&mut self, asker: usize, query: QueryKey, from: &Name) -> Verdict {
        self.acks += 1;
        let known = self.asked.get_mut(&(asker, query));
        let Some(known) = known.filter(|it| it.params.request_ack && it.addresses(from)) else {
            return Err(format!(
                "node {asker} got an ack from {from} that it did not request"
            ));
        };
        if !known.acked.insert(from.clone()) {
            return Err(format!(
                "node {asker} got two acks from {from} for one query"
            ));
        }
        Ok(())
    }

    fn answered(&mut self, seen: &Observation<'_>, query: QueryKey, from: &str) -> Verdict {
        let asker = seen.node;
        let Some(known) = self.asked.get_mut(&(asker, query)) else {
            return Err(format!(
                "{from} answered a query that node {asker} never sent"
            ));
        };
        let name = Name::new(from).ok();
        let node = name.as_ref().and_then(|name| seen.world.index_of(name));
        let (Some(name), Some(node)) = (name.clone(), node) else {
            // Unless it has taken another name since.
            return match name.is_some_and(|name| self.names.contains(&name)) {
                true => Ok(()),
                false => Err(format!(
                    "node {asker} got a response from the unknown member {from}"
                )),
            };
        };
        self.answers += 1;
        if !known.addresses(&name) {
            return Err(format!(
                "{from} answered a query of node {asker} that excludes it"
            ));
        }
        if !known.answered.insert(name) && !seen.world.has_moved(node) {
            let name = &known.name;
            return Err(format!("{from} answers {name:?} of node {asker} twice"));
        }
        let took = seen.at.since(known.at);
        if self.within.is_none_or(|bound| took <= bound) {
            known.in_time.insert(node);
            known.last = seen.at;
        }
        Ok(())
    }
}

type Verdict = Result<(), String>;

impl Check for Queries {
    fn name(&self) -> &'static str {
        "queries are answered once by each"
    }

    fn wants(&self) -> Wants {
        Wants::QUERIES | Wants::STARTED
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Started { .. } => {
                self.names.insert(seen.world.name(seen.node).clone());
                Ok(())
            }
            What::Asked { query, name } => {
                let id = (seen.node, query);
                let asked = Asked {
                    at: seen.at,
                    name: name.to_owned(),
                    answered: BTreeSet::new(),
                    in_time: NodeSet::default(),
                    last: seen.at,
                    params: QueryParams::default(),
                    acked: BTreeSet::new(),
                };
                self.asked.insert(id, asked);
                self.pending.push_back((id, seen.at));
                Ok(())
            }
            What::Answered {
                query,
                answer: Answer::Response { from, .. },
            } => self.answered(seen, query, from),
            What::Answered {
                query,
                answer: Answer::Ack { from },
            } => self.acked(seen.node, query, from),
            What::Addressed { query, params } => {
                if let Some(asked) = self.asked.get_mut(&(seen.node, query)) {
                    asked.params = params.clone();
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let Some(bound) = self.within else {
            return Ok(());
        };
        while let Some(&(id, at)) = self.pending.front() {
            if world.now().since(at) <= bound {
                break;
            }
            self.judge(world, id, bound)?;
            self.pending.pop_front();
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("answers", self.answers),
            ("acks", self.acks),
            ("queries judged", self.judged),
            ("queries not judged", self.unjudged),
        ]
    }
}
