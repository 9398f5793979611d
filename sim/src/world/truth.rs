//! The ground truth about which nodes belong in one view.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serf_core::{Node, Status};

use super::World;
use super::{Views, Wrong};

/// Which nodes run, and which of them belong in one view.
#[derive(Debug)]
pub(crate) struct Truth {
    /// By node: the first node of its part.
    parts: Vec<usize>,
    /// By part: the number of nodes that must be listed.
    sizes: Vec<usize>,
    /// By node: whether it must be listed as alive, must not, or may have any status.
    alive: Vec<Option<bool>>,
}

impl Truth {
    /// Divides the nodes by the network's partitions. Links that lose every packet are one.
    pub(crate) fn of(world: &World) -> Self {
        // No partition separates the nodes of a group, so its first node represents it.
        let network = world.network.significant();
        let groups = if network.has_dead_links() {
            network.neighbourhoods(world.len())
        } else {
            vec![0; world.len()]
        };
        let mut sets = Sets::new(world.len());
        let mut firsts = BTreeMap::new();
        for (node, &group) in groups.iter().enumerate() {
            firsts
                .entry((world.hosts[node].apart, group))
                .or_insert(node);
        }
        for node in 0..world.len() {
            for &first in firsts.values().filter(|&&it| world.is_together(node, it)) {
                if network.are_neighbours(node, first) {
                    sets.join(node, first);
                }
            }
        }
        Self::with_parts(world, sets)
    }

    /// Divides the nodes by which of them can find each other: `finds` decides that for a node and a
    /// running member of its list. A configured seed is always found. Takes quadratic time if
    /// connected nodes cannot find each other.
    pub(crate) fn by_knowledge(world: &World, finds: fn(&World, usize, usize) -> bool) -> Self {
        let reachable = Self::of(world);
        let mut sets = Sets::new(world.len());
        let label = |node: usize| &world.hosts[node].identity.label;
        // By part of the network: the number of sets among its nodes that are up.
        let mut separate = vec![0; world.len()];
        for node in (0..world.len()).filter(|&it| world.hosts[it].is_up()) {
            separate[reachable.parts[node]] += 1;
        }
        for (index, node) in world.nodes() {
            let separate = &mut separate[reachable.parts[index]];
            if *separate == 1 {
                continue;
            }
            let members = node.members().filter(|it| it.status() != Status::Left);
            let known = members.filter_map(|it| world.host_of(&it));
            let seeds = world.hosts.seed_addresses(index);
            let seeds = seeds.into_iter().filter_map(|it| world.node_at(it));
            for other in known.filter(|&it| finds(world, index, it)).chain(seeds) {
                let connected = reachable.parts[index] == reachable.parts[other];
                if connected && world.hosts[other].is_up() && label(index) == label(other) {
                    let were_separate = sets.join(index, other);
                    if were_separate {
                        *separate -= 1;
                    }
                }
            }
        }
        Self::with_parts(world, sets)
    }

    fn with_parts(world: &World, mut sets: Sets) -> Self {
        let parts: Vec<usize> = (0..world.len()).map(|node| sets.first(node)).collect();
        let mut sizes = vec![0; parts.len()];
        let mut alive = Vec::new();
        for (host, &part) in world.hosts.iter().zip(&parts) {
            let listed = host.is_responsive() && !host.leaving && !host.refused;
            if listed {
                sizes[part] += 1;
                alive.push(Some(true));
            } else if host.is_up() {
                alive.push(None);
            } else {
                alive.push(Some(false));
            }
        }
        Self {
            parts,
            sizes,
            alive,
        }
    }

    fn listed(&self) -> impl Iterator<Item = usize> {
        (0..self.alive.len()).filter(|&node| self.alive[node] == Some(true))
    }

