//! Background threads, and the locks that they share with the event loop.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{io, thread};

use async_channel::Receiver;

/// Runs `work` on a named thread, in the current span. The returned channel closes when it ends.
pub(crate) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<Receiver<()>> {
    spawn_boxed(name, Box::new(work))
}

/// This is not generic, so that the start of a thread is compiled once.
fn spawn_boxed(name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<Receiver<()>> {
    let (running, ended) = async_channel::bounded(1);
    let span = tracing::Span::current();
    thread::Builder::new().name(name.into()).spawn(move || {
        span.in_scope(work);
        drop(running);
    })?;
    Ok(ended)
}

/// Locks a mutex even if it is poisoned: a panic elsewhere must not stop a node.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
