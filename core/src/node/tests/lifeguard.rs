//! Each Lifeguard mechanism has its effect when enabled, and none when disabled.

use super::*;
use crate::Lifeguard;
use crate::context::outbox::Output;
use crate::wire::message::{Accusation, Message, Ping};
use crate::wire::native::{PacketWriter, read_packet};

const SECOND: Duration = Duration::from_secs(1);

const NO_PROBE: Lifeguard = Lifeguard {
    probe: false,
    ..Lifeguard::ON
};

fn config(lifeguard: Lifeguard) -> Config {
    Config {
        lifeguard,
        ..Config::lan()
    }
}

/// Sends node 0 a suspect message from `accuser` about `accused`, at incarnation 1.
fn accuse(cluster: &mut Cluster, accused: usize, accuser: usize) {
    let (accused, from) = (name(accused), name(accuser));
    let accusation = Accusation {
        incarnation: 1,
        name: (&accused).into(),
        from: (&from).into(),
    };
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, 1400);
    assert!(writer.push(&Message::Suspect(accusation)));
    writer.finish();
    let now = cluster.now;
    cluster.nodes[0].handle_datagram(addr(accuser), &buf, now);
}

/// Returns eight nodes in which node 0's suspicions reach no peer, so that they are neither refuted
/// nor confirmed.
fn unacknowledged(lifeguard: Lifeguard) -> Cluster {
    let lonely = Config {
        push_pull_interval: Duration::ZERO,
        reconnect_interval: Duration::ZERO,
        stream_ping: false,
        ..config(lifeguard)
    };
    let mut cluster = Cluster::joined(8, lonely);
    cluster.deaf.extend((1..8).flat_map(|n| [(0, n), (n, 0)]));
    cluster
}

/// Returns the duration of an unconfirmed suspicion among eight nodes.
fn suspicion_lasts(lifeguard: Lifeguard) -> Duration {
    let mut cluster = unacknowledged(lifeguard);
    // Its own probes confirm nothing, as the accusation is in its own name.
    accuse(&mut cluster, 3, 0);
    let start = cluster.now;
    while cluster.status(0, 3) == Some(Status::Alive) {
        cluster.run(Duration::from_millis(100));
    }
    cluster.now.since(start)
}

#[test]
fn an_unconfirmed_suspicion_lasts_longest_with_lifeguard_and_shortest_without() {
    let on = suspicion_lasts(NO_PROBE);
    let off = suspicion_lasts(Lifeguard::OFF);
    assert!(on > 20 * SECOND && on <= 25 * SECOND, "{on:?}");
    assert!(off >= 4 * SECOND && off <= 5 * SECOND, "{off:?}");
}

#[test]
fn a_suspicion_that_ends_by_late_confirmations_is_not_counted_as_a_stall() {
    let mut cluster = unacknowledged(NO_PROBE);
    accuse(&mut cluster, 3, 0);
    cluster.run(10 * SECOND);
    // With these it would have ended after four seconds.
    for accuser in [1, 2] {
        accuse(&mut cluster, 3, accuser);
    }
    // A round of verification may have to finish first.
    cluster.run(SECOND);
    assert_eq!(cluster.status(0, 3), Some(Status::Failed));
    assert_eq!(cluster.nodes[0].counters().stalls, 0);
}

/// The messages of the first packet that node 0 sends to a member that it suspects.
fn accusations_in_probe(lifeguard: Lifeguard) -> Vec<bool> {
    let mut lone = Cluster::joined(2, config(lifeguard));
    accuse(&mut lone, 1, 1);
    let mut buf = Vec::new();
    loop {
        buf.clear();
        let deadline = match lone.nodes[0].poll_action(&mut buf) {
            Action::Wait(deadline) => deadline.expect("a running node waits for something"),
            Action::SendDatagram { .. } => {
                let messages = read_packet(&buf).expect("a packet").flatten();
                let messages: Vec<_> = messages
                    .filter(|it| !matches!(it, Message::Digest(_)))
                    .collect();
                if let Some(Message::Ping(_)) = messages.first() {
                    let suspects = |m: &Message<'_>| matches!(m, Message::Suspect(_));
                    return messages.iter().map(suspects).collect();
                }
                continue;
            }
            _ => continue,
        };
        lone.nodes[0].handle_tick(deadline);
    }
}

#[test]
fn the_buddy_system_puts_the_suspicion_first_in_a_packet_to_the_suspect() {
    assert_eq!(accusations_in_probe(Lifeguard::ON).get(1), Some(&true));
}

#[test]
fn the_buddy_system_tells_a_suspect_in_the_ack_of_its_own_ping() {
    let no_buddy = Lifeguard {
        buddy: false,
        ..Lifeguard::ON
    };
    for (lifeguard, is_told) in [(Lifeguard::ON, true), (no_buddy, false)] {
        let mut cluster = unacknowledged(lifeguard);
        accuse(&mut cluster, 3, 0);
        // The gossip of the suspicion has ended by then, and cannot ride on the ack.
        cluster.run(3 * SECOND);
        let (target, source) = (name(0), name(3));
        let ping = packet(&Message::Ping(Ping {
            seq: 1,
            target: (&target).into(),
            source: addr(3),
            source_name: (&source).into(),
        }));
        cluster.nodes[0].handle_datagram(addr(3), &ping, cluster.now);
        let mut ack = Vec::new();
        let action = cluster.nodes[0].poll_action(&mut ack);
        assert!(matches!(action, Action::SendDatagram { to } if to == addr(3)));
        let mut messages = read_packet(&ack).expect("a packet").flatten();
        let is_accusation = |it| matches!(it, Message::Suspect(it) if it.name == source);
        assert_eq!(messages.any(is_accusation), is_told);
    }
}

