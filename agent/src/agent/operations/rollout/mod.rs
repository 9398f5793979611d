//! Staged roll-outs: one handler runs on the selected members, batch by batch.
//! `docs/guides/operating/rollouts.md` is the manual.
//!
//! The agent that a client asks is the *coordinator*. It *enrols* every host before the first batch, which is
//! when hosts verify the signature, and then only says whose turn it is. A host drains itself, runs the step,
//! waits for its checks and ends its drain on its own, so no host depends on a coordinator that has gone.
//!
//! A host starts a step only from a record that the first enrolment has created, and saves that it has started
//! before it does. A host that has lost its records therefore cannot run the step again.
//!
//! - `messages`: what a coordinator and a host exchange
//! - `ledger`: a host's records, and which requests they allow. Pure.
//! - `schedule`: which hosts go next, and when a roll-out ends. Pure.
//! - `host`, `turn`: answering coordinators; one host's turn, from its drain to its checks
//! - `plan`, `view`: a roll-out's options and hosts; the catalogue as the schedule sees it
//! - `registry`: the cluster keys from which any member can resume a roll-out
//! - `enrolment`, `coordinator`: before the first batch, and from there on
//! - `progress`: the records for the client

mod coordinator;
mod enrolment;
mod host;
mod ledger;
mod messages;
mod plan;
mod progress;
mod registry;
mod schedule;
#[cfg(test)]
mod tests;
mod turn;
mod view;

use std::collections::BTreeSet;
use std::sync::Mutex;

use serf_tokio::files::Store;
use tokio::sync::watch;

pub(in crate::agent) use messages::REQUEST_PREFIX;
pub(crate) use messages::Step;

/// An agent's part in roll-outs, as a host and as a coordinator.
#[derive(Debug)]
pub(in crate::agent) struct Rollouts {
    ledger: watch::Sender<ledger::Ledger>,
    /// Held while a signature is verified and its record is saved.
    enrolling: tokio::sync::Mutex<()>,
    /// The ids of the roll-outs that this agent coordinates.
    coordinated: Mutex<BTreeSet<String>>,
}

impl Rollouts {
    /// Loads the records that the node with this name has saved.
    pub(in crate::agent) fn new(name: &str, store: Option<&Store>) -> Self {
        Self {
            ledger: watch::Sender::new(host::load(name, store)),
            enrolling: tokio::sync::Mutex::default(),
            coordinated: Mutex::default(),
        }
    }
}
