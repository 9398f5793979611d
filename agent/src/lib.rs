//! The serf agent and its command line.
//!
//! The `serf` binary is one call of [`cli::run`]. What others may want as a library is the
//! [`rpc`] client, which talks to agents of this project and to HashiCorp's.
//!
//! # The source
//!
//! - [`cli`], [`config`], [`duration`]: the command line, a file per command; from flags and files
//!   to settings
//! - `daemon`: the process: start-up, signals, reload and exit
//! - `agent`: the state that its parts share: node, coalesced events, tags, health, member history
//! - `handler`, `event`, `shell`: commands that run on events: filters, the task that runs them,
//!   what they are told
//! - `signing`, `bans`: signed events and queries; the cluster's ban list
//! - [`rpc`]: RPC, either side
//! - `service`: this agent's service instances and their checks
//! - `catalogue`: indexed snapshots of the cluster, with self-preservation and flap damping
//! - `template`, `dns`: files and names that follow the catalogue
//! - `http`: metrics and health, the cluster as JSON, and a page that shows it
//! - `demo`: a small cluster to look at
//! - `telemetry`: numbers for Prometheus, statsd and SIGUSR1
//! - [`log`], [`syslog`], `printer`, `text`, `refusal`: the log; printing that waits for no reader;
//!   what others say, kept on one line; the words of refusals
//! - `mdns`: finding peers by multicast DNS
//! - `distance`, `connection_limit`: cached round-trip estimates; eviction of idle connections
//! - `worker`, `sync`: the threads that serve HTTP and DNS; locking

#![forbid(unsafe_code)]

mod agent;
mod bans;
mod catalogue;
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
pub mod log;
mod mdns;
mod printer;
mod refusal;
pub mod rpc;
mod service;
mod shell;
mod signing;
mod sync;
pub mod syslog;
mod telemetry;
mod template;
mod text;
mod worker;
