//! Turns events into jobs, keeps the jobs in the store, and carries them over a reload or a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serf_tokio::files::{Store, Transaction};
use tokio::time::Instant;

use super::EventScript;
use super::backlog::{self, Job, Saved};
use super::schedule::Schedule;
use crate::handler::event::AgentEvent;
use crate::monitoring::telemetry::HandlerStats;

/// The table of the configured commands, by which a restart recognises new ones.
const COMMANDS: &str = "handler-commands";

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) scripts: Vec<EventScript>,
    pub(super) schedule: Schedule,
    /// Whether jobs are saved.
    durable: bool,
    next_event: u64,
    losses: BTreeMap<Arc<str>, HandlerStats>,
}

impl Queue {
    pub(super) fn new(scripts: Vec<EventScript>) -> Self {
        Self {
            scripts,
            ..Self::default()
        }
    }

    /// Takes over the jobs of the previous run, and saves jobs from here on.
    pub(super) fn restore(&mut self, store: &Store, local: &str) -> Transaction {
        let mut transaction = Transaction::new();
        let outdated = store.status().outdated;
        self.durable = true;
        for (key, value) in store.load(backlog::TABLE) {
            transaction.delete(backlog::TABLE, key.as_slice());
            let Some((order, command, saved)) = backlog::decode(&key, &value) else {
                tracing::warn!(target: "agent", "Dropped a saved event that cannot be read");
                continue;
            };
            self.next_event = order.0 + 1;
            match saved {
                Saved::Started(event) => {
                    self.lose(command.into()).interrupted += 1;
                    tracing::warn!(
                        target: "agent",
                        "Script '{command}' was interrupted on {event} when the agent last \
                         stopped: it may not have finished, and is not run again"
                    );
                }
                Saved::Waiting(event) if outdated => {
                    self.drop_event(&event, command, "the agent has since run without its store");
                }
                Saved::Waiting(event) => {
                    if let Some(event) = event.after_restart(local) {
                        self.push_job(order, command, &Arc::new(event), &mut transaction);
                    }
                }
            }
        }
        let before = store.load(COMMANDS).into_keys();
        let before = before.filter_map(|command| String::from_utf8(command).ok());
        self.reassign(&before.collect(), &mut transaction);
        transaction
    }

    /// Queues a job for each handler that wants the event.
    pub(super) fn push(&mut self, event: &Arc<AgentEvent>, transaction: &mut Transaction) {
        self.next_event += 1;
        self.dispatch(self.next_event - 1, event, &BTreeSet::new(), transaction);
    }

    /// Queues a job that the previous program of this process could not save.
    pub(super) fn resume(
        &mut self,
        command: &str,
        event: &Arc<AgentEvent>,
        transaction: &mut Transaction,
    ) {
        self.next_event += 1;
        self.push_job((self.next_event - 1, 0), command, event, transaction);
    }

    /// Returns whether the job's command is still configured, but no longer for this event.
    pub(super) fn is_filtered_out(&self, job: &Job) -> bool {
        let mut scripts = self
            .scripts
            .iter()
            .filter(|it| *it.command == *job.command)
            .peekable();
        scripts.peek().is_some() && !scripts.any(|it| it.wants(&job.event))
    }

    /// Changes the handlers.
    pub(super) fn replace(&mut self, scripts: Vec<EventScript>, transaction: &mut Transaction) {
        let before = std::mem::replace(&mut self.scripts, scripts);
        self.reassign(
            &before.into_iter().map(|it| it.command).collect(),
            transaction,
        );
    }

    /// Returns the numbers of each command that is configured or has lost a job.
    pub(super) fn stats(&self) -> BTreeMap<Arc<str>, HandlerStats> {
        let mut stats = self.losses.clone();
        for (command, stats) in &mut stats {
            // A handler that was removed can never succeed again.
            stats.failing &= self.scripts.iter().any(|it| it.command == **command);
        }
        for script in &self.scripts {
            stats.entry(script.command.as_str().into()).or_default();
        }
        for (command, lane) in &self.schedule.lanes {
            let stats = stats.entry(Arc::clone(command)).or_default();
            stats.waiting = lane.backlog.len();
            stats.slow_since = lane.slow_since;
        }
        stats
    }

    /// Records the result of a run.
    pub(super) fn record_run(&mut self, command: &Arc<str>, failed: bool) {
        if failed || self.losses.contains_key(command) {
            let stats = self.losses.entry(Arc::clone(command)).or_default();
            stats.failures += u64::from(failed);
            stats.failing = failed;
        }
    }

    pub(super) fn drop_event(&mut self, event: &AgentEvent, command: &str, why: &str) {
        self.lose(command.into()).dropped += 1;
        tracing::warn!(target: "agent", "Dropped event '{event}' for '{command}': {why}");
    }

