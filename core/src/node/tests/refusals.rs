//! What a refused connection proves.

use super::*;
use crate::wire::message::IndirectPing;

/// The time from a crash until all nodes know: the probe round, the probe and the grace period for
/// a restart.
const FOUND: Duration = Duration::from_millis(2 * 4 * 1000 + 1000 + 2500);

#[test]
fn refused_connections_detect_a_crash_before_the_suspicion_timeout() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.down.insert(4);
    cluster.run(FOUND);
    for n in 0..4 {
        assert_eq!(cluster.status(n, 4), Some(Status::Failed), "at node-{n}");
    }
    let probes = cluster.nodes[..4]
        .iter()
        .map(|it| it.counters().refused_probes);
    assert!(probes.sum::<u64>() > 0);
}

#[test]
fn a_process_that_starts_again_in_time_has_not_failed() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.down.insert(4);
    let suspected = |(_, event): &(usize, Event)| matches!(event, Event::Suspected { .. });
    while !cluster.events.iter().any(suspected) {
        cluster.run(Duration::from_millis(100));
    }
    cluster.run(Duration::from_millis(2300));
    let now = cluster.now;
    cluster.nodes[4] = node(4, Config::lan(), 2, now);
    cluster.down.remove(&4);
    cluster.nodes[4].join(&[addr(0)], now).expect("accepted");
    cluster.run(20 * SECOND);
    for n in 0..4 {
        let kinds = cluster.kinds(n, 4);
        assert!(
            !kinds.contains(&MemberEventKind::Failed),
            "at node-{n}: {kinds:?}"
        );
        assert_eq!(cluster.status(n, 4), Some(Status::Alive), "at node-{n}");
    }
}

/// A member that answers pings is alive, and a single refusal may come from a firewall.
#[test]
fn a_refusal_alone_proves_nothing() {
    // How many nodes are refused, and how many lose datagrams and therefore dial.
    for (refused, unacknowledged) in [(4, 1), (1, 4)] {
        let mut cluster = Cluster::joined(5, Config::lan());
        cluster.refusing = (0..refused).map(|n| (n, 4)).collect();
        cluster.deaf = (0..unacknowledged).map(|n| (n, 4)).collect();
        cluster.run(30 * SECOND);
        let evidence = |it: &Node| it.counters().refused_probes;
        let evidence: u64 = cluster.nodes.iter().map(evidence).sum();
        assert_eq!(
            evidence, 0,
            "{refused} refused, {unacknowledged} unacknowledged"
        );
    }
}

#[test]
fn a_process_that_restarts_at_the_last_moment_is_pinged_before_it_has_joined() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.down.insert(4);
    let refused = |it: &Node| it.counters().refused_probes > 0;
    while !cluster.nodes.iter().any(refused) {
        cluster.run(Duration::from_millis(1));
    }
    cluster.run(Duration::from_millis(2495));
    cluster.nodes[4] = node(4, Config::lan(), 2, cluster.now);
    cluster.down.remove(&4);
    cluster.run(5 * SECOND);
    let failed = |n: &usize| cluster.kinds(*n, 4).contains(&MemberEventKind::Failed);
    assert_eq!((0..4).find(failed), None);
}

#[test]
fn one_helper_that_does_not_answer_hides_no_crash() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.sever(0..4, 4..5);
    cluster.filtered = [(3, 4)].into();
    cluster.refusing = (0..3).map(|n| (n, 4)).collect();
    cluster.run(FOUND);
    let refused = |it: &Node| it.counters().refused_probes > 0;
    assert!(cluster.nodes[..3].iter().any(refused));
}

#[test]
fn a_helper_counts_the_requests_to_dial_a_stranger_or_too_many_members() {
    let config = Config {
        max_inbound_streams: 4,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(3, config);
    let (source, target) = (name(1), name(2));
    let node = &mut cluster.nodes[0];
    let before = *node.counters();
    for target_addr in [addr(9), addr(2), addr(2)] {
        let dial = Message::IndirectDial(IndirectPing {
            seq: 1,
            target: (&target).into(),
            target_addr,
            nack: false,
            source: addr(1),
            source_name: (&source).into(),
        });
        node.handle_datagram(addr(1), &packet(&dial), cluster.now);
    }
    let after = node.counters();
    assert_eq!(
        after.dropped_unknown_member,
        before.dropped_unknown_member + 1
    );
    assert_eq!(after.refused_helper_probes, 1);
}
