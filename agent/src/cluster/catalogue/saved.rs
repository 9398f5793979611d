//! Keeps the members that self-preservation needs after a restart in the store.

use std::collections::BTreeMap;

use serf_core::Tags;
use serf_tokio::files::{Store, Transaction};

use super::doubt::Missing;

/// Maps a member's name to its [`Missing`] as JSON.
const TABLE: &str = "discovery/members";

/// Moves the `.doubt` file of version 0.1.2 into the store. It has the same entries in a JSON object.
pub(super) fn import(store: &Store) {
    store.import(".doubt", |bytes| {
        let mut transaction = Transaction::new();
        for (name, json) in serde_json::from_slice::<Tags>(bytes).ok()? {
            transaction.put(TABLE, name, json);
        }
        Some(transaction)
    });
}

/// The table and its contents.
pub(super) struct SavedMembers {
    store: Store,
    pub(super) members: BTreeMap<String, Missing>,
}

impl SavedMembers {
    /// Reads the table. This blocks.
    pub(super) fn load(store: Store) -> Self {
        let rows = store.load(TABLE).into_values();
        let members = rows.filter_map(|json| serde_json::from_slice::<Missing>(&json).ok());
        let members = members.map(|it| (it.host.name.clone(), it)).collect();
        Self { store, members }
    }

    /// Writes the difference to `members`.
    pub(super) fn replace(&mut self, members: Vec<Missing>) {
        let mut before = std::mem::take(&mut self.members);
        let mut transaction = Transaction::new();
        for member in members {
            let name = member.host.name.clone();
            if before.remove(&name).as_ref() != Some(&member) {
                let json = serde_json::to_vec(&member).expect("plain data has a JSON form");
                transaction.put(TABLE, name.as_str(), json);
            }
            self.members.insert(name, member);
        }
        before
            .into_keys()
            .for_each(|name| transaction.delete(TABLE, name));
        self.store.write(transaction);
    }
}
