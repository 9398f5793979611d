//! Roll-outs as an operator watches them: on the page, in the metrics and in `/healthz`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;
use serf_core::{ClusterState, Status};
use serf_tokio::States;

use super::drains::owners;
use super::registry::stored;
use super::tally::Tally;
use crate::agent::Agent;
use crate::cluster::catalogue::Directory;
use crate::discovery::service::Drained;
use crate::monitoring::telemetry::{self, Reading};
use crate::rpc::protocol::rollout;
use crate::system::sync::lock;

/// A coordinator asks about a step every two seconds. After this long without a request it has gone.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

/// One roll-out in `/v1/rollouts`.
#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    id: String,
    name: String,
    payload: String,
    coordinator: String,
    /// When it was first started, in milliseconds since 1970.
    time: i64,
    result: String,
    summary: String,
    members: usize,
    /// Whether no later roll-out has run its handler.
    latest: bool,
    /// `None` if version 0.1.6 has coordinated it.
    progress: Option<Tally>,
}

impl Overview {
    fn has_failed(&self) -> bool {
        self.result == rollout::FAILED || self.progress.as_ref().is_some_and(|it| it.failures > 0)
    }

    fn is_stuck(&self) -> bool {
        matches!(&*self.result, rollout::BLOCKED | rollout::INTERRUPTED)
            || self
                .progress
                .as_ref()
                .is_some_and(|it| !it.stuck.is_empty())
    }
}

/// Returns the roll-outs that the cluster's keys have, newest first. It asks no other member.
pub(crate) fn overviews(keys: &ClusterState, directory: Option<&Directory>) -> Vec<Overview> {
    let mut rollouts = stored(keys);
    rollouts.sort_by_key(|(header, plan)| Reverse(header.started(plan)));
    let mut handlers = BTreeSet::new();
    let mut overviews = Vec::new();
    for (mut header, plan) in rollouts {
        let is_gone = |directory: &Directory| {
            let coordinator = directory.host(&header.coordinator);
            coordinator.is_none_or(|it| it.status != Status::Alive)
        };
        if header.result == rollout::RUNNING && directory.is_some_and(is_gone) {
            rollout::INTERRUPTED.clone_into(&mut header.result);
            header.summary = format!("its coordinator {} has failed or left", header.coordinator);
        }
        if header.result != rollout::RUNNING
            && let Some(tally) = &mut header.tally
        {
            // No coordinator keeps these up to date.
            tally.active.clear();
            tally.stuck.clear();
        }
        overviews.push(Overview {
            time: header.started(&plan),
            latest: handlers.insert(plan.step.name.clone()),
            members: plan.hosts.len(),
            id: header.id,
            name: plan.step.name,
            payload: plan.step.payload,
            coordinator: header.coordinator,
            result: header.result,
            summary: header.summary,
            progress: header.tally,
        });
    }
    overviews
}

impl Agent {
    /// Reports the metrics of roll-outs from now on.
    pub(crate) fn measure_rollouts(&self, states: States) {
        self.rollouts.states.get_or_init(|| states);
    }

    pub(in crate::agent) fn rollout_metrics(&self) -> Vec<Reading> {
        let states = self.rollouts.states.get();
        // The keys and members of an agent that is catching up are out of date.
        let Some(states) = states.filter(|_| !self.catch_up().phase().is_behind()) else {
            return Vec::new();
        };
        let snapshot = self.catalogue().current();
        let overviews = overviews(
            &states.cluster(),
            snapshot.as_ref().map(|it| &*it.directory),
        );
        let read = |it: &Overview| telemetry::of_rollout(&it.name, it.has_failed(), it.is_stuck());
        overviews
            .iter()
            .filter(|it| it.latest)
            .flat_map(read)
            .collect()
    }

    /// Returns one of the drains that roll-outs have made on this host.
    pub(super) fn rollout_drain(&self) -> Option<Drained> {
        let mut drains = self.announcer.services().drained().into_iter();
        drains.find(|drain| !owners(drain).is_empty())
    }

    /// Returns the warning of `/healthz` about a drain that a roll-out has left.
    pub(in crate::agent) fn rollout_drain_warning(&self) -> Option<String> {
        let reason = self.rollout_drain()?.reason;
        let is_idle = self.rollouts.ledger.borrow().active().is_none();
        is_idle.then(|| {
            format!(
                "rollout-drain: this host is drained until a roll-out of the same handler succeeds here, or until `serf service -in-all`: {reason}"
            )
        })
    }

    /// Returns the warning of `/healthz` about a step that seems to hang.
    pub(in crate::agent) fn rollout_stuck_warning(&self) -> Option<String> {
        let times = (*lock(&self.rollouts.step))?;
        let ledger = self.rollouts.ledger.borrow();
        let record = ledger.active()?;
        let running = times.began.elapsed();
        let why = if record.is_released() || times.polled.elapsed() >= ABANDONED_AFTER {
            "no member coordinates it"
        } else if record.options.timeout.is_none() && running >= record.options.wait {
            "it has no timeout"
        } else {
            return None;
        };
        let (id, seconds) = (&record.step.id, running.as_secs());
        Some(format!(
            "rollout-stuck: the step of the roll-out {id} has run for {seconds} s, and {why}; `serf rollout -stop {id}` ends it"
        ))
    }
}
