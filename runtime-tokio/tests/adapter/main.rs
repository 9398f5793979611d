//! Integration tests of the tokio adapter.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod in_memory;
mod joins;
#[cfg(target_os = "linux")]
mod partition;
#[cfg(target_os = "linux")]
mod stall;
mod state;
#[cfg(target_os = "linux")]
mod tls;
mod virtual_time;
