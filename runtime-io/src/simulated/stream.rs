//! The handle to a simulated connection.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BufMut;
use serf_sim::hosting::{Call, End, Signal};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};
use tokio::task::coop;

use super::errno::Errno;
use super::host::{Host, ended};
use super::ports::destination;
use super::probes::Keepalive;
use super::tcp::{Connection, Options, Phase, ROOM};

/// Closes its connection when it is dropped.
#[derive(Debug)]
struct Socket {
    host: Host,
    end: End,
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.host.lock().close(self.end, false);
    }
}

/// A stream, or a half of one. The connection is open until the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct Stream {
    socket: Arc<Socket>,
    finishes_on_drop: bool,
}

impl Stream {
    pub(super) fn new(host: Host, end: End) -> Self {
        Self {
            socket: Arc::new(Socket { host, end }),
            finishes_on_drop: false,
        }
    }

    pub(crate) async fn connect(
        host: &Host,
        bound: Option<SocketAddr>,
        to: SocketAddr,
        options: Options,
    ) -> io::Result<Self> {
        let end = host.lock().dial(bound, destination(to), options)?;
        let stream = Self::new(host.clone(), end);
        let answer = poll_fn(|cx| {
            stream.with(|connection| match connection.phase {
                Phase::Dialling => connection.writers.wait(cx),
                Phase::Established | Phase::Broken => Poll::Ready(Ok(connection.error.take())),
            })?
        });
        let error: io::Result<Option<Errno>> = answer.await;
        error?.map_or(Ok(stream), |error| Err(error.into()))
    }

    pub(crate) fn into_write_half(mut self) -> Self {
        self.finishes_on_drop = true;
        self
    }

    pub(crate) fn is_half_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.socket, &other.socket)
    }

    /// Drops a writing half without ending its direction.
    pub(crate) fn forget(mut self) {
        self.finishes_on_drop = false;
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.with(|connection| connection.local)
    }

    pub(crate) fn peer_addr(&self) -> io::Result<SocketAddr> {
        let peer = self.with(|connection| (!connection.is_over()).then_some(connection.peer))?;
        Ok(peer.ok_or(Errno::NOT_CONNECTED)?)
    }

    pub(crate) fn nodelay(&self) -> io::Result<bool> {
        self.with(|connection| connection.options.nodelay)
    }

    pub(crate) fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.with(|connection| connection.options.nodelay = nodelay)
    }

    pub(crate) fn set_linger(&self, time: Option<Duration>) -> io::Result<()> {
        let resets = time.is_some_and(|time| time.as_secs() == 0);
        self.with(|connection| connection.options.resets_on_close = resets)
    }

    pub(crate) fn set_keepalive(
        &self,
        idle: Duration,
        interval: Duration,
        probes: u32,
    ) -> io::Result<()> {
        let keepalive = Keepalive::new(idle, interval, probes)?;
        self.with(|connection| connection.options.keepalive = Some(keepalive))?;
        self.socket.host.lock().keep_alive(self.socket.end);
        Ok(())
    }

    pub(crate) fn take_error(&self) -> io::Result<Option<io::Error>> {
        self.with(|connection| connection.error.take().map(io::Error::from))
    }

    pub(crate) async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        poll_fn(|cx| self.poll_ready(cx, interest)).await
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_read_ready(cx)).await
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_write_ready(cx)).await
    }

    pub(crate) async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        let buf = &mut ReadBuf::new(buf);
        poll_fn(|cx| self.poll_peek(cx, buf)).await
    }

    pub(crate) fn poll_peek(
        &self,
        cx: &Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_read_ready(cx))?;
        let len = self.with(|connection| {
            // Otherwise a loop that peeks for more would never get it.
            connection.first_part = None;
            copy_unread(connection, buf)
        })??;
        Poll::Ready(Ok(len))
    }

    pub(crate) fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.read(&mut ReadBuf::new(buf))
    }

    pub(crate) fn try_read_buf(&self, buf: &mut impl BufMut) -> io::Result<usize> {
        let unread = self.with(|connection| connection.unread.len())?;
        let mut bytes = vec![0; buf.chunk_mut().len().min(unread)];
        let len = self.try_read(&mut bytes)?;
        buf.put_slice(&bytes[..len]);
        Ok(len)
    }

    pub(crate) fn try_write(&self, buf: &[u8]) -> io::Result<usize> {
        self.try_write_vectored(&[IoSlice::new(buf)])
    }

    pub(crate) fn poll_read_ready(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.poll_ready(cx, Interest::READABLE).map_ok(drop)
    }

    pub(crate) fn poll_write_ready(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.poll_ready(cx, Interest::WRITABLE).map_ok(drop)
    }

    fn with<T>(&self, access: impl FnOnce(&mut Connection) -> T) -> io::Result<T> {
        let mut state = self.socket.host.lock();
        let connection = state.tcp.connections.get_mut(&self.socket.end);
        connection.map(access).ok_or_else(ended)
    }

    fn signal(&self, signal: Signal) {
        self.socket.host.lock().signal(self.socket.end, signal);
    }

    fn poll_ready(&self, cx: &Context<'_>, interest: Interest) -> Poll<io::Result<Ready>> {
        if self.socket.host.is_halted() {
            return Poll::Pending;
        }
        self.with(|connection| {
            let ready = readiness(connection, interest);
            if !ready.is_empty() {
                return Poll::Ready(Ok(ready));
            }
            if interest.is_readable() {
                connection.readers.add(cx);
            }
            if interest.is_writable() {
                connection.writers.add(cx);
            }
            Poll::Pending
        })?
    }

    fn read(&self, buf: &mut ReadBuf<'_>) -> io::Result<usize> {
        let (len, rooms) = self.with(|connection| {
            let len = copy_unread(connection, buf)?;
            connection.unread.drain(..len);
            let rest = connection.first_part.map(|part| part - len);
            connection.first_part = rest.filter(|&rest| rest > 0);
            let freed = connection.freed + len;
            connection.freed = freed % ROOM;
            let expects_more = !connection.has_peer_finished && !connection.is_over();
            Ok::<_, Errno>((len, if expects_more { freed / ROOM } else { 0 }))
        })??;
        for _ in 0..rooms {
            self.signal(Signal::Room);
        }
        Ok(len)
    }

    pub(crate) fn try_write_vectored(&self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        let bytes = self.with(|connection| {
            if connection.has_finished || connection.phase == Phase::Broken {
                return Err(connection.error.take().unwrap_or(Errno::BROKEN_PIPE));
            }
            if connection.room == 0 {
                return Err(Errno::WOULD_BLOCK);
            }
            let mut bytes = Vec::new();
            for buf in bufs {
                bytes.extend_from_slice(&buf[..buf.len().min(connection.room - bytes.len())]);
            }
            connection.room -= bytes.len();
            Ok(bytes)
        })??;
        let len = bytes.len();
        if len > 0 {
            let Socket { host, end } = &*self.socket;
            host.lock().attempt(Call::Send, None, |state, _| {
                state.signal(*end, Signal::Data(bytes));
                state.probe_while_full(*end);
            });
        }
        Ok(len)
    }

    fn finish(&self) -> io::Result<()> {
        let is_new = self.with(|connection| {
            let is_new = !connection.has_finished && connection.phase == Phase::Established;
            connection.has_finished = true;
            is_new
        })?;
        if is_new {
            self.signal(Signal::Finish);
        }
        Ok(())
    }
}

