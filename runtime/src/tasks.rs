//! Counts the tasks of all nodes.

use std::sync::atomic::{AtomicUsize, Ordering};

static TASKS: AtomicUsize = AtomicUsize::new(0);

/// Returns the number of live event loops and stream tasks in this process. Adapter tests can use
/// it to detect leaks, since it is zero once all nodes have stopped.
#[must_use]
pub fn tasks() -> usize {
    TASKS.load(Ordering::Acquire)
}

/// A task, counted until this is dropped.
#[derive(Debug)]
pub(crate) struct Counted(());

impl Counted {
    pub(crate) fn new() -> Self {
        TASKS.fetch_add(1, Ordering::AcqRel);
        Self(())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        TASKS.fetch_sub(1, Ordering::AcqRel);
    }
}
