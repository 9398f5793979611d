//! Messages that read and write key-value state.

use std::collections::BTreeMap;

use crate::rpc::codec::records;

records! {
    /// Body of `state` and `watch-state`.
    pub struct StateRequest {
        /// Names of the members; none means all. Not for `watch-state`.
        "Nodes" => nodes: Option<Vec<String>>,
        /// The key prefix.
        "Prefix" => prefix: String,
        /// Return only the newest value of the key that equals the prefix. Not for `watch-state`.
        "Newest" => newest: bool,
    }

    /// Response to `state`.
    pub struct StateResponse {
        /// In the order of members and keys.
        "Entries" => entries: Vec<StateEntry>,
    }

    /// A key in the state of a member; also the record of `watch-state`.
    #[derive(serde::Serialize)]
    pub struct StateEntry {
        /// Name of the member.
        "Node" => node: String,
        /// The key.
        "Key" => key: String,
        /// Its value; `None` if it was deleted.
        "Value" => value: Option<String>,
        /// Of two values, the one with the higher version is newer; 0 in records of `watch-state`.
        "Version" => version: u64,
    }

    /// Body of `set-state`. Removal comes first.
    pub struct SetStateRequest {
        /// Keys to set.
        "Set" => set: BTreeMap<String, String>,
        /// Keys to remove.
        "Delete" => delete: Option<Vec<String>>,
        /// Nanoseconds after which the keys expire; 0 means never.
        "TTL" => ttl: i64,
    }
}
