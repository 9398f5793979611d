//! Runs the queued jobs.

mod step;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serf_tokio::files::{Checkpoint, Store, Transaction};
use serf_tokio::{Handle, NoAnswer, Tags};
use tokio::sync::watch;
use tokio::time::Instant;

use super::EventScript;
use super::backlog::Job;
use super::command::{self, Local, Outcome};
use super::gate::Gate;
use super::queue::Queue;
use super::responders::Responders;
use super::selection::{Selection, Waiting};
use crate::handler::event::AgentEvent;
use crate::monitoring::telemetry::{HandlerStats, Telemetry};
use crate::system::sync::lock;
use crate::system::{secrets, store, tasks};
use crate::text;
pub(crate) use step::{Reservation, StepRun};

/// How long handlers may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// How long one handler may hold up the others.
    pub(crate) wait: Duration,
    /// The time after which a handler is killed, if any.
    pub(crate) limit: Option<Duration>,
    /// How long a stop waits for running handlers.
    pub(crate) stop: Duration,
}

/// The handlers of an agent, and the events that wait for them.
#[derive(Debug)]
pub(crate) struct Handlers {
    state: Mutex<State>,
    changed: watch::Sender<()>,
    store: Option<Store>,
}

#[derive(Debug)]
struct State {
    queue: Queue,
    timeouts: Timeouts,
    local: Local,
    /// Jobs that are marked as started, but whose process waits for the commit.
    starting: BTreeMap<Arc<str>, Job>,
    /// The commands whose process runs.
    running: BTreeSet<Arc<str>>,
    /// A command runs while it holds its lock, because the step of a roll-out bypasses the queue.
    turns: BTreeMap<Arc<str>, Arc<tokio::sync::Mutex<()>>>,
    /// Whether no job may start.
    paused: bool,
    /// The queries in progress to which a handler's response was too large.
    too_large: BTreeSet<u64>,
    /// Whether user events are left in the store for the next run.
    deferring: bool,
    deferred: usize,
}

impl Handlers {
    /// Creates the handlers of a node with this name and these tags.
    pub(crate) fn new(
        scripts: Vec<EventScript>,
        timeouts: Timeouts,
        name: &str,
        tags: Tags,
    ) -> Self {
        let state = State {
            queue: Queue::new(scripts),
            timeouts,
            local: Local {
                name: name.to_owned(),
                tags,
                ..Local::default()
            },
            starting: BTreeMap::new(),
            running: BTreeSet::new(),
            turns: BTreeMap::new(),
            paused: false,
            too_large: BTreeSet::new(),
            deferring: false,
            deferred: 0,
        };
        Self {
            state: Mutex::new(state),
            changed: watch::Sender::new(()),
            store: None,
        }
    }

    /// Keeps the jobs in the store of a node that has started, and resumes those that it holds.
    pub(crate) fn with_store(mut self, store: Option<Store>) -> Self {
        if let Some(store) = &store {
            let State { queue, local, .. } = &mut *self.lock();
            store.write(queue.restore(store, &local.name));
        }
        self.store = store;
        self
    }

    pub(crate) fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    /// Changes the handlers. Events that wait for a removed one go to the added ones.
    pub(crate) fn replace(&self, scripts: Vec<EventScript>, timeouts: Timeouts) {
        self.update(|state, transaction| {
            state.timeouts = timeouts;
            state.queue.replace(scripts, transaction);
        });
    }

    /// Sets the local tags that handlers see.
    pub(crate) fn set_tags(&self, tags: Tags) {
        self.lock().local.tags = tags;
    }

    /// Sets the address at which handlers reach the agent.
    pub(crate) fn set_rpc_addr(&self, addr: String) {
        self.lock().local.rpc_addr = Some(addr);
    }

    /// Sets whether each run gets a token with which it calls the agent.
    pub(crate) fn set_needs_token(&self, needs_token: bool) {
        self.lock().local.needs_token = needs_token;
    }

    /// Returns each filter with its last command, without secrets.
    pub(crate) fn list(&self) -> BTreeMap<String, String> {
        let pair = |script: &EventScript| {
            let command = secrets::redact(&script.command).into_owned();
            (script.filter.to_string(), command)
        };
        self.lock().queue.scripts.iter().map(pair).collect()
    }

    /// Returns the statistics of each command, by its text without secrets.
    pub(crate) fn stats(&self) -> BTreeMap<Arc<str>, HandlerStats> {
        let stats = self.lock().queue.stats().into_iter();
        stats
            .map(|(command, stats)| (secrets::redact(&command).into(), stats))
            .collect()
    }

