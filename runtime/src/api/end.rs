//! Signals a node's end, and its reason.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use async_channel::{Receiver, Sender, bounded};
use serf_core::Name;

/// The reason a node stopped unexpectedly.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EndError {
    /// The node lost a name conflict: most members associate its name with another node.
    #[error(
        "the node at {rival} has the name '{name}' and won the conflict vote: rename this node \
         or stop the other one"
    )]
    NameTaken {
        /// The name.
        name: Name,
        /// The address of the other node.
        rival: SocketAddr,
    },
    /// The runtime shut down while the node was running.
    #[error("the node's runtime ended while the node was running")]
    Interrupted,
}

/// The driver's half. Dropping it signals the end.
#[derive(Debug)]
pub(crate) struct Ending {
    how: Arc<OnceLock<Result<(), EndError>>>,
    pub(crate) running: Running,
}

/// Delays the signal of the end until it is dropped. A runtime that ends drops a node's tasks in any order, and the
/// sockets must be closed by the time that the handles learn of it.
pub(crate) type Running = Sender<()>;

impl Ending {
    /// Records the reason. Only the first call has an effect.
    pub(crate) fn set(&self, how: Result<(), EndError>) {
        let _ = self.how.set(how);
    }
}

/// The handle's half.
#[derive(Debug, Clone)]
pub(crate) struct End {
    how: Arc<OnceLock<Result<(), EndError>>>,
    gone: Receiver<()>,
}

impl End {
    pub(crate) async fn wait(&self) -> Result<(), EndError> {
        // The channel closes when the driver and the node's tasks have been dropped.
        let _ = self.gone.recv().await;
        let how = self.how.get().cloned();
        how.unwrap_or(Err(EndError::Interrupted))
    }

    #[cfg(test)]
    pub(crate) fn is_over(&self) -> bool {
        self.gone.is_closed()
    }
}

pub(crate) fn channel() -> (Ending, End) {
    let (alive, gone) = bounded(1);
    let how = Arc::<OnceLock<_>>::default();
    let ending = Ending {
        how: Arc::clone(&how),
        running: alive,
    };
    (ending, End { how, gone })
}
