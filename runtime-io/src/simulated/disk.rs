//! The calls to a host's disk: the time that they take, the faults at them, and their notes.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serf_sim::hosting::Call;
use tokio::sync::oneshot::{self, Receiver, Sender};

use super::errno::Errno;
use super::host::{Host, State, ended};
use super::inode::{Access, Inode, Opened};
use super::notes::{Excerpt, Topic};
use super::volume::Volume;

/// The microseconds of a call that the page cache answers, including the way to tokio's pool of threads.
const CALL: Range<u64> = 20..200;
const BYTES_PER_MICROSECOND: u64 = 500;

/// The microseconds of most syncs, and of the one in eight that is slow.
const FAST_SYNC: Range<u64> = 200..900;
const SLOW_SYNC: Range<u64> = 5_000..50_000;

pub(super) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64 / BYTES_PER_MICROSECOND)
}

impl State {
    /// Begins a call, which takes `extra` longer than usual. It goes on even if its future is dropped.
    fn call<T: Send + 'static>(
        &mut self,
        extra: Duration,
        result: Sender<T>,
        call: impl FnOnce(&mut Self) -> T + Send + 'static,
    ) {
        let delay = self.random.micros(CALL) + extra;
        self.after_on_disk(delay, move |state| drop(result.send(call(state))));
    }

    pub(super) fn open(&mut self, path: &Path, access: Access) -> Result<Opened, Errno> {
        let opened = self.volume.open(path, access).map(Inode::open);
        self.note_call(
            format_args!("open {path:?} ({access})"),
            opened.as_ref().err(),
        );
        opened
    }

    /// Writes as many bytes as there is space for, and returns their number. `path` is how the file was opened.
    pub(super) fn write(
        &mut self,
        inode: &Inode,
        path: &Path,
        offset: usize,
        bytes: &[u8],
    ) -> usize {
        let write = |state: &mut Self, _| {
            let written = state.volume.write(inode, offset, bytes);
            let len = bytes.len();
            let (topic, outcome) = if written == len {
                (Topic::Call, String::new())
            } else {
                let outcome = format!(", but the disk was full after {written} of {len} bytes");
                (Topic::Damage, outcome)
            };
            let bytes = Excerpt(bytes);
            state.note(
                topic,
                format_args!("called write {path:?} at offset {offset}: {bytes}{outcome}"),
            );
            written
        };
        self.attempt(Call::Write, Some(path), write).unwrap_or(0)
    }

    fn sync(&mut self, inode: &Inode, path: &Path, through: u64) -> Result<(), Errno> {
        let sync = |state: &mut Self, fails: bool| {
            if !fails {
                state.volume.sync(inode, through);
                state.note(Topic::Call, format_args!("called sync {path:?}"));
                return Ok(());
            }
            if let Some(mut content) = inode.content() {
                content.fail_sync(through);
            }
            let error = Errno::INPUT_OUTPUT;
            state.note(Topic::Damage, format_args!("called sync {path:?}: {error}"));
            Err(error)
        };
        self.attempt(Call::Sync, Some(path), sync).unwrap_or(Ok(()))
    }
}

impl Host {
    pub(super) fn begin<T: Send + 'static>(
        &self,
        extra: Duration,
        call: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> Receiver<T> {
        let (sender, result) = oneshot::channel();
        self.lock().call(extra, sender, call);
        result
    }

    /// Makes a call, once its time has passed.
    pub(super) async fn perform<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut State) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let result = self.begin(Duration::ZERO, call);
        result.await.map_err(|_| ended())?
    }

    /// Waits as long as work takes to reach tokio's pool of threads, and to come back.
    pub(crate) async fn reach_pool(&self) {
        // This fails only if the process has ended.
        let _ = self.begin(Duration::ZERO, |_| ()).await;
    }

    /// Makes the call of this `name` to the file system.
    pub(crate) async fn on_path<T: Send + 'static>(
        &self,
        name: &'static str,
        path: PathBuf,
        call: fn(&mut Volume, &Path) -> io::Result<T>,
    ) -> io::Result<T> {
        let call = move |state: &mut State| {
            let result = call(&mut state.volume, &path);
            state.note_call(format_args!("{name} {path:?}"), result.as_ref().err());
            result
        };
        self.perform(call).await
    }

    pub(crate) async fn read_file(&self, path: PathBuf) -> io::Result<Vec<u8>> {
        let call = move |state: &mut State| {
            let result = state.volume.read(&path);
            match &result {
                Ok(bytes) => {
                    let (len, bytes) = (bytes.len(), Excerpt(bytes));
                    let text = format_args!("called read {path:?}: {len} bytes, {bytes}");
                    state.note(Topic::Call, text);
                }
                Err(error) => state.note_call(format_args!("read {path:?}"), Some(error)),
            }
            result
        };
        self.perform(call).await
    }

    pub(crate) async fn rename(&self, from: PathBuf, to: PathBuf) -> io::Result<()> {
        let call = move |state: &mut State| {
            let renamed = state.attempt(Call::Rename, Some(&from), |state, _| {
                let result = state.volume.rename(&from, &to);
                let error = result.as_ref().err();
                state.note_call(format_args!("rename {from:?} to {to:?}"), error);
                result
            });
            renamed.ok_or_else(ended)?
        };
        self.perform(call).await
    }

    /// Empties a file, and then writes it. The process can be killed in between.
    pub(crate) async fn write_file(&self, path: PathBuf, bytes: Vec<u8>) -> io::Result<()> {
        let access = Access {
            write: true,
            create: true,
            truncate: true,
            ..Access::default()
        };
        let (sender, result) = oneshot::channel();
        let delay = self.lock().random.micros(CALL);
        self.lock().after_on_disk(delay, move |state| {
            let opened = state.open(&path, access);
            state.call(transfer_time(bytes.len()), sender, move |state| {
                let is_whole = state.write(&opened?.inode, &path, 0, &bytes) == bytes.len();
                is_whole.then_some(()).ok_or(Errno::NO_SPACE)
            });
        });
        Ok(result.await.map_err(|_| ended())??)
    }

    /// Makes the changes of a file durable that precede this call.
    pub(super) async fn sync(&self, file: Opened, path: PathBuf) -> io::Result<()> {
        let (time, through) = {
            let mut state = self.lock();
            let is_slow = state.random.below(8) == 0;
            let time = state
                .random
                .micros(if is_slow { SLOW_SYNC } else { FAST_SYNC });
            (time, state.volume.latest)
        };
        let synced = self.begin(time, move |state| state.sync(&file.inode, &path, through));
        Ok(synced.await.map_err(|_| ended())??)
    }
}