    pub(crate) fn wants(&self, event: &AgentEvent) -> bool {
        self.lock().queue.scripts.iter().any(|it| it.wants(event))
    }

    /// Queues events, and commits their jobs together with `transaction` and the checkpoint that covers them.
    pub(crate) fn push(
        &self,
        events: &[Arc<AgentEvent>],
        mut transaction: Transaction,
        checkpoint: Option<Checkpoint>,
    ) {
        let mut state = self.lock();
        for event in events {
            state.queue.push(event, &mut transaction);
        }
        match (checkpoint, &self.store) {
            (Some(checkpoint), _) => checkpoint.commit(transaction),
            (None, Some(store)) => store.write(transaction),
            (None, None) => {}
        }
        if !events.is_empty() {
            self.changed.send_replace(());
        }
    }

    /// Returns the selected jobs, in order.
    pub(crate) fn waiting(&self, selection: &Selection) -> Vec<Waiting> {
        let state = self.lock();
        let mut jobs: Vec<_> = state
            .queue
            .schedule
            .waiting()
            .filter(|job| selection.includes(job))
            .collect();
        jobs.sort_by_key(|job| job.order);
        jobs.into_iter().map(Waiting::from).collect()
    }

    /// Removes and returns the selected jobs of user events. Fails if that cannot be saved.
    pub(crate) async fn purge(&self, selection: &Selection) -> Result<Vec<Waiting>, String> {
        let is_selected =
            |job: &Job| matches!(*job.event, AgentEvent::User(..)) && selection.includes(job);
        let purged = self.update(|state, transaction| {
            let jobs = state.queue.schedule.remove(is_selected);
            jobs.iter().for_each(|job| job.delete(transaction));
            jobs
        });
        tracing::warn!(target: "agent", "Purged {} waiting handler runs on request", purged.len());
        if let Some(store) = &self.store {
            store::confirm(store).await?;
        }
        Ok(purged.iter().map(Waiting::from).collect())
    }

    /// Removes the jobs that a store would have kept, for [`resume`](Self::resume).
    pub(crate) fn take_unsaved(&self) -> Vec<Waiting> {
        let is_unsaved = |job: &Job| !job.durable && job.event.is_durable();
        let jobs = self.lock().queue.schedule.remove(is_unsaved);
        jobs.iter().map(Waiting::from).collect()
    }

    pub(crate) fn resume(&self, jobs: Vec<Waiting>) {
        self.update(|state, transaction| {
            for job in jobs {
                state.queue.resume(&job.command, &job.event, transaction);
            }
        });
    }

    /// Starts jobs as they become due. A query that no handler answers is declined, unless one of
    /// `clients` may answer it.
    pub(crate) async fn run(
        self: Arc<Self>,
        gate: Gate,
        telemetry: Arc<Telemetry>,
        node: Handle,
        clients: Arc<Responders>,
    ) {
        let gate = Arc::new(gate);
        let mut changed = self.changed.subscribe();
        let has_saved_events = self
            .lock()
            .queue
            .schedule
            .waiting()
            .any(|job| job.event.sender().is_some());
        if has_saved_events {
            gate.learn_bans().await;
        }
        loop {
            match self.start_next() {
                Ok(job) => {
                    let this = Arc::clone(&self);
                    let telemetry = Arc::clone(&telemetry);
                    let node = node.clone();
                    let clients = Arc::clone(&clients);
                    let gate = Arc::clone(&gate);
                    tasks::spawn(async move {
                        if let Some(why) = this.invoke(&job, &gate, &telemetry, &node).await
                            && let AgentEvent::Query(query, _) = &*job.event
                        {
                            clients.handlers_finished(query.key, why);
                        }
                    });
                }
                Err(Some(at)) => drop(tokio::time::timeout_at(at, changed.changed()).await),
                Err(None) => drop(changed.changed().await),
            }
        }
    }

    /// Starts no more jobs, and waits for the running ones. Cancel safe.
    pub(crate) async fn pause(&self) {
        let mut changed = self.changed.subscribe();
        self.lock().paused = true;
        while !self.lock().running.is_empty() {
            let _ = changed.changed().await;
        }
    }

    /// Returns the commands that are running.
    pub(crate) fn running(&self) -> BTreeSet<Arc<str>> {
        self.lock().running.clone()
    }

