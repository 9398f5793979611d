//! The agent's use of the operating system: processes, threads, connections and the disk.
//!
//! - `process`: starting and ending all child processes; `shell`: command lines and their output
//! - `worker`, `sync`: the threads of the node and the servers, and locks
//! - `tasks`: starting tasks
//! - `connection_limit`: a bound on open connections
//! - `secrets`: keeping keys and tokens out of all output
//! - `store`: the file that outlasts a restart

pub(crate) mod connection_limit;
pub(crate) mod process;
pub(crate) mod secrets;
pub(crate) mod shell;
pub(crate) mod store;
pub(crate) mod sync;
pub(crate) mod tasks;
pub(crate) mod worker;