#[test]
fn pings_of_a_suspect_use_up_no_transmissions_of_its_suspicion() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.run(3 * SECOND);
    accuse(&mut cluster, 2, 0);
    let node = &mut cluster.nodes[0];
    let suspect = node.members.named((&name(2)).into()).unwrap();
    for seq in 0..10 {
        node.cx.push(Output::Ping {
            seq,
            target: name(2),
            to: node.cx.dest(&suspect.profile),
        });
    }
    while !matches!(node.poll_action(&mut Vec::new()), Action::Wait(_)) {}
    assert_eq!(node.gossip.updates(), 1);
}

/// Returns which of two suspect or dead members get their accusation first in a gossip packet.
fn accused_first_in_gossip(lifeguard: Lifeguard, dead: bool) -> BTreeSet<SocketAddr> {
    let mut lone = Cluster::joined(3, config(lifeguard));
    for accused in [1, 2] {
        accuse(&mut lone, accused, 3 - accused);
    }
    let node = &mut lone.nodes[0];
    let (mut buf, mut notified) = (Vec::new(), BTreeSet::new());
    let mut end = lone.now + SECOND;
    loop {
        buf.clear();
        let dead_now = node
            .members()
            .any(|member| member.status() == Status::Failed);
        match node.poll_action(&mut buf) {
            Action::Wait(deadline) => {
                let deadline = deadline.expect("a running node waits for something");
                if dead && !dead_now {
                    end = deadline + SECOND;
                } else if deadline > end {
                    return notified;
                }
                node.handle_tick(deadline);
            }
            Action::SendDatagram { to } if dead_now == dead => {
                let mut messages = read_packet(&buf).expect("a packet").flatten();
                let about = match messages.find(|it| !matches!(it, Message::Recipient(_))) {
                    Some(Message::Dead(it)) if dead => it.name,
                    Some(Message::Suspect(it)) if !dead => it.name,
                    _ => continue,
                };
                if (1..3).any(|n| about == name(n) && to == addr(n)) {
                    notified.insert(to);
                }
            }
            _ => {}
        }
    }
}

#[test]
fn gossip_to_an_accused_member_starts_with_its_accusation() {
    for dead in [false, true] {
        let notified = accused_first_in_gossip(Lifeguard::ON, dead);
        assert_eq!(notified, [addr(1), addr(2)].into(), "dead: {dead}");
    }
}

#[test]
fn the_ack_to_a_failed_member_carries_its_dead_message() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.down.insert(2);
    // After this, gossip no longer carries the failure.
    cluster.run(2 * DETECTION);
    let (prober, target) = (name(2), name(0));
    let ping = packet(&Message::Ping(Ping {
        seq: 1,
        target: (&target).into(),
        source: addr(2),
        source_name: (&prober).into(),
    }));
    cluster.nodes[0].handle_datagram(addr(2), &ping, cluster.now);
    let mut ack = Vec::new();
    let action = cluster.nodes[0].poll_action(&mut ack);
    assert!(matches!(action, Action::SendDatagram { to } if to == addr(2)));
    let mut messages = read_packet(&ack).expect("a packet").flatten();
    assert!(messages.any(|it| matches!(it, Message::Dead(it) if it.name == prober)));
}

#[test]
fn a_crash_costs_the_others_no_health_as_nacks_come_in_time() {
    for config in [Config::lan(), Config::wan(), Config::local()] {
        let interval = config.probe_interval;
        let mut cluster = Cluster::joined(8, config);
        cluster.down.insert(7);
        cluster.events.clear();
        cluster.run(12 * interval);
        let failed = |node: &Node| node.counters().failed_probes;
        let failed: u64 = cluster.nodes[..7].iter().map(failed).sum();
        assert!(failed > 0, "no peer has probed it");
        let blamed = |(_, event): &&(usize, Event)| matches!(event, Event::HealthChanged { .. });
        let blamed = cluster.events.iter().filter(blamed).count();
        assert_eq!(
            blamed, 0,
            "of {failed} failed probes, interval {interval:?}"
        );
    }
}

/// Returns how often node 0 probes in a minute without acks.
fn probes_unanswered(lifeguard: Lifeguard) -> u64 {
    let mut cluster = Cluster::joined(
        5,
        Config {
            stream_ping: false,
            ..config(lifeguard)
        },
    );
    cluster.deaf.extend((1..5).flat_map(|n| [(0, n), (n, 0)]));
    let before = cluster.nodes[0].counters().probes;
    cluster.run(20 * SECOND);
    cluster.nodes[0].counters().probes - before
}

#[test]
fn a_node_without_acks_probes_less_often_unless_that_is_disabled() {
    let steady = probes_unanswered(Lifeguard {
        probe: false,
        ..Lifeguard::ON
    });
    assert!((19..=21).contains(&steady), "{steady}");
    let slowed = probes_unanswered(Lifeguard::ON);
    assert!(slowed < 10, "{slowed}");
}
