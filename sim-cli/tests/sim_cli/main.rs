//! Integration tests of the `serf-sim` command.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod bench;
mod causes;
mod command_line;
mod data;
mod explanations;
mod explore;
mod gate;
mod kept;
mod lasting;
mod limits;
mod live;
mod own_cluster;
mod postmortem;
mod released;
mod replay;
mod results;
mod resuming;
mod support;
mod withheld;
mod worst;
