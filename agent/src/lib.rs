//! The serf agent and its command line.
//!
//! The `serf` binary is one call of [`cli::run`]. The main use as a library is the [`rpc`] client,
//! which talks to agents of this project and to HashiCorp's. With `serf agent` running on this host:
//!
//! ```
//! use serf_agent::rpc::Client;
//! use serf_agent::rpc::client::ClientOptions;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let options = ClientOptions::new("127.0.0.1:7373");
//! # // The test has an agent of its own, on a free port.
//! # let addr = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
//! # let args = ["agent", "-node=a", "-bind=127.0.0.1:0", "-rpc-addr", &addr].map(String::from);
//! # let agent = std::thread::spawn(move || serf_agent::cli::run(&args));
//! # while std::net::TcpStream::connect(&addr).is_err() {
//! #     assert!(!agent.is_finished(), "the agent has not started");
//! #     std::thread::sleep(std::time::Duration::from_millis(10));
//! # }
//! # let options = ClientOptions::new(&addr);
//! let client = Client::connect(&options).await?;
//! for member in client.members().await? {
//!     println!("{} is {}", member.name, member.status);
//! }
//! # assert_eq!(client.members().await?[0].name, "a");
//! # Ok(()) }
//! ```
//!
//! To make a program a member itself, without an agent, use `serf-tokio`.
//!
//! # The source
//!
//! Besides [`cli`] and [`rpc`], the library exports the agent's [`config`], its [`log`] with the output
//! to [`syslog`], and the syntax of a [`duration`].
//!
//! The folders group the code by what it does for an operator. "Inside the agent" in the repository's
//! `ARCHITECTURE.md` lists them in the order of their imports, and `docs/internals/walks.md` follows
//! an event and a service through them.

#![forbid(unsafe_code)]

mod agent;
pub mod cli;
mod cluster;
pub mod config;
mod daemon;
mod diagnostics;
mod discovery;
mod handler;
mod monitoring;
pub mod rpc;
mod security;
mod server;
mod system;
mod text;

pub use monitoring::{log, syslog};
pub use text::duration;
