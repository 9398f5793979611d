//! Serves the clients of a running agent.
//!
//! - `http`: metrics, health, the JSON API and the web page
//! - `rpc`: the agent's side of the RPC protocol. `http` shares its code for queries and tokens.

pub(crate) mod http;
pub(crate) mod rpc;
