//! The key-value files beside a snapshot: the node's own keys as JSON, and the cluster's keys.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::{io, thread};

use serde::{Deserialize, Serialize};
use serf_core::{ClusterState, LamportTime, NodeState};
use tracing::{error, warn};

use super::replace::{load_if_there, save, with_suffix};
use super::{FileError, FileErrorReason, Subject, Writing, parse};

const WHAT: &str = "state file";

#[derive(Serialize, Deserialize)]
struct Saved {
    value: String,
    version: LamportTime,
}

/// What a [`StateFile`] can hold.
pub(crate) trait Stored: Sized + Send + Sync + 'static {
    /// What is appended to the snapshot's path.
    const SUFFIX: &str;

    fn encode(&self) -> Vec<u8>;

    fn decode(bytes: &[u8]) -> Result<Self, FileErrorReason>;
}

/// Writes a node's state whenever it has changed.
#[derive(Debug)]
pub(crate) struct StateFile<T> {
    path: PathBuf,
    writing: Writing,
    /// What was written last, or is about to be.
    latest: Option<Arc<T>>,
    /// None before there is anything to write.
    writer: Option<(SyncSender<Arc<T>>, async_channel::Receiver<()>)>,
}

impl<T: Stored> StateFile<T> {
    /// The one that goes with a snapshot, and what is in it. None goes with a device such as `/dev/null`.
    pub(crate) fn beside(snapshot: &Path, writing: Writing) -> Option<(Self, Option<T>)> {
        if !snapshot.is_file() {
            return None;
        }
        let path = with_suffix(snapshot, T::SUFFIX);
        let read = load_state(&path).unwrap_or_else(|error| {
            warn!("{error}; starting without the saved key-value state");
            None
        });
        let file = Self {
            path,
            writing,
            latest: None,
            writer: None,
        };
        Some((file, read))
    }

    /// Has the state written if it is another one than before. Never waits: while the disk is busy, this
    /// is to be called again.
    pub(crate) fn keep(&mut self, state: Option<Arc<T>>) {
        let Some(state) = state else {
            return;
        };
        let known = self.latest.as_ref();
        if known.is_some_and(|known| Arc::ptr_eq(known, &state)) {
            return;
        }
        if self.writing == Writing::Inline {
            write_all(&self.path, [Arc::clone(&state)]);
        } else {
            let (writer, _) = self.writer.get_or_insert_with(|| begin(self.path.clone()));
            if let Err(TrySendError::Full(_)) = writer.try_send(Arc::clone(&state)) {
                return;
            }
        }
        self.latest = Some(state);
    }

    /// Waits until everything is on the disk, or has failed to get there.
    pub(crate) async fn close(self, state: Option<Arc<T>>) {
        let known = self.latest.as_ref().zip(state.as_ref());
        let missing = state
            .clone()
            .filter(|_| !known.is_some_and(|(a, b)| Arc::ptr_eq(a, b)));
        if let Some((writer, ended)) = self.writer {
            drop(writer);
            // Nothing is ever sent: this is the end of the thread.
            let _ = ended.recv().await;
        }
        if let Some(state) = missing {
            self.writing
                .run(move || write_all(&self.path, [state]))
                .await;
        }
    }
}

fn begin<T: Stored>(path: PathBuf) -> (SyncSender<Arc<T>>, async_channel::Receiver<()>) {
    let (writer, states) = sync_channel(1);
    let (running, ended) = async_channel::bounded(1);
    let write = move || {
        write_all(&path, states);
        drop(running);
    };
    let thread = thread::Builder::new().name("serf-state".to_owned());
    if let Err(error) = thread.spawn(write) {
        error!(%error, "cannot start a thread to save the key-value state");
    }
    (writer, ended)
}

fn write_all<T: Stored>(path: &Path, states: impl IntoIterator<Item = Arc<T>>) {
    let mut failing = false;
    for state in states {
        match save(Subject { what: WHAT, path }, &state.encode()) {
            Ok(()) => failing = false,
            // Once is enough: it is tried again with each change.
            Err(_) if failing => {}
            Err(error) => {
                error!("{error}; after a restart the node will not have its latest state");
                failing = true;
            }
        }
    }
}

fn load_state<T: Stored>(path: &Path) -> Result<Option<T>, FileError> {
    let subject = Subject { what: WHAT, path };
    let state = load_if_there(subject)?.map(|bytes| T::decode(&bytes));
    state
        .transpose()
        .map_err(|reason| subject.error("read", reason))
}

impl Stored for NodeState {
    const SUFFIX: &str = ".state";

    fn encode(&self) -> Vec<u8> {
        let saved = self.durable().map(|(key, it)| {
            let (value, version) = (it.text().to_owned(), it.version());
            (key, Saved { value, version })
        });
        let saved: BTreeMap<&str, Saved> = saved.collect();
        serde_json::to_vec_pretty(&saved).expect("texts are always JSON")
    }

    fn decode(bytes: &[u8]) -> Result<Self, FileErrorReason> {
        let expected = "a JSON object of keys with their values and versions";
        let saved: BTreeMap<String, Saved> = parse(bytes, expected)?;
        Ok(saved
            .into_iter()
            .map(|(key, it)| (key, it.value, it.version))
            .collect())
    }
}

impl Stored for ClusterState {
    const SUFFIX: &str = ".cluster";

    fn encode(&self) -> Vec<u8> {
        self.to_bytes()
    }

    fn decode(bytes: &[u8]) -> Result<Self, FileErrorReason> {
        let damaged = || io::Error::other("it is damaged, or from a later release").into();
        Self::from_bytes(bytes).ok_or_else(damaged)
    }
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;

    use super::*;

    type StateFile = super::StateFile<NodeState>;

    fn state(pairs: &[(&str, &str, u64)]) -> Arc<NodeState> {
        let values = pairs.iter();
        let values = values.map(|(key, value, version)| {
            let version = LamportTime::new(*version);
            ((*key).to_owned(), (*value).to_owned(), version)
        });
        Arc::new(values.collect())
    }

    #[test]
    fn the_last_state_is_in_the_file_after_the_end() {
        let place = tempfile::tempdir().unwrap();
        let snapshot = place.path().join("snapshot");
        assert!(StateFile::beside(&snapshot, Writing::Background).is_none());
        assert!(StateFile::beside(Path::new("/dev/null"), Writing::Background).is_none());
        std::fs::write(&snapshot, "").unwrap();
        let (mut file, before) = StateFile::beside(&snapshot, Writing::Background).unwrap();
        assert_eq!(before, None);
        let last = state(&[("max", "1\n\"2\"", 7), ("min", "", 3)]);
        for n in 0..100 {
            file.keep(Some(state(&[("n", "old", n)])));
        }
        file.keep(Some(Arc::clone(&last)));
        block_on(file.close(Some(Arc::clone(&last))));
        let (_, read) = StateFile::beside(&snapshot, Writing::Background).unwrap();
        assert_eq!(read.as_ref(), Some(&*last));
    }

    #[test]
    fn a_damaged_file_is_passed_over() {
        let place = tempfile::tempdir().unwrap();
        let snapshot = place.path().join("snapshot");
        std::fs::write(&snapshot, "").unwrap();
        std::fs::write(place.path().join("snapshot.state"), "{\"max\": 1}").unwrap();
        assert_eq!(
            StateFile::beside(&snapshot, Writing::Background).unwrap().1,
            None
        );
    }
}
