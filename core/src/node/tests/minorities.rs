//! Clean splits with a small side.

use super::batches::{NODES, cluster, total};
use super::*;
use crate::Side;

fn side(cluster: &Cluster, n: usize) -> Side {
    cluster.nodes[n].reachability().side
}

#[test]
fn a_minority_says_so_and_notices_all_other_members() {
    let mut cluster = cluster();
    cluster.sever(0..3, 3..NODES);
    cluster.run(12 * SECOND);
    assert_eq!(side(&cluster, 0), Side::Minority);
    cluster.run(20 * SECOND);
    assert_eq!(cluster.alive()[..4], [3, 3, 3, NODES - 3]);
    assert_eq!(side(&cluster, 0), Side::Minority);
    assert_eq!(side(&cluster, 3), Side::Majority);
}

#[test]
fn a_node_that_hears_no_peer_says_so_and_accuses_few() {
    let mut cluster = cluster();
    cluster.sever(0..1, 1..NODES);
    cluster.run(10 * SECOND);
    assert_eq!(side(&cluster, 0), Side::CutOff);
    cluster.run(15 * SECOND);
    assert!(cluster.nodes[0].counters().suspicions < 10);
    cluster.mend();
    cluster.run(SECOND);
    assert_eq!(side(&cluster, 0), Side::Majority);
}

#[test]
fn a_node_whose_only_witness_has_left_accuses_few() {
    let mut cluster = cluster();
    cluster.sever(0..2, 2..NODES);
    cluster.run(10 * SECOND);
    assert_eq!(side(&cluster, 0), Side::Minority);
    cluster.nodes[1].leave(cluster.now).unwrap();
    cluster.run(20 * SECOND);
    assert!(cluster.nodes[0].counters().suspicions < 20);
}

#[test]
fn a_short_outage_of_a_minority_makes_few_members_refute() {
    let mut cluster = cluster();
    cluster.sever(0..3, 3..NODES);
    cluster.run(10 * SECOND);
    cluster.mend();
    cluster.run(8 * SECOND);
    assert_eq!(cluster.alive(), [NODES; NODES]);
    assert!(total(&cluster, |counters| counters.refutations) < 25);
}

#[test]
fn neither_half_of_an_even_split_is_a_majority() {
    for (size, expected) in [(2, Side::CutOff), (6, Side::Minority)] {
        let mut cluster = Cluster::joined(size, Config::lan());
        cluster.sever(0..size / 2, size / 2..size);
        cluster.run(DETECTION);
        assert!((0..size).all(|n| side(&cluster, n) == expected));
    }
}

#[test]
fn members_that_have_left_are_not_missed() {
    let mut cluster = Cluster::joined(3, Config::lan());
    for n in 1..3 {
        cluster.nodes[n].leave(cluster.now).unwrap();
    }
    cluster.run(DETECTION);
    assert_eq!(side(&cluster, 0), Side::Majority);
}
