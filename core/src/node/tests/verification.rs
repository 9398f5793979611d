//! A node pings a suspect itself before it marks it as failed.

use super::*;
use crate::membership::Source;
use crate::membership::accusations::Silent;
use crate::membership::suspicion::tolerance::Lead;
use crate::membership::suspicion::verdicts::Verdict;
use crate::wire::message::{Accusation, Ack};
use crate::wire::native::read_packet;

fn dead(member: usize) -> Vec<u8> {
    packet(&Message::Dead(Accusation {
        incarnation: 1,
        name: (&name(member)).into(),
        from: "accuser".into(),
    }))
}

/// Returns node 0 with `count` peers, which have just been reported as dead.
fn with_dead_peers(count: usize) -> Node {
    let config = Config {
        wires: crate::Wires::Native,
        ..Config::lan()
    };
    let mut node = node(0, config, 1, Instant::ZERO);
    let names: Vec<Name> = (0..=count).map(name).collect();
    for n in 1..=count {
        node.handle_datagram(
            addr(n),
            &alive_message(n, addr(n), 1, &names),
            Instant::ZERO,
        );
    }
    for n in 1..=count {
        node.handle_datagram(addr(n), &dead(n), Instant::ZERO);
    }
    node
}

/// Runs a node whose peers never refute, and answer pings if `acks` is set.
fn run(node: &mut Node, seconds: u32, acks: bool) {
    let end = node.cx.now + seconds * SECOND;
    loop {
        let mut buf = Vec::new();
        match node.poll_action(&mut buf) {
            Action::Wait(Some(at)) if at <= end => node.handle_tick(at),
            Action::Wait(_) => return node.handle_tick(end),
            Action::SendDatagram { to } if acks => {
                for message in read_packet(&buf).expect("a native packet").flatten() {
                    if let Message::Ping(ping) = message {
                        let ack = Message::Ack(Ack {
                            seq: ping.seq,
                            payload: &[],
                        });
                        node.handle_datagram(to, &packet(&ack), node.cx.now);
                    }
                }
            }
            _ => {}
        }
    }
}

#[test]
fn a_dead_message_does_not_fail_a_running_member() {
    for size in [2, 5] {
        let mut cluster = Cluster::joined(size, Config::lan());
        cluster.nodes[0].handle_datagram(addr(9), &dead(1), cluster.now);
        cluster.run(DETECTION);
        assert!((0..size).all(|n| cluster.kinds(n, 1).is_empty()));
        assert_eq!(cluster.nodes[1].incarnation(), 2);
    }
}

#[test]
fn suspects_that_answer_pings_do_not_fail_even_without_refuting() {
    for count in [1, 200] {
        let mut node = with_dead_peers(count);
        run(&mut node, 60, true);
        assert_eq!(node.alive_count(), count + 1);
        run(&mut node, 11, false);
        assert_eq!(node.alive_count(), 1);
    }
}

#[test]
fn only_an_isolated_refusal_is_accepted_before_the_shortest_timeout() {
    for (count, refuses, alive) in [(1, true, 1), (1, false, 2), (2, true, 3)] {
        let mut node = with_dead_peers(count);
        run(&mut node, 2, false);
        for n in (1..=count).filter(|_| refuses) {
            node.members.on_refusal(&name(n), &node.cx);
        }
        run(&mut node, 1, false);
        assert_eq!(node.alive_count(), alive);
        run(&mut node, 1, false);
        assert_eq!(node.alive_count(), 1);
    }
}

#[test]
fn a_refusal_ends_the_longer_round_of_a_member_that_lags() {
    for (refuses, alive) in [(true, 1), (false, 2)] {
        let mut cluster = Cluster::joined(2, Config::lan());
        let node = &mut cluster.nodes[0];
        let incarnation = node.members.table().get(1).expect("a member").incarnation;
        let by = node.members.accuser("accuser".into(), &node.cx);
        let change = node
            .members
            .on_batched_suspect(1, incarnation, by, &mut node.cx);
        node.changed(change, Source::Cluster);
        node.cx.on_declaration(addr(1), 4 * SECOND);
        let verdict = Verdict {
            slot: 1,
            incarnation,
            lead: Lead::UNSTATED,
        };
        node.members.verify([verdict].into(), by, &mut node.cx);
        if refuses {
            node.members.on_refusal(&name(1), &node.cx);
        }
        run(node, 1, false);
        assert_eq!(node.alive_count(), alive);
    }
}

#[test]
fn the_last_round_dials_a_suspect_only_if_it_would_get_more_time() {
    for lags in [true, false] {
        let mut cluster = Cluster::joined(2, Config::lan());
        let Node { members, cx, .. } = &mut cluster.nodes[0];
        let incarnation = members.table().get(1).expect("a member").incarnation;
        let by = members.accuser("accuser".into(), cx);
        let _ = members.on_batched_suspect(1, incarnation, by, cx);
        cx.now = cx.now + 4 * SECOND;
        let verdict = Verdict {
            slot: 1,
            incarnation,
            lead: Lead::UNSTATED,
        };
        members.verify([verdict].into(), by, cx);
        if lags {
            cx.on_declaration(addr(1), 4 * SECOND);
        }
        assert_eq!(members.try_to_dial(1, cx), lags);
    }
}

