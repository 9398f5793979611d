//! The agent's use of the operating system: processes, threads, connections and the disk.
//!
//! - `shell`: child processes with a timeout
//! - `worker`, `sync`: the threads that serve clients, and locks
//! - `connection_limit`: a bound on open connections
//! - `store`: the file that outlasts a restart

pub(crate) mod connection_limit;
pub(crate) mod secrets;
pub(crate) mod shell;
pub(crate) mod store;
pub(crate) mod sync;
pub(crate) mod worker;
