//! The handle to a simulated listener.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use serf_sim::hosting::Call;

use super::errno::Errno;
use super::host::{Host, State, ended};
use super::notes::Topic;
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
        let mut state = self.host.lock();
        let backlog = state.tcp.listeners.get_mut(&self.addr).ok_or_else(ended)?;
        let Some(&end) = backlog.ends.front() else {
            return backlog.waiters.wait(cx);
        };
        let fails = state.fails(Call::Accept);
        // Without a free descriptor the connection stays. Some must go, or a loop that tries again would never wait.
        if fails && state.random.below(2) == 0 {
            return Poll::Ready(Err(state.fail_accept(Errno::TOO_MANY_FILES)));
        }
        if let Some(backlog) = state.tcp.listeners.get_mut(&self.addr) {
            backlog.ends.pop_front();
        }
        if fails {
            state.close(end, true);
            return Poll::Ready(Err(state.fail_accept(Errno::ABORTED)));
        }
        let peer = state.tcp.connections.get(&end).ok_or_else(ended)?.peer;
        Poll::Ready(Ok((Stream::new(self.host.clone(), end), peer)))
    }
}

impl State {
    fn fail_accept(&mut self, error: Errno) -> io::Error {
        let text = format_args!("failed to accept a connection: {error}");
        self.note(Topic::Network, text);
        error.into()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.host.lock().close_listener(self.addr);
    }
}
