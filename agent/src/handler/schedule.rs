//! Decides which handler runs when. Takes the time as an argument, and does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::files::Transaction;
use tokio::time::Instant;

use super::backlog::{Backlog, Job, Order};
use crate::handler::event::AgentEvent;

/// A query waits for other jobs for at most this fraction of its timeout.
const QUERY_WAIT_DIVISOR: u32 = 3;

/// The jobs of one command.
#[derive(Debug, Default)]
pub(super) struct Lane {
    pub(super) backlog: Backlog,
    /// The job in progress, and its start.
    pub(super) running: Option<(Job, Instant)>,
    /// When a run exceeded the wait. Cleared when the lane is empty.
    pub(super) slow_since: Option<Instant>,
    /// Whether it runs independently of the others until it is empty.
    detached: bool,
    last_finished: Option<Instant>,
}

impl Lane {
    fn is_empty(&self) -> bool {
        self.running.is_none() && self.backlog.len() == 0
    }

    fn has_waiting_before(&self, order: Order) -> bool {
        self.backlog.first().is_some_and(|job| job.order < order)
    }

    fn blocks(&self, order: Order) -> bool {
        !self.detached && (self.running.is_some() || self.has_waiting_before(order))
    }
}

/// Runs jobs one at a time and in order, except for detached lanes and queries that are about to expire.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    pub(super) lanes: BTreeMap<Arc<str>, Lane>,
}

impl Schedule {
    /// Queues a job. Returns `false` if its handler's backlog is full.
    pub(super) fn push(&mut self, job: Job, transaction: &mut Transaction) -> bool {
        let lane = self.lanes.entry(Arc::clone(&job.command)).or_default();
        lane.backlog.push(job, transaction)
    }

    /// Starts a job, or returns when time alone may allow one to start.
    pub(super) fn start(&mut self, wait: Duration, now: Instant) -> Result<Job, Option<Instant>> {
        let mut deadline = None;
        let mut is_due = |at: Instant| {
            if at > now {
                deadline = Some(deadline.map_or(at, |earlier: Instant| earlier.min(at)));
            }
            at <= now
        };
        self.detach(wait, now, &mut is_due);
        let mut idle = self.lanes.iter().filter(|(_, lane)| lane.running.is_none());
        let next = idle.find_map(|(command, lane)| {
            let urgent = lane.backlog.queries().find(|job| match &*job.event {
                AgentEvent::Query(query, _) => {
                    is_due(job.queued + wait.min(query.timeout / QUERY_WAIT_DIVISOR))
                }
                _ => false,
            });
            let is_free = |job: &&Job| {
                lane.detached || !self.lanes.values().any(|other| other.blocks(job.order))
            };
            let job = urgent.or(lane.backlog.first().filter(is_free))?;
            Some((Arc::clone(command), job.order))
        });
        let started = next.and_then(|(command, order)| {
            let lane = self.lanes.get_mut(&command)?;
            let job = lane.backlog.take(order)?;
            lane.running = Some((job.clone(), now));
            Some(job)
        });
        started.ok_or(deadline)
    }

    /// Detaches the lanes that hold up the others for `wait`, with a single run or with a backlog.
    fn detach(&mut self, wait: Duration, now: Instant, is_due: &mut impl FnMut(Instant) -> bool) {
        let idle = self.lanes.values().filter(|lane| lane.running.is_none());
        let overdue = idle.filter_map(|lane| {
            let job = lane.backlog.first()?;
            let since = job.queued.max(lane.last_finished.unwrap_or(job.queued));
            is_due(since + wait).then_some(job.order)
        });
        let overdue = overdue.max();
        for (command, lane) in &mut self.lanes {
            let Some((_, started)) = lane.running else {
                continue;
            };
            if lane.slow_since.is_none() && is_due(started + wait) {
                lane.slow_since = Some(now);
                lane.detached = true;
                tracing::warn!(
                    target: "agent",
                    "Script '{command}' is still running after {wait:?}; continuing with the other handlers"
                );
            } else if !lane.detached && overdue.is_some_and(|it| lane.has_waiting_before(it)) {
                lane.detached = true;
                tracing::warn!(
                    target: "agent",
                    "Script '{command}' has {} events waiting; continuing with the other handlers",
                    lane.backlog.len()
                );
            }
        }
    }

    pub(super) fn finish(&mut self, command: &str, now: Instant) {
        let Some(lane) = self.lanes.get_mut(command) else {
            return;
        };
        lane.running = None;
        lane.last_finished = Some(now);
        if lane.is_empty() {
            if lane.detached {
                tracing::info!(target: "agent", "Script '{command}' has caught up");
            }
            self.lanes.remove(command);
        }
    }

