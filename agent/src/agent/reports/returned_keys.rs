//! Warns when cluster keys appear that are older than every remembered deletion.
//!
//! They may have been deleted, and brought back by a member that was absent or has booted from an old image.
//! Unlike `deletions`, this needs no memory of that member, so it also works after a restart.

use std::collections::BTreeSet;
use std::sync::Arc;

use serf_core::{ClusterState, StateValue};
use serf_tokio::Stopped;
use serf_tokio::files::Store;

use crate::agent::Agent;
use crate::system::store::CLUSTER_KEYS;
use crate::text;

const REMEMBERED: usize = ClusterState::REMEMBERED_DELETIONS;

/// The cluster's keys at one moment.
#[derive(Debug, Default)]
pub(crate) struct Known {
    state: Arc<ClusterState>,
    /// The keys whose deletions it remembers.
    deleted: BTreeSet<String>,
}

impl Known {
    /// Reads the stored keys, if they are enough to have displaced a deletion. Call this before the node
    /// starts, because its first join may already bring keys back.
    pub(crate) fn load(store: Option<&Store>) -> Self {
        let mut known = Self::default();
        let stored = store.map(|store| store.load(CLUSTER_KEYS));
        if let Some(stored) = stored.filter(|stored| stored.len() >= REMEMBERED) {
            let entries: Vec<u8> = stored.into_values().flatten().collect();
            known.advance(Arc::new(ClusterState::from_entries(&entries)));
        }
        known
    }

    fn is_full(&self) -> bool {
        self.deleted.len() >= REMEMBERED
    }

    /// Returns whether a deletion of this value may have been forgotten. For a recent one, it takes one lookup.
    fn predates_deletions(&self, value: &StateValue) -> bool {
        let Some(spare) = self.deleted.len().checked_sub(REMEMBERED) else {
            return false;
        };
        let deleted = self.deleted.iter();
        let mut older = deleted.filter(|key| !self.state.supersedes(key, value));
        older.nth(spare).is_none()
    }

    /// Moves on to the `current` keys, and returns the new ones that predate the deletions.
    fn advance(&mut self, current: Arc<ClusterState>) -> Vec<String> {
        let earlier = Arc::clone(&self.state);
        let changed = current.changed_since(&earlier);
        let new = changed.iter().filter(|key| earlier.entry(key).is_none());
        let mut new: Vec<_> = new
            .filter_map(|key| Some((*key, current.value(key)?.1)))
            .collect();
        new.sort_by_key(|(_, value)| value.version());
        new.truncate(new.partition_point(|(_, value)| self.predates_deletions(value)));
        let returned = new.into_iter().map(|(key, _)| key.to_owned()).collect();
        for key in changed {
            if current.get(key).is_none() && current.entry(key).is_some() {
                self.deleted.insert(key.to_owned());
            } else {
                self.deleted.remove(key);
            }
        }
        self.state = current;
        returned
    }
}

/// Compares the keys with those that were `known`, until the node stops.
pub(crate) async fn watch(agent: Arc<Agent>, mut known: Known) -> Result<(), Stopped> {
    let mut states = agent.handle.states().await?;
    // A new agent may receive the deletions before the keys that have always existed.
    let mut is_informed = known.is_full();
    loop {
        let returned = known.advance(states.cluster());
        is_informed |= known.is_full() && !agent.catch_up().phase().is_behind();
        if is_informed && !returned.is_empty() {
            tracing::warn!(
                target: "agent",
                "Cluster keys have appeared that are older than the last {REMEMBERED} deletions, so a member \
                 may have brought deleted keys back: {}. Delete those that should not exist",
                text::list(&returned)
            );
        }
        states.changed().await?;
    }
}
