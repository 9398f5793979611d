//! A node's counters agree with what the simulator saw it do.

use serf_core::{Answer, Cause, Counters, Event};

use crate::check::{Check, Observation, Operation, Tally, Verdict, What};
use crate::hosts::Usage;
use crate::world::World;

/// Checks each node's [`Counters`] against its traffic and its events since it started.
///
/// It also checks the node's internal invariants, which cover its counters and cached totals, and that
/// no node counts invalid input unless the network has damaged a packet.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    /// By node. Only the counters that are compared are filled in.
    expected: Vec<(Usage, Counters)>,
    comparisons: u64,
}

impl Check for Metrics {
    describe! { "counters match what happened", STARTED | EVENTS | SENT | QUERIES | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        // A change to the network has the index after the last node's.
        let len = seen.world.len() + 1;
        self.expected.resize_with(len, Default::default);
        let (at_start, count) = &mut self.expected[seen.node];
        match seen.what {
            What::Started { .. } => {
                *at_start = seen.world.usage(seen.node);
                *count = Counters::default();
            }
            What::Event(Event::User(_)) => count.user_events += 1,
            What::Event(Event::EventsMissed { .. }) => count.events_missed += 1,
            What::Event(Event::Message { .. } | Event::Request(_)) => count.messages += 1,
            What::Event(Event::Suspected { .. }) => count.suspicions += 1,
            What::Event(Event::NameConflict { .. }) => count.name_conflicts += 1,
            What::Event(Event::DatagramsLost { .. }) => count.probes_saved_by_stream += 1,
            What::Event(Event::Query(_)) => count.queries += 1,
            What::Event(Event::Refuted { .. }) => count.refutations += 1,
            What::Event(Event::Undecryptable { .. }) => count.dropped_undecryptable += 1,
            What::Event(Event::ClockSkew { .. }) => count.skewed_writes += 1,
            What::Event(Event::Member(event)) => match event.cause {
                Cause::SuspicionExpired { .. } => {
                    count.suspicions_expired += 1;
                    count.burials += 1;
                }
                Cause::Declared { .. } => count.burials += 1,
                _ => {}
            },
            What::Answered { answer, .. } => match answer {
                Answer::Ack { .. } => count.query_acks += 1,
                Answer::Response { .. } => count.query_responses += 1,
                _ => {}
            },
            What::Done(Operation::Send) => count.messages_sent += 1,
            What::MessageEnded { result: Err(_), .. } => count.failed_messages += 1,
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let faults = world.faults();
        // Ciphertext looks like damage to a node that has no key.
        let intact = faults.flipped_datagrams + faults.truncated_datagrams == 0
            && world.hosts.iter().all(|host| host.keyring.is_none());
        for (index, node) in world.nodes() {
            let (before, seen) = &self.expected[index];
            let counters = node.counters();
            let usage = world.usage(index);
            macro_rules! compare {
                (traffic: $($traffic:ident),*; events: $($event:ident),*) => {[
                    $((stringify!($traffic), counters.$traffic, usage.$traffic - before.$traffic),)*
                    $((stringify!($event), counters.$event, seen.$event),)*
                ]};
            }
            let compared = compare!(
                traffic: datagrams_sent, datagram_bytes_sent, datagrams_received,
                    datagram_bytes_received, stream_bytes_sent;
                events: user_events, events_missed, messages, suspicions, name_conflicts,
                    probes_saved_by_stream, messages_sent, failed_messages
            );
            // Internal queries and silent changes raise these as well.
            let minimums = compare!(
                traffic: ;
                events: queries, query_acks, query_responses, refutations, burials,
                    suspicions_expired, dropped_undecryptable, skewed_writes
            );
            if let Some((name, counted, least)) = minimums.iter().find(|it| it.1 < it.2) {
                bail!("node {index} reports {name} = {counted}, expected at least {least}");
            }
            if let Some(invariant) = node.violated_invariant() {
                bail!("node {index} violates `{invariant}`");
            }
            // Only damaged input raises these.
            let invalid = compare!(
                traffic: ;
                events: dropped_corrupt, dropped_malformed, dropped_truncated, dropped_compressed,
                    dropped_invalid_member, skipped_unknown
            );
            let invalid = invalid.into_iter().filter(|_| intact);
            for (name, counted, expected) in compared.into_iter().chain(invalid) {
                self.comparisons += 1;
                if counted != expected {
                    bail!("node {index} reports {name} = {counted}, expected {expected}");
                }
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("counters compared", self.comparisons)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_datagram_that_the_node_did_not_count_fails() {
        let builder = World::builder(1).nodes(3).joined();
        let mut world = builder.check(Metrics::default()).build();
        assert_eq!(world.run_for(Duration::from_secs(10)), Ok(()));
        world.hosts[1].usage.datagrams_sent += 1;
        let failure = world.run_for(Duration::from_secs(10)).unwrap_err();
        assert!(failure.found.starts_with("node 1 reports datagrams_sent"));
    }
}
