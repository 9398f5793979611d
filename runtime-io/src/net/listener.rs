//! A TCP socket that accepts connections.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use super::names::{resolve, try_each};
use super::{TcpStream, ToSocketAddrs};
use crate::either::Either::{self, Real, Simulated};
use crate::either::either;
use crate::simulated::{Host, Listener};

/// Like [`tokio::net::TcpListener`].
#[derive(Debug)]
pub struct TcpListener(pub(super) Either<tokio::net::TcpListener, Listener>);

impl TcpListener {
    /// Listens on the first of these addresses that is free. Port 0 selects any port.
    pub async fn bind<A: ToSocketAddrs>(addr: A) -> io::Result<Self> {
        let addrs = resolve(addr).await?;
        Ok(Self(match Host::current() {
            Some(host) => Simulated(try_each(&addrs, |addr| Listener::bind(&host, addr))?),
            None => Real(tokio::net::TcpListener::bind(&addrs[..]).await?),
        }))
    }

    /// Takes over a real listener, which must be non-blocking. On a simulated node this fails the run.
    #[track_caller]
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<Self> {
        Ok(Self(Real(tokio::net::TcpListener::from_std(listener)?)))
    }

    /// Waits for a connection, and returns it with the peer's address. This method is cancel safe.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match &self.0 {
            Real(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((TcpStream(Real(stream)), peer))
            }
            Simulated(_) => poll_fn(|cx| self.poll_accept(cx)).await,
        }
    }

    /// Polls for a connection.
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        match &self.0 {
            Real(it) => it
                .poll_accept(cx)
                .map_ok(|(stream, peer)| (TcpStream(Real(stream)), peer)),
            Simulated(it) => it
                .poll_accept(cx)
                .map_ok(|(stream, peer)| (TcpStream(Simulated(stream)), peer)),
        }
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }
}
