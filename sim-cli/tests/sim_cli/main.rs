//! Integration tests of the `serf-sim` command.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod command_line;
mod live;
mod postmortem;
mod replay;
mod results;
