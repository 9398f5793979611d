//! A watch channel: a shared value that is read without a round trip to the node.

use std::fmt;
use std::future::poll_fn;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use async_broadcast::InactiveReceiver;
use futures_lite::{Stream, StreamExt as _};

use super::error::Stopped;
use crate::threads::lock;

/// The driver's half.
#[derive(Debug)]
pub(crate) struct Sender<T> {
    value: Arc<Mutex<Arc<T>>>,
    changes: async_broadcast::Sender<()>,
    subscriptions: InactiveReceiver<()>,
}

/// The application's half. Each clone tracks changes independently.
#[derive(Debug, Clone)]
pub(crate) struct Receiver<T> {
    value: Arc<Mutex<Arc<T>>>,
    changes: async_broadcast::Receiver<()>,
}

impl<T: Clone> Sender<T> {
    pub(crate) fn new(value: impl Into<Arc<T>>) -> Self {
        let (mut changes, subscription) = async_broadcast::broadcast(1);
        changes.set_overflow(true);
        Self {
            value: Arc::new(Mutex::new(value.into())),
            changes,
            subscriptions: subscription.deactivate(),
        }
    }

    pub(crate) fn subscribe(&self) -> Receiver<T> {
        Receiver {
            value: Arc::clone(&self.value),
            changes: self.subscriptions.activate_cloned(),
        }
    }

    pub(crate) fn has_receivers(&self) -> bool {
        self.changes.receiver_count() > 0
    }

    /// Changes the value, which is cloned first if a snapshot of it is still held.
    pub(crate) fn modify(&self, change: impl FnOnce(&mut T)) {
        change(Arc::make_mut(&mut lock(&self.value)));
        self.notify();
    }

    /// Wakes the receivers.
    pub(crate) fn notify(&self) {
        // Fails only if there is no receiver.
        let _ = self.changes.try_broadcast(());
    }

    /// Lets `replace` substitute an equal value, without waking the receivers.
    pub(crate) fn substitute(&self, replace: impl FnOnce(&mut Arc<T>)) {
        replace(&mut lock(&self.value));
    }
}

impl<T> Receiver<T> {
    /// Returns a snapshot of the value.
    pub(crate) fn get(&self) -> Arc<T> {
        Arc::clone(&lock(&self.value))
    }

    /// Waits for a change since the previous call. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Result<(), Stopped> {
        poll_fn(|cx| self.poll_changed(cx)).await
    }

    pub(crate) fn poll_changed(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stopped>> {
        self.changes.poll_next(cx).map(|it| it.ok_or(Stopped))
    }

    /// Returns a stream of what `select` takes from each snapshot.
    pub(crate) fn snapshots<U: 'static>(&self, select: fn(Arc<T>) -> Arc<U>) -> Snapshots<U>
    where
        T: Send + Sync + 'static,
    {
        let value = Arc::clone(&self.value);
        let read = move || {
            let snapshot = Arc::clone(&lock(&value));
            select(snapshot)
        };
        Snapshots {
            read: Box::new(read),
            changes: self.changes.new_receiver(),
            started: false,
        }
    }
}

/// A [`Stream`] of the snapshots of a live view: the current one, then one after each change.
///
/// A slow reader skips intermediate snapshots. The stream ends when the node stops.
pub struct Snapshots<T> {
    read: Box<dyn Fn() -> Arc<T> + Send + Sync + UnwindSafe + RefUnwindSafe>,
    changes: async_broadcast::Receiver<()>,
    started: bool,
}

impl<T> fmt::Debug for Snapshots<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshots").finish_non_exhaustive()
    }
}

impl<T> Stream for Snapshots<T> {
    type Item = Arc<T>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Arc<T>>> {
        let ended = self.started && ready!(self.changes.poll_next(cx)).is_none();
        self.started = true;
        Poll::Ready((!ended).then(&self.read))
    }
}
