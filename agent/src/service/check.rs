//! Health checks.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::http::{HttpError, HttpProbe};
use crate::shell;

/// A validated health check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Check {
    /// Precedes the reason of a failure; may be empty.
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) interval: Duration,
    /// The interval while a failure is not confirmed yet.
    pub(super) retry: Duration,
    pub(super) timeout: Duration,
    /// Consecutive successes after which a failing check passes.
    pub(super) rise: u32,
    /// Consecutive failures after which a passing check fails.
    pub(super) fall: u32,
    /// Whether it passes until its first result.
    pub(super) initially_passing: bool,
    /// How long it may fail before the instance is removed.
    pub(super) deregister_after: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Kind {
    /// The agent probes the service.
    Probe(Probe),
    /// The service sends a heartbeat at least this often.
    Ttl(Duration),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Probe {
    Http(Box<HttpProbe>),
    /// A `host:port` that must accept a connection.
    Tcp(String),
    /// A shell command that must exit with 0.
    Command(String),
}

/// Why a probe failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error(transparent)]
    Tcp(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("{0}")]
    Command(String),
}

impl Probe {
    /// Probes once, for at most `limit`.
    pub(super) async fn run(&self, limit: Duration) -> Result<(), ProbeError> {
        let late = |_| ProbeError::Timeout(limit);
        match self {
            Self::Http(http) => timeout(limit, Box::pin(http.run())).await.map_err(late)??,
            Self::Tcp(addr) => drop(
                timeout(limit, TcpStream::connect(addr))
                    .await
                    .map_err(late)??,
            ),
            Self::Command(command) => shell::run(command, limit)
                .await
                .map_err(ProbeError::Command)?,
        }
        Ok(())
    }
}
