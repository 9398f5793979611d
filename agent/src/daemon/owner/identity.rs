//! What a store records about its cluster, and whether an agent that starts belongs to another one.
//!
//! A label names a cluster. Without a new one, there are three signs: the gossip key, the node's name and its
//! seeds. Each of them also changes in the life of one cluster, so it takes two at the same start.
//! A cluster can also get a new label. That is believed only if nothing else has changed.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serf_core::keyring::Keyring;
use serf_tokio::files::{Entries, Store, Transaction};
use ssh_key::HashAlg;

use super::TABLE;
use crate::config::Settings;

/// The keys in [`TABLE`]. Each value is JSON.
const LABEL: &str = "label";
const KEYS: &str = "keys";
const SEEDS: &str = "seeds";

/// How much of a hash is kept, in bytes.
const FINGERPRINT_BYTES: usize = 12;

#[derive(Debug, Clone, Default)]
pub(super) struct Identity {
    label: String,
    /// The fingerprints of the installed keys; empty without encryption.
    keys: BTreeSet<String>,
    /// The fingerprints of the seeds, because the command of an `exec=` may contain a secret.
    seeds: BTreeSet<String>,
}

impl Identity {
    pub(super) fn of(settings: &Settings, label: &str, keyring: Option<&Keyring>) -> Self {
        let seeds = settings.start_join.iter().chain(&settings.retry_join.addrs);
        let seeds = seeds.chain(settings.discover.as_ref().map(|it| &it.cluster));
        Self {
            label: label.to_owned(),
            keys: keyring.map(fingerprints).unwrap_or_default(),
            seeds: seeds.map(|seed| fingerprint(seed.as_bytes())).collect(),
        }
    }

    /// Returns `None` for a new store, and for one of an earlier release.
    pub(super) fn load(store: &Store) -> Option<Self> {
        fn field<T: DeserializeOwned>(entries: &Entries, key: &str) -> Option<T> {
            serde_json::from_slice(entries.get(key.as_bytes())?).ok()
        }
        let entries = store.load(TABLE);
        Some(Self {
            label: field(&entries, LABEL)?,
            keys: field(&entries, KEYS)?,
            seeds: field(&entries, SEEDS)?,
        })
    }

    pub(super) fn save(&self, transaction: &mut Transaction) {
        transaction.put(TABLE, LABEL, json(&self.label));
        transaction.put(TABLE, SEEDS, json(&self.seeds));
        save_keys(&self.keys, transaction);
    }

    /// Keeps the stored seeds if there are none now, as when the agent rejoins from its snapshot.
    pub(super) fn keep_seeds(&mut self, stored: Option<Self>) {
        if let Some(stored) = stored.filter(|_| self.seeds.is_empty()) {
            self.seeds = stored.seeds;
        }
    }

    /// Returns what has changed, if `current` is another cluster than this stored one. A seed that was a
    /// member in the `snapshot` is not a new one.
    pub(super) fn other_cluster(
        &self,
        current: &Self,
        is_renamed: bool,
        snapshot: &[u8],
    ) -> Option<String> {
        let has_new_key = self.keys != current.keys && self.keys.is_disjoint(&current.keys);
        let has_known_seed = || {
            !self.seeds.is_disjoint(&current.seeds)
                || members_as_seeds(snapshot).any(|seed| current.seeds.contains(&seed))
        };
        let has_new_seeds = || !current.seeds.is_empty() && !has_known_seed();
        if self.label != current.label {
            // Clusters without a key may share their names and seeds, and differ only in their labels.
            let is_comparable = self.label.is_empty() || !self.keys.is_empty();
            let is_relabelled = is_comparable && !has_new_key && !is_renamed && has_known_seed();
            let (old, new) = (&self.label, &current.label);
            return (!is_relabelled)
                .then(|| format!("its label is {old:?}, and the agent's is {new:?}"));
        }
        let changed = match (has_new_key, is_renamed) {
            (true, true) => "the gossip key and the node's name",
            (true, false) if has_new_seeds() => "the gossip key and the seeds",
            (false, true) if has_new_seeds() => "the node's name and the seeds",
            _ => return None,
        };
        Some(format!("both {changed} have changed"))
    }
}

pub(super) fn fingerprints(keyring: &Keyring) -> BTreeSet<String> {
    let keys = keyring.keys().iter();
    keys.map(|key| fingerprint(key.as_bytes())).collect()
}

pub(super) fn save_keys(fingerprints: &BTreeSet<String>, transaction: &mut Transaction) {
    transaction.put(TABLE, KEYS, json(fingerprints));
}

fn fingerprint(bytes: &[u8]) -> String {
    STANDARD.encode(&HashAlg::Sha256.digest(bytes)[..FINGERPRINT_BYTES])
}

fn json(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("text has a JSON form")
}

/// Returns the fingerprints of the seeds that would name a member that a snapshot has ever listed.
fn members_as_seeds(snapshot: &[u8]) -> impl Iterator<Item = String> {
    let lines = snapshot.split(|byte| *byte == b'\n');
    let members = lines.filter_map(|line| str::from_utf8(line).ok()?.strip_prefix("alive: "));
    let addrs = members.filter_map(|member| member.rsplit_once(' ')?.1.parse::<SocketAddr>().ok());
    let addrs: BTreeSet<_> = addrs.collect();
    let seeds = addrs
        .into_iter()
        .flat_map(|addr| [addr.to_string(), addr.ip().to_string()]);
    seeds.map(|seed| fingerprint(seed.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(label: &str, keys: &str, seeds: &str) -> Identity {
        let all = |text: &str| {
            text.split_whitespace()
                .map(|it| fingerprint(it.as_bytes()))
                .collect()
        };
        Identity {
            label: label.to_owned(),
            keys: all(keys),
            seeds: all(seeds),
        }
    }

    #[test]
    fn another_cluster_differs_in_more_than_one_sign() {
        let stored = identity("", "old older", "seed");
        let snapshot = b"alive: db 10.0.0.2:7946\nleave\n";
        for (label, keys, seeds, is_renamed, is_other) in [
            ("", "old", "seed", false, false),
            ("", "new", "seed", false, false),
            ("", "", "seed", false, false),
            ("", "old", "other", false, false),
            ("", "new older", "seed other", true, false),
            ("", "old", "", true, false),
            ("", "old", "10.0.0.2", true, false),
            ("", "new", "10.0.0.2:7946", false, false),
            ("prod", "old", "seed", false, false),
            ("prod", "old", "10.0.0.2", false, false),
            ("prod", "old", "seed", true, true),
            ("prod", "new", "seed", false, true),
            ("prod", "old", "other", false, true),
            ("prod", "old", "", false, true),
            ("", "new", "seed", true, true),
            ("", "", "seed", true, true),
            ("", "new", "other", false, true),
            ("", "old", "10.0.0.3", true, true),
        ] {
            let current = identity(label, keys, seeds);
            let verdict = stored.other_cluster(&current, is_renamed, snapshot);
            assert_eq!(
                verdict.is_some(),
                is_other,
                "{label}, {keys}, {seeds}, {is_renamed}"
            );
        }
        let plain = identity("", "", "seed");
        assert_eq!(plain.other_cluster(&plain, true, b""), None);
        let [staging, prod] = ["staging", "prod"].map(|label| identity(label, "", "seed"));
        assert_eq!(plain.other_cluster(&prod, false, b""), None);
        assert!(staging.other_cluster(&prod, false, b"").is_some());
    }
}
