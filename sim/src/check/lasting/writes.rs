//! Decides whether a node has a key-value write, by the value that it shows.

use std::collections::BTreeMap;

use crate::world::World;

/// The node that a key belongs to, or `None` for the cluster.
pub(in crate::check) type Owner = Option<usize>;

/// A write of one key.
#[derive(Debug, Clone)]
pub(in crate::check) struct Write {
    writer: usize,
    key: (Owner, String),
    /// Its position among the writes of the key.
    serial: usize,
}

/// The values of each key, in the order in which they were written. `None` is a deletion.
#[derive(Debug, Clone, Default)]
pub(in crate::check) struct Writes(BTreeMap<(Owner, String), Vec<Option<String>>>);

impl Writes {
    pub(in crate::check) fn add(
        &mut self,
        writer: usize,
        owner: Owner,
        key: &str,
        value: Option<&str>,
    ) -> Write {
        let key = (owner, key.to_owned());
        let values = self.0.entry(key.clone()).or_default();
        let serial = values.len();
        values.push(value.map(str::to_owned));
        Write {
            writer,
            key,
            serial,
        }
    }

    /// Returns `true` if a node shows the value of a write or of a later one. The writer's current value
    /// counts too, because a write can expire, or lose against a concurrent one.
    pub(in crate::check) fn is_visible(&self, write: &Write, node: usize, world: &World) -> bool {
        let (owner, key) = &write.key;
        let shown_by = |node| {
            let node = world.node(node)?;
            match *owner {
                Some(owner) => node.state(world.name(owner))?.get(key).map(str::to_owned),
                None => node.cluster_state()?.get(key).map(str::to_owned),
            }
        };
        let shown = shown_by(node);
        self.0[&write.key][write.serial..].contains(&shown) || shown == shown_by(write.writer)
    }
}
