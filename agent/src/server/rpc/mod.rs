//! The agent's side of the RPC protocol.
//!
//! Everything a client can do is bounded: the size of a request, the time it may take to arrive, the
//! number of connections and of subscriptions on each, and the records that wait for a slow reader.
//! Expensive responses are built on other threads. A client that stalls or sends garbage loses only
//! its own connection.

mod connection;
mod keys;
mod listener;
mod members;
mod pending;
mod query;
mod redaction;
mod state;
mod stats;
mod strangers;
mod subscription;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::agent::Agent;
use crate::diagnostics::scenario::Setup;
use crate::rpc::protocol::ReloadResponse;
use crate::system::connection_limit::ConnectionLimit;
use crate::system::tasks;
use connection::Connection;
pub(crate) use listener::Listener;
pub(crate) use query::{ask, declined, silent};
use strangers::Strangers;

/// Connections open at once. For one more, the one that has been idle the longest has to go, those
/// without the token first; if none is idle, the new one is refused.
const MAX_CONNECTIONS: usize = 256;

/// How long an idle connection may take to close.
const MAKE_ROOM: Duration = Duration::from_millis(100);

/// The limit on concurrent member searches and scenarios. On most machines it leaves a core for the node.
const MAX_SEARCHES: usize = 1;

/// The pause after an error of the system on accepting, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Receives the outcome of a reload: its report, or why the configuration is invalid.
pub(crate) type ReloadReply = oneshot::Sender<Result<ReloadResponse, String>>;

/// State that connections share.
#[derive(Debug)]
struct Server {
    agent: Arc<Agent>,
    reloads: mpsc::Sender<ReloadReply>,
    setup: watch::Receiver<Setup>,
    connections: ConnectionLimit,
    searches: Arc<Semaphore>,
    strangers: Strangers,
}

/// Serves clients until the process exits, and passes their requests for a reload to `reloads`.
pub(crate) async fn serve(
    listener: Listener,
    agent: Arc<Agent>,
    reloads: mpsc::Sender<ReloadReply>,
    setup: watch::Receiver<Setup>,
) {
    let server = Arc::new(Server {
        agent,
        reloads,
        setup,
        connections: ConnectionLimit::new(MAX_CONNECTIONS),
        searches: Arc::new(Semaphore::new(MAX_SEARCHES)),
        strangers: Strangers::default(),
    });
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::error!(target: "agent.ipc", "Failed to accept client: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(place) = timeout(MAKE_ROOM, server.connections.acquire()).await else {
            let reason = format!("{MAX_CONNECTIONS} clients are connected and busy");
            server.strangers.report(&peer, reason);
            continue;
        };
        server.agent.telemetry.count("agent.ipc.accept");
        let connection = Connection::new(stream, peer, Arc::clone(&server));
        tasks::spawn(async move {
            connection.run().await;
            drop(place);
        });
    }
}
