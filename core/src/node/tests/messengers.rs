//! How a member learns that it is a suspect, although the tree passes over it, and gossip can miss it.

use super::batches::{NODES, cluster, cluster_of, receive, stop_probes};
use super::merging::{self, deliver, exchange};
use super::*;
use crate::batch::codec::Update;
use crate::context::outbox::Output;
use crate::wire::message::SyncState;

const SUSPICION: Update<'_> = Update::SuspectOfRoot(1);

#[test]
fn a_member_that_the_batch_with_its_suspicion_misses_still_refutes_at_once() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    for node in (0..NODES).filter(|it| *it != 7) {
        receive(&mut cluster, node, &[7], SUSPICION);
    }
    cluster.run(SECOND);
    let suspects = |node: &Node| node.member("node-7").unwrap().suspected();
    assert!(!cluster.nodes.iter().any(suspects));
}

#[test]
fn suspects_that_half_of_the_others_cannot_reach_all_refute_at_once() {
    let mut cluster = cluster_of(250, |_, _| ());
    stop_probes(&mut cluster);
    let suspects = Vec::from_iter(200..250);
    for node in 0..200 {
        let is_cut = |suspect: &&usize| (node + **suspect).is_multiple_of(2);
        let cuts = suspects.iter().filter(is_cut).map(|it| (node, *it));
        cluster.deaf.extend(cuts);
        receive(&mut cluster, node, &suspects, SUSPICION);
    }
    // A later batch could tell a suspect too, so this allows for only the first packets.
    cluster.run(Duration::from_millis(2));
    let is_unaware = |suspect: &&usize| cluster.nodes[**suspect].own_record().incarnation == 1;
    assert_eq!(suspects.iter().find(is_unaware), None);
}

#[test]
fn a_member_that_a_peer_lists_as_dead_gets_one_ping_with_its_suspicion() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut lone, merging::Update::Alive(1));
    exchange(&mut lone, SyncState::Dead);
    exchange(&mut lone, SyncState::Dead);
    let tells = |it: &Output| matches!(it, Output::Ping { suspected, .. } if *suspected == Some(1));
    let outputs = core::iter::from_fn(|| lone.cx.outbox.pop());
    assert_eq!(outputs.filter(tells).count(), 1);
}
