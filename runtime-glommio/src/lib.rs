//! Serf on glommio: cluster membership, failure detection and events over gossip, for
//! thread-per-core programs on io_uring.
//!
//! glommio supports only Linux. On other systems this crate is empty and has no dependencies.
//! Portable programs can list it under `[target.'cfg(target_os = "linux")'.dependencies]`.
//!
//! ```
//! # #[cfg(target_os = "linux")]
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use glommio::LocalExecutorBuilder;
//! use serf_glommio::{Config, Options};
//!
//! if let Err(missing) = serf_glommio::check() {
//!     eprintln!("use another runtime here: {missing}");
//!     return Ok(());
//! }
//! serf_glommio::executor(LocalExecutorBuilder::default())?.run(async {
//!     let options = |name| Options::new(name).bind("127.0.0.1:0").config(Config::local());
//!     let alice = serf_glommio::bind(options("alice")).await?;
//!     let bob = serf_glommio::bind(options("bob")).await?;
//!
//!     bob.join(&[alice.bind_addr().to_string()]).await?;
//!     assert_eq!(bob.members().await?.len(), 2);
//!
//!     bob.leave().await?;
//!     alice.shutdown().await;
//!     Ok(())
//! })
//! # }
//! # #[cfg(not(target_os = "linux"))]
//! # fn main() {}
//! ```
//!
//! # Threads
//!
//! A node's event loop, sockets and streams stay on the executor that called [`bind`], as does its
//! [`LocalHandle`]. [`LocalHandle::remote`] returns a [`Handle`] with the same methods for other
//! threads and runtimes. Another executor passes that to [`attach`], which keeps the handle's timers and tasks on its own
//! core, and takes its share of the requests from [`Handle::subscribe_shared`]. When the node's executor is dropped, the
//! node ends with [`EndError::Interrupted`].
//!
//! glommio leaks a task of [`spawn_local`](glommio::spawn_local) that is waiting when its executor ends. A subscriber in
//! such a task would keep its share, so read it in the executor's main future, or in a task of [`Handle::spawn`].
//!
//! An executor can run any number of nodes. A task that does not yield stalls the nodes on its
//! executor. The event loop runs in the task queue that called `bind`, so use a queue with
//! [`Latency::Matters`](glommio::Latency) if other queues have long-running tasks.
//!
//! # Receives are never cancelled
//!
//! Cancelling a submitted receive can lose a datagram. The adapter therefore submits only a *peek*,
//! and then reads without blocking. Pending accepts are awaited to completion, even during
//! shutdown.
//!
//! # Kernel requirements
//!
//! glommio needs Linux 5.8 or later, permission to use io_uring, and 512 KiB of lockable memory. It
//! panics or aborts on an older kernel, so [`executor`] first calls [`check`], which reports what
//! is missing. Nodes do not use the memory that an executor registers for file I/O, so
//! [`io_memory`](glommio::LocalExecutorBuilder::io_memory) can be as small as a few pages.
//!
//! # Limits of glommio
//!
//! Its last release is from March 2024; `serf-compio` is for a thread-per-core runtime that is maintained. glommio 0.9
//! does not build against musl, and its build script needs `git`. If it fails on `struct open_how` with a recent glibc,
//! the reported workaround is `CFLAGS="-D_GNU_SOURCE -include linux/openat2.h"`.
//!
//! On an overloaded host, glommio can go to sleep although a task is ready. Each node and each call of [`attach`]
//! therefore wakes its executor four times a second, even when it is idle.
//!
//! # Licence
//!
//! glommio's dependency `bitmaps` is under the Mozilla Public License 2.0. All others have
//! permissive licences.

#[cfg(target_os = "linux")]
mod available;
#[cfg(target_os = "linux")]
mod handle;
#[cfg(target_os = "linux")]
mod sockets;
#[cfg(target_os = "linux")]
mod tasks;
#[cfg(target_os = "linux")]
mod watchdog;

#[cfg(target_os = "linux")]
use serf_runtime::adapter::{Resolver, Started, start};
#[cfg(target_os = "linux")]
pub use serf_runtime::*;
#[cfg(target_os = "linux")]
use sockets::Glommio;

#[cfg(target_os = "linux")]
pub use available::{Unavailable, check, executor};
#[cfg(target_os = "linux")]
pub use handle::LocalHandle;

/// Starts a node on the current glommio executor.
///
/// The node forms a cluster of one until it joins another or is joined.
///
/// # Errors
/// Fails if an option is invalid or a socket or file cannot be opened. Nothing is left running.
///
/// # Panics
/// Panics if called outside a glommio executor.
#[cfg(target_os = "linux")]
pub async fn bind(options: Options) -> Result<LocalHandle, BindError> {
    let (handle, _) = bind_with_events(options).await?;
    Ok(handle)
}

/// Starts a node like [`bind`] and returns a subscription whose first event is the node's own join.
///
/// # Errors
/// See [`bind`].
///
/// # Panics
/// See [`bind`].
#[cfg(target_os = "linux")]
pub async fn bind_with_events(options: Options) -> Result<(LocalHandle, Events), BindError> {
    let Started {
        handle,
        events,
        event_loop,
    } = start(Glommio, options, Resolver::system()).await?;
    tasks::spawn(watchdog::watched(event_loop.run()));
    Ok((LocalHandle::new(handle), events))
}

/// Returns a handle to `node` whose timers and tasks run on the current executor. Call this once on each other core.
///
/// The handle's [`sleep`](Handle::sleep), [`timeout`](Handle::timeout) and [`spawn`](Handle::spawn), and the timeouts of
/// its requests, do not involve the node's thread. Its clones share that. The node may run on any runtime. If this
/// executor ends first, the handle uses the node's timers and tasks.
///
/// # Panics
/// Panics if called outside a glommio executor.
#[cfg(target_os = "linux")]
#[must_use]
pub fn attach(node: &Handle) -> LocalHandle {
    let (handle, serving) = adapter::attach(Glommio, node);
    tasks::spawn(watchdog::watched(serving));
    LocalHandle::new(handle)
}
