//! The tasks of all nodes, and the queue of those that were woken. The seed decides their order.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, Location, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, ThreadId};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serf_runtime::testing::panics::{self, Watch};

use crate::Result;

pub(crate) type LocalFuture = Pin<Box<dyn Future<Output = Result>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaskId {
    /// `None` for a task of the test.
    pub(crate) node: Option<usize>,
    number: u64,
}

/// What a task is, for messages.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Role {
    Service,
    Spawned(&'static Location<'static>),
    Test,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service => f.write_str("the service"),
            Self::Spawned(at) => write!(f, "the task spawned at {at}"),
            Self::Test => f.write_str("the test"),
        }
    }
}

/// Something that has work to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ready {
    Task(TaskId),
    /// A node has commands, output or an expired timer.
    Node(usize),
}

/// How a task went wrong.
#[derive(Debug)]
pub(crate) enum Trouble {
    Error(String),
    Panic(String),
    /// It is pending, and no waker is left.
    Abandoned,
}

struct Queue {
    ready: Mutex<Vec<Ready>>,
    thread: ThreadId,
    /// Set once another thread has woken a task, which no seed repeats.
    is_disturbed: AtomicBool,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Vec<Ready>> {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner)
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
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_queued.swap(true, Relaxed) {
            if thread::current().id() != self.queue.thread {
                self.queue.is_disturbed.store(true, Relaxed);
            }
            self.queue.lock().push(self.item);
        }
    }
}

struct Task {
    future: LocalFuture,
    role: Role,
    wakeup: Arc<Wakeup>,
    polls: u64,
}

pub(crate) struct Executor {
    tasks: BTreeMap<TaskId, Task>,
    spawned: u64,
    queue: Arc<Queue>,
    order: ChaCha8Rng,
    panics: Watch,
}

impl Executor {
    pub(crate) fn new(seed: u64) -> Self {
        let queue = Queue {
            ready: Mutex::default(),
            thread: thread::current().id(),
            is_disturbed: AtomicBool::new(false),
        };
        Self {
            tasks: BTreeMap::new(),
            spawned: 0,
            queue: Arc::new(queue),
            order: ChaCha8Rng::seed_from_u64(seed),
            panics: Watch::start(),
        }
    }

    pub(crate) fn wakeup(&self, item: Ready) -> Arc<Wakeup> {
        Arc::new(Wakeup {
            item,
            is_queued: AtomicBool::new(false),
            queue: Arc::clone(&self.queue),
        })
    }

    pub(crate) fn spawn(&mut self, node: Option<usize>, role: Role, future: LocalFuture) -> TaskId {
        self.spawned += 1;
        let number = self.spawned;
        let id = TaskId { node, number };
        let wakeup = self.wakeup(Ready::Task(id));
        wakeup.wake_by_ref();
        let task = Task {
            future,
            role,
            wakeup,
            polls: 0,
        };
        self.tasks.insert(id, task);
        id
    }

    /// Removes a random entry from the queue.
    pub(crate) fn next(&mut self) -> Option<Ready> {
        let mut ready = self.queue.lock();
        let draw = self.order.next_u64();
        if ready.is_empty() {
            return None;
        }
        let index = draw % ready.len() as u64;
        Some(ready.swap_remove(index as usize))
    }

    /// Puts back a task that [`next`](Self::next) returned and that was not polled.
    pub(crate) fn requeue(&self, id: TaskId) {
        self.queue.lock().push(Ready::Task(id));
    }

    /// Polls a task, if it still exists.
    pub(crate) fn poll(&mut self, id: TaskId) -> Result<(), (Role, Trouble)> {
        let Some(task) = self.tasks.get_mut(&id) else {
            return Ok(());
        };
        let role = task.role;
        task.polls += 1;
        task.wakeup.rearm();
        let waker = Waker::from(Arc::clone(&task.wakeup));
        let polled = guard(&self.panics, || {
            task.future.as_mut().poll(&mut Context::from_waker(&waker))
        });
        drop(waker);
        let can_wake = Arc::strong_count(&task.wakeup) > 1 || task.wakeup.is_queued.load(Relaxed);
        let ended = match polled {
            Ok(Poll::Pending) if can_wake => return Ok(()),
            Ok(Poll::Pending) => Err(Trouble::Abandoned),
            Ok(Poll::Ready(result)) => result.map_err(|error| Trouble::Error(error.to_string())),
            Err(panic) => Err(panic),
        };
        let task = self.tasks.remove(&id);
        let dropped = self.guard(|| drop(task));
        dropped.and(ended).map_err(|trouble| (role, trouble))
    }

    /// Runs the application's code, and catches its panic.
    pub(crate) fn guard<T>(&self, run: impl FnOnce() -> T) -> Result<T, Trouble> {
        guard(&self.panics, run)
    }

    /// Drops all tasks of a node.
    pub(crate) fn kill(&mut self, node: usize) -> Result<(), Trouble> {
        let id = |number| TaskId {
            node: Some(node),
            number,
        };
        while let Some((&first, _)) = self.tasks.range(id(0)..=id(u64::MAX)).next() {
            let task = self.tasks.remove(&first);
            self.guard(|| drop(task))?;
        }
        Ok(())
    }

    pub(crate) fn is_running(&self, id: TaskId) -> bool {
        self.tasks.contains_key(&id)
    }

    pub(crate) fn is_disturbed(&self) -> bool {
        self.queue.is_disturbed.load(Relaxed)
    }

    /// Returns the unfinished task that was spawned last. Earlier ones often wait for it.
    pub(crate) fn newest(&self) -> Option<(TaskId, Role)> {
        let newest = self.tasks.iter().max_by_key(|(id, _)| id.number);
        newest.map(|(id, task)| (*id, task.role))
    }

    /// Returns the task that was polled most since [`reset_polls`](Self::reset_polls).
    pub(crate) fn busiest(&self) -> Option<(TaskId, Role)> {
        let busiest = self.tasks.iter().max_by_key(|(_, task)| task.polls);
        busiest.map(|(id, task)| (*id, task.role))
    }

    pub(crate) fn reset_polls(&mut self) {
        for task in self.tasks.values_mut() {
            task.polls = 0;
        }
    }
}

fn guard<T>(panics: &Watch, run: impl FnOnce() -> T) -> Result<T, Trouble> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|payload| {
        let text = panics::text(&*payload);
        Trouble::Panic(match panics.last().filter(|it| it.text == text) {
            Some(panic) => format!("panicked at {}: {text}", panic.location),
            None => format!("panicked: {text}"),
        })
    })
}
