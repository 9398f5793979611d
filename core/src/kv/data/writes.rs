//! Writes to the key-value state.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::value::text_of;

/// The scope of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StateScope {
    /// This node's keys. Peers see all writes of one call or none, and the calls in order.
    Local,
    /// The cluster's keys. They outlive this node and have no TTL. Each key replicates independently.
    Cluster,
    /// Both, except that a value with a TTL is only local. When any node deletes the cluster's key,
    /// this node removes its own copy. It also removes its oldest copies when its keys would exceed
    /// [`state_size_limit`](crate::Config::state_size_limit), so they never cause a write to be refused.
    Both,
}

/// Writes that are accepted or refused together. The last write to a key replaces earlier ones.
///
/// ```
/// let writes = serf_core::StateWrites::new().set("shard", "7").set_bytes("filter", &[0xff, 0]).remove("idle");
/// assert_eq!(writes.iter().count(), 3);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct StateWrites {
    writes: BTreeMap<String, Option<String>>,
    ttl: Option<Duration>,
}

impl StateWrites {
    /// Creates an empty set of writes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a key to a string.
    pub fn set(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.writes.insert(key.into(), Some(value.into()));
        self
    }

    /// Sets a key to bytes, which [`StateValue::bytes`](crate::StateValue::bytes) returns. Unless they
    /// are UTF-8, they count a third more against the size limits.
    pub fn set_bytes(self, key: impl Into<String>, value: &[u8]) -> Self {
        self.set(key, text_of(value))
    }

    /// Removes a key.
    pub fn remove(mut self, key: impl Into<String>) -> Self {
        self.writes.insert(key.into(), None);
        self
    }

    /// Makes all values expire after `ttl`, unless they are set again.
    pub fn ttl(mut self, ttl: impl Into<Option<Duration>>) -> Self {
        self.ttl = ttl.into();
        self
    }

    /// Returns each key with its value (`None` to remove it) and its TTL.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>, Option<Duration>)> {
        let writes = self.writes.iter();
        writes.map(|(key, value)| (key.as_str(), value.as_deref(), value.as_ref().and(self.ttl)))
    }
}
