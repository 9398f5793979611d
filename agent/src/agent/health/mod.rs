//! The agent's health, for load balancers and supervisors.
//!
//! - `readiness`: whether clients should be sent to this agent
//! - `conditions`: lasting problems between this agent and other members
//! - `symptoms`: which members are lossy, slow or stalling
//! - `minority`: whether this agent has lost half of its cluster
//! - `own_ban`: whether its peers have banned it
//! - `set_aside`: stored files that it has not used
//! - `address`: whether the host still has the node's address
//! - `key_age`: whether the gossip key must be replaced

pub(crate) mod address;
pub(crate) mod conditions;
pub(crate) mod key_age;
pub(super) mod minority;
pub(super) mod own_ban;
pub(super) mod readiness;
pub(crate) mod set_aside;
pub(crate) mod symptoms;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

use serde::Serialize;
use serf_core::{Event, Name, PeerPath};
use serf_tokio::Stats;
use tokio::time::Instant;

use crate::diagnostics::reachability::Culprits;
use crate::monitoring::telemetry::HandlerStats;
use crate::system::sync::lock;

/// How long a lost event stays in the warnings.
const LOSS_SHOWN: Duration = Duration::from_secs(600);

/// How long a probe that was answered only over TCP is remembered, and how many are.
const REMEMBERED: Duration = Duration::from_secs(60);
const KEPT: usize = 256;

/// How many such probes indicate a filter. A member that restarts during a probe causes one.
const ONE_WAY_PROBES: usize = 3;

/// The local health score from which the node is degraded: half of the maximum.
pub(super) const UNWELL: u8 = 4;

pub(super) const LEAVING: &str = "leaving: the node is leaving the cluster or stopping";
pub(super) const CANNOT_DECRYPT: &str =
    "cannot-decrypt: none of this node's keys decrypts incoming traffic; install the cluster's key";

/// The body of `/healthz`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Health {
    /// `ready` or `degraded`.
    pub(crate) status: &'static str,
    /// Why it is not ready; empty if it is.
    pub(crate) reasons: Vec<String>,
    /// Problems that need attention but do not affect readiness.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// Live members, including this node.
    pub(crate) alive: usize,
    /// Members that failed.
    pub(crate) failed: usize,
}

impl Health {
    pub(crate) fn is_ready(&self) -> bool {
        self.reasons.is_empty()
    }

    /// Adds a reason for being degraded, if any.
    pub(super) fn with(mut self, reason: Option<String>) -> Self {
        if let Some(reason) = reason {
            self.status = "degraded";
            self.reasons.push(reason);
        }
        self
    }

    /// Adds a warning, if any.
    pub(super) fn warning(mut self, warning: Option<String>) -> Self {
        self.warnings.extend(warning);
        self
    }

    /// Adds the problems of one event handler.
    pub(super) fn with_handler(self, command: &str, stats: &HandlerStats) -> Self {
        let late = stats.slow_since.map(|since| {
            let seconds = since.elapsed().as_secs();
            format!("handler-late: '{command}' is still running, {seconds} s after the other handlers continued")
        });
        let dropped = stats.dropped;
        let interrupted = stats.interrupted;
        let loss = is_recent(stats.last_loss).then(|| {
            format!("handler-loss: '{command}' had {dropped} events dropped and {interrupted} runs interrupted")
        });
        let failure = stats.failing.then(|| {
            format!("handler-failed: the last run of '{command}' failed; the log has its output")
        });
        self.with(late).warning(loss).warning(failure)
    }
}

fn is_recent(loss: Option<Instant>) -> bool {
    loss.is_some_and(|at| at.elapsed() < LOSS_SHOWN)
}

/// Problems that the node's statistics do not show.
#[derive(Debug, Default)]
pub(crate) struct Signs {
    /// The latest probes that were answered only over TCP, oldest first.
    unreached: Mutex<VecDeque<(Name, Instant)>>,
    /// When the agent last lost events before they reached a handler's queue.
    lost_events: Mutex<Option<Instant>>,
}

impl Signs {
    /// Records an event that indicates a problem.
    pub(crate) fn note(&self, event: &Event) {
        match event {
            Event::DatagramsLost { member } => self.record(member.name().clone(), Instant::now()),
            Event::EventsMissed { .. } => self.note_lost_events(),
            _ => {}
        }
    }

    pub(super) fn note_lost_events(&self) {
        *lock(&self.lost_events) = Some(Instant::now());
    }

    fn record(&self, member: Name, now: Instant) {
        let mut probes = lock(&self.unreached);
        if probes.len() == KEPT {
            probes.pop_front();
        }
        probes.push_back((member, now));
    }

