//! Restores a node from its files and keeps them up to date: the snapshot, the store and the keyring.
//!
//! Threads do the writing, except in a simulation, which writes [inline](Writing::Inline).
//!
//! - `cursors`, `keys`: the node's tables in the store
//! - `keyring`: the keyring file
//! - `recorder`: the journal

mod cursors;
mod keyring;
mod keys;
pub(crate) mod recorder;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serf_core::snapshot::{Record, Recorder, Recovered};
use serf_core::{Event, Instant, Node};
use tracing::{error, warn};

use self::cursors::Cursors;
pub(crate) use self::keyring::KeyringFile;
use self::keyring::KeyringSaved;
use self::keys::Keys;
use crate::files::{
    FileError, SnapshotStatus, SnapshotWriter, Store, StoreStatus, StoredKeys, Transaction, Writing,
};

/// How often clocks and keys are saved.
const SAVE_INTERVAL: Duration = Duration::from_millis(500);

/// The files of one node.
#[derive(Debug, Default)]
pub(crate) struct Persistence {
    snapshot: Option<Snapshot>,
    /// `None` unless the snapshot is a regular file.
    tables: Option<Tables>,
    pub(crate) keyring: Option<KeyringFile>,
}

#[derive(Debug)]
struct Snapshot {
    writer: SnapshotWriter,
    recorder: Recorder,
    records: Vec<Record>,
    saved_at: Instant,
    /// The event clock of the published events, and the one in the file.
    event_clock: u64,
    written_event_clock: u64,
}

#[derive(Debug)]
struct Tables {
    store: Store,
    cursors: Cursors,
    keys: Keys,
}

impl Persistence {
    /// Opens a snapshot and its store, and restores a new node from them.
    pub(crate) fn restore(
        path: &Path,
        rejoin_after_leave: bool,
        writing: Writing,
        node: &mut Node,
        now: Instant,
    ) -> Result<Self, FileError> {
        // The store comes first, because its lock also protects the snapshot.
        let store = Store::open_with(writing, path)?;
        let (writer, recovered) =
            SnapshotWriter::open_with(writing, path.to_owned(), rejoin_after_leave)?;
        report_skipped(path, &recovered);
        let mut state = recovered.state;
        let written_event_clock = state.event_clock();
        let tables = store.map(|store| {
            let mut keys = Keys::default();
            let (cursors, saved) = Cursors::open(store.clone(), &mut state);
            keys.restore_cluster(&store, node, now);
            node.restore(&state);
            if let Some(saved) = &saved {
                node.restore_event_cursors(saved);
            }
            keys.restore_local(&store, node, now);
            Tables {
                store,
                cursors,
                keys,
            }
        });
        let snapshot = Snapshot {
            writer,
            recorder: Recorder::new(&state),
            records: Vec::new(),
            saved_at: Instant::ZERO,
            event_clock: state.event_clock(),
            written_event_clock,
        };
        Ok(Self {
            snapshot: Some(snapshot),
            tables,
            keyring: None,
        })
    }

