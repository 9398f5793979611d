//! Integration tests of the simulator, and of the protocol in it.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod broadcast;
mod bursts;
mod bystanders;
mod chains;
mod checks;
mod chronicle;
mod detector;
mod excuses;
mod expectations;
mod faults;
mod firewalls;
mod gaps;
mod healing;
mod host_faults;
mod kernels;
mod large_clusters;
mod lasting;
mod latency;
mod layer;
mod lifeguard;
mod links;
mod live;
mod mass_changes;
mod members;
mod membership;
mod owners;
mod pairs;
mod paths;
mod postmortem;
mod properties;
mod random_faults;
mod reconstruction;
mod recovery;
mod recurrence;
mod regressions;
mod replay;
mod sabotage;
mod scenario_files;
mod scenarios;
mod shrinking;
mod states;
mod streams;
mod verdicts;
