//! The signals of a process. Only a request to stop sends one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Context, Poll};

use super::host::{Host, Waiters};

pub(crate) const INTERRUPT: i32 = 2;
const TERMINATE: i32 = 15;

/// Those that the process handles, by their numbers. As on tokio, it never ceases to.
pub(super) type Signals = BTreeMap<i32, Deliveries>;

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    count: u64,
    waiters: Waiters,
}

impl Host {
    /// Sends SIGTERM, or SIGINT if the process handles only that. Returns `false` if it handles neither.
    #[must_use]
    pub fn signal_stop(&self) -> bool {
        let signals = &mut self.lock().signals;
        for number in [TERMINATE, INTERRUPT] {
            if let Some(deliveries) = signals.get_mut(&number) {
                deliveries.count += 1;
                deliveries.waiters.wake();
                return true;
            }
        }
        false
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
