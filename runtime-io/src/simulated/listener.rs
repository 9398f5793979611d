//! The handle to a simulated listener.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use super::host::{Host, ended};
use super::stream::Stream;
use super::tcp::{Backlog, Options};

/// The backlog of tokio's `bind`, and the longest that Linux allows.
const BACKLOG: u32 = 128;
const MOST_BACKLOG: u32 = 4_096;

#[derive(Debug)]
pub(crate) struct Listener {
    host: Host,
    addr: SocketAddr,
}

impl Listener {
    pub(crate) fn bind(host: &Host, addr: SocketAddr) -> io::Result<Self> {
        Self::listen(host, addr, BACKLOG, Options::default())
    }

    pub(super) fn listen(
        host: &Host,
        addr: SocketAddr,
        backlog: u32,
        options: Options,
    ) -> io::Result<Self> {
        let mut state = host.lock();
        let addr = state.free_tcp_address(addr)?;
        let backlog = Backlog {
            limit: backlog.min(MOST_BACKLOG) as usize,
            options,
            ..Backlog::default()
        };
        state.tcp.listeners.insert(addr, backlog);
        let host = host.clone();
        Ok(Self { host, addr })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addr)
    }

    pub(crate) fn poll_accept(&self, cx: &Context<'_>) -> Poll<io::Result<(Stream, SocketAddr)>> {
        let tcp = &mut self.host.lock().tcp;
        let backlog = tcp.listeners.get_mut(&self.addr).ok_or_else(ended)?;
        let Some(end) = backlog.ends.pop_front() else {
            return backlog.waiters.wait(cx);
        };
        let peer = tcp.connections.get(&end).ok_or_else(ended)?.peer;
        Poll::Ready(Ok((Stream::new(self.host.clone(), end), peer)))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.host.lock().close_listener(self.addr);
    }
}
