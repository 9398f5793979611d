//! The agent's process: start-up, signals, reload and exit. It assembles the other modules, and only the
//! command line depends on it.
//!
//! - `run`: the order of `start`, `reload` and `stop`
//! - `source`, `preflight`: reading the configuration; what would make a start fail
//! - `addresses`, `network`, `handover`: configured addresses; the host's; restarting when that changes
//! - `owner`: recognising the files of another node or cluster
//! - `assemble`: building the agent around its node
//! - `node`, `catalogue`, `http`: starting those parts
//! - `signals`, `supervisor`, `reaper`, `console`: the surroundings of the process

mod addresses;
mod assemble;
mod catalogue;
mod console;
mod handover;
mod http;
mod network;
mod node;
mod owner;
mod preflight;
mod reaper;
mod reload;
mod run;
mod signals;
mod source;
mod start;
mod stop;
mod supervisor;

pub(crate) use run::run;
pub(crate) use source::Source;
