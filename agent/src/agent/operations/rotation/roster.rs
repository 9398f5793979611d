//! The members that may return with an old key. Reads no clock; times count from 1970.
//!
//! The member list is not enough. A member drops out of it after a day, or after `forget_after`, also if it
//! still runs beyond a partition. And an agent that restarts may not learn of departed members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{Cause, Member, MemberEvent, MemberEventKind, Status};
use serf_tokio::files::{Store, Transaction};

const TABLE: &str = "key-roster";

/// How long an absent member is expected back. Daily rotations stay within the keys that are kept.
pub(super) const MEMORY: Duration = Duration::from_secs(14 * 24 * 3600);

const MAX_MEMBERS: usize = 1 << 17;

/// The members that will miss a rotation.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Absence {
    pub(super) members: BTreeSet<String>,
    /// The most rotations in a row that one of them has missed.
    pub(super) rotations_missed: usize,
}

impl Absence {
    pub(super) fn merge(&mut self, other: Self) {
        self.members.extend(other.members);
        self.rotations_missed = self.rotations_missed.max(other.rotations_missed);
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    absent_since: Option<Duration>,
    /// A return does not reset this, because it brings no key.
    rotations_missed: usize,
}

/// Every member that this agent has seen within [`MEMORY`].
#[derive(Debug, Default)]
pub(super) struct Roster {
    entries: BTreeMap<String, Entry>,
    store: Option<Store>,
}

impl Roster {
    pub(super) fn load(store: Option<Store>) -> Self {
        let saved = store.iter().flat_map(|store| store.load(TABLE));
        let entries = saved.filter_map(|(name, entry)| {
            Some((
                String::from_utf8(name).ok()?,
                serde_json::from_slice(&entry).ok()?,
            ))
        });
        Self {
            entries: entries.collect(),
            store,
        }
    }

    pub(super) fn note(&mut self, event: &MemberEvent, now: Duration) {
        let name = event.member.name().as_str();
        let mut entry = self.entries.get(name).copied().unwrap_or_default();
        match event.kind {
            MemberEventKind::Join | MemberEventKind::Update => entry.absent_since = None,
            MemberEventKind::Reap if !matches!(event.cause, Cause::Expired | Cause::Evicted) => {
                // An operator has pruned or banned it.
                return self.set(name, None);
            }
            _ => entry.absent_since = entry.absent_since.or(Some(now)),
        }
        self.set(name, Some(entry));
    }

    /// Records that another key has become the primary one.
    pub(super) fn on_rotation(&mut self) {
        for (name, mut entry) in self.entries.clone() {
            entry.rotations_missed = entry.absent_since.map_or(0, |_| entry.rotations_missed + 1);
            self.set(&name, Some(entry));
        }
    }

    /// Compares the roster with the node's members, forgets those whose time is up, and returns who is absent.
    pub(super) fn absence(&mut self, members: &[Member], now: Duration) -> Absence {
        let alive = members
            .iter()
            .filter(|member| member.status() == Status::Alive);
        let alive: BTreeSet<_> = alive.map(|member| member.name().as_str()).collect();
        let mut absence = Absence::default();
        for (name, mut entry) in self.entries.clone() {
            let since = entry.absent_since.unwrap_or(now);
            if alive.contains(name.as_str()) {
                entry.absent_since = None;
            } else if now.saturating_sub(since) < MEMORY {
                entry.absent_since = Some(since);
                absence.members.insert(name.clone());
                absence.rotations_missed = absence.rotations_missed.max(entry.rotations_missed);
            } else {
                self.set(&name, None);
                continue;
            }
            self.set(&name, Some(entry));
        }
        absence
    }

    fn set(&mut self, name: &str, entry: Option<Entry>) {
        let known = self.entries.get(name).copied();
        if known == entry || (known.is_none() && self.entries.len() >= MAX_MEMBERS) {
            return;
        }
        let mut transaction = Transaction::new();
        if let Some(entry) = entry {
            self.entries.insert(name.to_owned(), entry);
            transaction.put(
                TABLE,
                name,
                serde_json::to_vec(&entry).expect("plain data has a JSON form"),
            );
        } else {
            self.entries.remove(name);
            transaction.delete(TABLE, name);
        }
        if let Some(store) = &self.store {
            store.write(transaction);
        }
    }
}