fn readiness(connection: &Connection, interest: Interest) -> Ready {
    let is_broken = connection.phase == Phase::Broken;
    let (reads, writes) = (interest.is_readable(), interest.is_writable());
    let mut ready = Ready::EMPTY;
    if reads && (connection.has_peer_finished || is_broken) {
        ready |= Ready::READABLE | Ready::READ_CLOSED;
    } else if reads && !connection.unread.is_empty() {
        ready |= Ready::READABLE;
    }
    if writes && connection.is_over() {
        ready |= Ready::WRITABLE | Ready::WRITE_CLOSED;
    } else if writes && (connection.room > 0 || connection.has_finished) {
        ready |= Ready::WRITABLE;
    }
    ready
}

/// Copies the bytes that have arrived. Once there are none, an error is reported once, and then the end.
fn copy_unread(connection: &mut Connection, buf: &mut ReadBuf<'_>) -> Result<usize, Errno> {
    if connection.unread.is_empty() && !connection.has_peer_finished {
        return match connection.phase {
            Phase::Broken => connection.error.take().map_or(Ok(0), Err),
            Phase::Dialling | Phase::Established => Err(Errno::WOULD_BLOCK),
        };
    }
    let arrived = connection.first_part.unwrap_or(connection.unread.len());
    let len = arrived.min(buf.remaining());
    let (front, back) = connection.unread.as_slices();
    let from_front = len.min(front.len());
    buf.put_slice(&front[..from_front]);
    buf.put_slice(&back[..len - from_front]);
    Ok(len)
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.finishes_on_drop {
            // This fails only if the process has ended.
            let _ = self.finish();
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // As on tokio, a task whose stream is always ready must let the others run.
        let budget = ready!(coop::poll_proceed(cx));
        ready!(self.poll_read_ready(cx))?;
        budget.made_progress();
        Poll::Ready(self.read(buf).map(drop))
    }
}

impl AsyncWrite for Stream {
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
        let budget = ready!(coop::poll_proceed(cx));
        ready!(self.poll_write_ready(cx))?;
        budget.made_progress();
        let written = self.try_write_vectored(bufs);
        // The call in which a fault has ended the process does not return.
        if self.socket.host.is_halted() {
            return Poll::Pending;
        }
        Poll::Ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.finish())
    }
}
