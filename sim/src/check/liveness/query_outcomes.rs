//! Every query ends in time, and accounts for every member that it addressed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex::Regex;
use serf_core::{Answer, Instant, Member, Name, Node, QueryKey, QueryParams, QuerySummary, Status};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::{Duty, Excuse, Symptom, World};

/// The default timeout, in gossip intervals per decimal digit of the cluster size.
const TIMEOUT_INTERVALS: u32 = 16;

/// Checks the outcome of each query, whatever the faults.
///
/// - It ends by its timeout, and its summary counts the acks and responses that were emitted.
/// - Each member that the requester listed as alive, and that passes the filters, has responded,
///   has declined, or is named as [silent](Answer::Silent). None is both.
/// - With [`World::answer_queries`] and the default timeout, no member of a [steady](super::Calm)
///   world that uses the broadcast tree is silent. Queries with tag filters are exempt, because tags
///   may change meanwhile.
///
/// A query is not judged if its requester stops first. Scenarios with queries enable this check.
#[derive(Debug, Clone, Default)]
pub struct QueryOutcomes {
    open: BTreeMap<(usize, QueryKey), Open>,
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
    /// What could explain a silent member, when the query was sent.
    excuse: Option<Excuse>,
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

    fn judge(&self, summary: QuerySummary) -> Verdict {
        let acks = self.acks;
        let responses = self.responses;
        if (summary.acks, summary.responses) != (acks, responses) {
            bail!("emitted {acks} acks and {responses} responses, but ended with {summary:?}");
        }
        if let Some(name) = self.silent.intersection(&self.answered).next() {
            bail!("names {name} as silent although it answered");
        }
        let mut unanswered = self.addressed.difference(&self.answered);
        if let Some(name) = unanswered.find(|name| !self.silent.contains(*name)) {
            bail!("got no answer from {name}, nor named it as silent");
        }
        Ok(())
    }

    fn is_overdue(&self, world: &World, requester: usize) -> bool {
        let host = &world.hosts[requester];
        // Former names count as members too, so this allows for one more digit.
        let intervals = TIMEOUT_INTERVALS * (world.len().ilog10() + 2);
        let default = host.params.gossip_interval * intervals;
        let timeout = self.timeout.unwrap_or(default);
        // A healthy clock may be a hundredth slow.
        host.is_healthy()
            && host.is_reading()
            && self.at.max(host.disturbed) + timeout + timeout / 50 < world.now()
    }
}

/// Returns the live members that pass the filters. A filter that only Go's syntax allows passes none.
fn addressed(requester: Option<&Node>, params: &QueryParams) -> BTreeSet<Name> {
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
    let members = requester.into_iter().flat_map(Node::members);
    members.filter(passes).map(|it| it.name().clone()).collect()
}

impl Check for QueryOutcomes {
    describe!("queries account for every member", QUERIES);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        match seen.what {
            What::Addressed { query, params } => {
                self.sent += 1;
                let plain = params.timeout.is_none() && params.filter_tags.is_empty();
                let reliable = world.hosts.answering && world.is_tree_only();
                let open = Open {
                    at: seen.at,
                    process: world.hosts[node].starts,
                    timeout: params.timeout,
                    excuse: Excuse::first([
                        (!plain, Excuse::Filtered),
                        (!reliable, Excuse::Gossip),
                    ])
                    .or_else(|| world.unsteadiness()),
                    addressed: addressed(world.node(node), params),
                    ..Open::default()
                };
                self.open.insert((node, query), open);
            }
            What::Answered { query, answer } => {
                if let Some(open) = self.open.get_mut(&(node, query)) {
                    open.record(answer);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        for ((node, query), open) in std::mem::take(&mut self.open) {
            let fail = |problem| format!("node {node}'s query of {:?} {problem}", open.at);
            if let Some(summary) = world.query_summary(node, query) {
                open.judge(summary).map_err(fail)?;
                self.judged += 1;
                let excuse = open.excuse.or_else(|| world.unsteadiness());
                if !world.excuses(Duty::QueryComplete, excuse) {
                    self.complete += 1;
                    if let Some(name) = open.silent.first() {
                        if let Some(silent) = world.index_of(name) {
                            world.note_symptom(Symptom::Response {
                                requester: node,
                                query,
                                node: silent,
                            });
                        }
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
    fn an_unaccounted_member_and_a_wrong_summary_fail() {
        let world = World::builder(1).nodes(2).joined().build();
        let mut open = Open {
            addressed: addressed(world.node(0), &QueryParams::default()),
            ..Open::default()
        };
        let summary = QuerySummary::default();
        assert!(open.judge(summary).is_err());
        let members = open.addressed.iter().cloned().collect();
        open.record(&Answer::Silent { members });
        assert_eq!(open.judge(summary), Ok(()));
        let from = world.name(1).clone();
        open.record(&Answer::Ack { from });
        assert!(open.judge(summary).is_err());
    }
}
