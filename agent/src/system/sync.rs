//! Locks a mutex that is never poisoned.

use std::sync::{Mutex, MutexGuard};

/// Locks a mutex. Nothing in the agent panics while it holds one.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a lock is never poisoned")
}
