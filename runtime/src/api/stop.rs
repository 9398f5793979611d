//! The request that a service stops, from its supervisor or from a simulator.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use async_channel::{Receiver, Sender, bounded};

/// A flag that is set once, and can be awaited.
#[derive(Debug)]
pub(crate) struct StopRequest {
    /// Closing the channel makes the request.
    sender: Sender<()>,
    receiver: Receiver<()>,
    /// Whether the service has ever asked for the request, as a process installs a signal handler.
    pub(crate) is_handled: AtomicBool,
}

impl StopRequest {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = bounded(1);
        Self {
            sender,
            receiver,
            is_handled: AtomicBool::new(false),
        }
    }

    pub(crate) fn make(&self) {
        self.sender.close();
    }

    pub(crate) fn is_made(&self) -> bool {
        self.is_handled.store(true, Relaxed);
        self.sender.is_closed()
    }

    /// Like [`is_made`](Self::is_made), for a simulator, whose question does not count as handling the request.
    #[cfg(feature = "internal")]
    pub(crate) fn peek(&self) -> bool {
        self.sender.is_closed()
    }

    pub(crate) async fn wait(&self) {
        if !self.is_made() {
            let _closed = self.receiver.recv().await;
        }
    }
}
