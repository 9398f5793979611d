//! The keys of a scenario, as its file has them. A key that the model gains is covered without a change here.

use std::collections::VecDeque;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

use crate::scenario::format::model::Model;

/// The keys that stay. Without one of them a fault or work would last longer, or a run be judged by more.
const KEPT: [&str; 10] = [
    "about",
    "seed",
    "for",
    "until",
    "recur",
    "expect",
    "lenient",
    "except",
    "allow_refusals",
    "unchecked",
];

/// The entries of a longer list, such as the members of a large cluster, wait until it has shrunk.
const MAX_ENTRIES: usize = 64;

fn tree(text: &str) -> DeValue<'_> {
    DeValue::Table(
        DeTable::parse(text)
            .expect("it was just written")
            .into_inner(),
    )
}

impl Model {
    /// Returns the fields as TOML. Unlike a file, it is read without a change to any of them.
    fn fields(&self) -> String {
        toml::to_string(self).expect("every scenario is representable in TOML")
    }

    /// Returns the keys that can be removed, such as `hosts`, `fault.2` or `config.gossip_nodes`, outermost first.
    pub(super) fn keys(&self) -> Vec<String> {
        let text = self.fields();
        let root = tree(&text);
        let mut keys = Vec::new();
        let mut queue = VecDeque::from([(String::new(), &root)]);
        while let Some((prefix, value)) = queue.pop_front() {
            let children: Vec<_> = match value {
                DeValue::Table(table) => table
                    .iter()
                    .map(|(key, child)| (key.to_string(), child))
                    .collect(),
                DeValue::Array(items) if items.len() <= MAX_ENTRIES => {
                    let entries = items
                        .iter()
                        .enumerate()
                        .filter(|(_, item)| item.get_ref().is_table());
                    entries
                        .map(|(nth, entry)| (nth.to_string(), entry))
                        .collect()
                }
                _ => Vec::new(),
            };
            for (name, child) in children {
                if !KEPT.contains(&name.as_str()) {
                    keys.push(format!("{prefix}{name}"));
                }
                queue.push_back((format!("{prefix}{name}."), child.get_ref()));
            }
        }
        keys
    }

    /// Returns the keys that describe the conditions of a run: all but its size, faults, work and expectations.
    #[must_use]
    pub fn conditions(&self) -> Vec<String> {
        let mut keys = self.keys();
        keys.retain(|key| {
            let path = Vec::from_iter(key.split('.'));
            matches!(
                path[..],
                ["config" | "network" | "hosts" | "deployment", _]
                    | ["group" | "variant" | "admission" | "member"]
            )
        });
        keys
    }

    /// Returns the scenario without a key, unless it lacks the key or needs it.
    pub(in crate::scenario) fn without(&self, key: &str) -> Option<Self> {
        let text = self.fields();
        let mut root = tree(&text);
        remove(&mut root, key)?;
        // Each kind of deserialiser compiles its own copy of the model's code, so this is the parser's kind.
        Self::deserialize(ValueDeserializer::from(Spanned::new(0..0, root))).ok()
    }
}

fn remove(value: &mut DeValue<'_>, key: &str) -> Option<()> {
    match (value, key.split_once('.')) {
        // The name of a tag can contain a dot.
        (DeValue::Table(table), _) if table.contains_key(key) => table.remove(key).map(drop),
        (DeValue::Table(table), Some((first, rest))) => {
            remove(table.get_mut(first)?.get_mut(), rest)
        }
        (DeValue::Array(items), Some((first, rest))) => {
            remove(items.get_mut(first.parse::<usize>().ok()?)?.get_mut(), rest)
        }
        (DeValue::Array(items), None) => {
            let index: usize = key.parse().ok()?;
            let others = items.iter().enumerate().filter(|(nth, _)| *nth != index);
            *items = others.map(|(_, item)| item.clone()).collect();
            Some(())
        }
        _ => None,
    }
}