    /// Returns the number of members that datagrams do not reach, given the paths of the node's detours.
    /// A partition that relays cover is only a warning, even if some of its detours have taken a stream.
    fn unreached(&self, now: Instant, paths: &[&PeerPath]) -> usize {
        let mut probes = lock(&self.unreached);
        if paths.iter().any(|path| matches!(path, PeerPath::Relay(_))) {
            probes.clear();
            return 0;
        }
        // A peer whose detour is a stream counts at once. Others count only after several probes have needed a stream.
        let over_streams = paths.len();
        probes.retain(|(_, time)| now - *time < REMEMBERED);
        if probes.len() < ONE_WAY_PROBES {
            return over_streams;
        }
        let members: BTreeSet<_> = probes.iter().map(|(member, _)| member).collect();
        members.len().max(over_streams)
    }

    /// Forgets the probes that a lossy or slow member explains, which may be this one. No filter is to blame.
    pub(super) fn excuse(&self, culprits: &Culprits, local: &Name) {
        if culprits.includes(local) {
            lock(&self.unreached).clear();
        }
        lock(&self.unreached).retain(|(member, _)| !culprits.includes(member));
    }

    /// Returns the health of a node with these statistics.
    pub(crate) fn judge(&self, stats: &Stats, leaving: bool) -> Health {
        let lost = *lock(&self.lost_events);
        let lost = is_recent(lost).then(|| "events-missed: the log has the details".to_owned());
        let paths = detour_paths(stats);
        judge(&State {
            alive: stats.alive,
            failed: stats.failed,
            score: stats.health_score,
            unreached: self.unreached(Instant::now(), &paths),
            cannot_decrypt: stats.cannot_decrypt,
            leaving,
        })
        .warning(lost)
    }
}

/// Returns how each detour gets around its fault. If only a stream reaches the relay, the stream does that.
pub(super) fn detour_paths(stats: &Stats) -> Vec<&PeerPath> {
    let detours = &stats.reachability.detours;
    let over_streams: BTreeSet<_> = detours
        .iter()
        .filter(|detour| detour.path == PeerPath::Stream)
        .map(|detour| &detour.member)
        .collect();
    let paths = detours.iter().map(|detour| match &detour.path {
        PeerPath::Relay(relay) if over_streams.contains(relay) => &PeerPath::Stream,
        path => path,
    });
    paths.collect()
}

/// What health depends on.
#[derive(Debug, Clone, Copy, Default)]
struct State {
    alive: usize,
    failed: usize,
    score: u8,
    unreached: usize,
    cannot_decrypt: bool,
    leaving: bool,
}

fn judge(state: &State) -> Health {
    let score = state.score;
    let unreached = state.unreached;
    let ready = Health {
        status: "ready",
        reasons: Vec::new(),
        warnings: Vec::new(),
        alive: state.alive,
        failed: state.failed,
    };
    let one_way = format!("udp-one-way: {unreached} members answer over TCP but not over UDP");
    let slow =
        format!("slow: the local health score is {score}, because probes are late or unanswered");
    ready
        .with(state.leaving.then(|| LEAVING.into()))
        .with(state.cannot_decrypt.then(|| CANNOT_DECRYPT.into()))
        .with((state.alive <= 1).then(|| "alone: no other member is alive".into()))
        .with((unreached > 0).then_some(one_way))
        .with((score >= UNWELL).then_some(slow))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_loss_of_datagrams_degrades_health() {
        let signs = Signs::default();
        let now = Instant::now();
        for (member, unreached) in [("a", 0), ("b", 0), ("a", 2)] {
            signs.record(Name::new(member).unwrap(), now);
            assert_eq!(signs.unreached(now, &[]), unreached);
        }
        assert_eq!(signs.unreached(now + REMEMBERED, &[]), 0);
    }

    #[test]
    fn a_partition_that_relays_cover_does_not_degrade_health() {
        let signs = Signs::default();
        let now = Instant::now();
        for member in ["a", "b", "c"] {
            signs.record(Name::new(member).unwrap(), now);
        }
        let relay = PeerPath::Relay(Name::new("d").unwrap());
        assert_eq!(signs.unreached(now, &[&PeerPath::Stream, &relay]), 0);
        assert_eq!(signs.unreached(now, &[&PeerPath::Stream]), 1);
    }

    #[test]
    fn a_node_with_peers_is_ready_and_otherwise_the_reasons_are_named() {
        let well = State {
            alive: 2,
            failed: 5,
            ..State::default()
        };
        assert!(judge(&well).is_ready());
        for (state, reason) in [
            (State { alive: 1, ..well }, "alone"),
            (
                State {
                    unreached: 1,
                    ..well
                },
                "udp-one-way",
            ),
            (State { score: 4, ..well }, "slow"),
            (
                State {
                    cannot_decrypt: true,
                    ..well
                },
                "cannot-decrypt",
            ),
            (
                State {
                    leaving: true,
                    ..well
                },
                "leaving",
            ),
        ] {
            let health = judge(&state);
            assert_eq!(health.status, "degraded");
            assert_eq!(health.reasons.len(), 1);
            assert!(health.reasons[0].starts_with(reason), "{health:?}");
        }
    }
}
