//! The signals of a process. Only a request to stop sends one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Context, Poll};

use super::host::{Host, Waiters};

/// The signal with which a supervisor asks a process to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopSignal {
    /// SIGINT.
    Interrupt = 2,
    /// SIGTERM.
    Terminate = 15,
}

/// Those that the process handles, by their numbers. As on tokio, it never ceases to.
pub(super) type Signals = BTreeMap<i32, Deliveries>;

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    count: u64,
    waiters: Waiters,
}

impl Host {
    /// Sends a signal. Returns `false` if the process does not handle it, and so dies of it.
    #[must_use]
    pub fn signal_stop(&self, signal: StopSignal) -> bool {
        let signals = &mut self.lock().signals;
        let Some(deliveries) = signals.get_mut(&(signal as i32)) else {
            return false;
        };
        deliveries.count += 1;
        deliveries.waiters.wake();
        true
    }
}

/// Gets the signals of one number that are sent after its creation.
#[derive(Debug)]
pub(crate) struct Handler {
    host: Host,
    number: i32,
    seen: u64,
}

impl Handler {
    pub(crate) fn new(host: Host, number: i32) -> Self {
        let seen = host.lock().signals.entry(number).or_default().count;
        Self { host, number, seen }
    }

    pub(crate) async fn recv(&mut self) -> Option<()> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    pub(crate) fn poll_recv(&mut self, cx: &Context<'_>) -> Poll<Option<()>> {
        let mut state = self.host.lock();
        let deliveries = state.signals.entry(self.number).or_default();
        if deliveries.count == self.seen {
            return deliveries.waiters.wait(cx);
        }
        self.seen = deliveries.count;
        Poll::Ready(Some(()))
    }
}
