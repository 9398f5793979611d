//! Carries out what the schedule decides, from the first batch to the end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::host::POLL_TIME;
use super::messages::{Call, Reply, Stage};
use super::plan::Plan;
use super::progress::{Outcome, Progress};
use super::registry::Header;
use super::schedule::{Batch, Ending, Host, Next, Schedule};
use super::survey::obstacle;
use super::tally::{self, Tally};
use super::view::{self, View};
use crate::agent::Agent;
use crate::cluster::catalogue::Snapshots;
use crate::rpc::protocol::rollout;
use crate::system::sync::lock;
use crate::system::tasks;
use crate::text;
use crate::text::list;

/// Starts the summary of an attempt that a later one has replaced.
pub(crate) const SUPERSEDED: &str = "another member has resumed it";

/// How often the replies are read and the schedule is consulted.
const TICK: Duration = Duration::from_millis(100);

/// The pause after a request that got no reply.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long a host has for its reply, beyond the time for which it may hold it back.
const REPLY_TIME: Duration = Duration::from_secs(3);

/// The least time between two writes of the progress, each of which reaches every member. A failure does not wait.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Coordinator {
    agent: Arc<Agent>,
    header: Header,
    plan: Plan,
    schedule: Schedule,
    attempt: u64,
    began: Instant,
    batches: usize,
    /// One request for each host that is in its turn or watch. Each returns the host's index.
    polls: JoinSet<(usize, Result<Reply, String>)>,
    snapshots: Snapshots,
    view: View,
    written: Instant,
    /// The unhealthy hosts that have been sent their verdict.
    condemned: BTreeSet<String>,
    /// The roll-outs whose coordinators have been asked about, with their times.
    rivals_seen: BTreeSet<(String, i64)>,
}

impl Coordinator {
    pub(super) fn new(
        agent: Arc<Agent>,
        header: Header,
        plan: Plan,
        hosts: Vec<Host>,
        attempt: u64,
    ) -> Self {
        let (options, terms) = (header.options.clone(), plan.terms.clone());
        let mut snapshots = agent.catalogue().snapshots();
        snapshots.mark_changed();
        Self {
            schedule: Schedule::new(hosts, options, terms, &header.coordinator),
            agent,
            header,
            plan,
            attempt,
            began: Instant::now(),
            batches: 0,
            polls: JoinSet::new(),
            snapshots,
            view: View::new(),
            written: Instant::now(),
            condemned: BTreeSet::new(),
            rivals_seen: BTreeSet::new(),
        }
    }

    /// Runs the roll-out, and stores its result.
    pub(super) async fn run(&mut self, progress: &mut Progress) -> Outcome {
        let id = self.header.id.clone();
        let members = self.schedule.count(|stage| stage != Stage::Excluded);
        let name = &self.plan.step.name;
        let opening = format!(
            "Roll-out {id}: '{name}' on {}",
            text::count(members, "member")
        );
        tracing::info!(target: "agent", "{opening}");
        progress.note(opening).await;
        let ending = self.drive(progress).await;
        self.mark_absent_hosts();
        progress.hosts(&self.schedule.hosts).await;

        let hosts = &self.schedule.hosts;
        let tally = tally::summary(hosts);
        let has_failures = self.schedule.count(Stage::is_failure) > 0;
        let (result, summary) = match &ending {
            Ok(Ending::Finished) if !has_failures => (rollout::SUCCEEDED, tally),
            Ok(Ending::Finished | Ending::Failures) => (rollout::FAILED, tally),
            Ok(Ending::Blocked(why)) => (rollout::BLOCKED, format!("{why}; {tally}")),
            Ok(Ending::Stopped(member)) => (
                rollout::STOPPED,
                format!("{member} has stopped it; {tally}"),
            ),
            Ok(Ending::Superseded) => (rollout::INTERRUPTED, format!("{SUPERSEDED}; {tally}")),
            Err(why) => (rollout::INTERRUPTED, format!("{why}; {tally}")),
        };
        let outcome = Outcome::new(result, summary);
        let outcome = self.agent.with_missed(outcome, &self.plan, hosts).await;
        tracing::info!(target: "agent", "Roll-out {id} {result}: {}", outcome.summary);
        if ending != Ok(Ending::Superseded) {
            result.clone_into(&mut self.header.result);
            self.header.summary.clone_from(&outcome.summary);
            self.write(Tally::of(&self.schedule.hosts)).await;
        }
        outcome
    }

