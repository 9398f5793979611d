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
//! A module imports only from those below it in this list.
//!
//! - [`cli`]: the command line, with a file for each command
//! - `daemon`: the process: startup, signals, reload and exit
//! - `http`: metrics and health, the cluster as JSON, and a page that shows it
//! - `rpc_server`, `mdns`: the agent's side of RPC; finding peers by multicast DNS
//! - `agent`: the state that its parts share: node, coalesced events, tags, health, member history
//! - `scenario`: a cluster or a configuration as a scenario for the simulator
//! - `demo`: a small cluster to look at
//! - `reachability`: which paths between members are broken, and what explains that
//! - [`config`]: from flags and files to settings
//! - [`rpc`]: the RPC protocol and its client
//! - `template`, `dns`: files and names that follow the catalogue
//! - `handler`, `event`: commands that run on events, and those events
//! - `service`: this agent's service instances and their checks
//! - `telemetry`: metrics for Prometheus, statsd and SIGUSR1
//! - `catalogue`: indexed snapshots of the cluster, with self-preservation and flap damping
//! - `catch_up`: whether the agent has caught up with its cluster since it started
//! - `signing`, `bans`: signed events and queries; the cluster's ban list
//! - `seeds`: seeds from SRV records and commands
//! - [`log`], [`syslog`], `level`, `printer`: the log; output that never blocks
//! - `store`, `shell`: the file that outlasts a restart; child processes
//! - [`duration`], `text`, `refusal`: Go's durations; remote text on one line; error messages
//! - `distance`, `connection_limit`: cached round-trip estimates; eviction of idle connections
//! - `worker`, `sync`: the threads that serve HTTP and DNS; locking

#![forbid(unsafe_code)]

mod agent;
mod bans;
mod catalogue;
mod catch_up;
pub mod cli;
pub mod config;
mod connection_limit;
mod daemon;
mod demo;
mod distance;
mod dns;
pub mod duration;
mod event;
mod handler;
mod http;
mod level;
pub mod log;
mod mdns;
mod printer;
mod reachability;
mod refusal;
pub mod rpc;
mod rpc_server;
mod scenario;
mod seeds;
mod service;
mod shell;
mod signing;
mod store;
mod sync;
pub mod syslog;
mod telemetry;
mod template;
mod text;
mod worker;
