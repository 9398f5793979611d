//! The agent's process: start-up, signals, reload and exit. It assembles the other modules, and only the
//! command line depends on it.

mod catalogue;
mod console;
mod http;
mod network;
mod node;
mod reaper;
mod reload;
mod run;
mod signals;
mod source;
mod supervisor;

pub(crate) use run::run;
pub(crate) use source::Source;
