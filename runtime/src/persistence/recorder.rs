//! Records a node's journal for `serf-sim replay`.

use std::path::PathBuf;
use std::time::Duration;

use serf_core::{Instant, Node};
use tracing::warn;

use crate::files::{FileError, JournalLimits, JournalWriter, Lost, Writing};

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::recorder";

/// The bytes that are buffered before a write.
const PIECE: usize = 16 * 1024;

/// The longest time that data is buffered, which bounds what a crash loses.
const DELAY: Duration = Duration::from_millis(250);

/// Moves journal data from the node to its writer. After an error, the node runs without recording.
#[derive(Debug, Default)]
pub(crate) struct Recorder(Option<Recording>);

#[derive(Debug)]
struct Recording {
    writer: JournalWriter,
    file_bytes: u64,
    path: PathBuf,
    /// The size of the current file.
    in_file: u64,
    /// The size of the current file's checkpoint.
    checkpoint: u64,
    flushed: Instant,
}

impl Recorder {
    pub(crate) fn open(
        record: Option<(PathBuf, JournalLimits)>,
        writing: Writing,
    ) -> Result<Self, FileError> {
        let Some((path, limits)) = record else {
            return Ok(Self(None));
        };
        let writer = JournalWriter::open(&path, limits, writing)?;
        Ok(Self(Some(Recording {
            writer,
            file_bytes: limits.file_bytes,
            path,
            in_file: 0,
            checkpoint: 0,
            flushed: Instant::ZERO,
        })))
    }

    /// Returns `true` if recording is enabled.
    pub(crate) fn records(&self) -> bool {
        self.0.is_some()
    }

    /// Writes what is due, for a drained node.
    pub(crate) fn settled(&mut self, node: &mut Node, now: Instant) {
        if let Some(recording) = &mut self.0 {
            let len = node.journal_len();
            // The first entry is written at once, because replay needs it.
            let late = recording.in_file == 0 || now.since(recording.flushed) >= DELAY;
            if (len >= PIECE || late) && !recording.flush(node, now) {
                node.end_journal();
                self.0 = None;
            }
        }
    }

    /// Writes the remaining data, and waits until it is on disk.
    pub(crate) async fn close(&mut self, node: &mut Node, now: Instant) {
        if let Some(mut recording) = self.0.take() {
            recording.flush(node, now);
            recording.writer.close().await;
        }
    }
}

impl Recording {
    /// Passes the buffered data to the writer. Returns `false` if recording must stop.
    fn flush(&mut self, node: &mut Node, now: Instant) -> bool {
        self.flushed = now;
        let path = self.path.display();
        let mut piece = Vec::new();
        if !node.take_journal(&mut piece) {
            warn!(target: TARGET, %path, "recording stopped: the journal buffer overflowed");
            return false;
        }
        if piece.is_empty() {
            return true;
        }
        self.in_file += piece.len() as u64;
        let mut written = self.writer.append(piece);
        // A checkpoint above the file limit would otherwise be rewritten with every write.
        let full = self.file_bytes.max(2 * self.checkpoint);
        if written.is_ok() && self.in_file >= full {
            let mut checkpoint = Vec::new();
            if !(node.restart_journal() && node.take_journal(&mut checkpoint)) {
                warn!(target: TARGET, %path, "recording stopped: the node's state is too large for a checkpoint");
                return false;
            }
            self.checkpoint = checkpoint.len() as u64;
            self.in_file = self.checkpoint;
            written = self.writer.next_file();
            written = written.and_then(|()| self.writer.append(checkpoint));
        }
        match written {
            Ok(()) => true,
            Err(Lost::Slow) => {
                warn!(target: TARGET, %path, "recording stopped: the disk is too slow");
                false
            }
            // The writer has logged the error.
            Err(Lost::Failed) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use futures_lite::future::block_on;
    use serf_core::{Action, Config, Identity, Name, Params};

    use super::*;

    #[test]
    fn the_state_of_a_node_is_at_most_half_of_a_full_file() {
        let place = tempfile::tempdir().unwrap();
        let limits = JournalLimits {
            file_bytes: 1000,
            files: 1000,
        };
        let record = Some((place.path().join("journal"), limits));
        let mut recorder = Recorder::open(record, Writing::Background).unwrap();
        let identity = Identity::new(Name::new("a").unwrap(), ([127, 0, 0, 1], 1).into());
        let params = Params::new(Config::local()).unwrap();
        let mut now = Instant::ZERO;
        let mut node = Node::recorded(identity, params, [0; 32], now).unwrap();
        for _ in 0..200 {
            now = now + DELAY;
            // The node stores the event, so its checkpoints grow.
            node.user_event("news", &[7; 400], false, now).unwrap();
            while !matches!(node.poll_action(&mut Vec::new()), Action::Wait(_)) {}
            recorder.settled(&mut node, now);
        }
        assert!(recorder.records());
        block_on(recorder.close(&mut node, now));
        let files = fs::read_dir(place.path()).unwrap();
        let sizes: Vec<u64> = files
            .map(|file| file.unwrap().metadata().unwrap().len())
            .collect();
        assert!(sizes.len() > 3, "{sizes:?}");
        // The bound covers the inputs, as much again for checkpoints, and the last file's
        // checkpoint.
        let inputs = 200 * 500;
        assert!(sizes.iter().sum::<u64>() < 3 * inputs, "{sizes:?}");
    }
}
