//! Starts tasks without compiling the executor's code for each of them.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Starts a task like `tokio::spawn`.
///
/// tokio compiles about a hundred functions for each type of future. Boxed futures with the same output
/// share them, at the price of one allocation.
#[track_caller]
pub(crate) fn spawn<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    let task: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(task);
    tokio::spawn(task)
}
