//! What a node leaves on disk while it runs: its snapshot, its state and its keys.
//!
//! Nothing here blocks: the snapshot has a thread of its own, and keys change seldom enough for a
//! thread each time. Only a simulation writes [inline](Writing::Inline).

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use async_channel::{Receiver, Sender};
use serf_core::keyring::Keyring;
use serf_core::snapshot::{EventCursors, Record, Recorder, Recovered, State};
use serf_core::{ClusterState, Event, Instant, Node, NodeState};
use tracing::{error, warn};

use crate::command::{Kind, WeakAsker};
use crate::files::{
    FileError, SnapshotStatus, SnapshotWriter, StateFile, Writing, save_cursors, take_cursors,
};
use crate::reload::StoredKeys;

/// How often the clocks are looked at.
const CLOCKS: Duration = Duration::from_millis(500);

/// Keeps the files of one node.
#[derive(Debug, Default)]
pub(crate) struct Keeper {
    snapshot: Option<Snapshot>,
    keyring: Option<KeyringFile>,
    writing: Writing,
}

/// The number of changes that a saved keyring includes, and why saving failed, if it did.
type KeyringSaved = (u64, Option<String>);

/// What a node knew before its restart.
#[derive(Debug)]
pub(crate) struct Remembered {
    pub(crate) cursors: Option<EventCursors>,
    pub(crate) snapshot: State,
    /// What it said beyond its tags.
    pub(crate) state: Option<NodeState>,
    pub(crate) cluster: Option<ClusterState>,
}

#[derive(Debug)]
struct Snapshot {
    path: PathBuf,
    writer: SnapshotWriter,
    recorder: Recorder,
    /// When the clocks were recorded last.
    clocks_at: Instant,
    records: Vec<Record>,
    state: Option<StateFile<NodeState>>,
    cluster: Option<StateFile<ClusterState>>,
}

#[derive(Debug)]
struct KeyringFile {
    /// The last change that came from the file. Writing it back could overwrite a newer edit.
    loaded: Option<u64>,
    /// Who is told how it went.
    asker: WeakAsker,
    /// What is to be written next, and after how many changes that was.
    latest: Arc<Mutex<Option<(Keyring, u64)>>>,
    /// Held by whoever writes, so that an older ring never comes after a newer one.
    writing: Arc<Mutex<StoredKeys>>,
    /// Each thread has a copy for as long as it writes, so that the other end ends with the last.
    writers: Sender<Infallible>,
    written: Receiver<Infallible>,
}

impl Keeper {
    /// Opens the snapshot, if there is to be one, and says what is in it, and what state the node had. The
    /// keyring file comes with who is to be told whenever it was written.
    pub(crate) fn open(
        snapshot: Option<&Path>,
        rejoin_after_leave: bool,
        keyring: Option<(StoredKeys, WeakAsker)>,
        writing: Writing,
    ) -> Result<(Self, Option<Remembered>), FileError> {
        let keyring = keyring.map(|(stored, asker)| {
            let (writers, written) = async_channel::bounded(1);
            KeyringFile {
                loaded: None,
                asker,
                latest: Arc::default(),
                writing: Arc::new(Mutex::new(stored)),
                writers,
                written,
            }
        });
        let Some(path) = snapshot else {
            let snapshot = None;
            return Ok((
                Self {
                    snapshot,
                    keyring,
                    writing,
                },
                None,
            ));
        };
        let (writer, recovered) =
            SnapshotWriter::open_with(writing, path.to_owned(), rejoin_after_leave)?;
        report_skipped(path, &recovered);
        let (state, before) = StateFile::beside(path, writing).unzip();
        let (cluster, cluster_before) = StateFile::beside(path, writing).unzip();
        let snapshot = Snapshot {
            path: path.to_owned(),
            writer,
            recorder: Recorder::new(&recovered.state),
            clocks_at: Instant::ZERO,
            records: Vec::new(),
            state,
            cluster,
        };
        let snapshot = Some(snapshot);
        let remembered = Remembered {
            cursors: take_cursors(path).unwrap_or_else(|error| {
                warn!("{error}; resuming from the snapshot's event clock");
                None
            }),
            snapshot: recovered.state,
            state: before.flatten(),
            cluster: cluster_before.flatten(),
        };
        Ok((
            Self {
                snapshot,
                keyring,
                writing,
            },
            Some(remembered),
        ))
    }

