//! Joins the configured seeds, and keeps the node's seeds up to date.
//!
//! Each [`SeedGroup`] has a task of its own, which reports what it finds to the agent's readiness.
//!
//! - `evidence`: what a join means for readiness
//! - `failure`: the text of a failed join
//! - `mdns`: finds peers by multicast DNS, without seeds

mod evidence;
mod failure;
pub(crate) mod mdns;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serf_tokio::{CallError, JoinError, Joined, SeedFailure};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::agent::Agent;
use crate::agent::health::readiness::Evidence;
use crate::cluster::catch_up::Phase;
use crate::cluster::seeds::SeedGroup;
use crate::config::Join;
use crate::system::sync::lock;
pub(crate) use failure::{describe, describe_on_a_line};

/// How much less often sources of seeds are asked while the agent has a peer. Cloud APIs limit their rate.
const SLOW_REFRESH_FACTOR: u32 = 10;

/// Why an attempt to join a group has failed.
enum Failure {
    /// Its source has failed with this message, and has never returned an address.
    Source(String),
    Join(JoinError),
}

/// How many of a group's addresses a join waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Any,
    All,
}

pub(crate) struct Joiner {
    agent: Arc<Agent>,
    /// The groups of `start_join`, followed by those of `retry_join`.
    groups: Vec<SeedGroup>,
    start_groups: usize,
    start_join: Vec<String>,
    retry_join: Join,
    replay: bool,
    /// Set until a seed of `retry_join` has answered, which may be this agent.
    is_retrying: AtomicBool,
    /// The groups of `retry_join` that have not used up their attempts.
    groups_with_attempts: AtomicUsize,
}

impl Joiner {
    /// Parses the seeds. The error is a message for the operator.
    pub(crate) fn new(
        agent: Arc<Agent>,
        start_join: Vec<String>,
        retry_join: Join,
        replay: bool,
    ) -> Result<Arc<Self>, String> {
        let mut groups = SeedGroup::parse(&start_join)?;
        let start_groups = groups.len();
        groups.extend(SeedGroup::parse(&retry_join.addrs)?);
        agent.readiness.expect_groups(groups.len());
        Ok(Arc::new(Self {
            is_retrying: AtomicBool::new(!retry_join.addrs.is_empty()),
            groups_with_attempts: AtomicUsize::new(groups.len() - start_groups),
            agent,
            groups,
            start_groups,
            start_join,
            retry_join,
            replay,
        }))
    }

    /// Joins `start_join` once, and returns the number of agents that answered. It waits for `srv=` and
    /// `exec=` only while no peer has. The error is a message for the operator.
    pub(crate) async fn start(self: &Arc<Self>) -> Result<usize, String> {
        self.log_joining(&self.start_join);
        let mut attempts = JoinSet::new();
        let mut awaited = BTreeSet::new();
        for index in 0..self.start_groups {
            let joiner = Arc::clone(self);
            attempts.spawn(async move { (index, joiner.attempt(index, Wait::All).await) });
            if !self.groups[index].is_source() {
                awaited.insert(index);
            }
        }
        let mut contacted = BTreeSet::new();
        let mut unreached = Vec::new();
        let mut errors = Vec::new();
        while let Some(Ok((index, outcome))) = attempts.join_next().await {
            match outcome {
                Ok(joined) => contacted.extend(joined.contacted),
                Err(Failure::Join(JoinError::Unreachable(seeds))) => unreached.extend(seeds),
                Err(Failure::Join(error)) => errors.push(error.to_string()),
                Err(Failure::Source(why)) => errors.push(why),
            }
            awaited.remove(&index);
            if awaited.is_empty() && !contacted.is_empty() && self.alive().await > 1 {
                attempts.detach_all();
            }
        }
        if !contacted.is_empty() {
            tracing::info!(target: "agent", "joined: {} nodes", contacted.len());
            return Ok(contacted.len());
        }
        if !unreached.is_empty() {
            let error = JoinError::Unreachable(unreached);
            tracing::warn!(target: "agent", "error joining: {}", describe_on_a_line(&error));
            errors.push(describe(&error));
        }
        Err(errors.join("\n"))
    }

