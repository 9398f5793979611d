//! Every query ends in time, and accounts for every member that it addressed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex::Regex;
use serf_core::{Answer, Instant, Member, Name, QueryKey, QueryParams, QuerySummary, Status};

use super::ledger::uses_tree;
use super::{Check, Observation, Tally, Wants, What};
use crate::network::PathQuality;
use crate::world::World;

/// The default timeout, in gossip intervals per decimal digit of the cluster size.
const TIMEOUT_INTERVALS: u32 = 16;

/// For how many probe intervals a world must have been quiet before no member may stay silent.
const QUIET_PROBES: u32 = 60;

/// Checks the outcome of each query, whatever the faults.
///
/// - It ends by its timeout, and its summary counts the acks and responses that were emitted.
/// - Each member that the requester listed as alive, and that passes the filters, has responded,
///   has declined, or is named as [silent](Answer::Silent). None is both.
/// - With [`World::answer_queries`] and the default timeout, a member on a lossless path is not
///   silent if the world has been quiet for 60 probe intervals, and all nodes have the same keys and
///   use the broadcast tree. Queries with tag filters are exempt, because tags may change meanwhile.
///
/// A query is not judged if its requester stops first. Scenarios with queries enable this check.
#[derive(Debug, Clone, Default)]
pub struct QueryOutcomes {
    open: BTreeMap<(usize, QueryKey), Open>,
    /// The query that the acting node has sent since it last waited.
    latest: Option<(QueryKey, QueryParams)>,
    sent: u64,
    judged: u64,
    complete: u64,
}

#[derive(Debug, Clone, Default)]
struct Open {
    at: Instant,
    /// The requester's start count.
    process: u64,
    timeout: Option<Duration>,
    has_tag_filter: bool,
    addressed: BTreeSet<Name>,
    answered: BTreeSet<Name>,
    silent: BTreeSet<Name>,
    acks: usize,
    responses: usize,
}

impl Open {
    fn record(&mut self, answer: &Answer) {
        match answer {
            Answer::Ack { .. } => self.acks += 1,
            Answer::Response { from, .. } | Answer::Declined { from, .. } => {
                self.responses += usize::from(matches!(answer, Answer::Response { .. }));
                self.answered.insert(from.clone());
            }
            Answer::Silent { members } => self.silent.extend(members.iter().cloned()),
            _ => {}
        }
    }

    fn judge(&self, summary: QuerySummary) -> Result<(), String> {
        let (acks, responses) = (self.acks, self.responses);
        if (summary.acks, summary.responses) != (acks, responses) {
            return Err(format!(
                "emitted {acks} acks and {responses} responses, but ended with {summary:?}"
            ));
        }
        if let Some(name) = self.silent.intersection(&self.answered).next() {
            return Err(format!("names {name} as silent although it answered"));
        }
        let mut unanswered = self.addressed.difference(&self.answered);
        match unanswered.find(|name| !self.silent.contains(*name)) {
            Some(name) => Err(format!(
                "ended without an answer from {name}, and did not name it as silent"
            )),
            None => Ok(()),
        }
    }

    /// Returns `true` if only packet loss could explain a silent member.
    fn requires_answers(&self, world: &World) -> bool {
        let keyring = |node| world.node(node)?.keyring();
        let first = world.running().next().and_then(keyring);
        world.hosts.answering
            && self.timeout.is_none()
            && !self.has_tag_filter
            && world
                .quiet_since()
                .is_some_and(|it| it + world.params.probe_interval * QUIET_PROBES <= self.at)
            && world.network().default_harm() == crate::Ratio::NEVER
            && world.running().all(|node| uses_tree(world, node))
            && world.running().all(|node| keyring(node) == first)
    }

    /// Returns a silent member that is running and has a lossless path to the requester.
    fn needlessly_silent(&self, world: &World, requester: usize) -> Option<&Name> {
        let lossless =
            |from, to| world.network().quality(from, to, &world.params) == PathQuality::Lossless;
        self.silent.iter().find(|name| {
            world.index_of(name).is_some_and(|node| {
                world.hosts[node].is_healthy()
                    && !world.is_contested(node)
                    && !world.is_contested(requester)
                    && lossless(requester, node)
                    && lossless(node, requester)
            })
        })
    }

