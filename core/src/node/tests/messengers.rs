//! How a member learns that it is a suspect, although the tree passes over it, and gossip can miss it.

use super::batches::{NODES, cluster, cluster_of, receive, stop_probes};
use super::merging::{self, deliver, exchange};
use super::*;
use crate::batch::codec::Update;
use crate::context::outbox::Output;
use crate::membership::accusations::Silent;
use crate::wire::message::{Accusation, SyncState};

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

/// Returns the accusers in the suspicions that a node is about to send to their members.
fn notifications(node: &mut Node) -> Vec<Name> {
    let accuser = |output| match output {
        Output::Suspicion { by, .. } => Some(by),
        _ => None,
    };
    let outputs = core::iter::from_fn(|| node.cx.outbox.pop());
    outputs.filter_map(accuser).collect()
}

#[test]
fn a_member_that_a_peer_lists_as_dead_gets_its_suspicion_once() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut lone, merging::Update::Alive(1));
    exchange(&mut lone, SyncState::Dead);
    exchange(&mut lone, SyncState::Dead);
    assert_eq!(notifications(&mut lone).len(), 1);
}

#[test]
fn a_prober_notifies_its_new_suspect_even_without_a_budget() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let node = &mut cluster.nodes[0];
    node.cx.spend(node.cx.site, 10_000);
    let silent = Silent {
        slot: node.members.table().find((&name(2)).into()).unwrap(),
        refused: false,
        overdue_for: Duration::ZERO,
    };
    let _ = node.members.on_failed_probe(silent, &mut node.cx);
    assert_eq!(notifications(node), [name(0)]);
}

#[test]
fn a_node_that_hears_of_a_suspicion_passes_it_to_the_suspect_if_its_budget_allows() {
    let (suspect, accuser) = (name(2), name(1));
    for (spent, expected) in [(0, Some(name(1))), (10_000, None)] {
        let mut cluster = Cluster::joined(3, Config::lan());
        let (now, node) = (cluster.now, &mut cluster.nodes[0]);
        node.cx.spend(node.cx.site, spent);
        let suspicion = Message::Suspect(Accusation {
            incarnation: 1,
            name: (&suspect).into(),
            from: (&accuser).into(),
        });
        node.handle_datagram(addr(1), &packet(&suspicion), now);
        assert_eq!(notifications(node), Vec::from_iter(expected));
    }
}

#[test]
fn any_ping_makes_a_suspect_refute() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    // Without a budget, this node does not notify the suspect.
    let node = &mut cluster.nodes[0];
    node.cx.spend(node.cx.site, 10_000);
    receive(&mut cluster, 0, &[7], SUSPICION);
    cluster.run(SECOND / 10);
    assert!(cluster.nodes[0].member("node-7").unwrap().suspected());

    let node = &mut cluster.nodes[0];
    let suspect = node.members.named((&name(7)).into()).unwrap();
    let (seq, to) = (node.cx.take_seq(), node.cx.dest(&suspect.profile));
    node.cx.ping(seq, &name(7), to);
    cluster.run(SECOND / 10);
    assert!(!cluster.nodes[0].member("node-7").unwrap().suspected());
}
