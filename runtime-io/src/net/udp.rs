//! A UDP socket.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use bytes::BufMut;
use tokio::io::ReadBuf;

use super::ToSocketAddrs;
use super::names::{no_address, resolve, try_each};
use crate::either::Either::{self, Real, Simulated};
use crate::either::either;
use crate::simulated::{Datagrams, Host};

/// Like [`tokio::net::UdpSocket`].
#[derive(Debug)]
pub struct UdpSocket(Either<tokio::net::UdpSocket, Datagrams>);

impl UdpSocket {
    /// Binds the first of these addresses that is free. Port 0 selects any port.
    pub async fn bind<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addrs = resolve(addr).await?;
        Ok(Self(match Host::current() {
            Some(host) => Simulated(try_each(&addrs, |addr| Datagrams::bind(&host, addr))?),
            None => Real(tokio::net::UdpSocket::bind(&addrs[..]).await?),
        }))
    }

    /// Takes over a real socket, which must be non-blocking. On a simulated node this fails the run.
    #[track_caller]
    pub fn from_std(socket: std::net::UdpSocket) -> io::Result<Self> {
        Ok(Self(Real(tokio::net::UdpSocket::from_std(socket)?)))
    }

    /// Sets the peer of [`send`](Self::send), and ignores the datagrams of all others.
    pub async fn connect<A: ToSocketAddrs>(&self, addr: A) -> io::Result<()> {
        let addrs = resolve(addr).await?;
        match &self.0 {
            Real(socket) => socket.connect(&addrs[..]).await,
            Simulated(socket) => try_each(&addrs, |addr| socket.connect(addr)),
        }
    }

    /// Sends a datagram to the first of these addresses.
    pub async fn send_to<A: ToSocketAddrs>(&self, buf: &[u8], addr: A) -> io::Result<usize> {
        let target = *resolve(addr).await?.first().ok_or_else(no_address)?;
        match &self.0 {
            Real(socket) => socket.send_to(buf, target).await,
            Simulated(socket) => {
                socket.writable().await?;
                socket.try_send_to(buf, target)
            }
        }
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.peer_addr())
    }

    /// Sends a datagram to the peer.
    pub async fn send(&self, buf: &[u8]) -> io::Result<usize> {
        either!(&self.0, it => it.send(buf).await)
    }

    /// Like [`send`](Self::send), but fails with `WouldBlock` instead of waiting.
    pub fn try_send(&self, buf: &[u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_send(buf))
    }

    /// Like [`send_to`](Self::send_to), but fails with `WouldBlock` instead of waiting.
    pub fn try_send_to(&self, buf: &[u8], target: SocketAddr) -> io::Result<usize> {
        either!(&self.0, it => it.try_send_to(buf, target))
    }

    /// Polls to send a datagram to the peer.
    pub fn poll_send(&self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &self.0 {
            Real(socket) => socket.poll_send(cx, buf),
            Simulated(socket) => {
                ready!(socket.poll_send_ready(cx))?;
                Poll::Ready(socket.try_send(buf))
            }
        }
    }

    /// Polls to send a datagram.
    pub fn poll_send_to(
        &self,
        cx: &mut Context<'_>,
        buf: &[u8],
        target: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        match &self.0 {
            Real(socket) => socket.poll_send_to(cx, buf, target),
            Simulated(socket) => {
                ready!(socket.poll_send_ready(cx))?;
                Poll::Ready(socket.try_send_to(buf, target))
            }
        }
    }

    /// Waits for a datagram, and drops what does not fit. This method is cancel safe.
    pub async fn recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.recv(buf).await)
    }

    /// Like [`recv`](Self::recv), and also returns the sender.
    pub async fn recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, it => it.recv_from(buf).await)
    }

    /// Like [`recv`](Self::recv), but appends to a buffer.
    pub async fn recv_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        Ok(self.recv_buf_from(buf).await?.0)
    }

    /// Like [`recv_from`](Self::recv_from), but appends to a buffer.
    pub async fn recv_buf_from<B: BufMut>(&self, buf: &mut B) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, it => it.recv_buf_from(buf).await)
    }

    /// Like [`recv_from`](Self::recv_from), but leaves the datagram for the next call.
    pub async fn peek_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, it => it.peek_from(buf).await)
    }

    /// Like [`recv`](Self::recv), but fails with `WouldBlock` instead of waiting.
    pub fn try_recv(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_recv(buf))
    }

    /// Like [`recv_from`](Self::recv_from), but fails with `WouldBlock` instead of waiting.
    pub fn try_recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, it => it.try_recv_from(buf))
    }

    /// Like [`try_recv`](Self::try_recv), but appends to a buffer.
    pub fn try_recv_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        Ok(self.try_recv_buf_from(buf)?.0)
    }

    /// Like [`try_recv_from`](Self::try_recv_from), but appends to a buffer.
    pub fn try_recv_buf_from<B: BufMut>(&self, buf: &mut B) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, it => it.try_recv_buf_from(buf))
    }

    /// Polls whether a datagram may have arrived.
    pub fn poll_recv_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, it => it.poll_recv_ready(cx))
    }

    /// Polls whether a datagram may be sent.
    pub fn poll_send_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, it => it.poll_send_ready(cx))
    }

    /// Polls for a datagram.
    pub fn poll_recv(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_recv_from(cx, buf).map_ok(drop)
    }

    /// Polls for a datagram, and returns its sender.
    pub fn poll_recv_from(
        &self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        either!(&self.0, it => it.poll_recv_from(cx, buf))
    }

    /// Waits until a datagram may have arrived.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, it => it.readable().await)
    }

    /// Waits until a datagram may be sent.
    pub async fn writable(&self) -> io::Result<()> {
        either!(&self.0, it => it.writable().await)
    }
}
