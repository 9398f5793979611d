//! A TCP socket that is configured before it connects or listens.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{TcpListener, TcpStream};
use crate::either::Either::{self, Real, Simulated};
use crate::either::either;
use crate::simulated::{Host, Unconnected};

/// Like [`tokio::net::TcpSocket`].
#[derive(Debug)]
pub struct TcpSocket(Either<tokio::net::TcpSocket, Unconnected>);

impl TcpSocket {
    /// Creates a socket for IPv4.
    pub fn new_v4() -> io::Result<Self> {
        Ok(Self(match Host::current() {
            Some(host) => Simulated(Unconnected::new(host, Ipv4Addr::UNSPECIFIED.into())),
            None => Real(tokio::net::TcpSocket::new_v4()?),
        }))
    }

    /// Creates a socket for IPv6.
    pub fn new_v6() -> io::Result<Self> {
        Ok(Self(match Host::current() {
            Some(host) => Simulated(Unconnected::new(host, Ipv6Addr::UNSPECIFIED.into())),
            None => Real(tokio::net::TcpSocket::new_v6()?),
        }))
    }

    /// Sets the local address. Port 0 selects any port.
    pub fn bind(&self, addr: SocketAddr) -> io::Result<()> {
        either!(&self.0, it => it.bind(addr))
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, it => it.local_addr())
    }

    /// Connects to this address.
    pub async fn connect(self, addr: SocketAddr) -> io::Result<TcpStream> {
        Ok(TcpStream(match self.0 {
            Real(socket) => Real(socket.connect(addr).await?),
            Simulated(socket) => Simulated(socket.connect(addr).await?),
        }))
    }

    /// Listens, and lets this many connections wait to be accepted. They inherit the socket's options.
    pub fn listen(self, backlog: u32) -> io::Result<TcpListener> {
        Ok(TcpListener(match self.0 {
            Real(socket) => Real(socket.listen(backlog)?),
            Simulated(socket) => Simulated(socket.listen(backlog)?),
        }))
    }

    /// Returns whether an idle connection is probed.
    pub fn keepalive(&self) -> io::Result<bool> {
        either!(&self.0, it => it.keepalive())
    }

    /// Sets whether an idle connection is probed. Linux begins after two hours, unless
    /// [`set_keepalive`](super::set_keepalive) gives other times.
    pub fn set_keepalive(&self, keepalive: bool) -> io::Result<()> {
        either!(&self.0, it => it.set_keepalive(keepalive))
    }

    /// Returns whether small writes are sent at once.
    pub fn nodelay(&self) -> io::Result<bool> {
        either!(&self.0, it => it.nodelay())
    }

    /// Sets whether small writes are sent at once. In a simulation they always are.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        either!(&self.0, it => it.set_nodelay(nodelay))
    }

    /// Sets whether the connections of an earlier listener leave the port free. In a simulation they always do.
    pub fn set_reuseaddr(&self, reuseaddr: bool) -> io::Result<()> {
        self.if_real(|socket| socket.set_reuseaddr(reuseaddr))
    }

    /// Sets whether other listeners can share the port. In a simulation they never can.
    #[cfg(unix)]
    pub fn set_reuseport(&self, reuseport: bool) -> io::Result<()> {
        self.if_real(|socket| socket.set_reuseport(reuseport))
    }

    /// Sets the size of the send buffer. A simulation ignores it.
    pub fn set_send_buffer_size(&self, size: u32) -> io::Result<()> {
        self.if_real(|socket| socket.set_send_buffer_size(size))
    }

    /// Sets the size of the receive buffer. A simulation ignores it.
    pub fn set_recv_buffer_size(&self, size: u32) -> io::Result<()> {
        self.if_real(|socket| socket.set_recv_buffer_size(size))
    }

    fn if_real(
        &self,
        set: impl FnOnce(&tokio::net::TcpSocket) -> io::Result<()>,
    ) -> io::Result<()> {
        match &self.0 {
            Real(socket) => set(socket),
            Simulated(_) => Ok(()),
        }
    }
}
