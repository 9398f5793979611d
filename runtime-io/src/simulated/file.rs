//! The handle to an open file.

use std::future::poll_fn;
use std::io::{self, IoSlice, SeekFrom};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};
use tokio::sync::oneshot::Receiver;

use super::disk::transfer_time;
use super::errno::Errno;
use super::host::{Host, State, ended, lock};
use super::inode::{Access, Opened, Status};
use super::notes::{Excerpt, Topic};

/// The most bytes of one read or write, as in tokio.
const MAX_TRANSFER: usize = 2 * 1024 * 1024;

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
    file: Opened,
    /// The name under which it was opened.
    path: PathBuf,
    access: Access,
    /// Clones of the handle share it.
    position: Arc<Mutex<u64>>,
    background: Mutex<Background>,
}

impl OpenFile {
    pub(crate) async fn open(host: Host, path: PathBuf, access: Access) -> io::Result<Self> {
        let name = path.clone();
        let open = move |state: &mut State| Ok(state.open(&name, access)?);
        Ok(Self {
            file: host.perform(open).await?,
            host,
            path,
            access,
            position: Arc::default(),
            background: Mutex::default(),
        })
    }

    pub(crate) async fn try_clone(&self) -> io::Result<Self> {
        self.idle().await?;
        self.host.perform(|_| Ok(())).await?;
        Ok(Self {
            host: self.host.clone(),
            file: self.file.clone(),
            path: self.path.clone(),
            access: self.access,
            position: Arc::clone(&self.position),
            background: Mutex::default(),
        })
    }

    pub(crate) async fn status(&self) -> io::Result<Status> {
        self.idle().await?;
        let file = self.file.clone();
        self.host.perform(move |_| Ok(file.inode.status())).await
    }

    pub(crate) async fn sync_all(&self) -> io::Result<()> {
        self.idle().await?;
        self.host.sync(self.file.clone(), self.path.clone()).await
    }

    pub(crate) async fn sync_data(&self) -> io::Result<()> {
        self.sync_all().await
    }

    pub(crate) async fn set_len(&self, len: u64) -> io::Result<()> {
        self.idle().await?;
        if !self.access.writes() {
            return Err(Errno::INVALID.into());
        }
        let (file, path) = (self.file.clone(), self.path.clone());
        let resize = move |state: &mut State| {
            let result = state.volume.resize(&file.inode, len);
            state.note_call(format_args!("set_len {path:?} to {len}"), result.err());
            Ok(result?)
        };
        self.host.perform(resize).await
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
        let most = buf.remaining().min(MAX_TRANSFER);
        // The bytes are copied when the time is over, so a read that is cancelled takes none.
        while !matches!(ready!(background.poll_idle(cx))?, Some(Ended::Read)) {
            if most == 0 {
                return Poll::Ready(Ok(()));
            }
            let time = transfer_time(most.min(self.file.inode.len()));
            background.task = Some(Task::Read(self.host.begin(time, |_| ())));
        }
        if !self.access.read {
            return Poll::Ready(Err(Errno::BAD_DESCRIPTOR.into()));
        }
        let mut position = lock(&self.position);
        let offset = usize::try_from(*position).unwrap_or(usize::MAX);
        let bytes = self.file.inode.read(offset, most)?;
        buf.put_slice(&bytes);
        *position += bytes.len() as u64;
        let (path, len, bytes) = (&self.path, bytes.len(), Excerpt(&bytes));
        self.host.lock().note(
            Topic::Call,
            format_args!("called read {path:?} at offset {offset}: {len} bytes, {bytes}"),
        );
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
            bytes.extend_from_slice(&buf[..buf.len().min(MAX_TRANSFER - bytes.len())]);
        }
        let len = bytes.len();
        let (file, path, access) = (self.file.clone(), self.path.clone(), self.access);
        let position = Arc::clone(&self.position);
        let write = move |state: &mut State| {
            if len == 0 || !access.writes() {
                return (len > 0).then_some(Errno::BAD_DESCRIPTOR);
            }
            let mut position = lock(&position);
            let chosen = usize::try_from(*position).unwrap_or(usize::MAX);
            let offset = if access.append {
                file.inode.len()
            } else {
                chosen
            };
            let written = state.write(&file.inode, &path, offset, &bytes);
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
        let (inode, position) = (self.file.inode.clone(), Arc::clone(&self.position));
        let seek = move |_: &mut State| {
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
