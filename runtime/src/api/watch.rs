//! A watch channel: a shared value that is read without a round trip to the node.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use arc_swap::ArcSwap;
use async_broadcast::InactiveReceiver;
use futures_lite::{Stream, StreamExt as _};

use super::error::Stopped;
use crate::threads::lock;

#[derive(Debug)]
enum Value<T> {
    /// It is changed in place, under a lock.
    Locked(Mutex<Arc<T>>),
    /// It is copied for each change, so that a reader never waits. A panic cannot leave half of a change.
    Swapped(AssertUnwindSafe<ArcSwap<T>>),
}

impl<T> Value<T> {
    fn get(&self) -> Arc<T> {
        match self {
            Self::Locked(value) => Arc::clone(&lock(value)),
            Self::Swapped(value) => value.load_full(),
        }
    }

    /// Only the one [`Sender`] calls this, so no change is lost.
    fn update(&self, change: impl FnOnce(&mut Arc<T>)) {
        match self {
            Self::Locked(value) => change(&mut lock(value)),
            Self::Swapped(value) => {
                let mut next = value.load_full();
                change(&mut next);
                value.store(next);
            }
        }
    }
}

/// The driver's half.
#[derive(Debug)]
pub(crate) struct Sender<T> {
    value: Arc<Value<T>>,
    changes: async_broadcast::Sender<()>,
    subscriptions: InactiveReceiver<()>,
}

/// The application's half. Each clone tracks changes independently.
#[derive(Debug, Clone)]
pub(crate) struct Receiver<T> {
    value: Arc<Value<T>>,
    changes: async_broadcast::Receiver<()>,
}

impl<T: Clone> Sender<T> {
    pub(crate) fn new(value: impl Into<Arc<T>>) -> Self {
        Self::of(Value::Locked(Mutex::new(value.into())))
    }

    /// Creates a channel whose readers take no lock. The value must be cheap to clone.
    pub(crate) fn lock_free(value: T) -> Self {
        Self::of(Value::Swapped(AssertUnwindSafe(ArcSwap::from_pointee(
            value,
        ))))
    }

    fn of(value: Value<T>) -> Self {
        let (mut changes, subscription) = async_broadcast::broadcast(1);
        changes.set_overflow(true);
        Self {
            value: Arc::new(value),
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
        self.value.update(|value| change(Arc::make_mut(value)));
        self.notify();
    }

    /// Wakes the receivers.
    pub(crate) fn notify(&self) {
        // Fails only if there is no receiver.
        let _ = self.changes.try_broadcast(());
    }

    /// Lets `replace` substitute an equal value, without waking the receivers.
    pub(crate) fn substitute(&self, replace: impl FnOnce(&mut Arc<T>)) {
        self.value.update(replace);
    }
}

impl<T> Receiver<T> {
    /// Returns a snapshot of the value.
    pub(crate) fn get(&self) -> Arc<T> {
        self.value.get()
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
        let read = move || select(value.get());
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
