//! Collects transactions, commits them together, and retries after a failure.

#[cfg(feature = "internal")]
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{io, mem};

use async_channel::{Receiver, Sender};
use tracing::{error, info, warn};

use super::log::Log;
use super::transaction::{Entries, Transaction};
use super::{StoreStatus, WHAT};
use crate::files::{FileError, Subject};
use crate::threads::lock;

/// How long a change waits for others to share its commit, unless a caller waits for it.
pub(super) const COMMIT_DELAY: Duration = Duration::from_millis(100);

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The duration from which a commit is reported as stalled.
const STALLED: Duration = Duration::from_secs(5);

/// The number of unsaved changes at which redundant ones are pruned.
const PRUNE_FROM: usize = 4096;

#[derive(Debug)]
pub(super) struct Writer {
    pub(super) path: PathBuf,
    /// Held for the whole of a commit. Taken before `state`.
    log: Mutex<Log>,
    /// Never held during I/O.
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    pending: Transaction,
    waiters: Vec<Sender<Result<(), FileError>>>,
    status: StoreStatus,
    /// When the thread began the commit that is in flight.
    busy_since: Option<Instant>,
    /// The number of pending changes after the last pruning.
    pruned: usize,
    /// Whether the next commit first checks the file for damage.
    verify: bool,
    closed: bool,
}

impl State {
    fn is_urgent(&self) -> bool {
        self.closed || !self.waiters.is_empty()
    }
}

impl Writer {
    pub(super) fn new(path: PathBuf, log: Log) -> Self {
        let mut state = State::default();
        state.status.incomplete = log.is_cut_short();
        Self {
            path,
            log: Mutex::new(log),
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    pub(super) fn load(&self, table: &str) -> Entries {
        // The log stays locked, so that no change is in flight between the two.
        let log = lock(&self.log);
        let mut entries = log.load(table);
        for ((of, key), value) in &lock(&self.state).pending.changes {
            match value {
                _ if *of != table => None,
                Some(value) => entries.insert(key.clone(), value.clone()),
                None => entries.remove(key),
            };
        }
        entries
    }

    #[cfg(feature = "internal")]
    pub(super) fn tables(&self) -> BTreeSet<String> {
        let log = lock(&self.log);
        let state = lock(&self.state);
        let pending = state.pending.changes.keys().map(|(table, _)| *table);
        let mut names: BTreeSet<_> = pending.map(str::to_owned).collect();
        names.extend(log.tables().map(str::to_owned));
        names
    }

    pub(super) fn push(&self, transaction: Transaction) {
        let mut state = lock(&self.state);
        if state.pending.is_empty() {
            self.changed.notify_one();
        }
        state.pending.extend(transaction);
    }

    #[cfg(feature = "internal")]
    pub(super) fn has_pending(&self) -> bool {
        !lock(&self.state).pending.is_empty()
    }

    #[cfg(feature = "internal")]
    pub(super) fn is_awaited(&self) -> bool {
        !lock(&self.state).waiters.is_empty()
    }

    /// Returns the channel that gets the outcome of the next commit.
    pub(super) fn request_commit(&self) -> Receiver<Result<(), FileError>> {
        let (waiter, outcome) = async_channel::bounded(1);
        let mut state = lock(&self.state);
        state.waiters.retain(|waiter| !waiter.is_closed());
        state.waiters.push(waiter);
        self.changed.notify_one();
        outcome
    }

    pub(super) fn status(&self) -> StoreStatus {
        let state = lock(&self.state);
        let mut status = state.status.clone();
        if state.busy_since.is_some_and(|at| at.elapsed() >= STALLED) {
            let cause = io::Error::other(format!("the disk has not responded for {STALLED:?}"));
            status.trouble = Some(self.error("write", &cause).to_string());
        }
        status
    }

    pub(super) fn mark_outdated(&self) {
        lock(&self.state).status.outdated = true;
    }

    pub(super) fn request_verification(&self) {
        lock(&self.state).verify = true;
    }

    /// Ends [`run`](Self::run) after a last commit.
    pub(super) fn close(&self) {
        lock(&self.state).closed = true;
        self.changed.notify_one();
    }

    pub(super) fn run(&self) {
        loop {
            let idle = |state: &mut State| {
                state.pending.is_empty() && state.status.trouble.is_none() && !state.is_urgent()
            };
            let state = self.changed.wait_while(lock(&self.state), idle);
            let state = state.unwrap_or_else(PoisonError::into_inner);
            let delay = match state.status.trouble {
                Some(_) => RETRY_DELAY,
                None => COMMIT_DELAY,
            };
            let woken = (self.changed).wait_timeout_while(state, delay, |it| !it.is_urgent());
            let (mut state, _) = woken.unwrap_or_else(PoisonError::into_inner);
            let last = state.closed;
            state.busy_since = Some(Instant::now());
            drop(state);
            if last {
                // Do not recreate a file that was deleted after its last use.
                if !lock(&self.state).pending.is_empty() {
                    self.commit();
                }
                return;
            }
            self.commit();
            lock(&self.state).busy_since = None;
        }
    }

    /// Commits all pending changes. If that fails they stay pending, and the result is `false`.
    pub(super) fn commit(&self) -> bool {
        let mut log = lock(&self.log);
        let mut state = lock(&self.state);
        let mut transaction = mem::take(&mut state.pending);
        let waiters = mem::take(&mut state.waiters);
        let mut pruned = mem::take(&mut state.pruned);
        let verify = mem::take(&mut state.verify);
        drop(state);

        if verify {
            log.verify();
        }
        let outcome = log.commit(&transaction);
        if outcome.is_err() && transaction.changes.len() >= PRUNE_FROM.max(2 * pruned) {
            log.prune(&mut transaction);
            pruned = transaction.changes.len();
        }
        let trouble = outcome.as_ref().err();
        let trouble = trouble.map(|cause| self.error("write", cause).to_string());

        let mut state = lock(&self.state);
        if outcome.is_ok() {
            state.status.event_clock = state.status.event_clock.max(transaction.event_clock);
        } else {
            let later = mem::replace(&mut state.pending, transaction);
            state.pending.extend(later);
            state.pruned = pruned;
            state.status.failures += 1;
        }
        let before = mem::replace(&mut state.status.trouble, trouble.clone());
        drop(state);
        match &trouble {
            _ if trouble == before => {}
            Some(trouble) => error!("{trouble}; retrying, but a restart would lose recent changes"),
            None => info!("store '{}' is up to date again", self.path.display()),
        }
        for waiter in waiters {
            let outcome = outcome.as_ref().map_err(|cause| self.error("write", cause));
            // Fails only if the caller has stopped waiting.
            let _ = waiter.try_send(outcome.copied());
        }
        if outcome.is_ok()
            && let Err(cause) = log.compact_if_due()
        {
            warn!("{}", self.error("compact", &cause));
            lock(&self.state).status.failures += 1;
        }
        outcome.is_ok()
    }

    fn error(&self, action: &'static str, cause: &io::Error) -> FileError {
        let what = WHAT;
        let path = &self.path;
        Subject { what, path }.error(action, io::Error::new(cause.kind(), cause.to_string()))
    }
}
