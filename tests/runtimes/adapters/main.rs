//! Integration tests of every runtime: alone, together and with HashiCorp's agent.

// These tests bind addresses all over 127.0.0.0/8, which only Linux routes to loopback.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod api;
mod compio;
mod cores;
mod driving;
#[cfg(feature = "glommio")]
mod glommio;
mod interop;
mod mixed;
mod simulator;
mod smol;
mod tokio;
mod turmoil;
