//! A non-blocking socket whose readiness compio reports.
//!
//! compio only waits for readiness here, and the data moves in ordinary system calls. A wait can be cancelled without
//! losing a datagram or a connection, which a submitted receive cannot.

use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd;

use socket2::SockRef;

use crate::current;

/// A socket that is closed as soon as it is dropped.
pub(crate) struct Watched<S: AsFd> {
    pub(crate) socket: S,
}

impl<S: AsFd> Watched<S> {
    pub(crate) fn new(socket: S) -> Self {
        Self { socket }
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        current::readable(self.socket.as_fd()).await
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        current::writable(self.socket.as_fd()).await
    }

    /// Repeats an operation whenever the socket is readable, until it does not block.
    pub(crate) async fn read_with<T>(
        &self,
        mut operation: impl FnMut(&S) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match operation(&self.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.readable().await?,
                result => return result,
            }
        }
    }

    /// Repeats an operation whenever the socket is writable, until it does not block.
    pub(crate) async fn write_with<T>(
        &self,
        mut operation: impl FnMut(&S) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match operation(&self.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                result => return result,
            }
        }
    }
}

impl<S: AsFd> Drop for Watched<S> {
    /// Ends a wait whose cancellation has not reached io_uring yet, because the kernel holds the socket until then.
    fn drop(&mut self) {
        // A datagram socket reports that it is not connected, and still wakes its waiters.
        let _ = SockRef::from(&self.socket).shutdown(Shutdown::Both);
    }
}
