//! The event loop and the traits for adding a runtime.
//!
//! An adapter implements [`Runtime`] and the socket and timer traits. Its `bind` calls [`start`]
//! and spawns [`EventLoop::run`]. There are no `Send` bounds: the loop's future is `Send` if the
//! runtime's types are.
//!
//! An adapter for a simulated network also implements [`Simulated`], and calls [`start_simulated`].
//!
//! To write a custom loop, use [`Driver`], which needs no timer or sockets. Without a runtime, use
//! `serf_core::Node`.

use std::fmt;
use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs as _, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant as SystemInstant;

use futures_lite::future;

pub use crate::clock::Clock;
pub use crate::command::{Command, Commands};
pub use crate::driver::{Driver, Io};
pub use crate::event_loop::EventLoop;
pub use crate::sockets::{Sockets, canonical, sendable, stream_failure};
pub use crate::start::{Bound, Simulated, Started, start, start_simulated};
pub use crate::streams::Task;
pub use crate::tasks::tasks;
pub use serf_core::{Instant, StreamId, StreamInput};

/// The I/O, timers and task spawning that a node needs.
pub trait Runtime: Clone + 'static {
    /// The UDP socket type.
    type Datagrams: Datagrams;
    /// The TCP listener type.
    type Listener: Listener<Stream = Self::Stream>;
    /// The TCP connection type.
    type Stream: Stream;
    /// The timer type.
    type Timer: Timer;

    /// Registers a bound, non-blocking socket with the runtime.
    ///
    /// # Errors
    /// Returns the I/O error and closes the socket.
    fn datagrams(&self, socket: UdpSocket) -> io::Result<Self::Datagrams>;

    /// Registers a listening, non-blocking socket with the runtime.
    ///
    /// # Errors
    /// Returns the I/O error and closes the socket.
    fn listener(&self, socket: TcpListener) -> io::Result<Self::Listener>;

    /// Connects to an address. Dropping the future cancels the attempt.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>>;

    /// Returns a timer that does not fire until it is set.
    fn timer(&self) -> Self::Timer;

    /// Returns a new clock that matches this runtime's timers. The default is the system clock.
    fn clock(&self) -> Clock {
        Clock::new()
    }

    /// Spawns [`Task::run`] as a detached task. Tasks end on their own, and the event loop waits
    /// for those of the node.
    fn spawn(&self, task: Task<Self>);

    /// Yields, so that the runtime can run other tasks and poll for I/O.
    fn yield_now(&self) -> impl Future<Output = ()> {
        future::yield_now()
    }
}

/// A readiness-based UDP socket.
pub trait Datagrams {
    /// Waits until a datagram or an error is likely to be available. Must be cancel safe.
    ///
    /// # Errors
    /// Returns a socket error. The socket remains usable.
    fn readable(&mut self) -> impl Future<Output = io::Result<()>>;

    /// Receives a datagram without blocking, truncating it to `buf`. May rely on cached readiness.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if none is available, or another I/O error.
    fn try_receive(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)>;

    /// Receives a datagram, bypassing cached readiness, which can be stale after a task blocked the
    /// thread.
    ///
    /// # Errors
    /// See [`try_receive`](Self::try_receive).
    fn receive_now(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.try_receive(buf)
    }

    /// Sends a datagram without blocking.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if the send buffer is full, or another I/O error.
    fn try_send(&mut self, bytes: &[u8], to: SocketAddr) -> io::Result<usize>;

    /// Closes the socket, so that its address is free when this returns.
    fn close(self) -> impl Future<Output = ()>
    where
        Self: Sized,
    {
        drop(self);
        std::future::ready(())
    }
}

/// A TCP listener.
pub trait Listener {
    /// The type of accepted connections.
    type Stream;

    /// Accepts the next connection. Must be cancel safe.
    ///
    /// # Errors
    /// Fails for an aborted connection or when out of file descriptors. The listener remains
    /// usable.
    fn accept(&mut self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>>;

    /// Closes the listener, so that its address is free when this returns.
    fn close(self) -> impl Future<Output = ()>
    where
        Self: Sized,
    {
        drop(self);
        std::future::ready(())
    }
}

/// A TCP connection that supports concurrent reads and writes. It should set `TCP_NODELAY`.
/// Dropping it or one of its futures abandons the connection.
pub trait Stream {
    /// Waits for data and returns the number of bytes read, or zero at the end of the stream.
    fn read(&self, buf: &mut [u8]) -> impl Future<Output = io::Result<usize>>;

    /// Waits for buffer space, writes at least one byte, and returns the number written.
    fn write(&self, bytes: &[u8]) -> impl Future<Output = io::Result<usize>>;

    /// Shuts down the write half.
    fn finish(&self) -> impl Future<Output = io::Result<()>>;
}

/// A resettable timer.
pub trait Timer {
    /// Sets the deadline, replacing any previous one.
    fn set(&mut self, at: SystemInstant);

    /// Waits until the deadline. Must be cancel safe.
    fn fired(&mut self) -> impl Future<Output = ()>;
}

/// A pending host name lookup.
pub type Resolving = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

/// A runtime-specific host name resolver.
#[derive(Clone)]
pub struct Resolver(Arc<dyn Fn(String, u16) -> Resolving + Send + Sync>);

impl Resolver {
    /// Creates a resolver that calls `start` with each host and port.
    ///
    /// `start` must spawn the lookup and return immediately. Its future must work on any executor,
    /// because handles can be used from any of them.
    pub fn new(start: impl Fn(String, u16) -> Resolving + Send + Sync + 'static) -> Self {
        Self(Arc::new(start))
    }

    /// Returns the system resolver, running on a blocking thread pool.
    #[must_use]
    pub fn system() -> Self {
        Self::new(|name, port| {
            let found = move || (name, port).to_socket_addrs().map(Iterator::collect);
            Box::pin(blocking::unblock(found))
        })
    }

    pub(crate) fn resolve(&self, name: String, port: u16) -> Resolving {
        self.0(name, port)
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}
