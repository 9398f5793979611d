//! Recognises the files of another node, as in a machine image that was made after its agent had run.
//!
//! A node that resumed from them would run every event since the image was made, and announce the other
//! node's local keys.

use serf_core::snapshot::{Replay, State};
use serf_tokio::files::Transaction;

use super::adoption::{self, LOCAL_KEYS};
use super::{Files, name_of, with_suffix};
use crate::config::Settings;

const CURSORS: &str = "event-cursors";

/// The tables that belong to one node. Cluster keys and bans are the same on all.
const PERSONAL: [&str; 4] = [CURSORS, LOCAL_KEYS, "handler-jobs", "coalescing"];

/// How many of the other node's peers become seeds.
const MAX_SEEDS: usize = 16;

/// If the files were another node's, this one starts as a new member, and joins the members of the snapshot
/// unless it has seeds. `owner` is the name in the store.
pub(super) fn take_over(
    files: &Files<'_>,
    owner: Option<&str>,
    settings: &mut Settings,
    transaction: &mut Transaction,
) -> Result<(), String> {
    let name = &settings.node_name;
    let Some(path) = files.snapshot.as_ref().filter(|_| owner != Some(name)) else {
        return Ok(());
    };
    let store = files.store;
    let snapshot = files.read_snapshot();
    let mut replay = Replay::new(settings.rejoin_after_leave);
    replay.feed(&snapshot);
    let state = replay.finish().state;
    let other = match owner {
        Some(owner) => format!("'{owner}'"),
        None if !store.load(CURSORS).is_empty() && omits(&snapshot, &state, name) => {
            "another name".to_owned()
        }
        None => return Ok(()),
    };
    let copy = with_suffix(path, ".foreign");
    // A host may have started under a wrong name once. Its own copy is about to be replaced.
    let earlier = adoption::open(&copy).ok();
    let own = earlier.filter(|earlier| name_of(earlier).as_ref() == Some(name));
    let own_keys = own.map(|own| own.load(LOCAL_KEYS)).unwrap_or_default();
    files.set_aside(&copy).map_err(|error| {
        let path = path.display();
        format!("cannot set aside '{path}', which belongs to a node of {other}: {error}")
    })?;
    tracing::warn!(
        target: "agent",
        "The snapshot and its store belong to another node ({other}). '{name}' starts as a new \
         member, without that node's events and local keys; the files were copied to {}",
        copy.display()
    );
    for table in PERSONAL {
        for key in store.load(table).into_keys() {
            transaction.delete(table, key);
        }
    }
    if !own_keys.is_empty() {
        tracing::info!(target: "agent", "Took back the local keys that '{name}' had before its name changed");
    }
    for (key, value) in own_keys {
        transaction.put(LOCAL_KEYS, key, value);
    }
    if settings.start_join.is_empty() && settings.retry_join.addrs.is_empty() {
        let peers = state.alive().values().take(MAX_SEEDS);
        settings.retry_join.addrs = peers.map(ToString::to_string).collect();
        settings.retry_join.max_retries = None;
    }
    Ok(())
}

/// Returns whether a snapshot lists members but never mentions this node. A node records itself, which
/// identifies the stores of version 0.1.3, where no owner is named.
fn omits(snapshot: &[u8], state: &State, name: &str) -> bool {
    // The format cannot hold every name, and a node that has left may have removed itself.
    if name.contains(char::is_control) || state.left() && !state.alive().is_empty() {
        return false;
    }
    let text = String::from_utf8_lossy(snapshot);
    let members = text.lines().filter_map(|line| line.strip_prefix("alive: "));
    let names: Vec<_> = members
        .filter_map(|it| Some(it.rsplit_once(' ')?.0))
        .collect();
    !names.is_empty() && !names.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_foreign(snapshot: &str, rejoin_after_leave: bool) -> bool {
        let mut replay = Replay::new(rejoin_after_leave);
        replay.feed(snapshot.as_bytes());
        omits(snapshot.as_bytes(), &replay.finish().state, "web 1")
    }

    #[test]
    fn a_snapshot_is_foreign_only_if_it_must_have_named_this_node() {
        let peer = "alive: db 10.0.0.2:7946\n";
        let own = "alive: web 1 10.0.0.1:7946\n";
        assert!(is_foreign(peer, false));
        assert!(is_foreign(&format!("{peer}leave\n"), false));
        assert!(!is_foreign(&format!("{peer}leave\n"), true));
        assert!(!is_foreign(&format!("{own}{peer}leave\n"), false));
        assert!(!is_foreign("event-clock: 9\n", false));
    }
}
