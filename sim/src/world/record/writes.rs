//! Decides whether a node has a key-value write, by the value that it shows.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use crate::world::{Observation, World};

/// The node that a key belongs to, or `None` for the cluster.
pub(super) type Owner = Option<usize>;

/// A write of one key.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    writer: usize,
    key: (Owner, String),
    /// Its position among the writes of the key.
    serial: usize,
    expiry: Option<Instant>,
}

/// When a key was written, and its value. `None` is a deletion.
type Version = (Instant, Option<String>);

/// The versions of each key, oldest first.
#[derive(Debug, Default)]
pub(super) struct Writes(BTreeMap<(Owner, String), Vec<Version>>);

impl Writes {
    pub(super) fn add(
        &mut self,
        seen: &Observation<'_>,
        owner: Owner,
        key: &str,
        value: Option<&str>,
        ttl: Option<Duration>,
    ) -> Write {
        let key = (owner, key.to_owned());
        let versions = self.0.entry(key.clone()).or_default();
        versions.push((seen.at, value.map(str::to_owned)));
        Write {
            writer: seen.node,
            key,
            serial: versions.len() - 1,
            expiry: ttl.map(|ttl| seen.at + ttl),
        }
    }

    /// Returns `true` if a node shows the value of a write or of a later one. The writer's current value
    /// counts too, because a write can expire, or lose against a concurrent one.
    pub(super) fn is_visible(&self, write: &Write, node: usize, world: &World) -> bool {
        let (owner, key) = &write.key;
        let shown_by = |node| {
            let node = world.node(node)?;
            match *owner {
                Some(owner) => node.state(world.name(owner))?.get(key).map(str::to_owned),
                None => node.cluster_state()?.get(key).map(str::to_owned),
            }
        };
        let shown = shown_by(node);
        let mut versions = self.0[&write.key][write.serial..].iter();
        versions.any(|(_, value)| *value == shown) || shown == shown_by(write.writer)
    }

    /// Returns when a write expires, or when its key was first deleted after it.
    pub(super) fn obsolete_at(&self, write: &Write) -> Option<Instant> {
        let mut later = self.0[&write.key][write.serial + 1..].iter();
        let deleted = later.find(|(_, value)| value.is_none()).map(|&(at, _)| at);
        deleted.into_iter().chain(write.expiry).min()
    }
}
