//! The audit trail: log lines that say who has changed what other members run or see.
//!
//! An agent logs the requests of its clients (`client`), and the changes that reach it from other members. No line
//! has a key, a token, a payload or the value of a key. Many changes at once are one line (`bursts`).

mod bursts;
mod client;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use serf_core::{Event, MemberEvent, MemberEventKind, Name};
use serf_tokio::Stopped;

use crate::agent::Agent;
use crate::cluster::catalogue::{Instance, RECORD_PREFIX, State};
use crate::system::sync::lock;
use bursts::Bursts;
pub(crate) use client::Client;

/// The ids of a member's drained instances. It may announce one in a tag, in a record, or in both.
#[derive(Debug, Default)]
struct Drained {
    in_tags: BTreeSet<String>,
    in_records: BTreeSet<String>,
}

/// Logs the drains of other members. It holds only those that have one.
#[derive(Debug, Default)]
pub(in crate::agent) struct Drains(Mutex<BTreeMap<Name, Drained>>);

impl Drains {
    pub(in crate::agent) fn note(&self, local: &Name, event: &Event) {
        let Event::Member(MemberEvent { kind, member, .. }) = event else {
            return;
        };
        if *kind == MemberEventKind::Reap {
            lock(&self.0).remove(member.name());
        } else if member.name() != local {
            let tags = member.tags();
            let instances = tags
                .iter()
                .filter_map(|(key, value)| Instance::from_tag(key, value));
            let out = instances.filter(|instance| instance.state == State::Out);
            let ids = out.map(|instance| instance.id).collect();
            self.update(member.name(), |drained| drained.in_tags = ids);
        }
    }

    fn update(&self, member: &Name, change: impl FnOnce(&mut Drained)) {
        let mut members = lock(&self.0);
        let mut drained = members.remove(member).unwrap_or_default();
        let before = &drained.in_tags | &drained.in_records;
        change(&mut drained);
        let after = &drained.in_tags | &drained.in_records;
        for id in after.difference(&before) {
            tracing::info!(target: "agent", "Audit: member {member} has drained the service {id:?}");
        }
        for id in before.difference(&after) {
            tracing::info!(target: "agent", "Audit: member {member} no longer drains the service {id:?}");
        }
        if !after.is_empty() {
            members.insert(member.clone(), drained);
        }
    }
}

/// Logs what a signal asks for. Its sender is not known.
pub(crate) fn signal_asks_to(signal: &str, action: &str) {
    tracing::info!(target: "agent", "Audit: the signal {signal} asks to {action}");
}

/// Logs who has signed an event or a query that this agent has accepted.
pub(in crate::agent) fn signed(event: &Event, signer: &str) {
    let (kind, name, from) = match event {
        Event::User(event) => ("event", &event.name, &event.from),
        Event::Query(query) => ("query", &query.name, &query.source_name),
        _ => return,
    };
    let from = from.as_deref().unwrap_or("of unknown name");
    tracing::info!(target: "agent", "Audit: member {from} has sent the {kind} {name:?}, signed by {signer:?}");
}

/// Logs the changes that arrive as key-value state, until the node stops.
pub(crate) async fn watch(agent: Arc<Agent>) -> Result<(), Stopped> {
    tokio::try_join!(watch_records(&agent), watch_cluster_keys(&agent)).map(drop)
}

async fn watch_records(agent: &Agent) -> Result<(), Stopped> {
    let mut changes = agent.handle.watch_state(RECORD_PREFIX).await?;
    loop {
        let change = changes.next().await?;
        if change.member == *agent.handle.name() {
            continue;
        }
        let id = &change.key[RECORD_PREFIX.len()..];
        let instance = change
            .value
            .and_then(|value| Instance::from_record(&change.key, &value));
        agent.drains.update(&change.member, |drained| {
            if instance.is_some_and(|instance| instance.state == State::Out) {
                drained.in_records.insert(id.to_owned());
            } else {
                drained.in_records.remove(id);
            }
        });
        tokio::task::coop::consume_budget().await;
    }
}

async fn watch_cluster_keys(agent: &Agent) -> Result<(), Stopped> {
    let mut states = agent.handle.states().await?;
    let mut known = states.cluster();
    let bursts = Bursts::default();
    loop {
        states.changed().await?;
        let current = states.cluster();
        let mut by_writer: BTreeMap<Option<&Name>, Vec<&str>> = BTreeMap::new();
        for key in current.changed_since(&known) {
            let writer = current.value(key).map(|(writer, _)| writer);
            if current.get(key) != known.get(key) && writer != Some(agent.handle.name()) {
                by_writer.entry(writer).or_default().push(key);
            }
            // A join can bring thousands of keys, and this thread serves clients.
            tokio::task::coop::consume_budget().await;
        }
        for (writer, keys) in by_writer {
            match writer {
                Some(writer) => {
                    bursts.log(&format!("member {writer} has set"), "cluster key", &keys)
                }
                None if bursts.absorbs("a member has deleted", "cluster key", &keys) => {}
                None => {
                    for key in keys {
                        tracing::info!(target: "agent", "Audit: the cluster key {key:?} was deleted");
                    }
                }
            }
        }
        known = current;
    }
}
