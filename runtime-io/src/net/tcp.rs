//! The halves of a [`TcpStream`](super::TcpStream).

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::net::tcp;

use crate::either::{Either, delegate_read, delegate_write, either};
use crate::simulated::Stream;

/// Like [`tokio::net::tcp::ReadHalf`].
#[derive(Debug)]
pub struct ReadHalf<'a>(pub(super) Either<tcp::ReadHalf<'a>, Stream>);

/// Like [`tokio::net::tcp::WriteHalf`].
#[derive(Debug)]
pub struct WriteHalf<'a>(pub(super) Either<tcp::WriteHalf<'a>, Stream>);

/// Like [`tokio::net::tcp::OwnedReadHalf`].
#[derive(Debug)]
pub struct OwnedReadHalf(pub(super) Either<tcp::OwnedReadHalf, Stream>);

/// Like [`tokio::net::tcp::OwnedWriteHalf`].
#[derive(Debug)]
pub struct OwnedWriteHalf(pub(super) Either<tcp::OwnedWriteHalf, Stream>);

impl ReadHalf<'_> {
    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.peer_addr())
    }

    /// Waits for bytes, and returns them without removing them.
    pub async fn peek(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&mut self.0, it => it.peek(buf).await)
    }

    /// Waits until a read may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, it => it.readable().await)
    }

    /// Reads what has arrived, or fails with `WouldBlock`.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_read(buf))
    }
}

impl WriteHalf<'_> {
    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.peer_addr())
    }

    /// Waits until a write may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        either!(&self.0, it => it.writable().await)
    }

    /// Writes what fits, or fails with `WouldBlock`.
    pub fn try_write(&self, buf: &[u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_write(buf))
    }
}

impl OwnedReadHalf {
    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.peer_addr())
    }

    /// Waits for bytes, and returns them without removing them.
    pub async fn peek(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&mut self.0, it => it.peek(buf).await)
    }

    /// Waits until a read may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, it => it.readable().await)
    }

    /// Reads what has arrived, or fails with `WouldBlock`.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_read(buf))
    }
}

impl OwnedWriteHalf {
    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Returns the peer's address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.peer_addr())
    }

    /// Waits until a write may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        either!(&self.0, it => it.writable().await)
    }

    /// Writes what fits, or fails with `WouldBlock`.
    pub fn try_write(&self, buf: &[u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_write(buf))
    }
}

delegate_read!(ReadHalf<'_>);
delegate_write!(WriteHalf<'_>);
delegate_read!(OwnedReadHalf);
delegate_write!(OwnedWriteHalf);
