//! Spawns tasks that are dropped with their executor.
//!
//! glommio leaks a task that is waiting when its executor ends, so a node would keep its sockets, and its handles
//! would wait for ever. The futures are therefore kept beside the tasks that poll them, in a value that the executor
//! does drop: the shares of a task queue that stays empty.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use glommio::{Latency, Shares, SharesManager};

type SharedFuture = Rc<RefCell<Pin<Box<dyn Future<Output = ()>>>>>;

thread_local! {
    /// By the id of each executor on this thread.
    static FUTURES: RefCell<BTreeMap<usize, Weak<Futures>>> = const { RefCell::new(BTreeMap::new()) };
}

/// The futures of one executor.
#[derive(Default)]
struct Futures {
    by_id: RefCell<BTreeMap<u64, SharedFuture>>,
    next_id: Cell<u64>,
}

impl SharesManager for Futures {
    fn shares(&self) -> usize {
        1
    }
}

impl Futures {
    fn of_this_executor() -> Rc<Self> {
        let executor = glommio::executor();
        FUTURES.with_borrow_mut(|all| {
            if let Some(known) = all.get(&executor.id()).and_then(Weak::upgrade) {
                return known;
            }
            let futures = Rc::new(Self::default());
            let shares = Shares::Dynamic(futures.clone());
            executor.create_task_queue(shares, Latency::NotImportant, "serf-futures");
            all.retain(|_, it| it.strong_count() > 0);
            all.insert(executor.id(), Rc::downgrade(&futures));
            futures
        })
    }
}

/// What glommio runs in place of a future.
struct Proxy {
    futures: Weak<Futures>,
    id: u64,
}

impl Future for Proxy {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let futures = self.futures.upgrade();
        // The map is not borrowed during the poll, which may spawn.
        match futures.and_then(|it| it.by_id.borrow().get(&self.id).cloned()) {
            Some(future) => future.borrow_mut().as_mut().poll(cx),
            None => Poll::Ready(()),
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        if let Some(futures) = self.futures.upgrade() {
            let removed = futures.by_id.borrow_mut().remove(&self.id);
            // Its destructor may spawn too.
            drop(removed);
        }
    }
}

/// Spawns a detached task in the current task queue.
pub(crate) fn spawn(future: impl Future<Output = ()> + 'static) {
    let futures = Futures::of_this_executor();
    let id = futures.next_id.replace(futures.next_id.get() + 1);
    let future: SharedFuture = Rc::new(RefCell::new(Box::pin(future)));
    futures.by_id.borrow_mut().insert(id, future);
    let futures = Rc::downgrade(&futures);
    glommio::spawn_local(Proxy { futures, id }).detach();
}
