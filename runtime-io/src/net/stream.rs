//! A TCP connection.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::ToSocketAddrs;
use super::methods::{common_methods, reading_methods, writing_methods};
use super::names::{no_address, resolve};
use super::tcp::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};
use crate::either::Either::{self, Real, Simulated};
use crate::either::{delegate_read, delegate_write, either};
use crate::simulated::{Host, Options, Stream};

/// Like [`tokio::net::TcpStream`].
#[derive(Debug)]
pub struct TcpStream(pub(crate) Either<tokio::net::TcpStream, Stream>);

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
            match Stream::connect(&host, None, addr, Options::default()).await {
                Ok(stream) => return Ok(Self(Simulated(stream))),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.unwrap_or_else(no_address))
    }

    /// Takes over a real stream, which must be non-blocking. On a simulated node this fails the run.
    #[track_caller]
    pub fn from_std(stream: std::net::TcpStream) -> io::Result<Self> {
        Ok(Self(Real(tokio::net::TcpStream::from_std(stream)?)))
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

    common_methods!();
    reading_methods!();
    writing_methods!();

    /// Returns whether small writes are sent at once.
    pub fn nodelay(&self) -> io::Result<bool> {
        either!(&self.0, it => it.nodelay())
    }

    /// Sets whether small writes are sent at once. In a simulation they always are.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        either!(&self.0, it => it.set_nodelay(nodelay))
    }

    /// Sets how long closing waits for unsent bytes. With zero it resets the connection, and a simulation ignores other times.
    #[allow(deprecated, reason = "services still call it")]
    pub fn set_linger(&self, time: Option<Duration>) -> io::Result<()> {
        either!(&self.0, it => it.set_linger(time))
    }

    /// Makes closing reset the connection.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.set_linger(Some(Duration::ZERO))
    }

    /// Takes the error that no call has reported yet.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        either!(&self.0, it => it.take_error())
    }

    /// Polls whether a read may succeed.
    pub fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, it => it.poll_read_ready(cx))
    }

    /// Polls whether a write may succeed.
    pub fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, it => it.poll_write_ready(cx))
    }
}

delegate_read!(TcpStream);
delegate_write!(TcpStream);
