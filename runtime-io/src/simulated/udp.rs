//! The datagram sockets of a host, and the handle to one.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BufMut;
use serf_sim::Instant;
use serf_sim::hosting::{Call, Packet};
use tokio::io::ReadBuf;

use super::errno::Errno;
use super::host::{Host, State, Waiters, ended};
use super::ports::{as_seen_by, covers, destination};

const MAX_PAYLOAD: usize = 65_507;

/// Linux's default receive buffer, and about what it charges for each datagram beyond the payload.
const RECEIVE_BUFFER: usize = 212_992;
const OVERHEAD: usize = 768;

/// The datagrams that a socket sends in one instant, and about the time that Linux takes for them.
const BURST: usize = 256;
const BURST_TIME: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
struct Socket {
    peer: Option<SocketAddr>,
    /// Each with its sender.
    unread: VecDeque<(SocketAddr, Vec<u8>)>,
    buffered: usize,
    /// Whether the peer's port has turned out to be closed, until one call has reported that.
    is_refused: bool,
    readers: Waiters,
    /// When it was bound, until tokio would know that it is writable.
    registered_at: Option<Instant>,
    /// When it has last sent, and how many datagrams in that instant.
    burst: Option<(Instant, usize)>,
}

impl Socket {
    fn sent_at(&self, now: Instant) -> usize {
        let burst = self.burst.filter(|(at, _)| *at == now);
        burst.map_or(0, |(_, count)| count)
    }

    fn check_refusal(&mut self) -> Result<(), Errno> {
        if std::mem::take(&mut self.is_refused) {
            return Err(Errno::REFUSED);
        }
        Ok(())
    }

    /// Copies what fits of the oldest datagram, and returns its sender.
    fn copy_first(&mut self, buf: &mut ReadBuf<'_>) -> Result<SocketAddr, Errno> {
        // tokio does not ask the system while the socket is not readable.
        if self.unread.is_empty() {
            return Err(Errno::WOULD_BLOCK);
        }
        self.check_refusal()?;
        let (from, payload) = &self.unread[0];
        buf.put_slice(&payload[..payload.len().min(buf.remaining())]);
        Ok(*from)
    }
}

/// The sockets, by their addresses.
#[derive(Debug, Default)]
pub(super) struct Udp(BTreeMap<SocketAddr, Socket>);

impl Udp {
    fn receiver(&mut self, from: SocketAddr, to: SocketAddr) -> Option<&mut Socket> {
        let (_, socket) = self.0.iter_mut().find(|(bound, _)| covers(**bound, to))?;
        Some(socket).filter(|socket| socket.peer.is_none_or(|peer| peer == from))
    }
}

impl State {
    pub(super) fn on_datagram(&mut self, from: SocketAddr, to: SocketAddr, payload: Vec<u8>) {
        let Some(socket) = self.udp.receiver(from, to) else {
            return self.send(from.ip(), Packet::Unreachable { from: to, to: from });
        };
        if socket.buffered < RECEIVE_BUFFER {
            socket.buffered += payload.len() + OVERHEAD;
            socket.unread.push_back((from, payload));
            socket.readers.wake();
        }
    }

    pub(super) fn on_unreachable(&mut self, from: SocketAddr, to: SocketAddr) {
        if let Some(socket) = self.udp.receiver(from, to).filter(|it| it.peer.is_some()) {
            socket.is_refused = true;
            socket.readers.wake();
        }
    }
}

/// The handle to a socket. Sending does not wait for the network: a full queue of the host drops the datagram.
#[derive(Debug)]
pub(crate) struct Datagrams {
    host: Host,
    bound: SocketAddr,
}

impl Datagrams {
    pub(crate) fn bind(host: &Host, addr: SocketAddr) -> io::Result<Self> {
        let state = &mut *host.lock();
        let bound = state.ports.bind(addr, state.udp.0.keys().copied())?;
        let socket = Socket {
            registered_at: Some(state.now),
            ..Socket::default()
        };
        state.udp.0.insert(bound, socket);
        let host = host.clone();
        Ok(Self { host, bound })
    }

    pub(crate) fn connect(&self, peer: SocketAddr) -> io::Result<()> {
        let peer = destination(peer);
        self.source_for(peer)?;
        self.with(|socket| socket.peer = Some(peer))
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self.with(|socket| socket.peer)? {
            Some(peer) => Ok(as_seen_by(self.bound, self.source_for(peer)?)),
            None => Ok(self.bound),
        }
    }

    pub(crate) fn peer_addr(&self) -> io::Result<SocketAddr> {
        let peer = self.with(|socket| socket.peer)?;
        Ok(as_seen_by(self.bound, peer.ok_or(Errno::NOT_CONNECTED)?))
    }

    pub(crate) async fn send(&self, buf: &[u8]) -> io::Result<usize> {
        self.writable().await?;
        self.try_send(buf)
    }