    /// Returns whether a job for the query with this event number is waiting or running.
    pub(super) fn has_query(&self, number: u64) -> bool {
        self.lanes.values().any(|lane| {
            let running = lane.running.iter().map(|(job, _)| job);
            running
                .chain(lane.backlog.queries())
                .any(|job| job.order.0 == number)
        })
    }

    /// Returns whether all work is done, except for that of slow handlers.
    pub(super) fn is_idle(&self) -> bool {
        (self.lanes.values()).all(|lane| lane.slow_since.is_some() || lane.is_empty())
    }

    /// Returns the waiting jobs, in no particular order.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Job> {
        self.lanes.values().flat_map(|lane| lane.backlog.iter())
    }

    /// Removes the selected jobs, except for queries, and returns them in order.
    pub(super) fn remove(&mut self, is_selected: impl Fn(&Job) -> bool) -> Vec<Job> {
        let mut removed = Vec::new();
        self.lanes.retain(|_, lane| {
            removed.extend(lane.backlog.remove(&is_selected));
            !lane.is_empty()
        });
        removed.sort_by_key(|job| job.order);
        removed
    }

    /// Removes the waiting jobs of all commands but those in `keep`.
    pub(super) fn remove_except(&mut self, keep: &BTreeSet<&str>) -> Vec<Job> {
        let mut removed = Vec::new();
        self.lanes.retain(|command, lane| {
            if !keep.contains(&**command) {
                removed.extend(std::iter::from_fn(|| lane.backlog.pop()));
            }
            !lane.is_empty()
        });
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::fixture::{query, user_event};

    const WAIT: Duration = Duration::from_secs(10);

    /// Queues (command, event name, run time in ms) at once, and returns each start as `name@ms`.
    fn simulate(jobs: &[(&str, &str, u64)]) -> Vec<String> {
        let mut schedule = Schedule::default();
        let zero = Instant::now();
        for (number, &(command, name, _)) in (0..).zip(jobs) {
            let event = if name == "query" { query } else { user_event };
            let job = Job {
                order: (number, 0),
                command: command.into(),
                event: Arc::new(event(name, "")),
                queued: zero,
                durable: false,
            };
            assert!(schedule.push(job, &mut Transaction::new()));
        }
        let mut now = zero;
        let mut ends = BTreeSet::new();
        let mut starts = Vec::new();
        loop {
            match schedule.start(WAIT, now) {
                Ok(job) => {
                    let (command, name, millis) = jobs[job.order.0 as usize];
                    ends.insert((now + Duration::from_millis(millis), command));
                    starts.push(format!("{name}@{}", (now - zero).as_millis()));
                }
                Err(Some(deadline)) if ends.first().is_none_or(|end| deadline < end.0) => {
                    now = deadline;
                }
                Err(_) => {
                    let Some((end, command)) = ends.pop_first() else {
                        assert!(schedule.lanes.is_empty());
                        return starts;
                    };
                    now = end;
                    schedule.finish(command, now);
                }
            }
        }
    }

    #[test]
    fn handlers_run_one_at_a_time_and_in_order_however_long_that_takes() {
        let jobs = [
            ("c", "1", 9000),
            ("b", "2", 9000),
            ("a", "3", 9000),
            ("c", "4", 1),
        ];
        assert_eq!(simulate(&jobs), ["1@0", "2@9000", "3@18000", "4@27000"]);
    }

    #[test]
    fn a_slow_run_delays_others_for_the_wait_and_never_overlaps_itself() {
        let jobs = [("a", "1", 60_000), ("a", "2", 1), ("b", "3", 1)];
        assert_eq!(simulate(&jobs), ["1@0", "3@10000", "2@60000"]);
    }

    #[test]
    fn a_backlog_delays_other_handlers_for_the_wait() {
        let mut jobs = vec![("a", "purge", 70); 700];
        jobs.push(("b", "deploy", 1));
        let starts = simulate(&jobs);
        assert!(starts.len() == 701 && starts.contains(&"deploy@10000".to_owned()));
    }

    #[test]
    fn a_query_overtakes_any_backlog_before_it_expires() {
        for (command, expected) in [("other", "query@333"), ("a", "query@400")] {
            let mut jobs = vec![("a", "purge", 100); 50];
            jobs.push((command, "query", 1));
            assert!(simulate(&jobs).contains(&expected.to_owned()), "{command}");
        }
    }
}
