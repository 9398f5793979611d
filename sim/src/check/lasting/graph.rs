//! The graph of the running nodes. It knows the network, and nothing of the protocol.

use crate::world::World;

/// Two nodes are close if at least one member in this many is a neighbour of both.
const COMMON_SHARE: usize = 10;

/// How the network connects two nodes. They are *neighbours* if datagrams or streams pass both ways.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    /// They are neighbours, or a tenth of the members are neighbours of both.
    Close,
    /// Each has a path to the other, but only a long one, a one-way one or one through few members.
    Remote,
    /// One of them has no path to the other, or is down.
    Separated,
}

/// The connections between the running nodes at one moment.
///
/// Nodes that the network treats alike form a class, so its size depends on the faults, not on the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Graph {
    /// The class of each node that is up.
    classes: Vec<Option<usize>>,
    sizes: Vec<usize>,
    /// By pair of classes: the relation of two different nodes.
    relations: Vec<Vec<Relation>>,
}

impl Graph {
    pub(crate) fn of(world: &World) -> Self {
        let network = world.network.significant();
        let groups = network.neighbourhoods(world.len());
        let mut classes = vec![None; world.len()];
        let mut firsts: Vec<usize> = Vec::new();
        let mut sizes = Vec::new();
        for node in (0..world.len()).filter(|&node| world.hosts[node].is_up()) {
            let is_alike =
                |&first: &usize| groups[first] == groups[node] && world.is_together(first, node);
            let class = firsts.iter().position(is_alike).unwrap_or(firsts.len());
            if class == firsts.len() {
                firsts.push(node);
                sizes.push(0);
            }
            sizes[class] += 1;
            classes[node] = Some(class);
        }
        let all = || 0..firsts.len();
        let are_together = |one: usize, other: usize| world.is_together(firsts[one], firsts[other]);
        let are_neighbours = |one: usize, other: usize| {
            are_together(one, other) && network.are_neighbours(firsts[one], firsts[other])
        };
        let neighbours = all().map(|one| all().map(|other| are_neighbours(one, other)).collect());
        let neighbours: Vec<Vec<bool>> = neighbours.collect();
        let can_tell = |from: usize, to: usize| {
            are_together(from, to) && network.can_tell(firsts[from], firsts[to])
        };
        let reached = Vec::from_iter(all().map(|one| reached_from(one, firsts.len(), can_tell)));
        let relations = all().map(|one| {
            let cluster = all().filter(|&other| are_together(one, other));
            let members = cluster.map(|class| sizes[class]).sum();
            relations_of(one, &neighbours, &reached, &sizes, members)
        });
        let relations = relations.collect();
        Self {
            classes,
            sizes,
            relations,
        }
    }

    /// Returns the class of a node that is up. Nodes of one class have the same relations to all others.
    pub(crate) fn class(&self, node: usize) -> Option<usize> {
        *self.classes.get(node)?
    }

    pub(crate) fn relation(&self, one: usize, other: usize) -> Relation {
        match (self.class(one), self.class(other)) {
            (Some(_), _) if one == other => Relation::Close,
            (Some(one), Some(other)) => self.relations[one][other],
            _ => Relation::Separated,
        }
    }

    pub(crate) fn has_path(&self, one: usize, other: usize) -> bool {
        self.relation(one, other) != Relation::Separated
    }

    /// Returns `true` if some nodes that are up have no path to each other.
    pub(crate) fn is_split(&self) -> bool {
        self.relations
            .iter()
            .any(|row| row.contains(&Relation::Separated))
    }

    /// Returns `true` if a node has no neighbour.
    pub(crate) fn is_alone(&self, node: usize) -> bool {
        let Some(own) = self.class(node) else {
            return true;
        };
        let mut relations = self.relations[own].iter().enumerate();
        relations.all(|(class, &relation)| {
            relation == Relation::Separated || (class == own && self.sizes[own] == 1)
        })
    }
}

/// Returns for each class whether anything can get there from `start`.
fn reached_from(
    start: usize,
    classes: usize,
    can_tell: impl Fn(usize, usize) -> bool,
) -> Vec<bool> {
    let mut is_reached = vec![false; classes];
    let mut frontier = vec![start];
    while let Some(class) = frontier.pop() {
        for next in (0..classes).filter(|&next| can_tell(class, next)) {
            if !std::mem::replace(&mut is_reached[next], true) {
                frontier.push(next);
            }
        }
    }
    is_reached
}

/// Returns the relation of a class to each class, in a cluster of `members` nodes.
fn relations_of(
    one: usize,
    neighbours: &[Vec<bool>],
    reached: &[Vec<bool>],
    sizes: &[usize],
    members: usize,
) -> Vec<Relation> {
    let all = || 0..sizes.len();
    let common = |other: usize| -> usize {
        let shared = all().filter(|&class| neighbours[one][class] && neighbours[other][class]);
        shared.map(|class| sizes[class]).sum()
    };
    let relation = |other: usize| {
        if !reached[one][other] || !reached[other][one] {
            Relation::Separated
        } else if neighbours[one][other] || common(other) * COMMON_SHARE >= members {
            Relation::Close
        } else {
            Relation::Remote
        }
    };
    all().map(relation).collect()
}

#[cfg(test)]
mod tests {
    use super::Relation::{Close, Remote, Separated};
    use super::*;
    use crate::{Cut, Traffic};

    fn world_with(cuts: &[Cut]) -> World {
        let mut world = World::builder(0).nodes(20).joined().build();
        for cut in cuts {
            world.cut(cut.clone());
        }
        world
    }

    #[test]
    fn relations_follow_from_what_passes_both_ways() {
        let halves = || Cut::between(0..10, 10..20);
        let no_udp = || halves().only(Traffic::Datagrams);
        let one_way = || Cut::one_way(0..10, 10..20);
        for (cuts, expected) in [
            (vec![halves()], Separated),
            (vec![one_way()], Separated),
            (vec![no_udp()], Close),
            (vec![Cut::firewall(0..10, 10..20)], Close),
            (
                vec![Cut::firewall(0..10, 10..20), Cut::firewall(10..20, 0..10)],
                Separated,
            ),
            (
                vec![
                    Cut::one_way(0..5, 10..20),
                    Cut::one_way(10..20, 5..10),
                    Cut::one_way(5..10, 0..5),
                ],
                Remote,
            ),
            (vec![no_udp(), one_way().only(Traffic::Streams)], Separated),
            (vec![Cut::between(0..9, 11..20)], Close),
            (vec![Cut::between(0..10, 11..20)], Remote),
            (
                vec![Cut::between(0..5, 10..20), Cut::between(5..10, 15..20)],
                Remote,
            ),
        ] {
            let graph = Graph::of(&world_with(&cuts));
            assert_eq!(graph.relation(0, 19), expected, "{cuts:?}");
            assert_eq!(graph.relation(0, 1), Close);
        }
    }

    #[test]
    fn a_node_that_is_down_is_no_bridge() {
        let mut world = world_with(&[Cut::between([0], 2..20)]);
        assert!(!Graph::of(&world).is_alone(0));
        world.crash(1);
        let graph = Graph::of(&world);
        assert!(graph.is_alone(0) && !graph.is_alone(2) && !graph.has_path(0, 2));
    }
}
