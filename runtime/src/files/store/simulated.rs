//! A store whose file is in memory, on the disk of a simulated host.

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::Duration;

use futures_lite::future::yield_now;

use super::disk::Disk;
use super::log::Log;
use super::writer::{COMMIT_DELAY, Writer};
use super::{Shared, Store};
use crate::files::Writing;
use crate::threads::lock;

/// How often a flush is polled within one step of the simulator before its caller counts as blocking.
const BLOCKING_POLLS: usize = 64;

thread_local! {
    /// The number of steps that the simulators of this thread have taken.
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// How a store asks its simulator for a commit. It has no waker once it is closed.
#[derive(Debug)]
pub(super) struct Committer(Mutex<Option<Waker>>);

impl Committer {
    /// Announces a flush. Returns `false` if the simulator cannot answer it: the store is closed, or the caller is
    /// in `block_on`, and so keeps the simulator from running.
    pub(super) async fn takes_flush(&self) -> bool {
        let Some(waker) = lock(&self.0).clone() else {
            return false;
        };
        waker.wake();
        let step = STEPS.get();
        for _ in 0..BLOCKING_POLLS {
            yield_now().await;
            if STEPS.get() != step {
                return true;
            }
        }
        false
    }
}

/// The simulator's side of a [`Store`]. It takes the place of the thread that commits.
#[derive(Debug)]
pub struct SimulatedStore {
    store: Store,
    file: Arc<Mutex<File>>,
}

#[derive(Debug)]
struct File {
    bytes: Vec<u8>,
    is_disk_full: bool,
}

impl SimulatedStore {
    /// How long a write that is not flushed waits for its commit.
    pub const COMMIT_DELAY: Duration = COMMIT_DELAY;

    /// Opens a store from the [contents](Self::contents) of an earlier one, or a new one from no bytes. Each flush
    /// wakes `on_flush`, and waits for the next [commit](Self::commit).
    #[must_use]
    pub fn open(bytes: Vec<u8>, on_flush: Waker) -> Self {
        let file = Arc::new(Mutex::new(File {
            bytes,
            is_disk_full: false,
        }));
        let disk = Memory(Arc::clone(&file));
        let path = disk.path().to_owned();
        let log = Log::open(Box::new(disk)).expect("memory can be read");
        let store = Store(Arc::new(Shared {
            beside: path.with_extension(""),
            identity: path.clone(),
            writing: Writing::Background,
            simulator: Some(Committer(Mutex::new(Some(on_flush)))),
            writer: Arc::new(Writer::new(path, log)),
            checkpoints: Mutex::default(),
        }));
        Self { store, file }
    }

    /// Returns the application's side.
    #[must_use]
    pub fn store(&self) -> Store {
        self.store.clone()
    }

    /// Sets whether every commit fails.
    pub fn set_disk_full(&self, is_full: bool) {
        lock(&self.file).is_disk_full = is_full;
    }

    /// Returns `true` if a write has not been committed.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        self.store.0.writer.has_pending()
    }

    /// Returns `true` if a flush waits for the next commit.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.store.0.writer.is_awaited()
    }

    /// Reports that the simulator has control. Call this before each poll of a task.
    pub fn note_step() {
        STEPS.set(STEPS.get() + 1);
    }

    /// Lets the present flush and all later ones commit at once.
    pub fn close(&self) {
        if let Some(Committer(waker)) = &self.store.0.simulator {
            lock(waker).take();
        }
        if self.is_awaited() {
            self.commit();
        }
    }

    /// Commits the pending writes, unless the disk is full.
    pub fn commit(&self) {
        self.store.0.writer.commit();
    }

    /// Returns what is on the disk now.
    #[must_use]
    pub fn contents(&self) -> Vec<u8> {
        lock(&self.file).bytes.clone()
    }
}

/// A commit is atomic, and happens when its time is over.
#[derive(Debug)]
struct Memory(Arc<Mutex<File>>);

impl Memory {
    fn change(&self, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut file = lock(&self.0);
        if file.is_disk_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        change(&mut file.bytes);
        Ok(())
    }
}

impl Disk for Memory {
    fn path(&self) -> &Path {
        Path::new("(simulated)/snapshot.store")
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(Some(lock(&self.0).bytes.clone()).filter(|bytes| !bytes.is_empty()))
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let range = offset as usize..offset as usize + bytes.len();
        self.change(|file| {
            file.resize(file.len().max(range.end), 0);
            file[range].copy_from_slice(bytes);
        })
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.change(|file| file.truncate(length as usize))
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.change(|file| bytes.clone_into(file))
    }

    fn set_aside(&mut self, _bytes: &[u8]) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The simulator saves the node's keys elsewhere. So on a full disk, even an empty commit must fail.
    fn holds(&self, length: u64) -> bool {
        let file = lock(&self.0);
        !file.is_disk_full && file.bytes.len() as u64 >= length
    }
}