    /// Records an event. Returns the outcome of saving the keyring inline; a thread sends a command
    /// instead.
    pub(crate) fn event(&mut self, event: &Event, node: &Node) -> Option<KeyringSaved> {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.recorder.event(event, &mut snapshot.records);
            snapshot.write();
        }
        match event {
            Event::KeyringChanged => self.save_keyring(node),
            _ => None,
        }
    }

    /// The node has been drained.
    pub(crate) fn settled(&mut self, node: &Node, now: Instant) {
        if let Some(snapshot) = &mut self.snapshot
            && now.since(snapshot.clocks_at) >= CLOCKS
        {
            snapshot.clocks_at = now;
            snapshot.recorder.clocks(node, &mut snapshot.records);
            snapshot.write();
            if let Some(file) = &mut snapshot.state {
                file.keep(node.own_state());
            }
            if let Some(file) = &mut snapshot.cluster {
                file.keep(node.cluster_state());
            }
        }
    }

    /// The node leaves of its own will.
    pub(crate) fn leaves(&mut self, node: &Node) {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.recorder.clocks(node, &mut snapshot.records);
            snapshot.records.push(Record::Leave);
            snapshot.write();
        }
    }

    /// How the writing of the snapshot goes; `None` if there is none.
    pub(crate) fn snapshot_status(&self) -> Option<SnapshotStatus> {
        let snapshot = self.snapshot.as_ref()?;
        Some(snapshot.writer.status())
    }

    /// Waits until everything is on the disk, or has failed to get there.
    pub(crate) async fn close(&mut self, node: &Node) {
        if let Some(snapshot) = self.snapshot.take() {
            if let Some(file) = snapshot.state {
                file.close(node.own_state()).await;
            }
            if let Some(file) = snapshot.cluster {
                file.close(node.cluster_state()).await;
            }
            let status = snapshot.writer.close().await;
            if let Some(cursors) = snapshot.recorder.cursors(node)
                && let Err(error) = self
                    .writing
                    .run(move || save_cursors(&snapshot.path, &cursors))
                    .await
            {
                warn!("{error}; the next run will resume from the snapshot's event clock");
            }
            if let Some(trouble) = status.trouble {
                error!(trouble, "the snapshot is not complete");
            }
        }
        if let Some(KeyringFile {
            writers, written, ..
        }) = self.keyring.take()
        {
            drop(writers);
            let _ = written.recv().await;
        }
    }

    pub(crate) fn stored_keys(&self) -> Option<Arc<Mutex<StoredKeys>>> {
        self.keyring.as_ref().map(|file| Arc::clone(&file.writing))
    }

    /// Records that the node's current keys were read from the file.
    pub(crate) fn keyring_loaded(&mut self, node: &Node) {
        if let Some(file) = &mut self.keyring {
            file.loaded = Some(node.keyring_changes());
        }
    }

    fn save_keyring(&self, node: &Node) -> Option<KeyringSaved> {
        let (file, keys) = (self.keyring.as_ref()?, node.keyring()?);
        if file.loaded == Some(node.keyring_changes()) {
            return None;
        }
        // A panic could leave nothing half done here.
        let mut latest = file.latest.lock().unwrap_or_else(PoisonError::into_inner);
        *latest = Some((keys.clone(), node.keyring_changes()));
        drop(latest);
        let latest = Arc::clone(&file.latest);
        let (writing, writer) = (Arc::clone(&file.writing), file.writers.clone());
        let save = move || {
            let mut stored = writing.lock().unwrap_or_else(PoisonError::into_inner);
            let next = latest.lock().unwrap_or_else(PoisonError::into_inner).take();
            // Otherwise the thread before has written these keys, too.
            let (keys, changes) = next?;
            let failure = stored.save(&keys).err().map(|error| {
                error!(%error, "the keys changed, but not in the file");
                // The first words are those of the reference system, as scripts may look for them.
                let FileError { path, reason, .. } = error;
                format!("Failed to write keyring file: {}: {reason}", path.display())
            });
            drop((stored, writer));
            Some((changes, failure))
        };
        if self.writing == Writing::Inline {
            return save();
        }
        let asker = file.asker.clone();
        let save = move || {
            if let Some((changes, failure)) = save() {
                asker.tell_blocking(Kind::KeyringSaved(changes, failure));
            }
        };
        let thread = thread::Builder::new().name("serf-keyring".to_owned());
        if let Err(error) = thread.spawn(save) {
            error!(%error, "no thread to save the keys");
        }
        None
    }
}

impl Snapshot {
    fn write(&mut self) {
        for record in self.records.drain(..) {
            self.writer.append(record);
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

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;
    use serf_core::keyring::Key;
    use serf_core::{Config, Identity, Name, Params};

    use super::*;
    use crate::command::{self, Command};
    use crate::files::load_keyring;

    fn node(keys: &Keyring) -> Node {
        let identity = Identity::new(Name::new("a").unwrap(), ([127, 0, 0, 1], 1).into());
        let params = Params::new(Config::local()).unwrap();
        let node = Node::new(identity, params, [0; 32], Instant::ZERO).unwrap();
        node.with_keyring(keys.clone()).with_saved_keyring()
    }

    #[test]
    fn keys_are_in_their_file_when_the_keeper_has_closed() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("keyring.json");
        let keys = Keyring::new(Key::new(&[1; 32]).unwrap());
        let (asker, _commands) = command::channel();
        let file = Some((StoredKeys::new(path.clone(), None), asker.downgrade()));
        let (mut keeper, _) = Keeper::open(None, false, file, Writing::Background).unwrap();
        let node = node(&keys);
        keeper.event(&Event::KeyringChanged, &node);
        block_on(keeper.close(&node));
        assert_eq!(load_keyring(&path).unwrap(), keys);
    }

    #[test]
    fn the_node_is_told_why_its_keys_could_not_be_saved() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("gone").join("keyring.json");
        let mut node = node(&Keyring::new(Key::new(&[1; 32]).unwrap()));
        let other = Keyring::new(Key::new(&[2; 32]).unwrap());
        node.set_keyring(other, Instant::ZERO);
        let (asker, mut commands) = command::channel();
        let file = Some((StoredKeys::new(path, None), asker.downgrade()));
        let (mut keeper, _) = Keeper::open(None, false, file, Writing::Background).unwrap();
        keeper.event(&Event::KeyringChanged, &node);
        let Some(Command(Kind::KeyringSaved(1, Some(why)))) = block_on(commands.next()) else {
            panic!("it failed after the first change");
        };
        assert!(why.starts_with("Failed to write keyring file: /"), "{why}");
    }
}
