//! The tasks, timers and readiness of the compio runtime that runs on this thread.
//!
//! Each version of compio has its own current runtime and cannot see that of another. Programs that were written for
//! our earlier releases use 0.17, so this is the one place that chooses between the two versions.

use std::io;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, RawFd};
use std::time::Instant;

use compio::runtime::fd::PollFd;

fn is_0_17() -> bool {
    compio_0_17::runtime::Runtime::try_with_current(|_| ()).is_ok()
}

pub(crate) fn spawn(task: impl Future<Output = ()> + 'static) {
    if is_0_17() {
        compio_0_17::runtime::spawn(task).detach();
    } else {
        compio::runtime::spawn(task).detach();
    }
}

pub(crate) async fn sleep_until(at: Instant) {
    if is_0_17() {
        compio_0_17::time::sleep_until(at).await;
    } else {
        compio::time::sleep_until(at).await;
    }
}

pub(crate) async fn readable(socket: BorrowedFd<'_>) -> io::Result<()> {
    let socket = Descriptor(socket.as_raw_fd());
    if is_0_17() {
        compio_0_17::net::PollFd::new(socket)?.read_ready().await
    } else {
        PollFd::new(socket)?.read_ready().await
    }
}

pub(crate) async fn writable(socket: BorrowedFd<'_>) -> io::Result<()> {
    let socket = Descriptor(socket.as_raw_fd());
    if is_0_17() {
        compio_0_17::net::PollFd::new(socket)?.write_ready().await
    } else {
        PollFd::new(socket)?.write_ready().await
    }
}

/// The number of a socket. A wait must not own the socket: compio frees a cancelled one only later, and never if
/// its runtime is ending.
struct Descriptor(RawFd);

impl AsFd for Descriptor {
    #[allow(unsafe_code, reason = "compio's operations cannot borrow")]
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: compio uses the descriptor to start and to cancel a wait. `readable` and `writable` borrow the socket
        // for as long as they wait, so both happen while it is open.
        unsafe { BorrowedFd::borrow_raw(self.0) }
    }
}
