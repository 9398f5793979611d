//! A bounded channel that allocates on demand. The standard library's allocates its whole capacity.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvError, RecvTimeoutError};
use std::time::Duration;

/// The sending half.
#[derive(Debug)]
pub(super) struct Sender<T> {
    items: mpsc::Sender<T>,
    waiting: Arc<AtomicUsize>,
    limit: usize,
}

/// The receiving half.
#[derive(Debug)]
pub(super) struct Receiver<T> {
    items: mpsc::Receiver<T>,
    waiting: Arc<AtomicUsize>,
}

/// Creates a channel that holds up to `limit` items.
pub(super) fn bounded<T>(limit: usize) -> (Sender<T>, Receiver<T>) {
    let (send, receive) = mpsc::channel();
    let waiting = Arc::new(AtomicUsize::new(0));
    let sender = Sender {
        items: send,
        waiting: Arc::clone(&waiting),
        limit,
    };
    let receiver = Receiver {
        items: receive,
        waiting,
    };
    (sender, receiver)
}

impl<T> Sender<T> {
    /// Sends without blocking. Returns `false` if the channel is full or closed.
    ///
    /// Concurrent senders may exceed the limit by one each.
    pub(super) fn try_send(&self, item: T) -> bool {
        if self.waiting.load(Ordering::Relaxed) >= self.limit {
            return false;
        }
        // Counted first, so that the receiver cannot make it underflow.
        self.waiting.fetch_add(1, Ordering::Relaxed);
        self.items.send(item).is_ok()
    }
}

impl<T> Receiver<T> {
    pub(super) fn recv(&self) -> Result<T, RecvError> {
        self.items.recv().inspect(|_| self.taken())
    }

    pub(super) fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        self.items.recv_timeout(timeout).inspect(|_| self.taken())
    }

    fn taken(&self) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receiving_frees_capacity() {
        let (sender, receiver) = bounded(2);
        assert!(sender.try_send(1) && sender.try_send(2));
        assert!(!sender.try_send(3));
        assert_eq!(receiver.recv(), Ok(1));
        assert!(sender.try_send(4) && !sender.try_send(5));
        assert_eq!(receiver.recv_timeout(Duration::ZERO), Ok(2));
        assert_eq!(receiver.recv(), Ok(4));
        drop(receiver);
        assert!(!sender.try_send(6));
    }
}