    /// Returns how the schedule has ended, or what has interrupted it.
    async fn drive(&mut self, progress: &mut Progress) -> Result<Ending, String> {
        self.poll_all(0..self.schedule.hosts.len(), progress).await;
        loop {
            self.read_replies().await?;
            self.look().await?;
            if progress.is_gone() {
                return Err("its client has gone".to_owned());
            }
            let next = match (self.agent.is_stopping(), self.polls.is_empty()) {
                (false, _) => self.schedule.advance(&self.view, self.began.elapsed()),
                (true, false) => Next::Wait(None),
                (true, true) => return Err("its coordinator is stopping".to_owned()),
            };
            // Before anything follows from a verdict.
            self.store_progress().await;
            match next {
                Next::End(ending) => return Ok(ending),
                Next::Wait(reason) => {
                    progress.hosts(&self.schedule.hosts).await;
                    progress.waiting(reason).await;
                    sleep(TICK).await;
                }
                Next::Start(batch) => {
                    progress.waiting(None).await;
                    progress
                        .hosts_except(&self.schedule.hosts, &batch.hosts)
                        .await;
                    progress.note(self.announce(&batch)).await;
                    self.poll_all(batch.hosts, progress).await;
                }
            }
        }
    }

    /// Brings the view up to date, and notices a stop. Of two roll-outs that have begun before they knew of each other,
    /// the later one fails here, between two batches.
    async fn look(&mut self) -> Result<(), String> {
        let stopped_by = lock(&self.agent.rollouts.coordinated)
            .get(&self.header.id)
            .cloned();
        if let Some(member) = stopped_by.flatten() {
            self.schedule.stop(member, self.began.elapsed());
        }
        if self.polls.is_empty() {
            let own = (self.header.time, &self.header.id);
            let seen = &mut self.rivals_seen;
            let is_earlier = |other: &Header| {
                (other.time, &other.id) < own && seen.insert((other.id.clone(), other.time))
            };
            let rival = self
                .agent
                .rival_rollout((&self.header, &self.plan), is_earlier);
            if let Some(rival) = rival.await? {
                return Err(rival.as_obstacle());
            }
            let fresh = self.agent.catalogue().fresh().await;
            fresh.map_err(|stopped| stopped.to_string())?;
        }
        if self.snapshots.has_changed().unwrap_or(false) {
            self.view = view::of(&self.snapshots.borrow_and_update().directory);
        }
        Ok(())
    }

    /// Marks the hosts that have gone while they waited. A resumed roll-out would not reach them, so the operator has to
    /// allow for them.
    fn mark_absent_hosts(&mut self) {
        for host in &mut self.schedule.hosts {
            let sight = self.view.get(&host.name);
            if host.status.stage == Stage::Waiting
                && sight.is_none_or(|it| it.absence.is_some())
                && !self.view.is_empty()
            {
                host.status
                    .fail(Stage::Unreachable, "it has failed or left before its turn");
            }
        }
    }

    async fn store_progress(&mut self) {
        let tally = Tally::of(&self.schedule.hosts);
        let stored = self.header.tally.as_ref();
        let has_new_failure = stored.is_none_or(|it| it.failures != tally.failures);
        if has_new_failure || (stored != Some(&tally) && self.written.elapsed() >= WRITE_INTERVAL) {
            self.write(tally).await;
        }
    }

    /// Stores the progress in the cluster's keys, and each new verdict on its host.
    async fn write(&mut self, tally: Tally) {
        self.header.tally = Some(tally);
        self.written = Instant::now();
        let stored = self.agent.stored_header(&self.header.id).await;
        if stored.is_some_and(|it| it.time > self.header.time) {
            // The header belongs to the latest coordinator.
            self.schedule.supersede();
        } else if let Err(why) = self.agent.publish_header(&self.header).await {
            tracing::warn!(target: "agent", "Roll-out {}: {why}", self.header.id);
        }
        let mut calls = Vec::new();
        for host in &self.schedule.hosts {
            let is_there = self
                .view
                .get(&host.name)
                .is_some_and(|it| it.absence.is_none());
            if host.status.stage == Stage::Unhealthy
                && is_there
                && self.condemned.insert(host.name.clone())
            {
                let (id, detail) = (self.header.id.clone(), host.status.detail.clone());
                calls.push((host.name.clone(), Arc::new(Call::Condemn { id, detail })));
            }
        }
        self.agent.ask_each(calls).await;
    }

