//! The runs that have not ended yet. The list belongs to the process, as its children do.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use ssh_key::HashAlg;
use tokio::sync::watch;
use tokio::time::timeout;

use super::END_LIMIT;
use crate::text;

type Runs = BTreeMap<RunId, (CommandId, State)>;

static RUNS: LazyLock<watch::Sender<Runs>> = LazyLock::new(watch::Sender::default);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunId(u64);

/// Identifies a program with its arguments. It is a hash, because those may contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CommandId(String);

impl CommandId {
    pub(super) fn of(command: &Command) -> Self {
        let mut words = vec![command.get_program().as_bytes()];
        words.extend(command.get_args().map(|arg| arg.as_bytes()));
        Self(digest(&words))
    }
}

/// Returns a short hash in hexadecimal. No part may contain NUL.
pub(super) fn digest(parts: &[&[u8]]) -> String {
    let hash = HashAlg::Sha256.digest(&parts.join(&0));
    hash[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    Running,
    Ending,
    /// These processes have outlasted SIGKILL.
    Stuck(Vec<i32>),
}

/// Keeps a run in the list until it is dropped.
#[derive(Debug)]
pub(super) struct Entry(RunId);

impl Entry {
    pub(super) fn new(command: CommandId, state: State) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = RunId(NEXT.fetch_add(1, Ordering::Relaxed));
        RUNS.send_modify(|runs| drop(runs.insert(id, (command, state))));
        Self(id)
    }

    pub(super) const fn id(&self) -> RunId {
        self.0
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        RUNS.send_modify(|runs| drop(runs.remove(&self.0)));
    }
}

/// Changes the state of a run, unless it has ended.
pub(super) fn set_state(id: RunId, new: State) {
    RUNS.send_modify(|runs| match runs.get_mut(&id) {
        Some((_, State::Stuck(_))) if new == State::Ending => {}
        Some((_, state)) => *state = new,
        None => {}
    });
}

/// Waits until no run of a command is being ended. Runs that are in progress do not count, because several
/// services may have the same check.
pub(super) async fn await_earlier_runs(command: &CommandId) -> io::Result<()> {
    let is_clear = |runs: &Runs| {
        let mut runs = runs.values();
        runs.all(|(other, state)| other != command || *state == State::Running)
    };
    if wait_until(is_clear).await {
        return Ok(());
    }
    let stuck = stuck_of(|other| other == command);
    Err(io::Error::other(match stuck.is_empty() {
        true => "an earlier run is still being ended".to_owned(),
        false => describe_stuck(&stuck),
    }))
}

/// Waits until every run has ended or is stuck.
pub(super) async fn await_all() {
    wait_until(|runs| runs.values().all(|it| matches!(it.1, State::Stuck(_)))).await;
}

/// Returns whether the condition has held within [`END_LIMIT`].
async fn wait_until(condition: impl FnMut(&Runs) -> bool) -> bool {
    let mut runs = RUNS.subscribe();
    timeout(END_LIMIT, runs.wait_for(condition)).await.is_ok()
}

/// Returns the processes that have outlasted SIGKILL.
pub(super) fn stuck() -> Vec<i32> {
    stuck_of(|_| true)
}

fn stuck_of(is_selected: impl Fn(&CommandId) -> bool) -> Vec<i32> {
    let mut all = Vec::new();
    for (command, state) in RUNS.borrow().values() {
        if let State::Stuck(processes) = state
            && is_selected(command)
        {
            all.extend(processes);
        }
    }
    all
}

pub(super) fn describe_stuck(processes: &[i32]) -> String {
    format!(
        "SIGKILL does not end these processes of an earlier run, and its command cannot run again until they are gone: {}",
        text::list(processes)
    )
}
