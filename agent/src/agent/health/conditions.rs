//! Lasting problems between this agent and other members. `/healthz`, the metrics, the log and `serf why`
//! all take them from here, so they agree.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serf_core::{Name, PeerPath, Side};
use serf_tokio::{Stats, Stopped};

use super::detour_paths;
use crate::agent::Agent;
use crate::diagnostics::reachability::{Cause, LASTING};
use crate::rpc::protocol::Happening;
use crate::system::sync::lock;
use crate::text;

/// How often conditions are compared with those that were logged.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The number of polls after which the node is asked about members that it has reaped. It remembers a
/// forced leave for five minutes.
const POLLS_PER_REVIEW: u64 = 12;

pub(crate) struct Condition {
    pub(crate) code: &'static str,
    text: String,
    /// Whether it makes the agent degraded, or is only a warning.
    pub(in crate::agent) degrades: bool,
    /// The members that it is about.
    members: Vec<String>,
}

impl Condition {
    pub(in crate::agent) fn message(&self) -> String {
        format!("{}: {}", self.code, self.text)
    }

    pub(in crate::agent) fn sentence(&self) -> String {
        let mut letters = self.text.chars();
        let first = letters.next().unwrap_or_default().to_ascii_uppercase();
        format!("{first}{}.", letters.as_str())
    }

    /// Returns a warning that names its members, if it has any.
    fn warning(code: &'static str, text: &str, members: Vec<String>) -> Option<Self> {
        (!members.is_empty()).then(|| Self {
            code,
            text: format!("{text}: {}", text::list(&members)),
            degrades: false,
            members,
        })
    }
}

impl Agent {
    pub(crate) fn conditions(&self, stats: &Stats) -> Vec<Condition> {
        let mut conditions = self.network_conditions(stats);
        conditions.extend(self.backend_and_key_conditions(stats));
        conditions
    }

    pub(in crate::agent) fn backend_and_key_conditions(
        &self,
        stats: &Stats,
    ) -> impl Iterator<Item = Condition> + use<> {
        let snapshot = self.catalogue.current().unwrap_or_default();
        let unreachable = Condition::warning(
            "unreachable-backends",
            "this agent cannot connect to services of these members, and does not list them",
            snapshot.unreachable.iter().cloned().collect(),
        );
        let behind = Condition::warning(
            "missed-rotation",
            "these members do not use the primary key, until `serf keys -rotate` brings them up to date",
            stats
                .members_without_primary_key
                .iter()
                .map(Name::to_string)
                .collect(),
        );
        [unreachable, behind].into_iter().flatten()
    }

    pub(in crate::agent) fn own_ban(&self, stats: &Stats) -> Option<Condition> {
        let reaches_cluster = stats.alive > 1 && stats.reachability.side == Side::Majority;
        let peer = lock(&self.own_ban).refused_by(reaches_cluster, Instant::now())?;
        Some(Condition {
            code: "banned",
            text: format!(
                "this agent is banned, so the member at {peer} refuses it; `serf ban -lift {}` on another member ends that",
                text::line(self.handle.name())
            ),
            degrades: true,
            members: Vec::new(),
        })
    }

    /// Returns the conditions that `serf reachability -explain` explains.
    pub(crate) fn network_conditions(&self, stats: &Stats) -> Vec<Condition> {
        // A ban looks like every kind of network fault.
        if let Some(ban) = self.own_ban(stats) {
            return vec![ban];
        }
        let mut conditions = Vec::from_iter(self.minority(stats.alive));
        conditions.extend(self.culprit_conditions());
        conditions.extend(detoured(&self.without_passing_detours(stats)));
        // An agent that is cut off cannot connect to the members that it still lists as alive.
        if stats.reachability.side != Side::CutOff {
            let peers = self.reporter.peers_without_tcp();
            conditions.extend(Condition::warning(
                "no-tcp",
                "this agent cannot connect to the gossip port of these live members",
                peers.iter().map(Name::to_string).collect(),
            ));
        }
        conditions.extend(self.conditions_that_no_report_shows(stats));
        conditions
    }

    pub(in crate::agent) fn conditions_that_no_report_shows(
        &self,
        stats: &Stats,
    ) -> impl Iterator<Item = Condition> + use<> {
        let unstable = self.unstable_members();
        let unstable = Condition::warning(
            "unstable-members",
            "these members keep missing probes, or keep failing and returning",
            unstable.iter().map(Name::to_string).collect(),
        );
        [cut_off(stats), unstable].into_iter().flatten()
    }

    /// Returns the members that keep missing probes or failing, unless a more exact cause is known.
    pub(in crate::agent) fn unstable_members(&self) -> Vec<Name> {
        let mut unstable = self.catalogue.flapping();
        let mut missing_probes = self.losses.members();
        let named = lock(&self.culprits).names(&[Cause::Lossy, Cause::Slow, Cause::Stalling]);
        missing_probes.retain(|member| !named.contains(member));
        unstable.extend(missing_probes);
        unstable.into_iter().collect()
    }