    /// Joins `retry_join` with retries, and follows all seeds that can change. Fails when the attempts
    /// are used up.
    pub(crate) async fn follow(self: Arc<Self>) -> Result<(), ()> {
        if !self.retry_join.addrs.is_empty() {
            tracing::info!(target: "agent", "Joining cluster...(replay: {})", self.replay);
            self.log_joining(&self.retry_join.addrs);
        }
        self.publish_seeds().await;
        let mut tasks = JoinSet::new();
        for index in 0..self.groups.len() {
            let joiner = Arc::clone(&self);
            tasks.spawn(async move {
                joiner.retry(index).await?;
                joiner.agent.readiness.set_foreign_seeds(index, Vec::new());
                joiner.refresh_source(&joiner.groups[index]).await;
                Ok(())
            });
        }
        while let Some(Ok(outcome)) = tasks.join_next().await {
            outcome?;
        }
        Ok(())
    }

    fn log_joining(&self, seeds: &[String]) {
        tracing::info!(target: "agent", "joining: [{}] replay: {}", seeds.join(" "), self.replay);
    }

    /// Joins a group again and again, while that can change the agent's membership or readiness.
    async fn retry(&self, index: usize) -> Result<(), ()> {
        let mut retries = 0;
        if index >= self.start_groups {
            self.attempt_retry(index, retries).await?;
        }
        loop {
            // The other groups report meanwhile.
            sleep(self.retry_join.interval).await;
            if self.is_settled(index).await && self.may_be_outnumbered(index).await {
                // The agent has joined already, so a failure is harmless. The attempt only counts the seeds of
                // other clusters.
                let _ = self.attempt(index, Wait::All).await;
            }
            if self.is_settled(index).await {
                return Ok(());
            }
            if index >= self.start_groups {
                retries += 1;
                self.attempt_retry(index, retries).await?;
            } else {
                // `start_join` has succeeded, so a failure is harmless. The attempt only updates the agent's
                // readiness.
                let _ = self.attempt(index, Wait::Any).await;
            }
        }
    }

    async fn is_settled(&self, index: usize) -> bool {
        if index >= self.start_groups && self.is_retrying.load(Ordering::Relaxed) {
            return false;
        }
        let readiness = &self.agent.readiness;
        let alive = self.alive().await;
        if alive > 1 || self.agent.catch_up().phase() == Phase::CaughtUp {
            return !readiness.is_outnumbered(alive);
        }
        // Literal addresses need no further attempt: the node redials them, and they cannot resolve differently.
        self.groups[index].is_literal() && !readiness.is_outnumbered(alive)
    }

    /// Returns whether the group has enough seeds outside this agent's cluster to be a larger one. A join
    /// ends soon after its first answer, so it misses the refusals of seeds that are busy or far away.
    async fn may_be_outnumbered(&self, index: usize) -> bool {
        let node = &self.agent.handle;
        let own = node.advertise_addr();
        let mut strangers = self.groups[index].resolve(own.port()).await;
        // A member's name may also have an address of the other family.
        strangers.retain(|seed| seed.is_ipv4() == own.is_ipv4());
        for member in node.members().await.unwrap_or_default() {
            strangers.remove(&member.addr());
        }
        let alive = self.alive().await;
        alive > 1 && strangers.len() >= alive
    }

    /// Makes one attempt for `retry_join`, and logs its outcome. Fails if the agent has to exit.
    async fn attempt_retry(&self, index: usize, retries: u64) -> Result<(), ()> {
        let (why, is_malformed) = match self.attempt(index, Wait::Any).await {
            Ok(joined) => {
                if self.is_retrying.swap(false, Ordering::Relaxed) {
                    let count = joined.contacted.len();
                    tracing::info!(target: "agent", "Join completed. Synced with {count} initial agents");
                }
                return Ok(());
            }
            // The agent is already shutting down.
            Err(Failure::Join(JoinError::Call(CallError::Stopped(_)))) => {
                std::future::pending().await
            }
            Err(Failure::Join(error)) => {
                let is_malformed =
                    matches!(error, JoinError::Unreachable(_)) && !error.is_transient();
                (describe_on_a_line(&error), is_malformed)
            }
            Err(Failure::Source(why)) => (why, false),
        };
        let is_only_group = self.groups.len() == self.start_groups + 1;
        if is_malformed && is_only_group && self.groups[index].is_literal() {
            tracing::error!(target: "agent", "retry_join has no valid address, exiting: {why}");
            return Err(());
        }
        if self.retry_join.max_retries == Some(retries)
            && self.groups_with_attempts.fetch_sub(1, Ordering::Relaxed) == 1
            && self.is_retrying.load(Ordering::Relaxed)
        {
            tracing::error!(target: "agent", "maximum retry join attempts made, exiting: {why}");
            return Err(());
        }
        tracing::warn!(target: "agent", "Join failed: {why}, retrying in {:?}", self.retry_join.interval);
        Ok(())
    }