    fn is_overdue(&self, world: &World, requester: usize) -> bool {
        let host = &world.hosts[requester];
        // Former names count as members too, so this allows for one more digit.
        let intervals = TIMEOUT_INTERVALS * (world.len().ilog10() + 2);
        let timeout = self
            .timeout
            .unwrap_or(host.params.gossip_interval * intervals);
        // A healthy clock may be a hundredth slow.
        host.is_healthy() && self.at.max(host.disturbed) + timeout + timeout / 50 < world.now()
    }
}

/// Returns the live members that pass the filters. A filter that only Go's syntax allows passes none.
fn addressed(members: impl Iterator<Item = Member>, params: &QueryParams) -> BTreeSet<Name> {
    let patterns = params.filter_tags.iter();
    let patterns: Vec<_> = patterns.map(|(key, it)| (key, Regex::new(it))).collect();
    let passes = |member: &Member| {
        let named = params.filter_nodes.is_empty() || params.filter_nodes.contains(member.name());
        let matches = |(key, pattern): &(&String, Result<Regex, _>)| {
            let value = member.tags().remove(*key).unwrap_or_default();
            pattern.as_ref().is_ok_and(|it| it.is_match(&value))
        };
        member.status() == Status::Alive && named && patterns.iter().all(matches)
    };
    members.filter(passes).map(|it| it.name().clone()).collect()
}

impl Check for QueryOutcomes {
    fn name(&self) -> &'static str {
        "queries account for every member"
    }

    fn wants(&self) -> Wants {
        Wants::QUERIES | Wants::WAITS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let node = seen.node;
        match seen.what {
            What::Addressed { query, params } => {
                self.sent += 1;
                let open = Open {
                    at: seen.at,
                    process: seen.world.hosts[node].starts,
                    timeout: params.timeout,
                    has_tag_filter: !params.filter_tags.is_empty(),
                    ..Open::default()
                };
                self.open.insert((node, query), open);
                self.latest = Some((query, params.clone()));
            }
            What::Answered { query, answer } => {
                if let Some(open) = self.open.get_mut(&(node, query)) {
                    open.record(answer);
                }
            }
            What::Waits { .. } => {
                if let Some((query, params)) = self.latest.take()
                    && let Some(open) = self.open.get_mut(&(node, query))
                    && let Some(requester) = seen.world.node(node)
                {
                    open.addressed = addressed(requester.members(), &params);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        for ((node, query), open) in std::mem::take(&mut self.open) {
            let fail = |problem| format!("node {node}'s query of {:?} {problem}", open.at);
            if let Some(summary) = world.query_summary(node, query) {
                open.judge(summary).map_err(fail)?;
                self.judged += 1;
                if open.requires_answers(world) {
                    self.complete += 1;
                    if let Some(name) = open.needlessly_silent(world, node) {
                        return Err(fail(format!("got no answer from {name} without any fault")));
                    }
                }
            } else if world.hosts[node].is_up() && world.hosts[node].starts == open.process {
                if open.is_overdue(world, node) {
                    return Err(fail("has not ended by its timeout".to_owned()));
                }
                self.open.insert((node, query), open);
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("queries sent", self.sent),
            ("query outcomes judged", self.judged),
            ("queries that all had to answer", self.complete),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unaccounted_member_a_wrong_summary_and_needless_silence_fail() {
        let world = World::builder(1).nodes(2).joined().build();
        let members = world.node(0).expect("running").members();
        let mut open = Open {
            addressed: addressed(members, &QueryParams::default()),
            ..Open::default()
        };
        let summary = QuerySummary::default();
        assert!(open.judge(summary).is_err());
        let members = open.addressed.iter().cloned().collect();
        open.record(&Answer::Silent { members });
        assert_eq!(open.judge(summary), Ok(()));
        assert!(open.needlessly_silent(&world, 0).is_some());
        let from = world.name(1).clone();
        open.record(&Answer::Ack { from });
        assert!(open.judge(summary).is_err());
    }
}
