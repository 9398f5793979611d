//! A non-blocking socket whose readiness compio reports.
//!
//! compio only waits for readiness here, and the data moves in ordinary system calls. A wait can be cancelled without
//! losing a datagram or a connection, which a submitted receive cannot.

use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, RawFd};

use compio::net::PollFd;
use socket2::SockRef;

/// A socket that is closed as soon as it is dropped.
pub(crate) struct Watched<S: AsFd> {
    readiness: PollFd<Descriptor>,
    pub(crate) socket: S,
}

/// The number of a socket. A wait must not own the socket: compio frees a cancelled one only later, and never if
/// its runtime is ending.
struct Descriptor(RawFd);

impl AsFd for Descriptor {
    #[allow(unsafe_code, reason = "compio's operations cannot borrow")]
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: compio uses the descriptor to start and to cancel a wait. Each wait borrows the `Watched` that owns
        // the socket, so both happen while it is open.
        unsafe { BorrowedFd::borrow_raw(self.0) }
    }
}

impl<S: AsFd> Watched<S> {
    pub(crate) fn new(socket: S) -> io::Result<Self> {
        let readiness = PollFd::new(Descriptor(socket.as_fd().as_raw_fd()))?;
        Ok(Self { readiness, socket })
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        self.readiness.read_ready().await
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        self.readiness.write_ready().await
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
