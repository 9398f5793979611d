//! The queue of tasks and nodes that have work to do, and the wakers that fill it.

use std::sync::atomic::{
    AtomicBool, AtomicUsize,
    Ordering::{Relaxed, SeqCst},
};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Wake, Waker};
use std::thread::{self, ThreadId};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaskId {
    /// `None` for a task of the test.
    pub(crate) node: Option<usize>,
    pub(crate) number: u64,
}

/// Something that has work to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Ready {
    Task(TaskId),
    /// A node has commands, output or an expired timer.
    Node(usize),
    /// The runtime of a node's own has tasks or timers to run.
    Runtime(usize),
}

impl Ready {
    pub(crate) fn node(self) -> Option<usize> {
        match self {
            Self::Task(id) => id.node,
            Self::Node(node) | Self::Runtime(node) => Some(node),
        }
    }
}

pub(crate) struct Queue {
    ready: Mutex<Vec<Ready>>,
    thread: ThreadId,
    /// The first item whose waker another thread has used, which no seed repeats.
    disturbed: OnceLock<Ready>,
    /// The number of [`Lent`] wakers that exist.
    lent: AtomicUsize,
}

impl Queue {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            ready: Mutex::default(),
            thread: thread::current().id(),
            disturbed: OnceLock::new(),
            lent: AtomicUsize::new(0),
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<Ready>> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn wakeup(self: &Arc<Self>, item: Ready) -> Arc<Wakeup> {
        Arc::new(Wakeup {
            item,
            is_queued: AtomicBool::new(false),
            queue: Arc::clone(self),
        })
    }

    pub(crate) fn disturbed(&self) -> Option<Ready> {
        self.disturbed.get().copied()
    }

    pub(crate) fn has_lent_wakers(&self) -> bool {
        self.lent.load(SeqCst) > 0
    }
}

/// The waker of a task or a node. It is in the queue at most once.
pub(crate) struct Wakeup {
    item: Ready,
    is_queued: AtomicBool,
    queue: Arc<Queue>,
}

impl Wakeup {
    /// Lets the next wake-up queue it again.
    pub(crate) fn rearm(&self) {
        self.is_queued.store(false, Relaxed);
    }

    /// Returns a waker for one poll of a task.
    pub(crate) fn lend(self: &Arc<Self>) -> Waker {
        self.queue.lent.fetch_add(1, SeqCst);
        Waker::from(Arc::new(Lent(Arc::clone(self))))
    }

    /// Returns `true` if its task is queued, or a waker of it exists.
    pub(crate) fn can_wake(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1 || self.is_queued.load(Relaxed)
    }

    fn check_thread(&self) {
        if thread::current().id() != self.queue.thread {
            self.queue.disturbed.get_or_init(|| self.item);
        }
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.check_thread();
        if !self.is_queued.swap(true, Relaxed) {
            self.queue.lock().push(self.item);
        }
    }
}

/// A waker of which the executor keeps no clone. It is dropped by whatever the task waited for, which reveals
/// a timer on another thread even if that never fires.
struct Lent(Arc<Wakeup>);

impl Wake for Lent {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.0.check_thread();
        self.0.queue.lent.fetch_sub(1, SeqCst);
    }
}
