//! `adopt_snapshot`: takes back what was set aside, once.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use serf_core::ClusterState;
use serf_tokio::files::{Store, Transaction};

use super::{STORE_SUFFIX, announced, name_of, with_suffix};
use crate::daemon::source::Loaded;
use crate::system::store::CLUSTER_KEYS;
use crate::text;

/// Has the path of each copy that was adopted. A setting that stays in the configuration, and then in an
/// image, must not bring it into a third cluster.
pub(super) const TABLE: &str = "adopted";

pub(super) const LOCAL_KEYS: &str = "local-keys";
const BANS: &str = "bans";

/// Adopts the copy that the configuration names, if any, and logs the outcome. A failure does not keep the agent
/// from starting, because the setting may be meant for other hosts.
pub(super) fn adopt(store: &Store, loaded: &mut Loaded) {
    let Some(path) = loaded.adopted().map(str::to_owned) else {
        return;
    };
    let path = path.strip_suffix(STORE_SUFFIX).unwrap_or(&path);
    if is_adopted(store, Path::new(path)) {
        tracing::info!(target: "agent", "{path} has been adopted before; adopt_snapshot can be removed");
        return;
    }
    let foreign = match open(Path::new(path)) {
        Ok(foreign) => foreign,
        Err(why) => return tracing::warn!(target: "agent", "Cannot adopt {path}: {why}"),
    };
    let mut transaction = Transaction::new();
    let keys = merge_cluster_keys(store, &foreign, &mut transaction);
    add_missing(BANS, store, &foreign, &mut transaction);
    if name_of(&foreign).as_ref() == Some(&loaded.settings.node_name) {
        if let Err(error) = announced::adopt(loaded, Path::new(path)) {
            return tracing::warn!(target: "agent", "Cannot adopt {path}: {error}");
        }
        add_missing(LOCAL_KEYS, store, &foreign, &mut transaction);
    }
    transaction.put(TABLE, path, "");
    store.write(transaction);
    tracing::warn!(
        target: "agent",
        "Adopted {}, with the deletions and the bans, from {path}. They will spread to all members",
        text::count(keys, "cluster key")
    );
}

/// Compares only the file names, which are hashes of the contents, because a path has many spellings.
pub(super) fn is_adopted(store: &Store, copy: &Path) -> bool {
    let mut adopted = store.load(TABLE).into_keys();
    adopted.any(|path| Path::new(OsStr::from_bytes(&path)).file_name() == copy.file_name())
}

pub(super) fn open(path: &Path) -> Result<Store, String> {
    let file = with_suffix(path, STORE_SUFFIX);
    if !file.is_file() {
        return Err(format!("there is no file '{}'", file.display()));
    }
    let store = Store::open(path).map_err(|error| error.to_string())?;
    store.ok_or_else(|| "it is not a regular file".to_owned())
}

/// Keeps the later write to each key, as when two clusters merge. Returns the number of foreign values.
fn merge_cluster_keys(store: &Store, foreign: &Store, transaction: &mut Transaction) -> usize {
    let theirs = foreign.load(CLUSTER_KEYS);
    let own = store.load(CLUSTER_KEYS);
    let entries: Vec<u8> = own
        .values()
        .chain(theirs.values())
        .flatten()
        .copied()
        .collect();
    let merged = ClusterState::from_entries(&entries);
    let mut values = 0;
    for key in theirs.keys().filter_map(|key| str::from_utf8(key).ok()) {
        if let Some(entry) = merged.entry(key) {
            transaction.put(CLUSTER_KEYS, key, entry);
            values += usize::from(merged.get(key).is_some());
        }
    }
    values
}

fn add_missing(table: &'static str, store: &Store, foreign: &Store, transaction: &mut Transaction) {
    let own = store.load(table);
    for (key, value) in foreign.load(table) {
        if !own.contains_key(&key) {
            transaction.put(table, key, value);
        }
    }
}
