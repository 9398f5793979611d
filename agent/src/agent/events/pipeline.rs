//! Coalesces events, and saves those that wait so that a crash loses none.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use serf_core::coalesce::{MemberBurst, MemberCoalescer, Periods, UserCoalescer};
use serf_core::{Cause, Event, Instant, MemberEvent, MemberEventKind, Name, UserEvent};
use serf_tokio::files::Transaction;

use super::newest::NewestEvents;
use crate::handler::Handlers;
use crate::handler::event::{AgentEvent, Loss};
use crate::security::signing::Signed;

/// The events in the coalescers, in order of arrival.
const TABLE: &str = "coalescing";

const PERIODS: Periods = Periods {
    coalesce: Duration::from_secs(3),
    quiescent: Duration::from_secs(1),
};

pub(super) struct Pipeline {
    members: MemberCoalescer,
    /// The address of each failure or leave in `members`.
    departures: BTreeMap<Name, SocketAddr>,
    users: UserCoalescer,
    newest: NewestEvents,
    /// The signers of the events in `users`.
    signers: BTreeMap<UserEvent, Signed>,
    handlers: Arc<Handlers>,
    /// Changes that must commit together with the jobs of the returned events.
    pub(super) transaction: Transaction,
    next_key: u64,
    /// The keys of the entries for `members` and for `users`.
    member_keys: Vec<u64>,
    user_keys: Vec<u64>,
}

impl Pipeline {
    pub(super) fn new(handlers: Arc<Handlers>) -> Self {
        Self {
            members: MemberCoalescer::new(PERIODS),
            users: UserCoalescer::new(PERIODS),
            departures: BTreeMap::new(),
            newest: NewestEvents::default(),
            signers: BTreeMap::new(),
            handlers,
            transaction: Transaction::new(),
            next_key: 0,
            member_keys: Vec::new(),
            user_keys: Vec::new(),
        }
    }

