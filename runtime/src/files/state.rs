//! The state of a node, beside its snapshot: a JSON object of keys, each with its value and version.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;

use serde::{Deserialize, Serialize};
use serf_core::{LamportTime, NodeState};
use tracing::{error, warn};

use super::replace::{load_if_there, save, with_suffix};
use super::{FileError, Subject, parse};

const WHAT: &str = "state file";

#[derive(Serialize, Deserialize)]
struct Saved {
    value: String,
    version: LamportTime,
}

/// Writes a node's state whenever it has changed, on a thread of its own.
#[derive(Debug)]
pub(crate) struct StateFile {
    path: PathBuf,
    /// What was written last, or is about to be.
    latest: Option<Arc<NodeState>>,
    /// None before there is anything to write.
    writer: Option<(SyncSender<Arc<NodeState>>, async_channel::Receiver<()>)>,
}

impl StateFile {
    /// The one that goes with a snapshot, and what is in it. None goes with a device such as `/dev/null`.
    pub(crate) fn beside(snapshot: &Path) -> Option<(Self, Option<NodeState>)> {
        if !snapshot.is_file() {
            return None;
        }
        let path = with_suffix(snapshot, ".state");
        let read = load_state(&path).unwrap_or_else(|error| {
            warn!("{error}; starting without the saved key-value state");
            None
        });
        let file = Self {
            path,
            latest: None,
            writer: None,
        };
        Some((file, read))
    }

    /// Has the state written if it is another one than before. Never waits: while the disk is busy, this
    /// is to be called again.
    pub(crate) fn keep(&mut self, state: Option<Arc<NodeState>>) {
        let Some(state) = state else {
            return;
        };
        let known = self.latest.as_ref();
        if known.is_some_and(|known| Arc::ptr_eq(known, &state)) {
            return;
        }
        let (writer, _) = self.writer.get_or_insert_with(|| begin(self.path.clone()));
        if let Err(TrySendError::Full(_)) = writer.try_send(Arc::clone(&state)) {
            return;
        }
        self.latest = Some(state);
    }

    /// Waits until everything is on the disk, or has failed to get there.
    pub(crate) async fn close(self, state: Option<Arc<NodeState>>) {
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
            let (writer, ended) = begin(self.path);
            let _ = writer.try_send(state);
            drop(writer);
            let _ = ended.recv().await;
        }
    }
}

fn begin(path: PathBuf) -> (SyncSender<Arc<NodeState>>, async_channel::Receiver<()>) {
    let (writer, states) = sync_channel(1);
    let (running, ended) = async_channel::bounded(1);
    let write = move || {
        write_all(&path, &states);
        drop(running);
    };
    let thread = thread::Builder::new().name("serf-state".to_owned());
    if let Err(error) = thread.spawn(write) {
        error!(%error, "cannot start a thread to save the key-value state");
    }
    (writer, ended)
}

fn write_all(path: &Path, states: &Receiver<Arc<NodeState>>) {
    let mut failing = false;
    while let Ok(state) = states.recv() {
        match save_state(path, &state) {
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

fn load_state(path: &Path) -> Result<Option<NodeState>, FileError> {
    let subject = Subject { what: WHAT, path };
    let Some(text) = load_if_there(subject)? else {
        return Ok(None);
    };
    let expected = "a JSON object of keys with their values and versions";
    let saved: BTreeMap<String, Saved> =
        parse(&text, expected).map_err(|reason| subject.error("read", reason))?;
    let values = saved.into_iter();
    Ok(Some(
        values
            .map(|(key, it)| (key, it.value, it.version))
            .collect(),
    ))
}

/// What expires is left out: nobody knows how long the node will be away.
fn save_state(path: &Path, state: &NodeState) -> Result<(), FileError> {
    let lasting = state.iter().filter(|(_, it)| it.expires().is_none());
    let saved = lasting.map(|(key, it)| {
        let (value, version) = (it.text().to_owned(), it.version());
        (key, Saved { value, version })
    });
    let saved: BTreeMap<&str, Saved> = saved.collect();
    let json = serde_json::to_vec_pretty(&saved).expect("texts are always JSON");
    save(Subject { what: WHAT, path }, &json)
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;

    use super::*;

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
        assert!(StateFile::beside(&snapshot).is_none());
        assert!(StateFile::beside(Path::new("/dev/null")).is_none());
        std::fs::write(&snapshot, "").unwrap();
        let (mut file, before) = StateFile::beside(&snapshot).unwrap();
        assert_eq!(before, None);
        let last = state(&[("max", "1\n\"2\"", 7), ("min", "", 3)]);
        for n in 0..100 {
            file.keep(Some(state(&[("n", "old", n)])));
        }
        file.keep(Some(Arc::clone(&last)));
        block_on(file.close(Some(Arc::clone(&last))));
        let (_, read) = StateFile::beside(&snapshot).unwrap();
        assert_eq!(read.as_ref(), Some(&*last));
    }

    #[test]
    fn a_damaged_file_is_passed_over() {
        let place = tempfile::tempdir().unwrap();
        let snapshot = place.path().join("snapshot");
        std::fs::write(&snapshot, "").unwrap();
        std::fs::write(place.path().join("snapshot.state"), "{\"max\": 1}").unwrap();
        assert_eq!(StateFile::beside(&snapshot).unwrap().1, None);
    }
}
