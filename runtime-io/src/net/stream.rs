//! A TCP connection.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use super::ToSocketAddrs;
use super::names::{no_address, resolve};
use super::tcp::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};
use crate::either::Either::{self, Real, Simulated};
use crate::either::{delegate_read, delegate_write, either};
use crate::simulated::{Host, Stream};

/// Like [`tokio::net::TcpStream`].
#[derive(Debug)]
pub struct TcpStream(pub(super) Either<tokio::net::TcpStream, Stream>);

impl TcpStream {
    /// Connects to the first of these addresses that accepts.
    pub async fn connect<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addrs = resolve(addr).await?;
        let Some(host) = Host::current() else {
            return Ok(Self(Real(
                tokio::net::TcpStream::connect(&addrs[..]).await?,
            )));
        };
        let mut last_error = None;
        for addr in addrs {
            match Stream::connect(&host, addr).await {
                Ok(stream) => return Ok(Self(Simulated(stream))),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.unwrap_or_else(no_address))
    }

    /// Borrows the two directions, to use them at the same time.
    pub fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        match &mut self.0 {
            Real(stream) => {
                let (read, write) = stream.split();
                (ReadHalf(Real(read)), WriteHalf(Real(write)))
            }
            Simulated(stream) => (
                ReadHalf(Simulated(stream.clone())),
                WriteHalf(Simulated(stream.clone())),
            ),
        }
    }

    /// Separates the two directions, for different tasks. Dropping the writing half ends that direction.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        match self.0 {
            Real(stream) => {
                let (read, write) = stream.into_split();
                (OwnedReadHalf(Real(read)), OwnedWriteHalf(Real(write)))
            }
            Simulated(stream) => (
                OwnedReadHalf(Simulated(stream.clone())),
                OwnedWriteHalf(Simulated(stream.into_write_half())),
            ),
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

    /// Returns whether small writes are sent at once.
    pub fn nodelay(&self) -> io::Result<bool> {
        either!(&self.0, it => it.nodelay())
    }

    /// Sets whether small writes are sent at once. In a simulation they always are.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        either!(&self.0, it => it.set_nodelay(nodelay))
    }

    /// Waits for bytes, and returns them without removing them.
    pub async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.peek(buf).await)
    }

    /// Waits until a read may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, it => it.readable().await)
    }

    /// Reads what has arrived, or fails with `WouldBlock`.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, it => it.try_read(buf))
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

delegate_read!(TcpStream);
delegate_write!(TcpStream);
