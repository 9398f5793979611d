//! A name conflict is decided by the majority.

use serf_core::{Event, Instant};

use super::{Check, Observation, Tally, Wants, What};
use crate::world::World;

/// Gossip intervals that the vote's query can take, with up to 999 members.
const VOTE_INTERVALS: u32 = 48;

/// Checks the result of each vote on a name conflict.
///
/// A node gives up its name only to a rival with more votes. In a quiet cluster on lossless links,
/// it does give way to a running rival that has two thirds of all nodes.
#[derive(Debug, Clone, Default)]
pub struct NameVotes {
    votes: u64,
    quiet_votes: u64,
}

/// Returns `true` if both contenders run, and nothing else has kept the other nodes from voting.
fn is_quiet(world: &World, contenders: [usize; 2]) -> bool {
    let recent = world.now() - VOTE_INTERVALS * world.params.gossip_interval;
    let rested = |disturbed: Instant| disturbed <= recent;
    let faults = world.faults();
    let regular = |node: usize| {
        let host = &world.hosts[node];
        let is_contender = contenders.contains(&node);
        host.apart == 0
            && host.keyring.is_none()
            && host.params == world.params
            && (host.is_healthy() || !is_contender && !host.is_up())
            && (is_contender || rested(host.disturbed))
    };
    world.network().lossless_latency(&world.params).is_some()
        && rested(world.network.disturbed)
        && faults.moves + faults.renames + faults.translations + faults.cut_datagrams == 0
        && (0..world.len()).all(regular)
        && world.running().count() > 3
}

impl Check for NameVotes {
    fn name(&self) -> &'static str {
        "the majority decides a name conflict"
    }

    fn wants(&self) -> Wants {
        Wants::EVENTS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let What::Event(&Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost,
        }) = seen.what
        else {
            return Ok(());
        };
        let (world, node) = (seen.world, seen.node);
        let rival = world.node_at(rival);
        let quiet = rival.is_some_and(|rival| is_quiet(world, [node, rival]));
        self.votes += 1;
        self.quiet_votes += u64::from(quiet);
        let problem = if lost && for_rival <= for_me {
            "gave up its name"
        } else if quiet && !lost && 3 * for_rival >= 2 * world.len() {
            "kept its name"
        } else {
            return Ok(());
        };
        Err(format!(
            "node {node} {problem} with {for_me} votes against {for_rival}"
        ))
    }

    fn tally(&self) -> Tally {
        vec![
            ("name votes", self.votes),
            ("name votes in a quiet cluster", self.quiet_votes),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_the_result_of_the_majority_passes() {
        let mut world = World::builder(1).nodes(6).joined().build();
        world.run_for(Duration::from_secs(30)).unwrap();
        let passes = |for_me, for_rival, lost| {
            let vote = Event::NameVote {
                rival: world.address_of(1),
                for_me,
                for_rival,
                lost,
            };
            let seen = Observation {
                at: world.now(),
                node: 0,
                what: What::Event(&vote),
                world: &world,
            };
            NameVotes::default().observe(&seen).is_ok()
        };
        assert!(passes(4, 0, false) && passes(0, 4, true) && passes(2, 2, false));
        assert!(!passes(2, 2, true) && !passes(0, 4, false));
    }
}