    /// Gives the jobs of removed commands to added ones, so that editing a handler loses no event.
    fn reassign(&mut self, before: &BTreeSet<String>, transaction: &mut Transaction) {
        let commands: BTreeSet<_> = self.scripts.iter().map(|it| it.command.as_str()).collect();
        for command in before {
            transaction.delete(COMMANDS, command.as_str());
        }
        for command in &commands {
            transaction.put(COMMANDS, *command, []);
        }
        let mut orphans = self.schedule.remove_except(&commands);
        orphans.sort_by_key(|job| job.order);
        for jobs in orphans.chunk_by(|a, b| a.order.0 == b.order.0) {
            let taken = self.dispatch(jobs[0].order.0, &jobs[0].event, before, transaction);
            for job in jobs {
                job.delete(transaction);
                if !taken {
                    self.drop_event(&job.event, &job.command, "the handler was removed");
                }
            }
        }
    }

    /// Returns whether a command that is not in `except` wants the event.
    fn dispatch(
        &mut self,
        number: u64,
        event: &Arc<AgentEvent>,
        except: &BTreeSet<String>,
        transaction: &mut Transaction,
    ) -> bool {
        let scripts = (0..).zip(&self.scripts);
        let scripts = scripts.filter(|(_, it)| it.wants(event) && !except.contains(&it.command));
        let commands: Vec<_> = scripts
            .map(|(index, it)| (index, it.command.clone()))
            .collect();
        for (index, command) in &commands {
            self.push_job((number, *index), command, event, transaction);
        }
        !commands.is_empty()
    }

    fn push_job(
        &mut self,
        order: backlog::Order,
        command: &str,
        event: &Arc<AgentEvent>,
        transaction: &mut Transaction,
    ) {
        let job = Job {
            order,
            command: command.into(),
            event: Arc::clone(event),
            queued: Instant::now(),
            durable: self.durable && event.is_durable(),
        };
        if !self.schedule.push(job, transaction) {
            self.drop_event(event, command, "its queue is full");
        }
    }

    fn lose(&mut self, command: Arc<str>) -> &mut HandlerStats {
        let stats = self.losses.entry(command).or_default();
        stats.last_loss = Some(Instant::now());
        stats
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serf_core::MemberEventKind::{Join, Leave};

    use super::*;
    use crate::handler::fixture::{member, member_event, query, user_event};

    fn scripts(texts: &[&str]) -> Vec<EventScript> {
        let scripts = texts.iter().flat_map(|it| EventScript::parse(it).unwrap());
        scripts.collect()
    }

    fn restored(store: &Store, texts: &[&str]) -> Queue {
        let mut queue = Queue::new(scripts(texts));
        store.write(queue.restore(store, "local"));
        queue
    }

    fn run_all(queue: &mut Queue) -> Vec<String> {
        let next = || {
            let job = queue
                .schedule
                .start(Duration::from_secs(600), Instant::now())
                .ok()?;
            queue.schedule.finish(&job.command, Instant::now());
            Some(format!("{} {}", job.command, job.event))
        };
        std::iter::from_fn(next).collect()
    }

    #[tokio::test]
    async fn a_restart_keeps_user_events_and_departures_and_reports_a_started_job() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let mut queue = restored(&store, &["a", "user=b"]);
        let mut transaction = Transaction::new();
        for event in [
            user_event("1", ""),
            member_event(Leave, vec![member("local", &[]).await]),
            member_event(Join, vec![member("x", &[]).await]),
            query("q", ""),
            member_event(Leave, vec![member("y", &[]).await]),
            user_event("2", ""),
        ] {
            queue.push(&Arc::new(event), &mut transaction);
        }
        let started = queue
            .schedule
            .start(Duration::from_secs(600), Instant::now());
        started.unwrap().save_started(&mut transaction);
        store.write(transaction);
        // The second restart finds what the first one saved, with one command edited.
        for (command, interrupted) in [("b", 1), ("edited", 0)] {
            let mut queue = restored(&store, &["a", &format!("user={command}")]);
            assert_eq!(queue.stats()["a"].interrupted, interrupted);
            let [one, two] = [1, 2].map(|name| format!("{command} user-event: {name}"));
            assert_eq!(
                run_all(&mut queue),
                [one.as_str(), "a member-leave", "a user-event: 2", &two]
            );
        }
    }

    #[test]
    fn a_payload_survives_a_restart_and_takes_its_own_size_in_the_store() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let event = Arc::new(user_event("x", &"a\n".repeat(4000)));
        let mut transaction = Transaction::new();
        restored(&store, &["a"]).push(&event, &mut transaction);
        store.write(transaction);
        let saved = store.load(backlog::TABLE).pop_first().unwrap().1;
        assert!(saved.len() < 8500, "{}", saved.len());
        let job = restored(&store, &["a"])
            .schedule
            .start(Duration::ZERO, Instant::now());
        assert_eq!(job.unwrap().event, event);
    }

    #[tokio::test]
    async fn a_full_queue_or_a_removed_handler_costs_only_that_handler_its_events() {
        let mut queue = Queue::new(scripts(&["user:x=a", "user:y=b"]));
        let transaction = &mut Transaction::new();
        let event = Arc::new(user_event("x", &"y".repeat(10 << 20)));
        (0..6).for_each(|_| queue.push(&event, transaction));
        queue.push(&Arc::new(user_event("y", "")), transaction);
        assert_eq!(queue.stats()["a"].dropped, 3);
        queue.replace(scripts(&["user=b"]), transaction);
        assert_eq!(queue.stats()["a"].dropped, 6);
        assert_eq!(run_all(&mut queue), ["b user-event: y"]);
    }
}
