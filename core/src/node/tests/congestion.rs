//! What a node does, and leaves undone, when some of its paths are late or lossy.

use super::batches::{cluster, cluster_of, stop_probes};
use super::*;
use crate::QueryParams;
use crate::context::delay::{Place, Seen};
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::member::UNTAGGED;
use crate::wire::message::Payload;

#[test]
fn a_declaration_that_reaches_one_node_passes_along_the_ring_only_in_a_small_cluster() {
    let informed = [32, 33].map(|size| {
        let mut cluster = Cluster::joined(size, Config::lan());
        cluster.run(2 * SECOND);
        let (sender, node) = (name(0), &mut cluster.nodes[0]);
        let declaration = Payload::Ailing {
            from: (&sender).into(),
            millis: 100,
            seq: 1,
        };
        let receiver = node.members.named((&name(20)).into()).unwrap();
        let (receiver, ailing) = (Peer::member(&receiver.profile, &node.cx), node.cx.addr);
        node.cx.advance(cluster.now);
        node.broadcast.send(&receiver, &declaration, &mut node.cx);
        cluster.run(2 * SECOND);
        let nodes = cluster.nodes.iter();
        nodes.filter(|node| node.cx.is_ailing(ailing)).count()
    });
    assert_eq!(informed, [31, 1]);
}

#[test]
fn a_warning_that_reaches_one_node_passes_along_the_ring_and_then_ends() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    let (sender, node) = (name(0), &mut cluster.nodes[0]);
    let warning = Payload::LagWarning {
        from: (&sender).into(),
        millis: 4_000,
        seq: 1,
        region: Some(UNTAGGED),
    };
    let receiver = node.members.named((&name(20)).into()).unwrap();
    let receiver = Peer::member(&receiver.profile, &node.cx);
    node.broadcast.send(&receiver, &warning, &mut node.cx);
    let is_unwarned = |node: &Node| node.cx.needs_warning_of(UNTAGGED);
    cluster.run(SECOND);
    assert!(!cluster.nodes.iter().any(is_unwarned));
    cluster.run(10 * SECOND);
    assert!(cluster.nodes.iter().all(is_unwarned));

    let node = &mut cluster.nodes[0];
    node.cx.advance(cluster.now);
    node.broadcast.send(&receiver, &warning, &mut node.cx);
    cluster.run(SECOND);
    assert!(
        cluster.nodes.iter().all(is_unwarned),
        "a late copy is no new warning"
    );
}

#[test]
fn under_heavy_loss_a_missed_probe_begins_no_search() {
    for (seen, searches) in [(Seen::Nothing, 1), (Seen::Timeout, 0)] {
        let mut cluster = cluster();
        stop_probes(&mut cluster);
        let node = &mut cluster.nodes[0];
        for peer in 1..20 {
            let peer = Place::untagged(addr(peer));
            node.cx.on_round_trip(peer, SECOND / 1_000, seen);
        }
        let silent = node.members.table().find((&name(30)).into()).unwrap();
        node.paths.on_silent(silent, &node.members, &mut node.cx);
        cluster.run(SECOND);
        assert_eq!(cluster.nodes[0].counters().path_searches, searches);
    }
}

#[test]
fn the_ack_that_shows_a_late_peer_to_be_prompt_again_is_not_counted_as_dropped() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    let node = &mut cluster.nodes[0];
    let late = node.members.named((&name(20)).into()).unwrap();
    crate::probe::round_trips::on_probe_ack(&late.profile, SECOND, &mut node.cx);
    assert!(node.cx.has_late_peers());
    cluster.run(SECOND);
    assert!(!cluster.nodes[0].cx.has_late_peers());
    assert_eq!(cluster.nodes[0].counters().dropped_stale_acks, 0);
}

/// Returns `true` if the last of 100 members gets a query whose broadcast is lost `within` a time, while most others are down.
fn reminds_last_member(are_suspects: bool, within: Duration) -> bool {
    let mut cluster = cluster_of(100, |_, _| ());
    stop_probes(&mut cluster);
    let down = Vec::from_iter(10..90);
    cluster.down.extend(&down);
    if are_suspects {
        let suspicion = crate::batch::codec::Update::SuspectOfRoot(1);
        batches::receive(&mut cluster, 0, &down, suspicion);
    }
    // Only the requester reaches this member, whose name comes last.
    cluster.sever(99..100, 1..99);
    let params = QueryParams {
        request_ack: true,
        ..QueryParams::default()
    };
    let now = cluster.now;
    cluster.nodes[0].query("load", b"", &params, now).unwrap();
    cluster.nodes[0].broadcast = Default::default();
    cluster.run(within);
    let is_query = |(at, event): &(usize, Event)| *at == 99 && matches!(event, Event::Query(_));
    cluster.events.iter().any(is_query)
}

#[test]
fn a_member_that_a_query_has_missed_is_reminded_although_many_suspects_are_silent_too() {
    // Suspects come last, so the first round is enough.
    assert!(reminds_last_member(true, SECOND));
}

#[test]
fn a_member_that_a_query_has_missed_is_reminded_although_many_unsuspected_ones_are_silent_too() {
    assert!(reminds_last_member(false, 3 * SECOND));
}

#[test]
fn a_query_without_acks_or_responses_is_resent_only_if_a_link_keeps_timing_out() {
    let is_resent = |nodes: usize, down: &[usize]| {
        let mut cluster = cluster_of(nodes, |_, _| ());
        stop_probes(&mut cluster);
        cluster.down.extend(down);
        let (now, node) = (cluster.now, &mut cluster.nodes[0]);
        node.query("load", b"", &QueryParams::default(), now)
            .unwrap();
        cluster.run(3 * SECOND);
        cluster.nodes[0].counters().reminders > 0
    };
    assert!(!is_resent(40, &[]));
    assert!(is_resent(40, &[1, 2, 3]));
    assert!(!is_resent(100, &[1, 2, 3]), "that takes several rounds");
}

#[test]
fn a_silent_member_is_reminded_once_although_another_has_to_wait_for_a_queue() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    cluster.down.extend([10, 20]);
    let params = QueryParams {
        request_ack: true,
        ..QueryParams::default()
    };
    let (now, node) = (cluster.now, &mut cluster.nodes[0]);
    node.cx.on_declaration(addr(20), 2 * SECOND);
    node.query("load", b"", &params, now).unwrap();
    cluster.run(3 * SECOND);
    assert_eq!(cluster.nodes[0].counters().reminders, 1);
}

#[test]
fn the_early_dial_of_a_probe_ends_before_a_kernel_would_repeat_its_handshake() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    cluster.sever(0..1, 1..cluster.nodes.len());
    cluster.nodes[0].cx.timers.set(Timer::Probe, cluster.now);
    let is_dialling = [900, 200, 1_000].map(|millis| {
        cluster.run(Duration::from_millis(millis));
        cluster.nodes[0].detector.stream().is_some()
    });
    assert_eq!(is_dialling, [true, false, false]);
    assert_eq!(cluster.nodes[0].counters().timed_out_streams, 0);
}
