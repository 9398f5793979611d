//! The time that a disk takes, and the handle to an open file.

use std::future::poll_fn;
use std::io::{self, IoSlice, SeekFrom};
use std::ops::Range;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};
use tokio::sync::oneshot::{self, Receiver, Sender};

use super::content::Status;
use super::errno::Errno;
use super::host::{Host, State, ended, lock};
use super::volume::{Access, Inode, Volume};

/// The microseconds of a call that the page cache answers, including the way to tokio's pool of threads.
const CALL: Range<u64> = 20..200;
const BYTES_PER_MICROSECOND: u64 = 500;

/// The microseconds of most syncs, and of the one in eight that is slow.
const FAST_SYNC: Range<u64> = 200..900;
const SLOW_SYNC: Range<u64> = 5_000..50_000;

/// The most bytes of one write, as in tokio.
const MAX_WRITE: usize = 2 * 1024 * 1024;

fn transfer_time(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64 / BYTES_PER_MICROSECOND)
}

impl State {
    /// Begins a call, which takes `extra` longer than usual. It goes on even if nobody waits for it any more.
    fn call<T: Send + 'static>(
        &mut self,
        extra: Duration,
        result: Sender<T>,
        call: impl FnOnce(&mut Volume) -> T + Send + 'static,
    ) {
        let delay = self.random.micros(CALL) + extra;
        self.after_on_disk(delay, move |state| {
            drop(result.send(call(&mut state.volume)))
        });
    }
}

impl Host {
    fn begin<T: Send + 'static>(
        &self,
        extra: Duration,
        call: impl FnOnce(&mut Volume) -> T + Send + 'static,
    ) -> Receiver<T> {
        let (sender, result) = oneshot::channel();
        self.lock().call(extra, sender, call);
        result
    }

    /// Waits as long as work takes to reach tokio's pool of threads, and to come back.
    pub(crate) async fn reach_pool(&self) {
        // This fails only if the process has ended.
        let _ = self.begin(Duration::ZERO, |_| ()).await;
    }

    /// Makes a call to the file system, once its time has passed.
    pub(crate) async fn on_disk<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Volume) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.begin(Duration::ZERO, call)
            .await
            .map_err(|_| ended())?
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
            let opened = state.volume.open(&path, access);
            state.call(transfer_time(bytes.len()), sender, move |volume| {
                let len = bytes.len();
                let is_whole = volume.write(&opened?, 0, bytes) == len;
                is_whole.then_some(()).ok_or(Errno::NO_SPACE)
            });
        });
        Ok(result.await.map_err(|_| ended())??)
    }
}

/// What the file is doing in the background. As in tokio, that is one thing at a time.
#[derive(Debug)]
enum Task {
    Read(Receiver<()>),
    Write(Receiver<Option<Errno>>),
    Seek(Receiver<Option<Errno>>),
}

/// A task that has ended, and its error.
enum Ended {
    Read,
    Write(Option<Errno>),
    Seek(Option<Errno>),
}

#[derive(Debug, Default)]
struct Background {
    task: Option<Task>,
    /// The error of a write that nobody has asked about yet.
    write_error: Option<Errno>,
}

impl Background {
    fn poll_task(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Ended>>> {
        let result = match &mut self.task {
            None => return Poll::Ready(Ok(None)),
            Some(Task::Read(task)) => ready!(Pin::new(task).poll(cx)).map(|()| Ended::Read),
            Some(Task::Write(task)) => ready!(Pin::new(task).poll(cx)).map(Ended::Write),
            Some(Task::Seek(task)) => ready!(Pin::new(task).poll(cx)).map(Ended::Seek),
        };
        self.task = None;
        Poll::Ready(result.map(Some).map_err(|_| ended()))
    }

    /// Waits for the task, and keeps the error of a write for later.
    fn poll_idle(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Ended>>> {
        let ended = ready!(self.poll_task(cx))?;
        if let Some(Ended::Write(error)) = ended {
            self.write_error = error;
        }
        Poll::Ready(Ok(ended))
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_idle(cx))?;
        Poll::Ready(
            self.write_error
                .take()
                .map_or(Ok(()), |error| Err(error.into())),
        )
    }
}

#[derive(Debug)]
pub(crate) struct OpenFile {
    host: Host,
    inode: Inode,
    access: Access,
    /// Clones of the handle share it.
    position: Arc<Mutex<u64>>,
    background: Mutex<Background>,
}

impl OpenFile {
    pub(crate) async fn open(host: Host, path: PathBuf, access: Access) -> io::Result<Self> {
        let inode = host
            .on_disk(move |volume| Ok(volume.open(&path, access)?))
            .await?;
        Ok(Self {
            host,
            inode,
            access,
            position: Arc::default(),
            background: Mutex::default(),
        })
    }

