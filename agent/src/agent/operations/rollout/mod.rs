//! Staged roll-outs: one handler runs on the selected members, batch by batch.
//! `docs/guides/operating/rollouts.md` is the manual.
//!
//! The agent that a client asks is the *coordinator*. It *enrols* every host before the first batch, which is
//! when hosts verify the signature, and then says whose turn it is. A host drains itself, runs the step, waits for
//! its checks, ends its drain and watches its checks on its own, so no host depends on a coordinator that has gone.
//!
//! A host starts a step only from a record that the first enrolment has created, and saves that it has started
//! before it does. A host that has lost its records therefore cannot run the step again. A *verdict* is a failure
//! that no later attempt can change. It is stored on its host and in the cluster's keys.
//!
//! These make the decisions. They read no clock and perform no I/O, and `tests` runs them under random faults:
//!
//! - `schedule`: which hosts go next, which have not stayed healthy, and when a roll-out ends
//! - `ledger`: a host's records, and the stages through which they go
//! - `examination`: whether a host's checks show the release to be good
//! - `drains`: which drains a turn makes and ends
//!
//! These carry them out:
//!
//! - `enrolment`, `coordinator`: before the first batch, and from there on; `survey`: asking all hosts
//! - `control`: inspecting and stopping a roll-out, and ending one whose coordinator has restarted
//! - `host`, `turn`: answering coordinators; one host's turn, from its drain to the end of its watch
//! - `registry`: the cluster keys from which any member can resume a roll-out
//! - `progress`, `monitoring`: the records for the client; the page, the metrics and `/healthz`
//!
//! `messages`, `plan`, `tally` and `view` have the data: what agents exchange, a roll-out's options and hosts, how
//! far it has come, and the catalogue as the schedule sees it.

mod control;
mod coordinator;
mod drains;
mod enrolment;
mod examination;
mod host;
mod ledger;
mod messages;
mod monitoring;
mod plan;
mod progress;
mod registry;
mod schedule;
mod survey;
mod tally;
#[cfg(test)]
mod tests;
mod turn;
mod view;

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};

use serf_tokio::States;
use serf_tokio::files::Store;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use coordinator::SUPERSEDED;
pub(in crate::agent) use messages::REQUEST_PREFIX;
pub(crate) use messages::Step;
pub(crate) use monitoring::overviews;
pub(crate) use plan::RESTART_WAIT;

/// An agent's part in roll-outs, as a host and as a coordinator.
#[derive(Debug)]
pub(in crate::agent) struct Rollouts {
    ledger: watch::Sender<ledger::Ledger>,
    /// Held while a signature is verified and its record is saved.
    enrolling: tokio::sync::Mutex<()>,
    /// Set while a step runs here.
    step: Mutex<Option<StepTimes>>,
    /// The ids of the roll-outs that this agent coordinates, each with the member that has stopped it, if any.
    coordinated: Mutex<BTreeMap<String, Option<String>>>,
    /// The source of the metrics, if the agent has any.
    states: OnceLock<States>,
}

#[derive(Debug, Clone, Copy)]
struct StepTimes {
    began: Instant,
    /// When a coordinator last asked about the step.
    polled: Instant,
}

impl Rollouts {
    /// Loads the records that the node with this name has saved.
    pub(in crate::agent) fn new(name: &str, store: Option<&Store>) -> Self {
        Self {
            ledger: watch::Sender::new(host::load(name, store)),
            enrolling: tokio::sync::Mutex::default(),
            step: Mutex::default(),
            coordinated: Mutex::default(),
            states: OnceLock::new(),
        }
    }
}
