//! The tasks of all nodes. The seed decides the order in which they run.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, Location, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake as _};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serf_runtime::hosted::SimulatedStore;
use serf_runtime::testing::panics::{self, Watch};

use crate::wakers::{Queue, Ready, TaskId, Wakeup};
use crate::{Result, foreign};

pub(crate) type LocalFuture = Pin<Box<dyn Future<Output = Result>>>;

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

/// How a task went wrong.
#[derive(Debug)]
pub(crate) enum Trouble {
    Error(String),
    Panic(String),
    /// It is pending, and no waker is left.
    Abandoned,
    /// Its runtime never becomes idle.
    #[cfg(feature = "tokio")]
    Busy,
    /// What it does outside of the simulator's control.
    #[cfg(feature = "tokio")]
    Foreign(&'static str),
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
    pub(crate) queue: Arc<Queue>,
    /// The length of the queue after the last draw.
    left_in_queue: usize,
    order: ChaCha8Rng,
    panics: Watch,
}

impl Executor {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            tasks: BTreeMap::new(),
            spawned: 0,
            left_in_queue: 0,
            queue: Queue::new(),
            order: ChaCha8Rng::seed_from_u64(seed),
            panics: Watch::start(),
        }
    }

    pub(crate) fn spawn(&mut self, node: Option<usize>, role: Role, future: LocalFuture) -> TaskId {
        self.spawned += 1;
        let number = self.spawned;
        let id = TaskId { node, number };
        let wakeup = self.queue.wakeup(Ready::Task(id));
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
        // Some channels wake their receivers in a random order, as tokio's `watch` does.
        ready[self.left_in_queue..].sort_unstable();
        self.left_in_queue = ready.len() - 1;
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
        SimulatedStore::note_step();
        task.wakeup.rearm();
        let waker = task.wakeup.lend();
        let polled = guard(&self.panics, || {
            task.future.as_mut().poll(&mut Context::from_waker(&waker))
        });
        drop(waker);
        let ended = match polled {
            Ok(Poll::Pending) if task.wakeup.can_wake() => return Ok(()),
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

    /// Removes the oldest task of a node.
    pub(crate) fn remove_task(&mut self, node: usize) -> Option<LocalFuture> {
        let id = self.oldest_task(node)?;
        self.tasks.remove(&id).map(|task| task.future)
    }

    pub(crate) fn has_tasks(&self, node: usize) -> bool {
        self.oldest_task(node).is_some()
    }

    fn oldest_task(&self, node: usize) -> Option<TaskId> {
        let id = |number| TaskId {
            node: Some(node),
            number,
        };
        self.tasks
            .range(id(0)..=id(u64::MAX))
            .next()
            .map(|(id, _)| *id)
    }

    pub(crate) fn is_running(&self, id: TaskId) -> bool {
        self.tasks.contains_key(&id)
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
        let advice = foreign::correction(text).unwrap_or_default();
        Trouble::Panic(match panics.last().filter(|it| it.text == text) {
            Some(panic) => format!("panicked at {}: {text}{advice}", panic.location),
            None => format!("panicked: {text}{advice}"),
        })
    })
}
