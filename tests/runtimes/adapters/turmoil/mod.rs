//! The conformance suite on turmoil, and what only a simulation does.

mod by_hand;
mod determinism;
mod example;
mod faults;
mod hosts;
mod panics;
mod planted_bug;
mod seeds;

mod conformance {
    serf_tests::conformance!(serf_tests::runtimes::Turmoil, simulated);
}
