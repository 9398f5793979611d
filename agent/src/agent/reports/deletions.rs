//! Warns when an absent member has missed more deletions than the cluster remembers.
//!
//! It still has the older of those keys. When it returns, no member can tell them from new ones.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serf_core::{Cause, ClusterState, Event, MemberEvent, MemberEventKind, Name};
use serf_tokio::Stopped;

use crate::agent::Agent;
use crate::system::sync::lock;
use crate::text;

const REMEMBERED: u64 = ClusterState::REMEMBERED_DELETIONS as u64;

/// How long a member may have been out of reach before it is marked as failed.
const DETECTION: Duration = Duration::from_secs(60);

/// The precision with which the times of deletions are kept.
const STEP: Duration = Duration::from_secs(1);

/// The limit on absent members. Beyond it, the one that has been absent for longest is forgotten.
const MAX_ABSENT: usize = 1024;

/// Counts the deletions of cluster keys that each absent member has missed.
#[derive(Debug, Default)]
pub(in crate::agent) struct Deletions(Mutex<Ledger>);

#[derive(Debug, Default)]
struct Ledger {
    total: u64,
    /// The total before recent deletions, with their time, oldest first.
    recent: VecDeque<(Instant, u64)>,
    /// The total when each member was last known to be in reach.
    absent: BTreeMap<Name, u64>,
}

impl Ledger {
    /// Adds deletions, and returns the members that have only now missed too many.
    fn add(&mut self, count: u64, now: Instant) -> Vec<Name> {
        self.recent.retain(|(at, _)| now - *at < DETECTION);
        if self.recent.back().is_none_or(|(at, _)| now - *at >= STEP) {
            self.recent.push_back((now, self.total));
        }
        let crossed = self.total..self.total + count;
        self.total = crossed.end;
        let absent = self.absent.iter();
        let behind = absent.filter(|(_, seen)| crossed.contains(&(**seen + REMEMBERED)));
        behind.map(|(name, _)| name.clone()).collect()
    }

    /// Records that a member has been out of reach for up to `unnoticed`. Returns whether it has already
    /// missed too many deletions.
    fn depart(&mut self, name: &Name, unnoticed: Duration, now: Instant) -> bool {
        if self.absent.contains_key(name) {
            return false;
        }
        if self.absent.len() >= MAX_ABSENT
            && let Some((oldest, _)) = self.absent.iter().min_by_key(|(_, seen)| **seen)
        {
            self.absent.remove(&oldest.clone());
        }
        let first_missed = self.recent.iter().find(|(at, _)| now - *at < unnoticed);
        let seen = first_missed.map_or(self.total, |(_, total)| *total);
        self.absent.insert(name.clone(), seen);
        self.total - seen > REMEMBERED
    }

    /// Records that a member is not absent, and returns the deletions that it has missed if they are too many.
    fn arrive(&mut self, name: &Name) -> Option<u64> {
        Some(self.total - self.absent.remove(name)?).filter(|missed| *missed > REMEMBERED)
    }
}

impl Deletions {
    pub(in crate::agent) fn note(&self, event: &Event) {
        let Event::Member(MemberEvent {
            kind,
            member,
            cause,
        }) = event
        else {
            return;
        };
        let name = member.name();
        let mut ledger = lock(&self.0);
        let unnoticed = match kind {
            _ if *cause == Cause::Banned => {
                ledger.absent.remove(name);
                return;
            }
            MemberEventKind::Failed => DETECTION,
            MemberEventKind::Leave => Duration::ZERO,
            MemberEventKind::Join => {
                if let Some(missed) = ledger.arrive(name) {
                    tracing::warn!(
                        target: "agent",
                        "Member {name} is back after up to {missed} deletions of cluster keys, of which \
                         only {REMEMBERED} are remembered: the older keys may return, so delete them again"
                    );
                }
                return;
            }
            MemberEventKind::Update | MemberEventKind::Reap => return,
        };
        if ledger.depart(name, unnoticed, Instant::now()) {
            warn(std::slice::from_ref(name));
        }
    }
}

fn warn(members: &[Name]) {
    tracing::warn!(
        target: "agent",
        "These absent members may have missed more than the {REMEMBERED} deletions that are remembered, and \
         would bring deleted keys back: {}. Delete those again when the members have returned",
        text::list(members)
    );
}

/// Counts deletions until the node stops.
pub(crate) async fn watch(agent: Arc<Agent>) -> Result<(), Stopped> {
    let mut states = agent.handle.states().await?;
    let mut known = states.cluster();
    loop {
        states.changed().await?;
        let current = states.cluster();
        // A key also changes when its deletion is forgotten. It then has no entry, and had no value.
        let is_deleted = |key: &&str| {
            current.get(key).is_none() && (known.get(key).is_some() || current.entry(key).is_some())
        };
        let count = current
            .changed_since(&known)
            .into_iter()
            .filter(is_deleted)
            .count();
        if count > 0 {
            let behind = lock(&agent.deletions.0).add(count as u64, Instant::now());
            if !behind.is_empty() {
                warn(&behind);
            }
        }
        known = current;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_named_once_it_has_missed_more_than_is_remembered() {
        let [early, late] = ["early", "late"].map(|name| Name::new(name).unwrap());
        let mut ledger = Ledger::default();
        let start = Instant::now();
        assert!(ledger.add(3 * REMEMBERED, start).is_empty());
        let now = start + DETECTION;
        assert!(!ledger.depart(&early, DETECTION, now));
        assert!(ledger.add(REMEMBERED, now).is_empty());
        assert_eq!(ledger.add(1, now), std::slice::from_ref(&early));
        assert!(ledger.add(1, now).is_empty());
        // It had crashed before the deletions, and was marked as failed only after them.
        assert!(ledger.depart(&late, DETECTION, now + STEP));
        assert_eq!(ledger.arrive(&early), Some(REMEMBERED + 2));
        assert_eq!(ledger.arrive(&early), None);
    }
}
