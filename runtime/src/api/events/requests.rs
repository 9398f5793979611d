//! The unread requests of one subscriber, and when it has no time for more.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serf_core::{Instant, Request};

use crate::api::backlog::{Backlog, Entry};

/// A queue of this length is never overloaded, so that a slow handler has a recent request to take.
const SHORT: usize = 16;

/// A request in one queue. Each subscription gets a clone.
#[derive(Debug, Clone)]
pub(super) struct Unread {
    pub(super) request: Request,
    /// Whether any subscription has yielded it.
    was_read: Arc<AtomicBool>,
    /// The requests that the subscriber had read when this one was queued.
    earlier_reads: u64,
}

impl Unread {
    pub(super) fn new(request: Request) -> Self {
        Self {
            request,
            was_read: Arc::default(),
            earlier_reads: 0,
        }
    }

    /// Returns the request, unless another subscription has it or has yielded it.
    pub(super) fn into_orphan(self) -> Option<Request> {
        let was_read = Arc::into_inner(self.was_read)?.into_inner();
        (!was_read).then_some(self.request)
    }
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    pub(super) backlog: Backlog<Unread>,
    pub(super) bytes: usize,
    reads: u64,
    /// The time between two reads while the last expired request waited. Zero if none has expired since the queue
    /// was empty.
    pace: Duration,
}

impl Requests {
    pub(super) fn push(&mut self, mut item: Unread, arrival: u64, since: Instant) {
        item.earlier_reads = self.reads;
        self.bytes += item.request.payload.len();
        self.backlog.insert(Entry {
            arrival,
            since,
            deadline: item.request.deadline,
            item,
        });
    }

    pub(super) fn pop(&mut self, now: Instant) -> Option<Request> {
        let unread = self.backlog.pop(now)?.item;
        unread.was_read.store(true, Ordering::Relaxed);
        self.reads += 1;
        self.release(&unread);
        Some(unread.request)
    }

    /// Drops the requests whose senders have given up.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some(entry) = self.backlog.pop_expired(now) {
            let reads = self.reads - entry.item.earlier_reads;
            let waited = entry.deadline.since(entry.since);
            self.pace = waited / u32::try_from(reads + 1).unwrap_or(u32::MAX);
            self.release(&entry.item);
        }
    }

    /// Returns `true` if reading all that is queued would take longer than `timeout`.
    pub(super) fn is_overloaded(&self, timeout: Duration) -> bool {
        let queued = self.backlog.len();
        let factor = u32::try_from(queued).unwrap_or(u32::MAX);
        queued > SHORT && self.pace.saturating_mul(factor) > timeout
    }

    fn release(&mut self, removed: &Unread) {
        self.bytes -= removed.request.payload.len();
        if self.backlog.is_empty() {
            self.pace = Duration::ZERO;
        }
    }
}
