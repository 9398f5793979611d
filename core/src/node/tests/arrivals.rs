//! A node that joins a cluster that is large enough for batches.

use super::batches::{NODES, cluster, receive, roots, see_arrive, stop_probes, total};
use super::*;
use crate::Intent;
use crate::batch::codec::Update;

const NEWCOMER: usize = NODES;

/// Lets a new node with a tag of `bytes` join through `seed`. No repair can hide a lost update.
fn join(cluster: &mut Cluster, seed: usize, bytes: usize) {
    let mut newcomer = node(NEWCOMER, Config::lan(), 1, cluster.now);
    let tags = tags(&[("filler", &"x".repeat(bytes))]);
    newcomer.set_tags(&tags, cluster.now).unwrap();
    newcomer.join(&[addr(seed)], cluster.now).unwrap();
    cluster.nodes.push(newcomer);
    stop_probes(cluster);
}

#[test]
fn the_join_intent_is_still_reported_when_the_announcement_has_come_back() {
    let mut cluster = cluster();
    let seed = roots(&cluster)[50];
    join(&mut cluster, seed, 1);
    cluster.run(SECOND / 50);
    let own = cluster.nodes[NEWCOMER].own_record().clone();
    let announcement = Update::Alive(own.alive());
    receive(&mut cluster, NEWCOMER, &[NEWCOMER], announcement);
    cluster.run(SECOND);
    let intent = cluster.nodes[NEWCOMER].local().intent();
    assert_ne!(intent, Intent::NONE);
    for node in &cluster.nodes {
        assert_eq!(node.member(&name(NEWCOMER)).unwrap().intent(), intent);
    }
}

#[test]
fn a_newcomer_is_announced_once_although_it_and_its_seed_choose_different_roots() {
    const BYTES: usize = 400;
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let seed = roots[50];
    see_arrive(&mut cluster, seed, roots[0]);
    let before = total(&cluster, |it| it.datagram_bytes_sent);
    join(&mut cluster, seed, BYTES);
    cluster.run(SECOND);
    assert!(cluster.nodes.iter().all(|it| it.alive_count() == NODES + 1));
    let per_node = (total(&cluster, |it| it.datagram_bytes_sent) - before) as usize / NODES;
    assert!((BYTES..2 * BYTES).contains(&per_node), "{per_node}");
}

#[test]
fn a_newcomer_that_leaves_at_once_is_listed_as_left() {
    let mut cluster = cluster();
    let seed = roots(&cluster)[50];
    join(&mut cluster, seed, 1);
    cluster.run(SECOND / 50);
    cluster.leave_and_stop(NEWCOMER);
    cluster.run(SECOND);
    for observer in 0..NODES {
        assert_eq!(cluster.status(observer, NEWCOMER), Some(Status::Left));
    }
}

#[test]
fn a_newcomer_gives_a_suspect_the_timeout_of_the_whole_cluster() {
    let (size, suspect) = (30, 1);
    let mut cluster = Cluster::joined(size, Config::lan());
    cluster.sever(suspect..suspect + 1, 0..size + 1);
    let is_suspected = |node: &Node| node.member(&name(suspect)).is_some_and(|it| it.suspected());
    while !is_suspected(&cluster.nodes[0]) {
        cluster.run(SECOND / 10);
    }
    let mut newcomer = node(size, Config::lan(), 1, cluster.now);
    newcomer.join(&[addr(0)], cluster.now).unwrap();
    cluster.nodes.push(newcomer);
    // The minimum timeout is 4 s with up to ten members, and 5.9 s with 31.
    cluster.run(5 * SECOND);
    assert!(is_suspected(&cluster.nodes[size]));
    cluster.run(3 * SECOND);
    assert_eq!(cluster.status(size, suspect), Some(Status::Failed));
}
