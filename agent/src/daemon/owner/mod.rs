//! Makes the stored files this agent's own before its node starts. They may come from a machine image.
//!
//! - `identity`: what a store records about its cluster, and whether that is another one
//! - `node`: the files of another node of the same cluster
//! - `announced`: the tags file and the services file
//! - `adoption`: taking over another cluster's keys and bans on purpose

mod adoption;
mod announced;
mod identity;
mod node;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serf_core::Event;
use serf_tokio::files::{Store, Transaction};
use ssh_key::HashAlg;

use super::source::{Loaded, read_keyring};
use crate::agent::Agent;
use crate::agent::health::set_aside::SetAside;
use identity::Identity;

/// Has the owner's name under [`NAME`], and its cluster's [`Identity`].
const TABLE: &str = "owner";
const NAME: &str = "name";

/// The tables that outlast a change of the cluster. They only make the agent refuse things.
const KEPT: [&str; 3] = ["signatures", "imported", adoption::TABLE];

const STORE_SUFFIX: &str = ".store";

/// Precedes the hash in the name of a copy.
const COPY_INFIX: &str = ".foreign-";

/// How much of a hash the name of a copy has, in bytes.
const ID_BYTES: usize = 6;

/// Marks the store as that of this node and its cluster. What another one has stored is set aside first.
/// Returns whether the store names another node or cluster.
pub(super) fn claim(store: &Store, loaded: &mut Loaded) -> Result<bool, String> {
    let snapshot = loaded.settings.snapshot.clone();
    let files = Files {
        store,
        snapshot: snapshot.filter(|it| it.is_file() || !it.exists()),
    };
    let keyring = read_keyring(&loaded.settings)?;
    let mut current = Identity::of(&loaded.settings, loaded.label(), keyring.as_ref());
    let name = loaded.settings.node_name.clone();
    let owner = name_of(store);
    let is_renamed = owner.as_ref().is_some_and(|it| *it != name);
    // Earlier releases recorded no cluster, so their stores count as this one's.
    let stored = Identity::load(store);
    let differences = stored
        .as_ref()
        .and_then(|stored| stored.other_cluster(&current, is_renamed, &files.read_snapshot()));
    let is_foreign = is_renamed || differences.is_some();
    let mut transaction = Transaction::new();
    if let Some(differences) = differences {
        leave_behind(&files, loaded, &differences, &mut transaction)?;
    } else {
        node::take_over(
            &files,
            owner.as_deref(),
            &mut loaded.settings,
            &mut transaction,
        )?;
        current.keep_seeds(stored);
    }
    transaction.put(TABLE, NAME, name);
    current.save(&mut transaction);
    store.write(transaction);
    adoption::adopt(store, loaded);
    Ok(is_foreign)
}

/// Returns the copies of other clusters' files that lie beside a claimed store, and have not been adopted.
pub(super) fn set_aside(store: &Store) -> Vec<SetAside> {
    let prefix = with_suffix(&store.path().with_extension(""), COPY_INFIX);
    let start = prefix.file_name().unwrap_or_default().to_string_lossy();
    let current = Identity::load(store).unwrap_or_default();
    let copy = |entry: fs::DirEntry| {
        let file = entry.file_name().into_string().ok()?;
        let id = file.strip_prefix(&*start)?.strip_suffix(STORE_SUFFIX)?;
        let name = with_suffix(&prefix, id);
        if adoption::is_adopted(store, &name) {
            return None;
        }
        let is_own = adoption::open(&name).is_ok_and(|copy| {
            let is_renamed = name_of(&copy) != name_of(store);
            let snapshot = fs::read(&name).unwrap_or_default();
            Identity::load(&copy)
                .is_some_and(|it| it.other_cluster(&current, is_renamed, &snapshot).is_none())
        });
        let store = entry.path();
        Some(SetAside {
            store,
            name,
            is_own,
        })
    };
    let directory = prefix.parent().filter(|it| !it.as_os_str().is_empty());
    let entries = fs::read_dir(directory.unwrap_or(Path::new("."))).into_iter();
    let mut copies = Vec::from_iter(entries.flatten().flatten().filter_map(copy));
    copies.sort_by_key(|copy| !copy.is_own);
    copies
}

