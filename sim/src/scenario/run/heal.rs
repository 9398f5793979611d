//! The heal step: ends the background faults, and intervenes like an operator where a cluster cannot recover by itself.

use std::cmp::Reverse;

use serf_core::Node;

use crate::scenario::report::{INTERVENTIONS, Report, count};
use crate::world::Truth;
use crate::{Link, Op, World};

/// Makes a world recoverable, as an operator who knows the ground truth would.
///
/// The cluster has had its settling time, so whatever is left is permanent: a duplicate name without
/// a majority, an unfinished key rotation, or groups that have no address of each other. The
/// interventions are counted in the report. Returns `true` if there were any.
pub(super) fn heal(world: &mut World, base: Link, report: &mut Report) -> bool {
    if !world.network.is_lossless() {
        let latency = base.latency;
        let mtu = base.mtu;
        world.set_links(Link {
            latency,
            mtu,
            ..Link::lan()
        });
    }
    let interventions = [
        ("duplicates stopped", stop_duplicates(world)),
        ("keyrings replaced", align_keyrings(world)),
        ("splits joined", join_splits(world)),
    ];
    for (what, times) in interventions {
        *count(report, what) += times;
        *count(report, INTERVENTIONS) += times;
    }
    interventions.iter().any(|it| it.1 > 0)
}

fn stop_duplicates(world: &mut World) -> u64 {
    let duplicates = Vec::from_iter(world.running().filter(|&it| world.is_duplicate(it)));
    duplicates.iter().for_each(|&node| world.shut_down(node));
    duplicates.len() as u64
}

fn align_keyrings(world: &mut World) -> u64 {
    let mut count = 0;
    for nodes in Truth::of(world).clusters() {
        for &node in &nodes {
            let keyring = |node| world.node(node)?.keyring();
            if let Some(keys) = keyring(nodes[0]).filter(|&it| Some(it) != keyring(node)) {
                world.set_keyring(node, keys.clone());
                count += 1;
            }
        }
    }
    count
}

fn join_splits(world: &mut World) -> u64 {
    let network = Truth::of(world);
    let groups = Truth::by_knowledge(world, World::can_find).clusters();
    let mut count = 0;
    // A lone node that is joined to unknown nodes is no longer recognisable.
    let best_connected = |nodes: &[usize]| {
        let peers = |&node: &usize| Reverse(world.node(node).map(Node::alive_count));
        nodes.iter().copied().min_by_key(peers)
    };
    let nodes: Vec<usize> = groups.iter().filter_map(|it| best_connected(it)).collect();
    for (nth, &node) in nodes.iter().enumerate() {
        if let Some(&larger) = nodes[..nth].iter().find(|&&it| network.connects(node, it)) {
            world.apply(Op::join(node, vec![larger], false));
            count += 1;
        }
    }
    count
}
