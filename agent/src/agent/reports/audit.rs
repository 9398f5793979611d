//! The audit trail: log lines that say who has changed keys, bans, drains and cluster keys.
//!
//! An agent logs the requests of its clients before it carries them out, and the changes that reach it
//! from other members. No line has a gossip key or the value of a cluster key.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use serf_core::{Event, MemberEvent, MemberEventKind, Name, StateScope};
use serf_tokio::Stopped;

use crate::agent::Agent;
use crate::cluster::catalogue::{Instance, RECORD_PREFIX, State, is_internal};
use crate::discovery::service::WHOLE_HOST;
use crate::system::sync::lock;

/// A client of RPC or HTTP, as the log names it.
#[derive(Debug, Clone)]
pub(crate) struct Client(String);

impl Client {
    pub(crate) fn new(protocol: &str, peer: impl Display) -> Self {
        Self(format!("{protocol} client {peer}"))
    }

    pub(crate) fn asks_to(&self, action: impl Display) {
        tracing::info!(target: "agent", "Audit: {} asks to {action}", self.0);
    }

    pub(crate) fn asks_to_drain(&self, name: &str, out: bool) {
        let verb = if out { "drain" } else { "restore" };
        if name == WHOLE_HOST {
            self.asks_to(format_args!("{verb} this host"));
        } else {
            self.asks_to(format_args!("{verb} the service {name:?}"));
        }
    }

    /// Local keys are left out, except for those that hold bans and services.
    pub(crate) fn asks_to_write(&self, scope: StateScope, verb: &str, key: &str) {
        if scope != StateScope::Local {
            self.asks_to(format_args!("{verb} the cluster key {key:?}"));
        } else if is_internal(key) {
            self.asks_to(format_args!("{verb} the local key {key:?}"));
        }
    }
}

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
    loop {
        states.changed().await?;
        let current = states.cluster();
        for key in current.changed_since(&known) {
            match current.value(key) {
                _ if current.get(key) == known.get(key) => {}
                Some((writer, _)) if writer == agent.handle.name() => {}
                Some((writer, _)) => {
                    tracing::info!(target: "agent", "Audit: member {writer} has set the cluster key {key:?}");
                }
                None => {
                    tracing::info!(target: "agent", "Audit: the cluster key {key:?} was deleted");
                }
            }
            // A join can bring thousands of keys, and this thread answers probes.
            tokio::task::coop::consume_budget().await;
        }
        known = current;
    }
}