    /// Runs the remaining jobs for up to `limit`, then starts no more and reports those that are left. With
    /// a working store, user events are left to the next run.
    pub(crate) async fn finish(&self, limit: Duration) {
        let has_store = self
            .store
            .as_ref()
            .is_some_and(|it| it.status().trouble.is_none());
        self.update(|state, _| {
            state.deferring = has_store;
            state.paused = false;
        });
        let mut changed = self.changed.subscribe();
        let idle = async {
            while !self.lock().is_idle() {
                let _ = changed.changed().await;
            }
        };
        let _ = tokio::time::timeout(limit, idle).await;
        self.update(|state, transaction| {
            let mut left = state.queue.schedule.remove_except(&BTreeSet::new());
            for job in std::mem::take(&mut state.starting).into_values() {
                job.save_waiting(transaction);
                left.push(job);
            }
            for job in left {
                match job.durable {
                    true => state.deferred += 1,
                    false => (state.queue).drop_event(&job.event, &job.command, "the agent is stopping"),
                }
            }
            if let count @ 1.. = state.deferred {
                tracing::info!(target: "agent", "Saved {} for the next start", text::count(count, "handler run"));
            }
        });
    }

    fn start_next(&self) -> Result<Job, Option<Instant>> {
        let state = &mut *self.lock();
        if state.paused {
            return Err(None);
        }
        state.defer();
        let job = state
            .queue
            .schedule
            .start(state.timeouts.wait, Instant::now())?;
        if let Some(store) = &self.store {
            let mut transaction = Transaction::new();
            job.save_started(&mut transaction);
            store.write(transaction);
        }
        state.starting.insert(Arc::clone(&job.command), job.clone());
        Ok(job)
    }

    /// Runs a job. After the last job of a query, returns the reason to give if none has answered.
    async fn invoke(
        &self,
        job: &Job,
        gate: &Gate,
        telemetry: &Telemetry,
        node: &Handle,
    ) -> Option<NoAnswer> {
        let _turn = self.exclusive(&job.command).await;
        let is_filtered_out = self.lock().queue.is_filtered_out(job);
        let refusal = match is_filtered_out {
            true => Some("the handler's filter has changed".to_owned()),
            false => gate.refusal(&job.event).await,
        };
        if let Some(why) = refusal {
            {
                let mut state = self.lock();
                state.starting.remove(&job.command)?;
                state.queue.drop_event(&job.event, &job.command, &why);
            }
            return self.complete(job, false);
        }
        if job.durable
            && let Some(store) = &self.store
        {
            // This keeps a crash from running it twice. The store reports its own failures.
            let _ = store::flush(store).await;
        }
        let (local, limit) = {
            let mut state = self.lock();
            state.starting.remove(&job.command)?;
            state.running.insert(Arc::clone(&job.command));
            (state.local.clone(), state.timeouts.limit)
        };
        let began = Instant::now();
        let outcome = command::invoke(&job.command, limit, node, &local, &job.event).await;
        let script = secrets::redact(&job.command);
        telemetry.measure("agent.invoke", "script", &script, began.elapsed());
        let failed = outcome == Outcome::Failed;
        self.lock().queue.record_run(&job.command, failed);
        self.complete(job, outcome == Outcome::ResponseTooLarge)
    }

    /// Removes a job that has run or was refused. Returns the same as [`invoke`](Self::invoke).
    fn complete(&self, job: &Job, too_large: bool) -> Option<NoAnswer> {
        self.update(|state, transaction| {
            state.running.remove(&job.command);
            job.delete(transaction);
            state.queue.schedule.finish(&job.command, Instant::now());
            let number = job.order.0;
            state.too_large.extend(too_large.then_some(number));
            if state.queue.schedule.has_query(number) {
                return None;
            }
            Some(match state.too_large.remove(&number) {
                true => NoAnswer::TooLarge,
                false => NoAnswer::Nothing,
            })
        })
    }

    /// Changes the state and the store together, and wakes the tasks that wait for a change.
    fn update<T>(&self, change: impl FnOnce(&mut State, &mut Transaction) -> T) -> T {
        let mut state = self.lock();
        let mut transaction = Transaction::new();
        let result = change(&mut state, &mut transaction);
        if let Some(store) = &self.store {
            store.write(transaction);
        }
        self.changed.send_replace(());
        result
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    fn defer(&mut self) {
        if self.deferring {
            let lanes = self.queue.schedule.lanes.values_mut();
            self.deferred += lanes
                .map(|it| it.backlog.forget_user_events())
                .sum::<usize>();
        }
    }

    fn is_idle(&mut self) -> bool {
        self.defer();
        self.queue.schedule.is_idle()
    }
}