    fn announce(&mut self, batch: &Batch) -> String {
        self.batches += 1;
        let hosts = &self.schedule.hosts;
        let succeeded = self.schedule.count(|stage| stage == Stage::Succeeded);
        let title = match batch.is_canary {
            true => "Canary".to_owned(),
            false => format!("Batch {}", self.batches),
        };
        let zone = match hosts[batch.hosts[0]].zone.as_str() {
            "" => String::new(),
            zone => format!(" in {zone}"),
        };
        let names = Vec::from_iter(batch.hosts.iter().map(|&index| &hosts[index].name));
        let members = self.schedule.count(|stage| stage != Stage::Excluded);
        format!(
            "{title}{zone}: {} ({succeeded} of {members} done)",
            list(&names)
        )
    }

    async fn read_replies(&mut self) -> Result<(), String> {
        let mut members = None;
        while let Some(polled) = self.polls.try_join_next() {
            let (index, reply) = polled.map_err(|panicked| panicked.to_string())?;
            let error = match reply {
                Ok(reply) => {
                    self.schedule.on_reply(index, reply, self.began.elapsed());
                    let is_early = self.schedule.hosts[index].answers_at_once();
                    self.poll(
                        index,
                        if is_early {
                            RETRY_INTERVAL
                        } else {
                            Duration::ZERO
                        },
                    );
                    continue;
                }
                Err(error) => error,
            };
            if members.is_none() {
                let listed = self.agent.handle.members().await;
                members = Some(listed.map_err(|stopped| stopped.to_string())?);
            }
            let name = self.schedule.hosts[index].name.as_str();
            let member = members
                .iter()
                .flatten()
                .find(|it| it.name().as_str() == name);
            let why = obstacle(member).unwrap_or(error);
            self.schedule.on_silence(index, &why, self.began.elapsed());
            self.poll(index, RETRY_INTERVAL);
        }
        Ok(())
    }

    /// Begins to poll these hosts. The client learns first if that restarts this agent.
    async fn poll_all(
        &mut self,
        indices: impl IntoIterator<Item = usize>,
        progress: &mut Progress,
    ) {
        for index in indices {
            let Host { name, status, .. } = &self.schedule.hosts[index];
            let is_before_restart = matches!(status.stage, Stage::Preparing | Stage::Running);
            if self.plan.terms.restart && is_before_restart && *name == self.header.coordinator {
                let id = &self.header.id;
                let text = format!(
                    "The agent {name} coordinates, and now restarts too. If that ends this command, `serf rollout -status {id}` has the result."
                );
                progress.say(rollout::RESTARTING, text).await;
            }
            self.poll(index, Duration::ZERO);
        }
    }

    /// Sends a host the next request after `delay`, if there is one.
    fn poll(&mut self, index: usize, delay: Duration) {
        let Some(call) = self.schedule.request(index, &self.header.id, self.attempt) else {
            return;
        };
        let node = self.agent.handle.clone();
        let name = self.schedule.hosts[index].name.clone();
        self.polls.spawn(async move {
            sleep(delay).await;
            (index, call.send(&node, &name, POLL_TIME + REPLY_TIME).await)
        });
    }

    /// Ends the enrolment of the hosts that have not finished their turn, in the background. Those whose step runs
    /// learn that no coordinator waits for it.
    pub(super) fn release(self) {
        let is_unfinished = |host: &&Host| {
            let stage = host.status.stage;
            stage.is_active()
                || matches!(stage, Stage::Waiting | Stage::Unreachable)
                || host.is_unable
        };
        let hosts = self.schedule.hosts.iter().filter(is_unfinished);
        let names = hosts.map(|host| host.name.clone()).collect();
        let call = Call::Release {
            id: self.header.id,
            attempt: self.attempt,
            seen: Stage::Waiting,
        };
        let agent = self.agent;
        tasks::spawn(async move { agent.ask_all(names, call).await });
    }
}
