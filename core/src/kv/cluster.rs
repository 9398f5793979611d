//! Writing, merging and repairing the cluster's keys.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::data::{self, ClusterChange, ClusterState, StateScope, StateWrites};
use super::{States, state_limit};
use crate::clock::{LamportTime, MAX_CLOCK_SKEW};
use crate::context::Cx;
use crate::error::CommandError;
use crate::event::Event;
use crate::member::Name;
use crate::membership::Members;
use crate::reconcile::{Delta, Entry, Request};
use crate::time::Instant;
use crate::wire::message::RawName;
use crate::wire::native::{Items, append_item};

const SKEW_REPORT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ClusterKeys {
    pub(super) state: Arc<ClusterState>,
    /// The latest deletions by version, and by time. A tombstone stays while it is in either set: a
    /// wrong clock misplaces it only in the second, and a partition only in the first.
    tombstones: [BTreeSet<(u64, Arc<str>)>; 2],
    /// The time of each ban since 1970. The member's later writes are void.
    bans: BTreeMap<Name, Duration>,
    next_skew_report: Instant,
}

impl ClusterKeys {
    /// Applies the cluster's part of the writes, and returns the encoded changes.
    pub(super) fn write(
        &mut self,
        scope: StateScope,
        writes: &StateWrites,
        version: LamportTime,
        cx: &mut Cx,
    ) -> Result<Vec<u8>, CommandError> {
        let mut changes = Vec::new();
        for (key, text, ttl) in writes.iter() {
            let is_own = || self.state.value(key).is_some_and(|it| *it.0 == cx.name);
            let (text, version) = match (scope, ttl) {
                (StateScope::Cluster | StateScope::Both, None) => (text, version),
                (StateScope::Cluster, Some(_)) => return Err(CommandError::ClusterKeyWithTtl),
                // This node's previous value must not reappear when the new one expires.
                (StateScope::Both, Some(_)) if is_own() => (None, version.before(1)),
                _ => continue,
            };
            changes.push(ClusterChange {
                key,
                stamp: self.state.next_stamp(key, cx.wall_micros()),
                value: text.map(|text| (cx.name.as_str(), text)),
                version,
                deleter: text.is_none().then_some(cx.name.as_str()),
            });
        }
        self.check_size(&changes, cx)?;
        let mut list = Vec::new();
        for change in &changes {
            self.apply(change, cx);
            let _ = append_item(&mut list, usize::MAX, change);
        }
        if !list.is_empty() {
            cx.event(Event::ClusterStateChanged);
        }
        Ok(list)
    }