    fn culprit_conditions(&self) -> impl Iterator<Item = Condition> + use<> {
        let culprits = lock(&self.culprits);
        let strings = |names: Vec<Name>| names.iter().map(Name::to_string).collect();
        let unclear = culprits.unclear.iter().map(|it| it.member.to_string());
        let mut without_large_packets = self.reporter.peers_without_large_packets();
        let is_culprit = culprits.includes(self.handle.name());
        without_large_packets.retain(|peer| !is_culprit && !culprits.includes(peer));
        let conditions = [
            Condition::warning(
                "large-packets",
                "large packets do not reach these members, although small ones do (see packet_size)",
                strings(without_large_packets),
            ),
            Condition::warning(
                "wrong-key",
                "this agent cannot decrypt what these members send, so their gossip keys differ",
                strings(self.reporter.undecryptable_peers()),
            ),
            Condition::warning(
                "lossy-members",
                "these members lose packets",
                strings(culprits.names(&[Cause::Lossy])),
            ),
            Condition::warning(
                "slow-members",
                "these members have slow round trips, or their process keeps stalling",
                strings(culprits.names(&[Cause::Slow, Cause::Stalling])),
            ),
            Condition::warning(
                "lossy-network",
                "this agent cannot tell which member or link loses or delays the packets of these members",
                unclear.collect(),
            ),
        ];
        conditions.into_iter().flatten()
    }

    /// Returns the statistics without the detours that a member's keys, loss or delay explain.
    pub(in crate::agent) fn without_passing_detours(&self, stats: &Stats) -> Stats {
        let culprits = lock(&self.culprits);
        let is_culprit = culprits.includes(self.handle.name());
        let undecryptable = self.reporter.undecryptable_peers();
        let mut stats = stats.clone();
        stats.reachability.detours.retain(|detour| {
            let is_passing =
                detour.age < LASTING && (is_culprit || culprits.includes(&detour.member));
            !is_passing && !undecryptable.contains(&detour.member)
        });
        stats
    }

    fn minority(&self, alive: usize) -> Option<Condition> {
        let lost = lock(&self.lost).names(Instant::now());
        // The failure of a single member is no split.
        if lost.len() < alive.max(2) {
            return None;
        }
        let degrades = lost.len() > alive;
        Some(Condition {
            code: if degrades { "minority" } else { "even-split" },
            text: format!(
                "this agent has lost {} of {} members, and cannot tell whether they have failed or it is cut off from them",
                lost.len(),
                lost.len() + alive
            ),
            degrades,
            members: lost.iter().map(Name::to_string).collect(),
        })
    }

    /// Returns the history of a member, or of all if the name is empty, followed by the conditions that
    /// concern it now.
    pub(crate) async fn history(&self, member: &str) -> Result<Vec<Happening>, Stopped> {
        let conditions = self.conditions(&self.handle.stats().await?);
        let mut history = self.stories.of(member);
        history.extend(about(conditions, member, self.handle.name()));
        Ok(history)
    }

    /// Forgets the members that were forced to leave after the node had reaped them, which is no event.
    async fn review_departures(&self) -> Result<(), Stopped> {
        let lost = lock(&self.lost).names(Instant::now());
        for name in lost {
            if self.handle.has_pending_leave(&name).await? {
                lock(&self.lost).forget(&name);
            }
        }
        Ok(())
    }
}

/// A node that hears no peer is slow to mark them as failed. Once it has, it reports that it is alone.
fn cut_off(stats: &Stats) -> Option<Condition> {
    (stats.reachability.side == Side::CutOff && stats.alive > 1).then(|| Condition {
        code: "cut-off",
        text: "no peer answers this agent, so its member list may be out of date".to_owned(),
        degrades: true,
        members: Vec::new(),
    })
}

fn detoured(stats: &Stats) -> Option<Condition> {
    let detours = stats.reachability.detours.iter();
    let members: Vec<_> = detours.map(|detour| detour.member.to_string()).collect();
    let mut relays = BTreeSet::new();
    for path in detour_paths(stats) {
        if let PeerPath::Relay(relay) = path {
            relays.insert(relay);
        }
    }
    let route = if relays.is_empty() {
        "over TCP".to_owned()
    } else {
        format!("through {}", text::list(&Vec::from_iter(relays)))
    };
    (!members.is_empty()).then(|| Condition {
        code: "partial-partition",
        text: format!(
            "this agent cannot reach {} directly over UDP; Serf's traffic goes {route}",
            text::list(&members),
        ),
        degrades: false,
        members,
    })
}

/// Returns the conditions that concern a member, or all if the name is empty, as entries of its history.
pub(crate) fn about(conditions: Vec<Condition>, member: &str, local: &str) -> Vec<Happening> {
    let subject = if member.is_empty() { local } else { member };
    let now = jiff::Timestamp::now().as_millisecond();
    let mut entries = Vec::new();
    for condition in conditions {
        if subject == local || condition.members.iter().any(|name| name == subject) {
            entries.push(Happening {
                node: subject.to_owned(),
                time: now,
                event: condition.code.to_owned(),
                cause: condition.text,
                count: 1,
                since: now,
            });
        }
    }
    entries
}

/// Logs each condition when it begins and ends, until the node stops.
pub(crate) async fn watch(agent: Arc<Agent>) -> Result<(), Stopped> {
    let mut logged: Vec<Condition> = Vec::new();
    let mut polls = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        polls += 1;
        if polls % POLLS_PER_REVIEW == 0 {
            agent.review_departures().await?;
        }
        let current = agent.conditions(&agent.handle.stats().await?);
        let codes: BTreeSet<_> = current.iter().map(|condition| condition.code).collect();
        for ended in logged.iter().filter(|old| !codes.contains(old.code)) {
            tracing::info!(target: "agent", "The condition '{}' has ended", ended.code);
        }
        for condition in &current {
            if !logged.iter().any(|old| old.code == condition.code) {
                tracing::warn!(target: "agent", "{}", condition.message());
            }
        }
        logged = current;
    }
}