    pub(crate) fn try_send(&self, buf: &[u8]) -> io::Result<usize> {
        self.check_registration()?;
        let peer = self.with(|socket| socket.peer)?;
        self.try_send_to(buf, peer.ok_or(Errno::NO_DESTINATION)?)
    }

    pub(crate) fn try_send_to(&self, buf: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.check_registration()?;
        if buf.len() > MAX_PAYLOAD {
            return Err(Errno::TOO_LONG.into());
        }
        let to = destination(to);
        let from = self.source_for(to)?;
        let now = self.host.lock().now;
        self.with(|socket| {
            socket.burst = Some((now, socket.sent_at(now) + 1));
            socket.check_refusal()
        })??;
        let payload = buf.to_vec();
        self.host.lock().attempt(Call::Send, None, |state, _| {
            state.send(to.ip(), Packet::Datagram { from, to, payload });
        });
        Ok(buf.len())
    }

    pub(crate) async fn recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        Ok(self.recv_from(buf).await?.0)
    }

    pub(crate) async fn recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.wait_for_input().await?;
        self.try_recv_from(buf)
    }

    pub(crate) async fn recv_buf_from(
        &self,
        buf: &mut impl BufMut,
    ) -> io::Result<(usize, SocketAddr)> {
        self.wait_for_input().await?;
        self.try_recv_buf_from(buf)
    }

    pub(crate) fn try_recv_buf_from(
        &self,
        buf: &mut impl BufMut,
    ) -> io::Result<(usize, SocketAddr)> {
        let mut bytes = vec![0; buf.chunk_mut().len().min(MAX_PAYLOAD)];
        let (len, from) = self.try_recv_from(&mut bytes)?;
        buf.put_slice(&bytes[..len]);
        Ok((len, from))
    }

    pub(crate) async fn peek_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.wait_for_input().await?;
        let buf = &mut ReadBuf::new(buf);
        let from = self.with(|socket| socket.copy_first(buf))??;
        Ok((buf.filled().len(), as_seen_by(self.bound, from)))
    }

    pub(crate) fn try_recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        Ok(self.try_recv_from(buf)?.0)
    }

    pub(crate) fn try_recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let buf = &mut ReadBuf::new(buf);
        let from = self.receive(buf)?;
        Ok((buf.filled().len(), from))
    }

    pub(crate) fn poll_recv_from(
        &self,
        cx: &Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        ready!(self.poll_recv_ready(cx))?;
        Poll::Ready(self.receive(buf))
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_recv_ready(cx)).await
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_send_ready(cx)).await
    }

    /// Waits after a burst, so that time passes in a loop that only sends.
    pub(crate) fn poll_send_ready(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.host.lock();
        if state.is_halted {
            return Poll::Pending;
        }
        let now = state.now;
        let socket = state.udp.0.get_mut(&self.bound).ok_or_else(ended)?;
        socket.registered_at = None;
        if socket.sent_at(now) < BURST {
            return Poll::Ready(Ok(()));
        }
        let waker = cx.waker().clone();
        state.after(BURST_TIME, move |_| waker.wake());
        Poll::Pending
    }

    pub(crate) fn poll_recv_ready(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.with(|socket| {
            if socket.unread.is_empty() {
                return socket.readers.wait(cx);
            }
            Poll::Ready(Ok(()))
        })?
    }

    /// Waits for a datagram, or fails with a refusal. As on tokio, that alone does not make the socket readable.
    async fn wait_for_input(&self) -> io::Result<()> {
        poll_fn(|cx| {
            self.with(Socket::check_refusal)??;
            self.poll_recv_ready(cx)
        })
        .await
    }

    /// Fails once if the socket is so new that tokio would not know of its readiness yet.
    fn check_registration(&self) -> io::Result<()> {
        let now = self.host.lock().now;
        if self.with(|socket| socket.registered_at.take())? == Some(now) {
            return Err(Errno::WOULD_BLOCK.into());
        }
        Ok(())
    }

    fn receive(&self, buf: &mut ReadBuf<'_>) -> io::Result<SocketAddr> {
        let from = self.with(|socket| {
            let from = socket.copy_first(buf)?;
            if let Some((_, payload)) = socket.unread.pop_front() {
                socket.buffered -= payload.len() + OVERHEAD;
            }
            Ok::<_, Errno>(from)
        })??;
        Ok(as_seen_by(self.bound, from))
    }

    fn source_for(&self, to: SocketAddr) -> Result<SocketAddr, Errno> {
        self.host.lock().ports.source(self.bound, to.ip())
    }

    fn with<T>(&self, access: impl FnOnce(&mut Socket) -> T) -> io::Result<T> {
        let mut state = self.host.lock();
        state
            .udp
            .0
            .get_mut(&self.bound)
            .map(access)
            .ok_or_else(ended)
    }
}

impl Drop for Datagrams {
    fn drop(&mut self) {
        self.host.lock().udp.0.remove(&self.bound);
    }
}