#[test]
fn each_timed_suspect_of_a_mass_failure_gets_one_ping_without_delay() {
    let mut node = with_dead_peers(200);
    run(&mut node, 10, false);
    assert_eq!(node.alive_count(), 1);
    assert_eq!(node.counters().verification_pings, 200);
}

#[test]
fn an_accuser_gets_the_refutation_directly_after_gossip_has_ended() {
    let config = Config {
        push_pull_interval: Duration::ZERO,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.deaf.insert((1, 0));
    cluster.nodes[1].handle_datagram(addr(9), &dead(1), cluster.now);
    cluster.run(3 * SECOND);
    cluster.deaf.clear();
    assert_eq!(cluster.nodes[1].queued_broadcasts(), 0);

    cluster.nodes[0].handle_datagram(addr(9), &dead(1), cluster.now);
    cluster.run(SECOND / 2);
    let member = cluster.nodes[0].member(&name(1)).expect("known");
    assert_eq!((member.incarnation(), member.suspected()), (2, false));
}

#[test]
fn a_refutation_reaches_all_of_a_small_cluster_however_weak_gossip_is() {
    let config = Config {
        gossip_nodes: 1,
        retransmit_mult: 1,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(30, config);
    cluster.nodes[1].handle_datagram(addr(99), &dead(1), cluster.now);
    cluster.run(SECOND / 100);
    for node in &cluster.nodes {
        assert_eq!(node.member(&name(1)).expect("known").incarnation(), 2);
    }
}

#[test]
fn refutations_go_to_all_members_once_in_a_gossip_interval() {
    let mut cluster = Cluster::joined(30, Config::lan());
    let node = &mut cluster.nodes[1];
    let mut sent_after = |time: Duration| {
        node.cx.now = cluster.now + time;
        node.detector.refute_to_all(&node.members, &mut node.cx);
        core::iter::from_fn(|| node.cx.outbox.pop()).count()
    };
    let times = [Duration::ZERO, SECOND / 10, SECOND / 5];
    assert_eq!(times.map(&mut sent_after), [29, 0, 29]);
}

#[test]
fn direct_refutations_are_rate_limited() {
    let mut node = with_dead_peers(0);
    for (millis, senders, total) in [(0, 1, 1), (1, 50, 12), (200, 50, 24)] {
        for n in (1..=senders).cycle().take(50) {
            node.handle_datagram(addr(n), &dead(0), Instant::from_millis(millis));
        }
        assert_eq!(node.counters().corrections, total);
    }
}

#[test]
fn the_ack_of_any_ping_restarts_the_suspicion_once() {
    let seconds_until_failure = |acked: u32| {
        let mut cluster = Cluster::joined(2, Config::lan());
        let node = &mut cluster.nodes[0];
        let silent = Silent {
            slot: 1,
            refused: false,
            overdue_for: Duration::ZERO,
        };
        let change = node.members.on_failed_probe(silent, &mut node.cx);
        node.changed(change, Source::Local);
        let ack = packet(&Message::Ack(Ack {
            seq: acked,
            payload: &[],
        }));
        (1..20).find(|&second| {
            run(node, 1, false);
            if second == 1 {
                let pings = &mut node.cx.delays.pings;
                pings.insert(1 << 20, &name(1), addr(1), node.cx.now);
            }
            node.handle_datagram(addr(1), &ack, node.cx.now);
            node.alive_count() == 1
        })
    };
    assert_eq!(seconds_until_failure(1 << 21), Some(4));
    assert_eq!(seconds_until_failure(1 << 20), Some(5));
}

#[test]
fn a_suspect_gets_time_for_an_overloaded_relay() {
    let mut node = with_dead_peers(1);
    for _ in 0..15 {
        for peer in [7, 8] {
            node.cx.on_relay_timeout(addr(peer), 600);
        }
        run(&mut node, 1, false);
    }
    assert_eq!(node.alive_count(), 2);
    run(&mut node, 8, false);
    assert_eq!(node.alive_count(), 1);
}

#[test]
fn the_stream_of_a_failed_probe_is_closed_with_it() {
    let mut node = node(0, Config::lan(), 1, Instant::ZERO);
    let alive = alive_message(1, addr(1), 1, &[name(0), name(1)]);
    node.handle_datagram(addr(1), &alive, Instant::ZERO);
    let mut closed = 0;
    loop {
        match node.poll_action(&mut Vec::new()) {
            Action::CloseStream { .. } => closed += 1,
            Action::Wait(Some(at)) if node.counters().failed_probes == 0 => node.handle_tick(at),
            Action::Wait(_) => break,
            _ => {}
        }
    }
    assert_eq!(closed, 1);
}