    pub(crate) async fn try_clone(&self) -> io::Result<Self> {
        self.idle().await?;
        self.host.on_disk(|_| Ok(())).await?;
        Ok(Self {
            host: self.host.clone(),
            inode: self.inode.clone(),
            access: self.access,
            position: Arc::clone(&self.position),
            background: Mutex::default(),
        })
    }

    pub(crate) async fn status(&self) -> io::Result<Status> {
        let inode = self.inode.clone();
        self.host.on_disk(move |_| Ok(inode.status())).await
    }

    pub(crate) async fn sync_all(&self) -> io::Result<()> {
        self.idle().await?;
        let (time, through) = {
            let mut state = self.host.lock();
            let is_slow = state.random.below(8) == 0;
            let time = state
                .random
                .micros(if is_slow { SLOW_SYNC } else { FAST_SYNC });
            (time, state.volume.latest)
        };
        let inode = self.inode.clone();
        let synced = self
            .host
            .begin(time, move |volume| volume.sync(&inode, through));
        synced.await.map_err(|_| ended())
    }

    pub(crate) async fn sync_data(&self) -> io::Result<()> {
        self.sync_all().await
    }

    pub(crate) async fn set_len(&self, len: u64) -> io::Result<()> {
        self.idle().await?;
        if !self.access.writes() {
            return Err(Errno::INVALID.into());
        }
        let inode = self.inode.clone();
        self.host
            .on_disk(move |volume| Ok(volume.resize(&inode, len)?))
            .await
    }

    async fn idle(&self) -> io::Result<()> {
        poll_fn(|cx| lock(&self.background).poll_idle(cx))
            .await
            .map(drop)
    }
}

impl AsyncRead for OpenFile {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut background = lock(&self.background);
        // The bytes are copied when the time is over, so a read that is cancelled takes none.
        while !matches!(ready!(background.poll_idle(cx))?, Some(Ended::Read)) {
            if buf.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            let time = transfer_time(buf.remaining().min(self.inode.len()));
            background.task = Some(Task::Read(self.host.begin(time, |_| ())));
        }
        if !self.access.read {
            return Poll::Ready(Err(Errno::BAD_DESCRIPTOR.into()));
        }
        let mut position = lock(&self.position);
        let offset = usize::try_from(*position).unwrap_or(usize::MAX);
        let len = self.inode.read(offset, |bytes| {
            let len = bytes.len().min(buf.remaining());
            buf.put_slice(&bytes[..len]);
            len
        })?;
        *position += len as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for OpenFile {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut background = lock(&self.background);
        ready!(background.poll_flush(cx))?;
        let mut bytes = Vec::new();
        for buf in bufs {
            bytes.extend_from_slice(&buf[..buf.len().min(MAX_WRITE - bytes.len())]);
        }
        let len = bytes.len();
        let (inode, access) = (self.inode.clone(), self.access);
        let position = Arc::clone(&self.position);
        let write = move |volume: &mut Volume| {
            if len == 0 || !access.writes() {
                return (len > 0).then_some(Errno::BAD_DESCRIPTOR);
            }
            let mut position = lock(&position);
            let chosen = usize::try_from(*position).unwrap_or(usize::MAX);
            let offset = if access.append { inode.len() } else { chosen };
            let written = volume.write(&inode, offset, bytes);
            *position = (offset + written) as u64;
            (written < len).then_some(Errno::NO_SPACE)
        };
        background.task = Some(Task::Write(self.host.begin(transfer_time(len), write)));
        Poll::Ready(Ok(len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.background).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(cx)
    }
}

impl AsyncSeek for OpenFile {
    fn start_seek(self: Pin<&mut Self>, target: SeekFrom) -> io::Result<()> {
        let mut background = lock(&self.background);
        if background.task.is_some() {
            return Err(io::Error::other("another operation on the file is pending"));
        }
        let (inode, position) = (self.inode.clone(), Arc::clone(&self.position));
        let seek = move |_: &mut Volume| {
            let mut position = lock(&position);
            let reached = match target {
                SeekFrom::Start(offset) => Some(offset),
                SeekFrom::Current(offset) => position.checked_add_signed(offset),
                SeekFrom::End(offset) => (inode.len() as u64).checked_add_signed(offset),
            };
            let reached = reached.filter(|&it| i64::try_from(it).is_ok());
            *position = reached.unwrap_or(*position);
            reached.is_none().then_some(Errno::INVALID)
        };
        background.task = Some(Task::Seek(self.host.begin(Duration::ZERO, seek)));
        Ok(())
    }

    fn poll_complete(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<u64>> {
        let mut background = lock(&self.background);
        Poll::Ready(match ready!(background.poll_idle(cx))? {
            Some(Ended::Seek(Some(error))) => Err(error.into()),
            _ => Ok(*lock(&self.position)),
        })
    }
}
