//! Serf on tokio: cluster membership, failure detection and events over gossip.
//!
//! ```
//! use serf_tokio::{Config, Options};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let options = |name| Options::new(name).bind("127.0.0.1:0").config(Config::local());
//! let alice = serf_tokio::bind(options("alice")).await?;
//! let bob = serf_tokio::bind(options("bob")).await?;
//!
//! bob.join(&[alice.bind_addr().to_string()]).await?;
//! assert_eq!(bob.members().await?.len(), 2);
//!
//! bob.leave().await?;
//! alice.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! [`bind`] starts a node. The types it takes and returns are re-exported from `serf-runtime` and
//! are the same on every runtime.

#![forbid(unsafe_code)]

mod sockets;
mod transport;

use serf_runtime::adapter::{Resolver, Started, start};
pub use serf_runtime::*;
use sockets::Tokio;
pub use transport::{Transport, bind_over};

/// Starts a node on the current tokio runtime, which must have I/O and time enabled.
///
/// The node forms a cluster of one until it joins another or is joined.
///
/// # Errors
/// Fails if an option is invalid or a socket or file cannot be opened, and on a simulated host.
/// Nothing is left running.
///
/// # Panics
/// Panics if called outside a tokio runtime.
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
    } = start(Tokio, options, resolver()).await?;
    tokio::spawn(event_loop.run());
    Ok((handle, events))
}

/// Returns a handle to `node` whose timers and tasks run on the current tokio runtime.
///
/// The handle's [`sleep`](Handle::sleep), [`timeout`](Handle::timeout) and [`spawn`](Handle::spawn), and the timeouts of
/// its requests, do not involve the node's thread. Its clones share that. The node may run on any runtime. If this
/// executor ends first, the handle uses the node's timers and tasks.
///
/// # Panics
/// Panics if called outside a tokio runtime.
#[must_use]
pub fn attach(node: &Handle) -> Handle {
    let (handle, serving) = adapter::attach(Tokio, node);
    tokio::spawn(serving);
    handle
}

/// Resolves names with tokio's resolver in a task of the current runtime.
fn resolver() -> Resolver {
    // Outside of a runtime, `start` may have a better message.
    let runtime = tokio::runtime::Handle::try_current().ok();
    Resolver::new(move |name, port| {
        let runtime = runtime.as_ref().expect("a node starts on a tokio runtime");
        let lookup = runtime.spawn(async move {
            let found = tokio::net::lookup_host((name, port)).await?;
            Ok(found.collect())
        });
        Box::pin(async { lookup.await.unwrap_or_else(|ended| Err(ended.into())) })
    })
}

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
