//! The cluster keys from which any member can list and resume roll-outs.
//!
//! `serf/rollout/ID` has a [`Header`], and `serf/rollout/ID/N` the parts of the [`Plan`]. How far each host has come
//! is known for certain only by that host. The header has what the coordinator last saw, and the verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{ClusterState, StateScope};

use super::messages::{Call, Reply};
use super::plan::{Options, Plan};
use super::tally::{Failure, Tally};
use crate::agent::Agent;
use crate::agent::publish::state::change_state;
use crate::cluster::catalogue::ROLLOUT_PREFIX;
use crate::rpc::protocol::{RolloutSummary, rollout};

/// The size of a part, which is well below the default `state_size_limit` of a write.
const PART_BYTES: usize = 16 << 10;

/// How many earlier roll-outs are kept, and how many parts they may have together.
const MAX_KEPT: usize = 9;
const MAX_KEPT_PARTS: usize = 32;

/// How long a coordinator has to say that it is still at work.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// The part of a roll-out that changes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) id: String,
    pub(super) options: Options,
    /// The services that its hosts offer.
    pub(super) services: BTreeSet<String>,
    pub(super) coordinator: String,
    /// When the coordinator began, in milliseconds since 1970.
    pub(super) time: i64,
    /// One of the results of [`rollout`], or [`rollout::RUNNING`].
    pub(super) result: String,
    pub(super) summary: String,
    pub(super) parts: usize,
    /// Version 0.1.6 does not store it.
    #[serde(default)]
    pub(super) tally: Option<Tally>,
}

impl Header {
    /// Returns the hosts whose failure is final.
    pub(super) fn verdicts(&self) -> Vec<Failure> {
        match &self.tally {
            Some(tally) => tally.verdicts().cloned().collect(),
            None => Failure::from_summary(&self.summary),
        }
    }

    /// Returns when the roll-out was first started, as far as that is known.
    pub(super) fn started(&self, plan: &Plan) -> i64 {
        plan.started.unwrap_or(self.time)
    }
}

fn key(id: &str) -> String {
    format!("{ROLLOUT_PREFIX}{id}")
}

fn part_key(id: &str, part: usize) -> String {
    format!("{ROLLOUT_PREFIX}{id}/{part}")
}

/// Returns the headers, newest first.
fn headers(keys: &ClusterState) -> Vec<Header> {
    let entries = keys.with_prefix(ROLLOUT_PREFIX);
    let headers = entries.filter_map(|(name, (_, value))| {
        let header: Header = serde_json::from_str(value.text()).ok()?;
        (name == key(&header.id)).then_some(header)
    });
    let mut headers = Vec::from_iter(headers);
    headers.sort_by_key(|header| std::cmp::Reverse(header.time));
    headers
}

fn plan(keys: &ClusterState, header: &Header) -> Option<Plan> {
    let parts = (0..header.parts).map(|part| keys.get(&part_key(&header.id, part)));
    let json: String = parts.collect::<Option<_>>()?;
    let plan: Plan = serde_json::from_str(&json).ok()?;
    (plan.step.id == header.id).then_some(plan)
}

/// Returns the roll-outs that are kept, the one that was last started or resumed first.
pub(super) fn stored(keys: &ClusterState) -> Vec<(Header, Plan)> {
    let whole = |header: Header| plan(keys, &header).map(|plan| (header, plan));
    headers(keys).into_iter().filter_map(whole).collect()
}

impl Agent {
    pub(super) async fn stored_header(&self, id: &str) -> Option<Header> {
        let keys = self.handle.states().await.ok()?.cluster();
        serde_json::from_str(keys.get(&key(id))?).ok()
    }

    pub(super) async fn known_rollouts(&self) -> Result<Vec<(Header, Plan)>, String> {
        let states = self.handle.states().await.map_err(|it| it.to_string())?;
        Ok(stored(&states.cluster()))
    }

    pub(super) async fn find_rollout(&self, id: &str) -> Result<(Header, Plan), String> {
        let mut known = self.known_rollouts().await?.into_iter();
        let found = known.find(|(header, _)| header.id == id);
        found.ok_or_else(|| format!("unknown roll-out '{id}' (`serf rollout -list` has the ids)"))
    }

