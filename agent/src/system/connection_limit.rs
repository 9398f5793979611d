//! A limit on open connections, with eviction of idle ones.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Permits for connections. When none is free, the connection that has been idle the longest is evicted,
/// unauthenticated ones first.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    free: Arc<Semaphore>,
    unauthenticated: Notify,
    idle_unauthenticated: AtomicUsize,
    authenticated: Notify,
}

impl ConnectionLimit {
    pub(crate) fn new(count: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(count)),
            unauthenticated: Notify::new(),
            idle_unauthenticated: AtomicUsize::new(0),
            authenticated: Notify::new(),
        }
    }

    /// Returns whether no permit is free.
    pub(crate) fn is_full(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// Takes a permit. If none is free, requests an eviction and waits. Only one task may call this.
    pub(crate) async fn acquire(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() {
            return permit;
        }
        let candidates = match self.idle_unauthenticated.load(Ordering::Relaxed) {
            0 => &self.authenticated,
            _ => &self.unauthenticated,
        };
        // If no connection is idle, the next idle one gets the request.
        candidates.notify_one();
        let _request = EvictionRequest(candidates);
        let permit = Arc::clone(&self.free).acquire_owned().await;
        permit.expect("it is never closed")
    }

    /// Waits until this connection is to be closed. It counts as idle from the first poll until the
    /// future is dropped.
    pub(crate) async fn evicted(&self, unauthenticated: bool) {
        if !unauthenticated {
            return self.authenticated.notified().await;
        }
        self.idle_unauthenticated.fetch_add(1, Ordering::Relaxed);
        let _idle = IdleGuard(self);
        self.unauthenticated.notified().await;
    }
}

/// Withdraws the request on drop, so that it cannot evict a connection later.
struct EvictionRequest<'p>(&'p Notify);

impl Drop for EvictionRequest<'_> {
    fn drop(&mut self) {
        pin!(self.0.notified()).enable();
    }
}

struct IdleGuard<'p>(&'p ConnectionLimit);

impl Drop for IdleGuard<'_> {
    fn drop(&mut self) {
        self.0.idle_unauthenticated.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::Pin;
    use std::task::Poll;

    use super::*;

    /// Polls the future once.
    async fn is_ready(future: &mut Pin<Box<impl Future<Output = ()>>>) -> bool {
        poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_ready())).await
    }

    #[tokio::test]
    async fn unauthenticated_connections_are_evicted_first_and_then_the_longest_idle() {
        let limit = ConnectionLimit::new(3);
        let mut taken = Vec::new();
        for _ in 0..3 {
            taken.push(limit.acquire().await);
        }
        let mut idle =
            [false, true, false].map(|unauthenticated| Box::pin(limit.evicted(unauthenticated)));
        for connection in &mut idle {
            assert!(!is_ready(connection).await);
        }
        for expected in [1, 0, 2] {
            let mut newcomer = Box::pin(async { drop(limit.acquire().await) });
            assert!(!is_ready(&mut newcomer).await);
            for (n, connection) in idle.iter_mut().enumerate() {
                if n == expected {
                    assert!(is_ready(connection).await);
                    *connection = Box::pin(limit.evicted(false));
                }
            }
            drop(taken.pop());
            assert!(is_ready(&mut newcomer).await);
            taken.push(limit.acquire().await);
        }
    }

    #[tokio::test]
    async fn a_cancelled_acquire_evicts_no_connection() {
        let limit = ConnectionLimit::new(1);
        let _taken = limit.acquire().await;
        let mut newcomer = Box::pin(async { drop(limit.acquire().await) });
        assert!(!is_ready(&mut newcomer).await);
        drop(newcomer);
        assert!(!is_ready(&mut Box::pin(limit.evicted(false))).await);
    }
}
