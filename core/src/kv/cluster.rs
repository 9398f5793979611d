//! Writing, merging and repairing the cluster's keys.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::data::{
    self, ClusterChange, ClusterState, HybridClock, MAX_CLOCK_SKEW, StateBatch, StateScope,
};
use super::{States, state_limit};
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::error::CommandError;
use crate::event::Event;
use crate::member::Name;
use crate::message::RawName;
use crate::repair::reconcile::{Delta, Entry, Request};
use crate::time::Instant;
use crate::wire::native::{Items, append_item};

/// Bytes up to which peers' writes are merged. Both sides of a partition may have reached the limit.
const MERGE_LIMIT: usize = 2 * ClusterState::SIZE_LIMIT;

const SKEW_REPORT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ClusterKeys {
    state: Arc<ClusterState>,
    clock: HybridClock,
    next_skew_report: Instant,
}

impl ClusterKeys {
    /// Applies the cluster's part of a batch, and returns the encoded changes.
    pub(super) fn write(
        &mut self,
        scope: StateScope,
        batch: &StateBatch,
        version: LamportTime,
        cx: &mut Cx,
    ) -> Result<Vec<u8>, CommandError> {
        let mut changes = Vec::new();
        for (key, text, ttl) in batch.iter() {
            let is_own = || self.state.value(key).is_some_and(|it| *it.0 == cx.name);
            let (text, version) = match (scope, ttl) {
                (StateScope::Cluster | StateScope::Both, None) => (text, version),
                (StateScope::Cluster, Some(_)) => return Err(CommandError::ClusterKeyWithTtl),
                // This node's previous value must not reappear when the new one expires.
                (StateScope::Both, Some(_)) if is_own() => (None, version.before(1)),
                _ => continue,
            };
            let previous = self.state.latest(key).map(|it| it.stamp);
            changes.push(ClusterChange {
                key,
                stamp: self
                    .clock
                    .stamp(previous.unwrap_or_default(), cx.wall_micros()),
                value: text.map(|text| (cx.name.as_str(), text)),
                version,
            });
        }
        self.check_size(&changes, cx)?;
        let mut list = Vec::new();
        for change in &changes {
            Arc::make_mut(&mut self.state).merge(change);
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
        let (size, limit) = (sizes.sum(), state_limit(cx));
        if size > limit {
            return Err(CommandError::WriteTooLarge { size, limit });
        }
        let (size, limit) = (self.size_with(changes), ClusterState::SIZE_LIMIT);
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
        if self.size_with(&[*change]) > MERGE_LIMIT {
            cx.counters.dropped_state += 1;
            return;
        }
        let before = self.state.checksum();
        Arc::make_mut(&mut self.state).merge(change);
        if self.state.checksum() != before {
            cx.counters.state_changes += 1;
            self.clock.witness(change.stamp, cx.wall_micros());
            self.report_skew(change, sender, cx);
        }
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
        let seconds = ((i128::from(change.stamp.micros) - i128::from(wall)) / 1_000_000) as i64;
        // A write that was repaired or restored can be of any age.
        if seconds.unsigned_abs() <= MAX_CLOCK_SKEW.as_secs() || seconds < 0 && sender.is_none() {
            return;
        }
        cx.counters.skewed_writes += 1;
        let writer = sender.or(change.value.map(|(writer, _)| writer.into()));
        if self.next_skew_report <= cx.now
            && let Some(Ok(member)) = writer.map(Name::try_from)
        {
            self.next_skew_report = cx.now + SKEW_REPORT_INTERVAL;
            cx.event(Event::ClockSkew { member, seconds });
        }
    }
}

impl States {
    #[inline]
    pub(crate) fn cluster(&self) -> Option<&Arc<ClusterState>> {
        self.store.as_ref().map(|it| &it.cluster.state)
    }

    /// Merges encoded changes. `sender` is their writer if they come from its broadcast.
    pub(crate) fn apply_cluster(&mut self, list: &[u8], sender: Option<RawName<'_>>, cx: &mut Cx) {
        self.merge_cluster(Items::new(list).flatten(), sender, cx);
    }

    pub(crate) fn restore_cluster(&mut self, saved: &ClusterState, cx: &mut Cx) {
        let changes = || saved.changes().map(|(_, change)| change);
        if let Some(version) = changes().map(|it| it.version).max() {
            let _ = self.store.get_or_insert_default().clock.adopt(version);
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
        let store = self.store.get_or_insert_default();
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
