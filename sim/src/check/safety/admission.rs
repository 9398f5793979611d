//! Admission rules and name votes decide which nodes are members.

use serf_core::{Event, Node};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// Checks nodes that have an [admission rule](World::set_admission_rule).
///
/// - A refused node is never a member there, not even a failed one, and its keys are not stored.
/// - An admitted newcomer is a member at once, unless the member table is full.
///
/// Scenarios with an `admission` table enable this check.
#[derive(Debug, Clone, Default)]
pub struct Admission {
    admitted: u64,
    refused: u64,
}

impl Check for Admission {
    describe!("admission rules decide who is a member", EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        let refuses = |name| world.refuses(node, name);
        match seen.what {
            What::Event(Event::Newcomer(member)) if refuses(member.name()) => self.refused += 1,
            What::Event(Event::Newcomer(member)) => {
                self.admitted += 1;
                // The world applies the rule before it reports the event.
                let name = member.name();
                let limit = world.hosts[node].params.max_members as usize;
                let lacks = |it: &Node| it.member(name).is_none() && it.member_count() < limit;
                if world.node(node).is_some_and(lacks) {
                    bail!("node {node} admitted {name}, but does not list it");
                }
            }
            What::Event(Event::Member(change)) if refuses(change.member.name()) => {
                let kind = change.kind;
                let name = change.member.name();
                bail!("node {node} refuses {name}, but reported {kind:?} for it");
            }
            What::Event(Event::StateChanged { member }) if refuses(member) => {
                bail!("node {node} refuses {member}, but stored its keys");
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let refused = (0..world.len()).filter(|&node| world.hosts[node].refused);
        for name in refused.map(|node| world.name(node)) {
            let lists = |node| world.node(node).is_some_and(|it| it.member(name).is_some());
            let mut refusing = world.running().filter(|&node| world.refuses(node, name));
            if let Some(node) = refusing.find(|&node| lists(node)) {
                bail!("node {node} refuses {name}, but lists it");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("newcomers admitted", self.admitted),
            ("newcomers refused", self.refused),
        ]
    }
}

/// Checks the result of each vote on a name conflict.
///
/// A node gives up its name only to a rival with more votes. In a world without other faults, it
/// does give way to a rival that has two thirds of all nodes.
#[derive(Debug, Clone, Default)]
pub struct NameVotes {
    votes: u64,
}

impl Check for NameVotes {
    describe!("the majority decides a name conflict", EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let What::Event(&Event::NameVote {
            for_me,
            for_rival,
            lost,
            ..
        }) = seen.what
        else {
            return Ok(());
        };
        let world = seen.world;
        let node = seen.node;
        let mut faults = world.faults().iter();
        let alone = faults.all(|it| it.1 == 0 || matches!(it.0, "shared_names" | "late_starts"));
        let outvoted = world.len() > 3 && 3 * for_rival >= 2 * world.len();
        let running = world.hosts.iter().all(|host| host.is_healthy());
        self.votes += 1;
        if lost && for_rival <= for_me || !lost && outvoted && alone && running {
            let result = if lost { "gave up" } else { "kept" };
            bail!("node {node} {result} its name with {for_me} votes against {for_rival}");
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("name votes", self.votes)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_refused_node_that_is_listed_fails() {
        let mut world = World::builder(1).nodes(2).joined().build();
        world.set_admission_rule(0);
        assert_eq!(Admission::default().verify(&world), Ok(()));
        world.refuse(1);
        assert!(Admission::default().verify(&world).is_err());
    }

    #[test]
    fn an_admitted_node_that_is_not_listed_fails() {
        let world = World::builder(1).nodes(2).build();
        let newcomer = Event::Newcomer(world.node(1).expect("running").local());
        let mut check = Admission::default();
        let verdict = crate::check::tests::show(&mut check, &world, 0, What::Event(&newcomer));
        assert!(verdict.unwrap_err().contains("does not list it"));
    }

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
