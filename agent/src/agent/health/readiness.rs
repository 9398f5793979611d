//! Whether clients should be sent to this agent: `/readyz`.
//!
//! Unlike health, it ignores what happens to other members. A condition that all agents see at once
//! would leave a service without any endpoint.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;

use serf_tokio::Stats;

use super::{CANNOT_DECRYPT, LEAVING, own_ban};
use crate::agent::Agent;
use crate::cluster::catalogue::Trust;
use crate::system::sync::lock;

const STARTING: &str = "starting: this agent has not caught up with its cluster yet";
const OTHER_CLUSTER: &str = "other-cluster: the seeds run with another gossip key or label";

/// What a lone agent has learned from some seeds. Of several results, the greatest counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent) enum Evidence {
    /// They have no address, or name only this agent.
    NoOtherAgent,
    /// Their lookup has not succeeded.
    #[default]
    Unknown,
    /// They name agents that this one has not joined.
    OtherAgents,
}

#[derive(Debug, Clone, Default)]
struct Finding {
    evidence: Evidence,
    /// The seeds that have refused this agent's key or label.
    foreign_seeds: Vec<SocketAddr>,
}

/// What each group of seeds has shown; `None` until the agent begins to join.
#[derive(Debug, Default)]
pub(in crate::agent) struct Readiness(Mutex<Option<Vec<Finding>>>);

impl Readiness {
    pub(in crate::agent) fn expect_groups(&self, count: usize) {
        *lock(&self.0) = Some(vec![Finding::default(); count]);
    }

    /// Replaces a group's evidence. A failed lookup leaves the last answer standing.
    pub(in crate::agent) fn record(&self, group: usize, evidence: Evidence) {
        if evidence != Evidence::Unknown
            && let Some(findings) = &mut *lock(&self.0)
        {
            findings[group].evidence = evidence;
        }
    }

    pub(in crate::agent) fn set_foreign_seeds(&self, group: usize, seeds: Vec<SocketAddr>) {
        if let Some(findings) = &mut *lock(&self.0) {
            findings[group].foreign_seeds = seeds;
        }
    }

    /// Returns whether the seeds name no other agent. This one must then be ready alone, because others
    /// may find it only once it is.
    fn is_first_member(&self) -> bool {
        let is_empty = |finding: &Finding| finding.evidence == Evidence::NoOtherAgent;
        lock(&self.0)
            .as_ref()
            .is_some_and(|findings| findings.iter().all(is_empty))
    }

    /// Returns whether the seeds of another cluster are at least as many as the `alive` members of this
    /// one. New pods with a wrong key find each other, and must not replace those that hold the state.
    pub(in crate::agent) fn is_outnumbered(&self, alive: usize) -> bool {
        let findings = lock(&self.0);
        let foreign = findings
            .iter()
            .flatten()
            .flat_map(|finding| &finding.foreign_seeds);
        foreign.collect::<BTreeSet<_>>().len() >= alive.max(1)
    }
}

impl Agent {
    /// Returns why the agent is not ready, or nothing if it is.
    pub(crate) fn unready_reasons(&self, stats: &Stats) -> Vec<&'static str> {
        let caught_up = self
            .catalogue
            .current()
            .is_some_and(|it| it.trust != Trust::Alone);
        let mut reasons = Vec::new();
        if self.own_ban(stats).is_some() {
            reasons.push(own_ban::UNREADY);
        }
        if !caught_up && !self.readiness.is_first_member() {
            reasons.push(STARTING);
        }
        if self.readiness.is_outnumbered(stats.alive) {
            reasons.push(OTHER_CLUSTER);
        }
        if stats.cannot_decrypt {
            reasons.push(CANNOT_DECRYPT);
        }
        if self.is_stopping() {
            reasons.push(LEAVING);
        }
        reasons
    }
}
