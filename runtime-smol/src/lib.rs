//! Serf on smol: cluster membership, failure detection and events over gossip.
//!
//! ```
//! use serf_smol::{Config, Options};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! smol::block_on(async {
//!     let options = |name| Options::new(name).bind("127.0.0.1:0").config(Config::local());
//!     let alice = serf_smol::bind(options("alice")).await?;
//!     let bob = serf_smol::bind(options("bob")).await?;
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
//! [`bind`] uses smol's global executor, and [`bind_on`] takes your own. The rest of the API is
//! re-exported from `serf-runtime` and is the same on every runtime.

#![forbid(unsafe_code)]

mod sockets;

use std::sync::Arc;

use serf_runtime::adapter::{Resolver, Started, start};
pub use serf_runtime::*;
use smol::Executor;
use sockets::Smol;

/// Starts a node on smol's global executor.
///
/// The node forms a cluster of one until it joins another or is joined.
///
/// # Errors
/// Fails if an option is invalid or a socket or file cannot be opened. Nothing is left running.
pub async fn bind(options: Options) -> Result<Handle, BindError> {
    let (handle, _) = bind_with_events(options).await?;
    Ok(handle)
}

/// Starts a node like [`bind`] and returns a subscription whose first event is the node's own join.
///
/// # Errors
/// See [`bind`].
pub async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
    run(Smol::default(), options).await
}

/// Starts a node like [`bind`] on the given executor, which the caller must run. If the executor is
/// dropped, the node ends with [`EndError::Interrupted`].
///
/// # Errors
/// See [`bind`].
pub async fn bind_on(
    executor: Arc<Executor<'static>>,
    options: Options,
) -> Result<Handle, BindError> {
    let (handle, _) = bind_with_events_on(executor, options).await?;
    Ok(handle)
}

/// Starts a node like [`bind_with_events`] on the given executor.
///
/// # Errors
/// See [`bind`].
pub async fn bind_with_events_on(
    executor: Arc<Executor<'static>>,
    options: Options,
) -> Result<(Handle, Events), BindError> {
    run(Smol::on(&executor), options).await
}

/// Returns a handle to `node` whose timers and tasks run on smol's global executor.
///
/// The handle's [`sleep`](Handle::sleep), [`timeout`](Handle::timeout) and [`spawn`](Handle::spawn), and the timeouts of
/// its requests, do not involve the node's thread. Its clones share that. The node may run on any runtime. If this
/// executor ends first, the handle uses the node's timers and tasks.
#[must_use]
pub fn attach(node: &Handle) -> Handle {
    attach_to(Smol::default(), node)
}

/// Returns a handle like [`attach`] for the given executor, which the caller must run.
#[must_use]
pub fn attach_on(executor: &Arc<Executor<'static>>, node: &Handle) -> Handle {
    attach_to(Smol::on(executor), node)
}

fn attach_to(runtime: Smol, node: &Handle) -> Handle {
    let (handle, serving) = adapter::attach(runtime.clone(), node);
    runtime.detach(serving);
    handle
}

async fn run(runtime: Smol, options: Options) -> Result<(Handle, Events), BindError> {
    let Started {
        handle,
        events,
        event_loop,
    } = start(runtime.clone(), options, Resolver::system()).await?;
    runtime.detach(event_loop.run());
    Ok((handle, events))
}

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
