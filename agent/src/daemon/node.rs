//! Starts the node on the runtime that the operator has chosen.
//!
//! The node always has a thread of its own, so no work of the agent delays its probes, however large the
//! cluster. The handle crosses threads, so that the rest of the agent does not know which runtime it is.

use serf_tokio::{BindError, Events, Handle, Options};

use crate::config::Runtime;
use crate::system::worker;
use crate::text::refusal;

/// Starts the node.
///
/// # Errors
/// Returns a message for the operator if an option is invalid or the runtime is unavailable.
pub(super) async fn start(runtime: Runtime, options: Options) -> Result<(Handle, Events), String> {
    match runtime {
        Runtime::Tokio => on_tokio(options).await,
        #[cfg(feature = "smol")]
        Runtime::Smol => said(serf_smol::bind_with_events(options).await),
        #[cfg(all(feature = "glommio", target_os = "linux"))]
        Runtime::Glommio => glommio::start(options).await,
    }
}

async fn on_tokio(options: Options) -> Result<(Handle, Events), String> {
    let runtime = worker::spawn("serf-node");
    let runtime =
        runtime.map_err(|error| format!("cannot start a thread for the node: {error}"))?;
    let started = runtime.spawn(serf_tokio::bind_with_events(options)).await;
    said(started.map_err(|panicked| panicked.to_string())?)
}

fn said<T>(result: Result<T, BindError>) -> Result<T, String> {
    result.map_err(|error| refusal::of_start(&error))
}

#[cfg(all(feature = "glommio", target_os = "linux"))]
mod glommio {
    use std::thread;

    use glommio::LocalExecutorBuilder;
    use serf_tokio::{Events, Handle, Options};
    use tokio::sync::oneshot;

    use super::said;

    /// The smallest possible memory for file I/O, which this executor does not perform.
    const IO_MEMORY: usize = 64 * 1024;

    /// Starts the node on a thread that ends with it.
    pub(super) async fn start(options: Options) -> Result<(Handle, Events), String> {
        let (reply, answer) = oneshot::channel();
        thread::Builder::new()
            .name("serf-glommio".to_owned())
            .spawn(move || run(options, reply))
            .map_err(|error| format!("cannot start a thread for glommio: {error}"))?;
        let answer = answer.await;
        answer.unwrap_or_else(|_| Err("glommio ended unexpectedly".to_owned()))
    }

    fn run(options: Options, reply: oneshot::Sender<Result<(Handle, Events), String>>) {
        let builder = LocalExecutorBuilder::default().io_memory(IO_MEMORY);
        let executor = match serf_glommio::executor(builder) {
            Ok(executor) => executor,
            Err(error) => return drop(reply.send(Err(error.to_string()))),
        };
        executor.run(async {
            let (handle, events) = match said(serf_glommio::bind_with_events(options).await) {
                Ok(started) => started,
                Err(why) => return drop(reply.send(Err(why))),
            };
            let remote = handle.remote();
            drop(handle);
            let stopped = remote.clone();
            // The caller is waiting for the reply.
            let _ = reply.send(Ok((remote, events)));
            stopped.stopped().await;
        });
    }
}
