//! The agent's log and metrics.
//!
//! - `telemetry`: metrics for Prometheus, statsd and SIGUSR1
//! - `log`: formats lines, and passes them to the outputs and to `serf monitor`
//! - `printer`, `syslog`: the outputs, which never block the node
//! - `level`: the levels of log lines

mod level;
pub mod log;
pub(crate) mod printer;
pub mod syslog;
pub(crate) mod telemetry;
