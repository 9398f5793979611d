//! Places for connections, and who gives one up when all are taken.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// A number of places. For one more connection, the one that has been idle the longest has to go,
/// and strangers go before all others.
#[derive(Debug)]
pub(crate) struct Places {
    free: Arc<Semaphore>,
    strangers: Notify,
    /// Strangers that are idle.
    idle_strangers: AtomicUsize,
    others: Notify,
}

impl Places {
    pub(crate) fn new(count: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(count)),
            strangers: Notify::new(),
            idle_strangers: AtomicUsize::new(0),
            others: Notify::new(),
        }
    }

    /// Returns whether all places are taken.
    pub(crate) fn is_full(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// Takes a place, and waits until somebody has left if all are taken. To be called by one task
    /// only.
    pub(crate) async fn take(&self) -> OwnedSemaphorePermit {
        if let Ok(place) = Arc::clone(&self.free).try_acquire_owned() {
            return place;
        }
        let called = match self.idle_strangers.load(Ordering::Relaxed) {
            0 => &self.others,
            _ => &self.strangers,
        };
        // Heard by whoever is idle next, if nobody is.
        called.notify_one();
        let _call = Call(called);
        let place = Arc::clone(&self.free).acquire_owned().await;
        place.expect("it is never closed")
    }

    /// Waits until the place of this connection is needed. It counts as idle from the first time
    /// that this is polled until it is dropped.
    pub(crate) async fn needed(&self, by_stranger: bool) {
        if !by_stranger {
            return self.others.notified().await;
        }
        self.idle_strangers.fetch_add(1, Ordering::Relaxed);
        let _idle = IdleStranger(self);
        self.strangers.notified().await;
    }
}

/// Withdraws the call if nobody has heard it: who is idle later may stay.
struct Call<'p>(&'p Notify);

impl Drop for Call<'_> {
    fn drop(&mut self) {
        pin!(self.0.notified()).enable();
    }
}

struct IdleStranger<'p>(&'p Places);

impl Drop for IdleStranger<'_> {
    fn drop(&mut self) {
        self.0.idle_strangers.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::Pin;
    use std::task::Poll;

    use super::*;

    /// Whether it is over. A future that is not goes on waiting.
    async fn is_over(future: &mut Pin<Box<impl Future<Output = ()>>>) -> bool {
        poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_ready())).await
    }

    #[tokio::test]
    async fn strangers_make_room_first_and_then_who_has_been_idle_the_longest() {
        let places = Places::new(3);
        let mut taken = Vec::new();
        for _ in 0..3 {
            taken.push(places.take().await);
        }
        let mut idle = [false, true, false].map(|stranger| Box::pin(places.needed(stranger)));
        for connection in &mut idle {
            assert!(!is_over(connection).await);
        }
        for expected in [1, 0, 2] {
            let mut newcomer = Box::pin(async { drop(places.take().await) });
            assert!(!is_over(&mut newcomer).await);
            for (n, connection) in idle.iter_mut().enumerate() {
                if n == expected {
                    assert!(is_over(connection).await);
                    *connection = Box::pin(places.needed(false));
                }
            }
            drop(taken.pop());
            assert!(is_over(&mut newcomer).await);
            taken.push(places.take().await);
        }
    }

    #[tokio::test]
    async fn a_call_that_nobody_heard_is_withdrawn() {
        let places = Places::new(1);
        let _taken = places.take().await;
        let mut newcomer = Box::pin(async { drop(places.take().await) });
        assert!(!is_over(&mut newcomer).await);
        drop(newcomer);
        assert!(!is_over(&mut Box::pin(places.needed(false))).await);
    }
}