    /// Restores the events of the previous run. User events wait again, so that catching up can
    /// supersede them. Returns the other events.
    pub(super) fn restore(&mut self, local: &str, now: Instant) -> Vec<AgentEvent> {
        let Some(store) = self.handlers.store().cloned() else {
            return Vec::new();
        };
        self.newest
            .restore(&store, &mut self.users, &mut self.transaction);
        let saved = store.load(TABLE);
        for key in saved.keys() {
            self.transaction.delete(TABLE, key.as_slice());
        }
        let mut ready = Vec::new();
        for bytes in saved.values() {
            let event = serde_json::from_slice::<AgentEvent>(bytes).ok();
            match event.and_then(|event| event.after_restart(local)) {
                Some(event) if store.status().outdated => tracing::warn!(
                    target: "agent",
                    "Dropped event '{event}': the agent has since run without its store"
                ),
                Some(AgentEvent::User(event, signed)) => {
                    ready.extend(self.push(Event::User(event), signed, now));
                }
                other => ready.extend(other),
            }
        }
        ready
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let deadlines = [self.members.deadline(), self.users.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the events that do not wait.
    pub(super) fn push(
        &mut self,
        event: Event,
        signed: Option<Signed>,
        now: Instant,
    ) -> Vec<AgentEvent> {
        match event {
            Event::Member(event) => self.push_member(event, now),
            // The coalescer would return it at once.
            Event::User(event) if !event.coalesce && event.from.is_some() => {
                vec![AgentEvent::User(event, signed)]
            }
            Event::User(event) => {
                self.users
                    .set_wall_time(UNIX_EPOCH.elapsed().unwrap_or_default());
                let is_superseded = self.users.is_superseded(&event);
                self.signers
                    .extend(signed.clone().map(|signed| (event.clone(), signed)));
                let ready = self.users.push(event.clone(), now);
                if is_superseded {
                    let name = &event.name;
                    let ltime = event.ltime;
                    tracing::info!(target: "agent", "Skipping event '{name}' of time {ltime}: a later one supersedes it");
                } else if ready.is_none() {
                    let key = self.save(&AgentEvent::User(event, signed));
                    self.user_keys.extend(key);
                }
                self.release_users(ready)
            }
            Event::UserEventDated(copy) => {
                let ready = self.users.date(&copy);
                self.release_users(ready)
            }
            Event::Query(query) => vec![AgentEvent::Query(query, signed)],
            Event::EventsMissed { from, until } => {
                vec![AgentEvent::Loss(Loss::Missed(from..until))]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the events that are due.
    pub(super) fn flush(&mut self, now: Instant) -> Vec<AgentEvent> {
        let members = self.members.flush(now);
        let users = self.users.flush(now);
        let ready = [self.release_members(members), self.release_users(users)].concat();
        if self.users.deadline().is_none() {
            self.signers.retain(|event, _| self.users.retains(event));
        }
        ready
    }

    /// Returns all events that wait.
    pub(super) fn drain(&mut self) -> Vec<AgentEvent> {
        let members = self.members.drain();
        let users = self.users.drain();
        [self.release_members(members), self.release_users(users)].concat()
    }

    fn push_member(&mut self, event: MemberEvent, now: Instant) -> Vec<AgentEvent> {
        // The reap that follows a ban must not supersede its leave, which handlers rely on.
        let follows_ban = event.cause == Cause::Banned && event.kind == MemberEventKind::Reap;
        // Neither must a return at another address, or handlers would never remove the old one.
        let name = event.member.name();
        let addr = event.member.addr();
        let has_moved = self.departures.remove(name).is_some_and(|old| old != addr);
        let mut ready = if follows_ban || has_moved {
            self.drain_members()
        } else {
            Vec::new()
        };
        if matches!(event.kind, MemberEventKind::Failed | MemberEventKind::Leave) {
            self.departures.insert(name.clone(), addr);
        }
        let alone = AgentEvent::Member {
            kind: event.kind,
            members: vec![event.member.clone()],
        };
        if self.members.push(event, now).is_none() {
            let key = self.save(&alone);
            self.member_keys.extend(key);
        } else {
            // The coalescer is full. Emptying it keeps the following events from passing one by one.
            ready.extend(self.drain_members());
            ready.push(alone);
        }
        ready
    }

    fn drain_members(&mut self) -> Vec<AgentEvent> {
        let bursts = self.members.drain();
        self.release_members(bursts)
    }

    /// Saves an event that a handler would miss after a crash, and returns its key.
    fn save(&mut self, event: &AgentEvent) -> Option<u64> {
        if self.handlers.store().is_none() || !event.is_durable() || !self.handlers.wants(event) {
            return None;
        }
        self.next_key += 1;
        let json = serde_json::to_vec(event).expect("a durable event has a JSON form");
        self.transaction
            .put(TABLE, self.next_key.to_be_bytes(), json);
        Some(self.next_key)
    }

    /// Saves the times of a coalesced event, so that no older one runs after a restart.
    fn save_newest(&mut self, released: &AgentEvent) {
        if let AgentEvent::User(event, _) = released
            && event.coalesce
            && self.handlers.store().is_some()
            && self.handlers.wants(released)
        {
            self.newest.save(event, &mut self.transaction);
        }
    }

    fn release_members(&mut self, bursts: Vec<MemberBurst>) -> Vec<AgentEvent> {
        if self.members.deadline().is_none() {
            self.departures.clear();
            delete(&mut self.member_keys, &mut self.transaction);
        }
        let merge = |burst: MemberBurst| AgentEvent::Member {
            kind: burst.kind,
            members: burst.events.into_iter().map(|event| event.member).collect(),
        };
        bursts.into_iter().map(merge).collect()
    }

    /// Attaches the signers to events that leave the coalescer.
    fn release_users(&mut self, events: impl IntoIterator<Item = UserEvent>) -> Vec<AgentEvent> {
        let attach = |event: UserEvent| {
            // The coalescer can release the same event again, so its signer is kept.
            let signed = match event.coalesce {
                true => self.signers.get(&event).cloned(),
                false => self.signers.remove(&event),
            };
            AgentEvent::User(event, signed)
        };
        let events: Vec<_> = events.into_iter().map(attach).collect();
        events.iter().for_each(|event| self.save_newest(event));
        if self.users.deadline().is_none() {
            delete(&mut self.user_keys, &mut self.transaction);
        }
        events
    }
}

fn delete(keys: &mut Vec<u64>, transaction: &mut Transaction) {
    for key in keys.drain(..) {
        transaction.delete(TABLE, key.to_be_bytes());
    }
}
