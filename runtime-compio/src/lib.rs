//! Serf on compio: cluster membership, failure detection and events over gossip, for thread-per-core programs.
//!
//! ```
//! use serf_compio::{Config, Options};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! compio::runtime::Runtime::new()?.block_on(async {
//!     let options = |name| Options::new(name).bind("127.0.0.1:0").config(Config::local());
//!     let alice = serf_compio::bind(options("alice")).await?;
//!     let bob = serf_compio::bind(options("bob")).await?;
//!
//!     bob.join(&[alice.bind_addr().to_string()]).await?;
//!     assert_eq!(bob.members().await?.len(), 2);
//!
//!     bob.leave().await?;
//!     alice.shutdown().await;
//!     Ok(())
//! })
//! # }
//! ```
//!
//! [`bind`] starts a node. The rest of the API is re-exported from `serf-runtime` and is the same on every runtime.
//!
//! # Threads
//!
//! A node stays on the runtime that called [`bind`], and a task that does not yield there stalls it. Each other core
//! calls [`attach`], and takes its share of the requests from [`Handle::subscribe_shared`]. When the node's runtime is
//! dropped, the node ends with [`EndError::Interrupted`].
//!
//! # Requirements
//!
//! The program must use compio 0.19 or 0.17, because each version has its own current runtime. It uses io_uring where
//! the kernel allows that, and polling otherwise. On systems other than Unix, this crate is empty.

#![cfg(unix)]

mod current;
mod sockets;
mod watched;

use serf_runtime::adapter::{Resolver, Started, start};
pub use serf_runtime::*;
use sockets::Compio;

/// Starts a node on the current compio runtime.
///
/// The node forms a cluster of one until it joins another or is joined.
///
/// # Errors
/// Fails if an option is invalid or a socket or file cannot be opened. Nothing is left running.
///
/// # Panics
/// Panics if called outside a compio runtime.
pub async fn bind(options: Options) -> Result<Handle, BindError> {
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
pub async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
    let Started {
        handle,
        events,
        event_loop,
    } = start(Compio, options, Resolver::system()).await?;
    current::spawn(event_loop.run());
    Ok((handle, events))
}

/// Returns a handle to `node` whose timers and tasks run on the current runtime. Call this once on each other core.
///
/// The handle's [`sleep`](Handle::sleep), [`timeout`](Handle::timeout) and [`spawn`](Handle::spawn), and the timeouts of
/// its requests, do not involve the node's thread. Its clones share that. The node may run on any runtime. If this
/// executor ends first, the handle uses the node's timers and tasks.
///
/// # Panics
/// Panics if called outside a compio runtime.
#[must_use]
pub fn attach(node: &Handle) -> Handle {
    let (handle, serving) = adapter::attach(Compio, node);
    current::spawn(serving);
    handle
}
