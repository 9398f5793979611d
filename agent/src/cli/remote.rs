//! The options and errors of commands that contact an agent.

use std::collections::BTreeMap;
use std::path::Path;

use crate::rpc::client::ClientOptions;
use crate::rpc::protocol::{Stats, error};
use crate::rpc::{Client, ClientError, ConnectError};

use super::command::Failure;
use super::output::complain;

/// The default address of the agent.
const ADDRESS: &str = "127.0.0.1:7373";

/// The socket of the packaged service.
const SOCKET: &str = "/run/serf/rpc.sock";

/// Where the agent is.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Remote {
    /// RPC address or socket path of the agent [default: SERF_RPC_ADDR, else /run/serf/rpc.sock if
    /// it exists, else 127.0.0.1:7373]
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,
    /// RPC token of the agent [default: SERF_RPC_AUTH or none]
    #[arg(long, value_name = "TOKEN")]
    rpc_auth: Option<String>,
}

impl Remote {
    /// Connects to the agent.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        let default = default_address(Path::new(SOCKET));
        let addr = or_environment(self.rpc_addr.as_deref(), "SERF_RPC_ADDR", default);
        let auth = or_environment(self.rpc_auth.as_deref(), "SERF_RPC_AUTH", "");
        let connect =
            async |auth: &str| Client::connect(&ClientOptions::new(&addr).auth(auth)).await;
        let connected = match handler_token(&addr).filter(|_| self.rpc_auth.is_none()) {
            None => connect(&auth).await,
            Some(own) if auth.is_empty() => connect(&own).await,
            // A handler inherits the agent's `SERF_RPC_AUTH`, which a reload may have replaced.
            Some(own) => match connect(&auth).await {
                Err(ConnectError::Refused(ClientError::Server(text)))
                    if text == error::INVALID_AUTH =>
                {
                    connect(&own).await
                }
                other => other,
            },
        };
        connected
            .map_err(|error| Failure::Message(format!("Error connecting to Serf agent: {error}")))
    }
}

/// Returns the token that the agent at `addr` has given this process as its handler.
fn handler_token(addr: &str) -> Option<String> {
    let own_addr = std::env::var("SERF_SELF_RPC_ADDR").ok()?;
    let token = std::env::var("SERF_SELF_RPC_AUTH").ok();
    token.filter(|_| own_addr == addr)
}

/// Returns the socket if it exists, even if this user cannot access it. Another process at the default
/// port must not receive requests that are meant for the service.
fn default_address(socket: &Path) -> &str {
    match (socket.try_exists(), socket.to_str()) {
        (Ok(false), _) | (_, None) => ADDRESS,
        (_, Some(path)) => path,
    }
}

fn or_environment(flag: Option<&str>, variable: &str, default: &str) -> String {
    match flag {
        Some(value) => value.to_owned(),
        None => std::env::var(variable)
            .ok()
            .filter(|value| !value.is_empty())
            .unwrap_or_else(|| default.to_owned()),
    }
}

/// Prefixes an error from the agent with `what`.
pub(crate) fn failed(what: &'static str) -> impl Fn(ClientError) -> Failure {
    move |error| Failure::Message(format!("{what}: {error}"))
}

/// The same for a command that HashiCorp's agents do not know.
pub(crate) fn failed_unless_known(what: &'static str) -> impl Fn(ClientError) -> Failure {
    move |failure| match failure {
        ClientError::Server(text) if text == error::UNSUPPORTED_COMMAND => {
            let reason =
                "the agent does not support this command (it is HashiCorp's, or an older release)";
            Failure::Message(format!("{what}: {reason}"))
        }
        failure => failed(what)(failure),
    }
}

/// Returns why the agent's answers may be incomplete, if it has not caught up with its cluster.
pub(crate) fn lag(stats: &Stats) -> Option<&'static str> {
    stats.get("agent")?.get("phase")?;
    Some("this agent has not joined its cluster yet")
}

/// Warns if the agent has not caught up with its cluster.
pub(crate) async fn warn_of_lag(client: &Client) {
    if let Some(lag) = client.stats().await.ok().as_ref().and_then(lag) {
        complain(format_args!(
            "Warning: {lag}, so the answer may be incomplete"
        ));
    }
}

/// Reads tags in the form `key=value`, split at the first equals sign. If a key comes twice, the
/// last one counts.
pub(crate) fn tags(texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let tag = |text: &String| match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(Failure::Message(format!("Error: Invalid tag: '{text}'"))),
    };
    texts.iter().map(tag).collect()
}

/// Reads the arguments `NAME [PAYLOAD]`. `what` is whose name it is, with its article: "An event".
pub(crate) fn name_and_payload<'a>(
    what: &str,
    args: &'a [String],
) -> Result<(&'a str, &'a str), Failure> {
    match args {
        [] => Err(Failure::Usage(format!("{what} name must be specified."))),
        [name] => Ok((name, "")),
        [name, payload] => Ok((name, payload)),
        _ => {
            let text =
                "Too many command line arguments. Only a name and payload must be specified.";
            Err(Failure::Usage(text.to_owned()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_is_looked_for_at_the_socket_of_the_service_first() {
        assert_eq!(default_address(Path::new("/nowhere/rpc.sock")), ADDRESS);
        // Any file that exists stands in for the socket.
        assert_eq!(default_address(Path::new("/dev/null")), "/dev/null");
    }
}
