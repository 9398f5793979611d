//! Turns successive snapshots into changes of single keys.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_lite::{Stream, StreamExt};
use serf_core::{ClusterState, Name, NodeState, StateScope, StateValue};

use super::{All, StateSnapshot, States};
use crate::api::error::Stopped;

/// A change to one key, yielded by [`StateChanges`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StateChange {
    /// The member that owns the key. For a cluster key, the member that last set it.
    pub member: Name,
    /// The key.
    pub key: String,
    /// The new value, or `None` if the key was removed or expired, or its member was reaped.
    pub value: Option<String>,
}

/// Changes under a key prefix, returned by [`Handle::watch_state`](crate::Handle::watch_state).
///
/// This type also implements [`Stream`], which ends when the node stops.
#[derive(Debug)]
pub struct StateChanges {
    states: States,
    scope: StateScope,
    prefix: String,
    /// The snapshot that the yielded and the waiting changes add up to.
    seen: Arc<StateSnapshot>,
    waiting: VecDeque<StateChange>,
}

impl StateChanges {
    pub(crate) fn new(states: States, scope: StateScope, prefix: String) -> Self {
        let mut changes = Self {
            states,
            scope,
            prefix,
            seen: Arc::default(),
            waiting: VecDeque::new(),
        };
        changes.refresh();
        changes
    }

    /// Waits for the next change, starting with the existing values. A slow reader may skip
    /// intermediate values, but always receives the latest.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails once the node has stopped and all changes have been read.
    pub async fn next(&mut self) -> Result<StateChange, Stopped> {
        StreamExt::next(self).await.ok_or(Stopped)
    }

    /// Queues the changes since the last snapshot.
    fn refresh(&mut self) {
        let now = self.states.snapshot();
        let before = std::mem::replace(&mut self.seen, Arc::clone(&now));
        if self.scope == StateScope::Local {
            self.compare_members(&before.members, &now.members);
        } else {
            self.compare_cluster(&before.cluster, &now.cluster);
        }
    }

    fn compare_cluster(&mut self, old: &ClusterState, new: &ClusterState) {
        for key in new.changed_since(old) {
            if key.starts_with(&self.prefix)
                && old.get(key) != new.get(key)
                && let Some((writer, _)) = new.value(key).or(old.value(key))
            {
                self.waiting.push_back(StateChange {
                    member: writer.clone(),
                    key: key.to_owned(),
                    value: new.get(key).map(str::to_owned),
                });
            }
        }
    }

    fn compare_members(&mut self, before: &All, now: &All) {
        let none = Arc::default();
        for (member, state) in now {
            let old = before.get(member).unwrap_or(&none);
            if !Arc::ptr_eq(old, state) {
                self.compare(member, old, state);
            }
        }
        for (member, old) in before.iter().filter(|(name, _)| !now.contains_key(*name)) {
            self.compare(member, old, &none);
        }
    }

    fn compare(&mut self, member: &Name, old: &NodeState, new: &NodeState) {
        let change = |key: &str, value: Option<&str>| StateChange {
            member: member.clone(),
            key: key.to_owned(),
            value: value.map(str::to_owned),
        };
        let watched = |(key, _): &(&str, &StateValue)| key.starts_with(&self.prefix);
        let set = new.iter().filter(watched);
        let set = set.filter(|(key, value)| old.get(key) != Some(value.text()));
        let gone = old.iter().filter(watched);
        let gone = gone.filter(|(key, _)| new.get(key).is_none());
        let changes = set.map(|(key, value)| change(key, Some(value.text())));
        let changes = changes.chain(gone.map(|(key, _)| change(key, None)));
        self.waiting.extend(changes);
    }
}

impl Stream for StateChanges {
    type Item = StateChange;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<StateChange>> {
        while self.waiting.is_empty() && ready!(self.states.0.poll_changed(cx)).is_ok() {
            self.refresh();
        }
        Poll::Ready(self.waiting.pop_front())
    }
}