    /// Records an event that is about to be published. Returns the outcome of saving the keyring inline.
    pub(crate) fn event(&mut self, event: &Event, node: &Node) -> Option<KeyringSaved> {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.recorder.event(event, &mut snapshot.records);
            snapshot.write();
        }
        if let Some(tables) = &mut self.tables {
            tables.cursors.advance(matches!(event, Event::User(_)));
        }
        match event {
            Event::KeyringChanged => self.keyring.as_ref()?.save(node),
            _ => None,
        }
    }

    /// Saves what is due, for a drained node. Returns when to call this again at the latest.
    pub(crate) fn settled(&mut self, node: &Node, now: Instant) -> Option<Instant> {
        let snapshot = self.snapshot.as_mut()?;
        let periodic = now.since(snapshot.saved_at) >= SAVE_INTERVAL;
        if periodic {
            snapshot.saved_at = now;
            snapshot.recorder.clocks(node, &mut snapshot.records);
            snapshot.write();
        }
        let tables = self.tables.as_mut()?;
        if periodic || tables.cursors.deadline().is_some_and(|due| due <= now) {
            let cursors = snapshot.recorder.cursors(node);
            tables.cursors.save(cursors, snapshot.event_clock, now);
        }
        if periodic {
            tables.save_keys(node);
            snapshot.write_event_clock(&tables.store.status());
        }
        tables.cursors.deadline()
    }

    /// Queues the changed keys, and returns the store if there is one.
    pub(crate) fn save_keys(&mut self, node: &Node) -> Option<Store> {
        let tables = self.tables.as_mut()?;
        tables.save_keys(node);
        Some(tables.store.clone())
    }

    /// Records that the node is leaving.
    pub(crate) fn leaves(&mut self, node: &Node) {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.recorder.clocks(node, &mut snapshot.records);
            // A leave resets the clocks. Without this one, the next run would accept replayed queries.
            let asked = node.query_time().before(1).get();
            snapshot.records.push(Record::Leave);
            snapshot
                .records
                .extend((asked > 0).then_some(Record::QueryClock(asked)));
            snapshot.write();
        }
    }

    pub(crate) fn snapshot_status(&self) -> Option<SnapshotStatus> {
        Some(self.snapshot.as_ref()?.writer.status())
    }

    pub(crate) fn store_status(&self) -> Option<StoreStatus> {
        Some(self.tables.as_ref()?.store.status())
    }

    /// Waits until everything is on disk, or a last attempt has failed.
    pub(crate) async fn close(&mut self, node: &Node) {
        if let Some(mut snapshot) = self.snapshot.take() {
            snapshot.recorder.clocks(node, &mut snapshot.records);
            snapshot.write();
            if let Some(mut tables) = self.tables.take() {
                tables.save_keys(node);
                let cursors = snapshot.recorder.cursors(node);
                tables.cursors.close(cursors, snapshot.event_clock).await;
                if let Err(error) = tables.store.verify_and_flush().await {
                    error!("{error}; the latest changes are not saved");
                }
                snapshot.write_event_clock(&tables.store.status());
            }
            if let Some(trouble) = snapshot.writer.close().await.trouble {
                error!(trouble, "the snapshot is not complete");
            }
        }
        if let Some(keyring) = self.keyring.take() {
            keyring.close().await;
        }
    }

    pub(crate) fn stored_keys(&self) -> Option<Arc<Mutex<StoredKeys>>> {
        self.keyring.as_ref().map(|file| Arc::clone(&file.stored))
    }

    /// Records that the node's current keys were read from the file.
    pub(crate) fn keyring_loaded(&mut self, node: &Node) {
        if let Some(file) = &mut self.keyring {
            file.loaded = Some(node.keyring_changes());
        }
    }
}

impl Tables {
    fn save_keys(&mut self, node: &Node) {
        let mut transaction = Transaction::new();
        self.keys.save(node, &mut transaction);
        self.store.write(transaction);
    }
}

impl Snapshot {
    /// Appends the new records, except for the event clock, which must wait for the cursors.
    fn write(&mut self) {
        for record in self.records.drain(..) {
            match record {
                Record::EventClock(clock) => self.event_clock = clock,
                record => self.writer.append(record),
            }
        }
    }

    /// Appends the event clock of the committed cursors. While the store fails, the snapshot alone keeps
    /// a restart from repeating events, so it gets the current clock.
    fn write_event_clock(&mut self, store: &StoreStatus) {
        let clock = match store.trouble {
            Some(_) => self.event_clock,
            None => store.event_clock,
        };
        if clock > self.written_event_clock {
            self.written_event_clock = clock;
            self.writer.append(Record::EventClock(clock));
        }
    }
}

fn report_skipped(path: &Path, recovered: &Recovered) {
    for skipped in &recovered.skipped {
        warn!(path = %path.display(), "snapshot: {skipped}");
    }
    let listed = recovered.skipped.len() as u64;
    if recovered.skipped_count > listed {
        let more = recovered.skipped_count - listed;
        warn!(path = %path.display(), more, "snapshot: further lines were skipped");
    }
}