    /// Looks a group up, joins it, and records the evidence.
    async fn attempt(&self, index: usize, wait: Wait) -> Result<Joined, Failure> {
        let group = &self.groups[index];
        let refreshed = group.refresh().await;
        let addresses = group.addresses();
        if let Err(why) = &refreshed {
            tracing::warn!(target: "agent", "{why}");
            if addresses.is_empty() {
                return Err(Failure::Source(why.clone()));
            }
        }
        let outcome = self.join(&addresses, wait).await;
        let failures: &[SeedFailure] = match &outcome {
            Ok(Joined { failed, .. }) | Err(JoinError::Unreachable(failed)) => failed,
            Err(_) if addresses.is_empty() => &[],
            Err(_) => return outcome.map_err(Failure::Join),
        };
        let readiness = &self.agent.readiness;
        readiness.set_foreign_seeds(index, evidence::foreign_seeds(failures));
        let alive = self.alive().await;
        let mut lacks_cluster = readiness.is_outnumbered(alive);
        if alive <= 1 && refreshed.is_ok() {
            let own = self.agent.handle.advertise_addr();
            let evidence = evidence::of_group(group, failures, own).await;
            readiness.record(index, evidence);
            lacks_cluster |= evidence != Evidence::NoOtherAgent;
        }
        if lacks_cluster && outcome.is_ok() && !failures.is_empty() {
            let why = describe_on_a_line(&JoinError::Unreachable(failures.to_vec()));
            tracing::warn!(target: "agent", "Not ready until the other seeds are joined: {why}");
        }
        outcome.map_err(Failure::Join)
    }

    async fn join(&self, addresses: &[String], wait: Wait) -> Result<Joined, JoinError> {
        let node = &self.agent.handle;
        if wait == Wait::Any {
            let outcome = node.join_while(addresses, self.replay, |_| None).await;
            // A success has replaced the node's seeds with those of this group.
            self.publish_seeds().await;
            let joined = outcome?;
            // Seeds of another cluster have to be counted, which takes the answers of all.
            let was_outnumbered = self.agent.readiness.is_outnumbered(self.alive().await);
            if !was_outnumbered && evidence::foreign_seeds(&joined.failed).is_empty() {
                return Ok(joined);
            }
        }
        if self.replay {
            node.join_replaying(addresses).await
        } else {
            node.join(addresses).await
        }
    }

    /// Asks a source again for as long as the agent runs. Returns at once for any other group.
    async fn refresh_source(&self, group: &SeedGroup) {
        while group.is_source() {
            for _ in 0..SLOW_REFRESH_FACTOR {
                sleep(self.retry_join.interval).await;
                if self.alive().await <= 1 {
                    break;
                }
            }
            match group.refresh().await {
                Ok(()) => self.publish_seeds().await,
                Err(why) => tracing::warn!(target: "agent", "{why}"),
            }
        }
    }

    /// Passes the addresses of all groups to the node, which redials them.
    async fn publish_seeds(&self) {
        let all: Vec<_> = self.groups.iter().flat_map(SeedGroup::addresses).collect();
        lock(&self.agent.seeds).clone_from(&all);
        // A node that has stopped needs no seeds.
        let _ = self.agent.handle.set_seeds(&all, self.replay).await;
    }

    async fn alive(&self) -> usize {
        self.agent
            .handle
            .stats()
            .await
            .map_or(0, |stats| stats.alive)
    }
}
