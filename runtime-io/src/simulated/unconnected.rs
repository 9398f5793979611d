//! The handle to a simulated TCP socket that neither connects nor listens yet.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use super::errno::Errno;
use super::host::{Host, lock};
use super::listener::Listener;
use super::probes::Keepalive;
use super::stream::Stream;
use super::tcp::Options;

/// Its address is taken only once it listens.
#[derive(Debug)]
pub(crate) struct Unconnected {
    host: Host,
    /// Its port is 0 until it is bound.
    local: Mutex<SocketAddr>,
    options: Mutex<Options>,
}

impl Unconnected {
    pub(crate) fn new(host: Host, wildcard: IpAddr) -> Self {
        Self {
            host,
            local: Mutex::new((wildcard, 0).into()),
            options: Mutex::default(),
        }
    }

    pub(crate) fn bind(&self, addr: SocketAddr) -> io::Result<()> {
        self.check_family(addr)?;
        let mut local = lock(&self.local);
        if local.port() != 0 {
            return Err(Errno::INVALID.into());
        }
        *local = self.host.lock().free_tcp_address(addr)?;
        Ok(())
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(*lock(&self.local))
    }

    pub(crate) async fn connect(self, to: SocketAddr) -> io::Result<Stream> {
        self.check_family(to)?;
        let options = *lock(&self.options);
        Stream::connect(&self.host, Some(self.local_addr()?), to, options).await
    }

    pub(crate) fn listen(self, backlog: u32) -> io::Result<Listener> {
        let options = *lock(&self.options);
        Listener::listen(&self.host, self.local_addr()?, backlog, options)
    }

    pub(crate) fn keepalive(&self) -> io::Result<bool> {
        Ok(lock(&self.options).keepalive.is_some())
    }

    pub(crate) fn set_keepalive(&self, keepalive: bool) -> io::Result<()> {
        lock(&self.options).keepalive = keepalive.then_some(Keepalive::DEFAULT);
        Ok(())
    }

    pub(crate) fn nodelay(&self) -> io::Result<bool> {
        Ok(lock(&self.options).nodelay)
    }

    pub(crate) fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        lock(&self.options).nodelay = nodelay;
        Ok(())
    }

    fn check_family(&self, addr: SocketAddr) -> Result<(), Errno> {
        match (*lock(&self.local), addr) {
            (SocketAddr::V4(_), SocketAddr::V6(_)) => Err(Errno::OTHER_FAMILY),
            (SocketAddr::V6(_), SocketAddr::V4(_)) => Err(Errno::INVALID),
            _ => Ok(()),
        }
    }
}