    /// Returns whether the coordinator of a roll-out says that it is still at work.
    pub(super) async fn is_coordinated(&self, header: &Header) -> bool {
        let id = header.id.clone();
        let call = Call::Coordinates { id };
        header.result == rollout::RUNNING
            && call
                .send(&self.handle, &header.coordinator, ANSWER_TIME)
                .await
                == Ok(Reply::Coordinates(true))
    }

    /// Returns another roll-out in progress that has a host or a service in common with this one, and that
    /// passes `test`.
    pub(super) async fn rival_rollout(
        &self,
        (header, plan): (&Header, &Plan),
        mut test: impl FnMut(&Header) -> bool,
    ) -> Result<Option<Header>, String> {
        let hosts = BTreeSet::from_iter(plan.hosts.iter().map(|(name, _)| name));
        for (other, other_plan) in self.known_rollouts().await? {
            let overlaps = other.services.iter().any(|it| header.services.contains(it))
                || other_plan.hosts.iter().any(|(it, _)| hosts.contains(it));
            if other.id != header.id
                && overlaps
                && test(&other)
                && self.is_coordinated(&other).await
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }

    /// Writes a new roll-out, and deletes the oldest ones.
    pub(super) async fn publish_plan(
        &self,
        header: &mut Header,
        plan: &Plan,
    ) -> Result<(), String> {
        self.prune_rollouts().await?;
        let json = serde_json::to_string(plan).expect("plain data has a JSON form");
        let mut rest = json.as_str();
        header.parts = 0;
        while !rest.is_empty() {
            let (part, later) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
            self.write_key(part_key(&header.id, header.parts), part.to_owned())
                .await?;
            header.parts += 1;
            rest = later;
        }
        Ok(())
    }

    pub(super) async fn publish_header(&self, header: &Header) -> Result<(), String> {
        let json = serde_json::to_string(header).expect("plain data has a JSON form");
        self.write_key(key(&header.id), json).await
    }

    async fn write_key(&self, key: String, value: String) -> Result<(), String> {
        let set = BTreeMap::from([(key, value)]);
        let written = change_state(&self.handle, StateScope::Cluster, set, Vec::new(), None).await;
        written.map_err(|why| format!("cannot write the roll-out to the cluster's keys: {why}"))
    }

    async fn prune_rollouts(&self) -> Result<(), String> {
        let mut parts = 0;
        let mut delete = Vec::new();
        for (index, (header, _)) in self.known_rollouts().await?.into_iter().enumerate() {
            parts += header.parts;
            if (index >= MAX_KEPT || parts > MAX_KEPT_PARTS) && !self.is_coordinated(&header).await
            {
                delete.extend((0..header.parts).map(|part| part_key(&header.id, part)));
                delete.push(key(&header.id));
            }
        }
        if delete.is_empty() {
            return Ok(());
        }
        let scope = StateScope::Cluster;
        change_state(&self.handle, scope, BTreeMap::new(), delete, None).await
    }

    /// Lists the roll-outs for a client, newest first.
    pub(crate) async fn list_rollouts(&self) -> Result<Vec<RolloutSummary>, String> {
        self.catch_up().settled().await;
        let mut summaries = Vec::new();
        for (
            mut header,
            Plan {
                step,
                hosts,
                is_signed,
                ..
            },
        ) in self.known_rollouts().await?
        {
            self.settle(&mut header).await;
            summaries.push(RolloutSummary {
                id: step.id,
                name: step.name,
                payload: step.payload,
                nodes: step.nodes,
                tags: step.tags,
                members: hosts.len() as u64,
                coordinator: header.coordinator,
                time: header.time,
                result: header.result,
                summary: header.summary,
                signed: is_signed,
            });
        }
        Ok(summaries)
    }

    /// Corrects the result of a roll-out whose coordinator has ended without writing one.
    pub(super) async fn settle(&self, header: &mut Header) {
        if header.result == rollout::RUNNING && !self.is_coordinated(header).await {
            rollout::INTERRUPTED.clone_into(&mut header.result);
            header.summary = format!(
                "its coordinator {} has restarted or does not answer",
                header.coordinator
            );
        }
    }
}
