//! The sockets and the timer that an adapter implements.

use std::io;
use std::net::SocketAddr;
use std::time::Instant as SystemInstant;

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
