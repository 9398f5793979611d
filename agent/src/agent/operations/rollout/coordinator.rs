//! Carries out what the schedule decides, from the first batch to the end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::enrolment::obstacle;
use super::host::POLL_TIME;
use super::messages::{Call, Reply, Stage};
use super::plan::Plan;
use super::progress::{Progress, tally};
use super::registry::Header;
use super::schedule::{Ending, Host, Next, Schedule};
use super::view::{self, View};
use crate::agent::Agent;
use crate::rpc::protocol::rollout;
use crate::system::tasks;
use crate::text;
use crate::text::list;

/// How often the replies are read and the schedule is consulted.
const TICK: Duration = Duration::from_millis(100);

/// The pause after a request that got no reply, and between looks at the catalogue.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long a host has for its reply, beyond the time for which it may hold it back.
const REPLY_TIME: Duration = Duration::from_secs(3);

pub(super) struct Coordinator {
    agent: Arc<Agent>,
    header: Header,
    plan: Plan,
    schedule: Schedule,
    attempt: u64,
    began: Instant,
    batches: usize,
    /// One request for each host whose turn it is. Each returns the host's index.
    polls: JoinSet<(usize, Result<Reply, String>)>,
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
        Self {
            agent,
            schedule: Schedule::new(hosts, header.options.clone()),
            header,
            plan,
            attempt,
            began: Instant::now(),
            batches: 0,
            polls: JoinSet::new(),
            rivals_seen: BTreeSet::new(),
        }
    }

    /// Runs the roll-out, and returns its result and a summary.
    pub(super) async fn run(&mut self, progress: &mut Progress) -> (String, String) {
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
        progress.hosts(&self.schedule.hosts).await;

        let tally = tally(&self.schedule.hosts);
        let has_failures = self.schedule.count(Stage::is_failure) > 0;
        let (result, summary) = match &ending {
            Ok(Ending::Finished) if !has_failures => (rollout::SUCCEEDED, tally),
            Ok(Ending::Finished | Ending::Failures) => (rollout::FAILED, tally),
            Ok(Ending::Blocked(why)) => (rollout::BLOCKED, format!("{why}; {tally}")),
            Ok(Ending::Superseded) => (
                rollout::INTERRUPTED,
                format!("another member has resumed it; {tally}"),
            ),
            Err(why) => (rollout::INTERRUPTED, format!("{why}; {tally}")),
        };
        tracing::info!(target: "agent", "Roll-out {id} {result}: {summary}");
        // The header belongs to the latest coordinator.
        if ending != Ok(Ending::Superseded) {
            result.clone_into(&mut self.header.result);
            self.header.summary.clone_from(&summary);
            if let Err(why) = self.agent.publish_header(&self.header).await {
                tracing::warn!(target: "agent", "Roll-out {id}: {why}");
            }
        }
        (result.to_owned(), summary)
    }

    /// Returns how the schedule has ended, or what has interrupted it.
    async fn drive(&mut self, progress: &mut Progress) -> Result<Ending, String> {
        for index in 0..self.schedule.hosts.len() {
            self.poll(index, Duration::ZERO);
        }
        loop {
            self.read_replies().await?;
            progress.hosts(&self.schedule.hosts).await;
            let view = match self.polls.is_empty() {
                true => self.look().await?,
                false => View::new(),
            };
            if progress.is_gone() {
                return Err("its client has gone".to_owned());
            }
            if self.agent.is_stopping() && self.polls.is_empty() {
                return Err("its coordinator is stopping".to_owned());
            }
            match self.schedule.advance(&view, self.began.elapsed()) {
                Next::End(ending) => return Ok(ending),
                Next::Wait(None) => sleep(TICK).await,
                Next::Wait(reason) => {
                    progress.waiting(reason).await;
                    sleep(RETRY_INTERVAL).await;
                }
                Next::Start(batch) => {
                    progress.waiting(None).await;
                    progress.note(self.announce(&batch)).await;
                    for index in batch {
                        self.poll(index, Duration::ZERO);
                    }
                }
            }
        }
    }

    /// Returns the cluster between two batches. Of two roll-outs that have begun before they knew of each other,
    /// the later one fails here.
    async fn look(&mut self) -> Result<View, String> {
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
        let snapshot = self.agent.catalogue().fresh().await;
        Ok(view::of(&snapshot.map_err(|it| it.to_string())?.directory))
    }

    fn announce(&mut self, batch: &[usize]) -> String {
        self.batches += 1;
        let hosts = &self.schedule.hosts;
        let succeeded = self.schedule.count(|stage| stage == Stage::Succeeded);
        let title = match self.schedule.missing_canaries() > 0 {
            true => "Canary".to_owned(),
            false => format!("Batch {}", self.batches),
        };
        let zone = match hosts[batch[0]].zone.as_str() {
            "" => String::new(),
            zone => format!(" in {zone}"),
        };
        let names = Vec::from_iter(batch.iter().map(|&index| &hosts[index].name));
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
                    self.schedule.on_reply(index, reply);
                    self.poll(index, Duration::ZERO);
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

    /// Sends a host the next request after `delay`, if it is its turn.
    fn poll(&mut self, index: usize, delay: Duration) {
        let host = &self.schedule.hosts[index];
        let seen = host.status.stage;
        if !seen.is_active() {
            return;
        }
        let id = self.header.id.clone();
        let attempt = self.attempt;
        // Only a host that is still preparing may not have received its start.
        let call = match seen == Stage::Preparing && self.schedule.is_stopping() {
            true => Call::Release { id, attempt, seen },
            false => Call::Start {
                id,
                attempt,
                options: self.header.options.turn.clone(),
                seen,
            },
        };
        let node = self.agent.handle.clone();
        let name = host.name.clone();
        self.polls.spawn(async move {
            sleep(delay).await;
            (index, call.send(&node, &name, POLL_TIME + REPLY_TIME).await)
        });
    }

    /// Ends the enrolment of the hosts that may not have had their turn, in the background.
    pub(super) fn release(self) {
        let may_start = |host: &&Host| {
            matches!(
                host.status.stage,
                Stage::Waiting | Stage::Preparing | Stage::Unreachable
            )
        };
        let hosts = self.schedule.hosts.iter().filter(may_start);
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