    /// Returns the nodes of each part, largest part first.
    pub(crate) fn clusters(&self) -> Vec<Vec<usize>> {
        let mut clusters = vec![Vec::new(); self.parts.len()];
        for node in self.listed() {
            clusters[self.parts[node]].push(node);
        }
        clusters.retain(|it| !it.is_empty());
        clusters.sort_by_key(|it| std::cmp::Reverse(it.len()));
        clusters
    }

    /// Returns `true` if two nodes are in one part.
    pub(crate) fn connects(&self, one: usize, other: usize) -> bool {
        self.parts[one] == self.parts[other]
    }

    /// Returns `false` if some view is wrong, judging by its size alone.
    pub(crate) fn numbers_match(&self, world: &World) -> bool {
        self.alive.contains(&None) || self.plausible(world).all(|it| it)
    }

    /// Returns the number of running nodes, and of those whose view has a plausible size.
    pub(crate) fn matching(&self, world: &World) -> (usize, usize) {
        let matching = self.plausible(world).filter(|&it| it);
        (self.listed().count(), matching.count())
    }

    /// Returns whether the view of each running node has a plausible size.
    fn plausible(&self, world: &World) -> impl Iterator<Item = bool> {
        let undecided = self.alive.iter().filter(|it| it.is_none()).count();
        self.listed().map(move |node| {
            let least = self.sizes[self.parts[node]];
            (least..=least + undecided).contains(&world.node(node).map_or(0, Node::alive_count))
        })
    }

    /// Returns `true` if every view is correct. It stops at the first that is not.
    pub(crate) fn is_shared(&self, world: &World) -> bool {
        self.numbers_match(world) && self.wrong(world).next().is_none()
    }

    /// Returns the nodes with a wrong view. Equal views share the verdict on the first of them.
    pub(crate) fn wrong(&self, world: &World) -> impl Iterator<Item = (usize, Rc<Wrong>)> {
        let mut verdicts = BTreeMap::new();
        self.listed().filter_map(move |node| {
            let view = (self.parts[node], world.node(node).map(Node::view_digest));
            let judge = || self.judge_node(world, node).map(Rc::new);
            Some((node, verdicts.entry(view).or_insert_with(judge).clone()?))
        })
    }

    pub(crate) fn judge(&self, world: &World) -> Views {
        let own = |(node, wrong)| Wrong {
            node,
            ..Rc::unwrap_or_clone(wrong)
        };
        Views {
            looked_at: self.listed().count(),
            wrong: self.wrong(world).map(own).collect(),
        }
    }

    fn judge_node(&self, world: &World, node: usize) -> Option<Wrong> {
        let peers = self.listed().filter(|&it| self.connects(node, it));
        let mut missing = peers.collect::<BTreeSet<_>>();
        let mut surplus = Vec::new();
        let members = world.node(node)?.members();
        for member in members.filter(|it| it.status() == Status::Alive) {
            let belongs = match world.host_of(&member) {
                // No status is expected for this member, so any is accepted.
                Some(host) if self.alive[host].is_none() => true,
                Some(host) => missing.remove(&host),
                None => false,
            };
            if !belongs {
                surplus.push(member);
            }
        }
        surplus.sort_by(|one, other| one.name().cmp(other.name()));
        if missing.is_empty() && surplus.is_empty() {
            return None;
        }
        Some(Wrong {
            node,
            missing,
            surplus,
        })
    }
}

/// Disjoint sets of nodes.
struct Sets(Vec<usize>);

impl Sets {
    fn new(nodes: usize) -> Self {
        Self((0..nodes).collect())
    }

    fn first(&mut self, mut node: usize) -> usize {
        while self.0[node] != node {
            self.0[node] = self.0[self.0[node]];
            node = self.0[node];
        }
        node
    }

    /// Returns `true` if the nodes were in different sets.
    fn join(&mut self, one: usize, other: usize) -> bool {
        let (one, other) = (self.first(one), self.first(other));
        self.0[one.max(other)] = one.min(other);
        one != other
    }
}