    fn check_size(&self, changes: &[ClusterChange<'_>], cx: &Cx) -> Result<(), CommandError> {
        let sizes = changes
            .iter()
            .map(|it| data::size(it.key, it.value.unzip().1));
        let size = sizes.sum();
        let limit = state_limit(cx);
        if size > limit {
            return Err(CommandError::WriteTooLarge { size, limit });
        }
        let size = self.size_with(changes);
        let limit = ClusterState::SIZE_LIMIT;
        if size > limit.max(self.state.size()) {
            return Err(CommandError::ClusterStateTooLarge { size, limit });
        }
        Ok(())
    }

    /// Returns the size that the state would have after writes to distinct keys.
    fn size_with(&self, changes: &[ClusterChange<'_>]) -> usize {
        changes.iter().fold(self.state.size(), |size, change| {
            size + change.size() - self.state.latest(change.key).map_or(0, |it| it.size())
        })
    }

    fn merge(&mut self, change: &ClusterChange<'_>, sender: Option<RawName<'_>>, cx: &mut Cx) {
        // Each side of a partition may have reached the limit for writes.
        let limit = (cx.params.state_total_limit).max(2 * ClusterState::SIZE_LIMIT);
        if self.is_void(change) || self.size_with(&[*change]) > limit {
            cx.counters.dropped_state += 1;
        } else if self.apply(change, cx) {
            cx.counters.state_changes += 1;
            self.report_skew(change, sender, cx);
        }
    }

    fn is_void(&self, change: &ClusterChange<'_>) -> bool {
        let ban = change.author().and_then(|name| self.bans.get(name));
        ban.is_some_and(|&since| Duration::from_micros(change.stamp.micros) >= since)
    }

    /// Merges a write, and forgets the deletions that it displaces. Returns false if nothing changes.
    fn apply(&mut self, change: &ClusterChange<'_>, cx: &Cx) -> bool {
        let state = Arc::make_mut(&mut self.state);
        let checksum = state.checksum();
        let before = tombstone(state, change.key);
        state.merge(change, cx.wall_micros());
        let after = tombstone(state, change.key);
        for (order, latest) in self.tombstones.iter_mut().enumerate() {
            if let Some(before) = &before {
                latest.remove(&before[order]);
            }
            latest.extend(after.as_ref().map(|it| it[order].clone()));
        }
        for (order, other) in [(0, 1), (1, 0)] {
            if self.tombstones[order].len() > data::REMEMBERED_DELETIONS
                && let Some((_, key)) = self.tombstones[order].pop_first()
                && tombstone(state, &key)
                    .is_some_and(|it| !self.tombstones[other].contains(&it[other]))
            {
                state.forget(&key);
            }
        }
        state.checksum() != checksum
    }

    fn report_skew(
        &mut self,
        change: &ClusterChange<'_>,
        sender: Option<RawName<'_>>,
        cx: &mut Cx,
    ) {
        let Some(wall) = cx.wall_micros() else {
            return;
        };
        let micros = change.stamp.micros;
        // A write that was repaired or restored can be of any age.
        let may_be_old = micros < wall && sender.is_none();
        if micros.abs_diff(wall) <= MAX_CLOCK_SKEW || may_be_old {
            return;
        }
        cx.counters.skewed_writes += 1;
        let writer = sender.or(change.value.map(|(writer, _)| writer.into()));
        if self.next_skew_report <= cx.now
            && let Some(Ok(member)) = writer.map(Name::try_from)
        {
            self.next_skew_report = cx.now + SKEW_REPORT_INTERVAL;
            let seconds = ((i128::from(micros) - i128::from(wall)) / 1_000_000) as i64;
            cx.event(Event::ClockSkew { member, seconds });
        }
    }
}

/// Returns a deleted key's entries in [`ClusterKeys::tombstones`].
fn tombstone(state: &ClusterState, key: &str) -> Option<[(u64, Arc<str>); 2]> {
    let it = state.latest(key).filter(|it| it.value.is_none())?;
    let key = Arc::from(key);
    Some([it.version.get(), it.stamp.micros].map(|rank| (rank, Arc::clone(&key))))
}

impl States {
    #[inline]
    pub(crate) fn cluster(&self) -> Option<&Arc<ClusterState>> {
        self.store.as_ref().map(|it| &it.cluster.state)
    }

    /// Merges encoded changes. `sender` is their writer if they come from its broadcast.
    pub(crate) fn apply_cluster(
        &mut self,
        list: &[u8],
        sender: Option<RawName<'_>>,
        members: &Members,
        cx: &mut Cx,
    ) {
        self.merge_cluster(Items::new(list).flatten(), sender, cx);
        self.remove_orphans(list, members, cx);
    }

    /// Removes this node's own copies of the cluster keys that encoded changes have deleted.
    pub(super) fn remove_orphans(&mut self, list: &[u8], members: &Members, cx: &mut Cx) {
        let Some((own, cluster)) = self.state_of(cx.me).zip(self.cluster()) else {
            return;
        };
        let changes = Items::<ClusterChange<'_>>::new(list).flatten();
        let orphans = changes.filter(|it| own.is_orphan(it.key, cluster));
        let writes = orphans.fold(StateWrites::new(), |writes, it| writes.remove(it.key));
        if writes != StateWrites::new() {
            // This fails only while the node is leaving. The keys are then removed when its state is restored.
            let _ = self.write(StateScope::Local, &writes, members, cx);
        }
    }

    /// Replaces the times of the bans, and removes the writes that they void. Repair then brings back
    /// the earlier values from peers that knew of the ban in time.
    pub(crate) fn set_bans(&mut self, bans: BTreeMap<Name, Duration>, cx: &mut Cx) {
        if bans.is_empty() && self.store.is_none() {
            return;
        }
        let cluster = &mut self.store().cluster;
        cluster.bans = bans;
        let before = Arc::clone(&cluster.state);
        for (_, change) in before.changes() {
            if cluster.is_void(&change) {
                Arc::make_mut(&mut cluster.state).forget(change.key);
            }
        }
        if cluster.state.checksum() != before.checksum() {
            cx.event(Event::ClusterStateChanged);
        }
    }

    pub(crate) fn restore_cluster(&mut self, saved: &ClusterState, cx: &mut Cx) {
        let changes = || saved.changes().map(|(_, change)| change);
        if let Some(version) = changes().map(|it| it.version).max() {
            let _ = self.store().clock.adopt(version);
            self.merge_cluster(changes(), None, cx);
        }
    }

    fn merge_cluster<'a>(
        &mut self,
        changes: impl Iterator<Item = ClusterChange<'a>>,
        sender: Option<RawName<'_>>,
        cx: &mut Cx,
    ) {
        if cx.params.state_size_limit == 0 {
            return;
        }
        let store = self.store();
        let before = store.cluster.state.checksum();
        for change in changes {
            if store.clock.witness(change.version) {
                store.cluster.merge(&change, sender, cx);
            } else {
                cx.counters.dropped_implausible += 1;
            }
        }
        if store.cluster.state.checksum() != before {
            cx.event(Event::ClusterStateChanged);
        }
    }

    pub(crate) fn cluster_entries(&self) -> Vec<Entry> {
        self.cluster_changes().map(|(entry, _)| entry).collect()
    }

    /// Writes the keys in which a requester differs. It keeps whichever write is later.
    pub(crate) fn cluster_delta(&self, request: &Request, out: &mut Delta) {
        for (entry, change) in self.cluster_changes() {
            if request
                .version(entry.key)
                .is_some_and(|it| it != entry.version)
            {
                out.push(&change);
            }
        }
    }

    fn cluster_changes(&self) -> impl Iterator<Item = (Entry, ClusterChange<'_>)> {
        self.cluster().into_iter().flat_map(|it| it.changes())
    }
}
