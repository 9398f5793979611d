//! Health checks.

use std::net::IpAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::failure::within;
use super::http::HttpProbe;
use crate::system::shell;

const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);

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
    /// The agent resolves the host name that is the instance's address.
    Resolve(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Probe {
    Http(Box<HttpProbe>),
    /// A `host:port` that must accept a connection.
    Tcp(String),
    /// A process that must exit with 0 or, with `pass_on_warning`, with 1.
    Command {
        program: Program,
        pass_on_warning: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Program {
    /// A command line for the shell.
    Line(String),
    /// An executable and its arguments.
    Args(Vec<String>),
}

impl Program {
    async fn run(&self, limit: Duration) -> Result<(), String> {
        match self {
            Self::Line(line) => shell::run(line, limit).await,
            Self::Args(args) => shell::run_program(args, limit).await,
        }
    }
}

impl Check {
    /// Returns the check that resolves the address of an instance.
    pub(super) fn resolve(hostname: &str) -> Self {
        Self {
            name: String::new(),
            kind: Kind::Resolve(hostname.to_owned()),
            interval: RESOLVE_INTERVAL,
            retry: RESOLVE_INTERVAL,
            timeout: RESOLVE_INTERVAL,
            rise: 1,
            fall: 1,
            initially_passing: false,
            deregister_after: None,
        }
    }
}

impl Probe {
    /// Probes once, for at most `limit`. The error is the reason that operators see.
    pub(super) async fn run(&self, limit: Duration) -> Result<(), String> {
        match self {
            Self::Http(http) => Box::pin(http.run(limit)).await,
            Self::Tcp(addr) => {
                let connected = within(limit, TcpStream::connect(addr)).await;
                connected.map(drop).map_err(|failure| failure.at(addr))
            }
            Self::Command {
                program,
                pass_on_warning,
            } => match Box::pin(program.run(limit)).await {
                Err(reason)
                    if *pass_on_warning && reason.split(": ").take(2).eq(["exit status", "1"]) =>
                {
                    Ok(())
                }
                result => result,
            },
        }
    }
}

/// Returns the addresses of a host, IPv4 first.
pub(super) async fn resolve(hostname: &str, limit: Duration) -> Result<Vec<IpAddr>, String> {
    let found = timeout(limit, lookup_host((hostname, 0))).await;
    let found = found.ok().and_then(Result::ok);
    let found = found.ok_or_else(|| format!("the address '{hostname}' does not resolve"))?;
    let mut addresses: Vec<_> = found.map(|it| it.ip()).collect();
    addresses.sort_by_key(IpAddr::is_ipv6);
    // Debian maps the machine's own name to a loopback address. Without one, the agent's is used.
    let machine = gethostname::gethostname().to_string_lossy().to_lowercase();
    if hostname.to_lowercase().split('.').next() == machine.split('.').next() {
        addresses.retain(|ip| !ip.is_loopback());
    }
    Ok(addresses)
}
