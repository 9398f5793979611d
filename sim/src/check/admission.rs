//! Admission rules decide who is a member.

use serf_core::{Event, Name};

use super::{Check, Observation, Tally, Wants, What};
use crate::world::World;

/// Checks nodes that have an [admission rule](World::set_admission_rule).
///
/// - A refused node is never a member there, not even a failed one, and its keys are not stored.
/// - An admitted newcomer is a member at once, unless the member table is full.
///
/// Scenarios with an `admission` table enable this check.
#[derive(Debug, Clone, Default)]
pub struct Admission {
    /// The newcomers that the acting node has admitted since it last waited.
    unverified: Vec<Name>,
    admitted: u64,
    refused: u64,
}

impl Check for Admission {
    fn name(&self) -> &'static str {
        "admission rules decide who is a member"
    }

    fn wants(&self) -> Wants {
        Wants::EVENTS | Wants::WAITS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let (world, node) = (seen.world, seen.node);
        let refuses = |name| world.refuses(node, name);
        match seen.what {
            What::Event(Event::Newcomer(member)) if refuses(member.name()) => self.refused += 1,
            What::Event(Event::Newcomer(member)) => {
                self.admitted += 1;
                self.unverified.push(member.name().clone());
            }
            What::Event(Event::Member(change)) if refuses(change.member.name()) => {
                let (kind, name) = (change.kind, change.member.name());
                return Err(format!(
                    "node {node} refuses {name}, but reported {kind:?} for it"
                ));
            }
            What::Event(Event::StateChanged { member }) if refuses(member) => {
                return Err(format!("node {node} refuses {member}, but stored its keys"));
            }
            What::Waits { .. } => {
                for name in self.unverified.drain(..) {
                    if let Some(it) = world.node(node)
                        && it.member(&name).is_none()
                        && it.member_count() < it.params().max_members as usize
                    {
                        return Err(format!("node {node} admitted {name}, but does not list it"));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let refused = (0..world.len()).filter(|&node| world.hosts[node].refused);
        for name in refused.map(|node| world.name(node)) {
            let lists = |node| world.node(node).is_some_and(|it| it.member(name).is_some());
            let mut refusing = world.running().filter(|&node| world.refuses(node, name));
            if let Some(node) = refusing.find(|&node| lists(node)) {
                return Err(format!("node {node} refuses {name}, but lists it"));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_node_that_is_listed_fails() {
        let mut world = World::builder(1).nodes(2).joined().build();
        world.set_admission_rule(0);
        assert_eq!(Admission::default().look(&world), Ok(()));
        world.refuse(1);
        assert!(Admission::default().look(&world).is_err());
    }

    #[test]
    fn an_admitted_node_that_is_not_listed_fails() {
        let world = World::builder(1).nodes(2).build();
        let newcomer = Event::Newcomer(world.node(1).expect("running").local());
        let (until, ticked) = (None, false);
        let mut check = Admission::default();
        let verdicts = [What::Event(&newcomer), What::Waits { until, ticked }].map(|what| {
            let seen = Observation {
                at: world.now(),
                node: 0,
                what,
                world: &world,
            };
            check.observe(&seen).is_ok()
        });
        assert_eq!(verdicts, [true, false]);
    }
}