/// Keeps the stored identity up to date while the keys are rotated, until the node stops.
pub(super) async fn follow_keys(agent: Arc<Agent>) {
    let Some(store) = &agent.store else {
        return;
    };
    let mut events = agent.handle.events();
    while let Ok(Some(keyring)) = agent.handle.keyring().await {
        let mut transaction = Transaction::new();
        identity::save_keys(&identity::fingerprints(&keyring), &mut transaction);
        drop(keyring);
        store.write(transaction);
        // Wait for a change of the keyring, or for a lost event, which may have been one.
        while matches!(events.next().await, Some(Ok(event)) if !matches!(event, Event::KeyringChanged))
        {
        }
    }
}

/// Sets the files of another cluster aside, and empties them.
fn leave_behind(
    files: &Files<'_>,
    loaded: &mut Loaded,
    differences: &str,
    transaction: &mut Transaction,
) -> Result<(), String> {
    let copy = files.name_of_copy();
    let path = files.store.path().display();
    let moved = files.set_aside(&copy);
    moved
        .and_then(|()| announced::set_aside(loaded, &copy))
        .map_err(|error| {
            format!("cannot set aside '{path}', which belongs to another cluster: {error}")
        })?;
    let copy = copy.display();
    tracing::warn!(
        target: "agent",
        "The store '{path}' belongs to another cluster: {differences}. The agent starts without its \
         members, keys, bans, events, tags and services, which are kept aside in {copy}*. To adopt them for \
         this cluster, restart the agent with -set adopt_snapshot={copy}"
    );
    for table in files.store.tables() {
        if !KEPT.contains(&table.as_str()) {
            // A transaction takes only static names. This happens once in the life of a process.
            let table: &str = table.leak();
            for key in files.store.load(table).into_keys() {
                transaction.delete(table, key);
            }
        }
    }
    Ok(())
}

fn name_of(store: &Store) -> Option<String> {
    let name = store.load(TABLE).remove(NAME.as_bytes())?;
    Some(String::from_utf8_lossy(&name).into_owned())
}

/// The store, and the snapshot if it is beside one.
struct Files<'a> {
    store: &'a Store,
    snapshot: Option<PathBuf>,
}

impl Files<'_> {
    /// The node reports a snapshot that cannot be read.
    fn read_snapshot(&self) -> Vec<u8> {
        let bytes = self.snapshot.as_ref().and_then(|path| fs::read(path).ok());
        bytes.unwrap_or_default()
    }

    /// Returns a name for copies that depends on their contents. An `adopt_snapshot` that has stayed in the
    /// configuration therefore never names the files of a later image.
    fn name_of_copy(&self) -> PathBuf {
        let path = self.store.path();
        // An error is ignored here, because the attempt to copy the store reports it.
        let contents = [fs::read(path).unwrap_or_default(), self.read_snapshot()].concat();
        let hash = HashAlg::Sha256.digest(&contents);
        let id: String = hash[..ID_BYTES]
            .iter()
            .map(|it| format!("{it:02x}"))
            .collect();
        with_suffix(&path.with_extension(""), &format!("{COPY_INFIX}{id}"))
    }

    /// Copies both files, and then empties the snapshot. After an error, both are unchanged.
    fn set_aside(&self, copy: &Path) -> io::Result<()> {
        if self.store.path().exists() {
            copy_durably(self.store.path(), &with_suffix(copy, STORE_SUFFIX))?;
        }
        if let Some(snapshot) = self.snapshot.as_ref().filter(|it| it.exists()) {
            copy_durably(snapshot, copy)?;
            File::create(snapshot)?.sync_all()?;
        }
        Ok(())
    }
}

fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    let copied = fs::copy(from, to).and_then(|_| File::open(to)?.sync_all());
    // Remove a partial copy, which would take the space that the next attempt needs.
    copied.inspect_err(|_| drop(fs::remove_file(to)))
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
