//! User events that are larger than a packet.

use alloc::vec;

use super::*;
use crate::Wires;

/// Bytes of the ack that each child returns for each fragment.
const HOP_ACK: u64 = 12;

fn config(wires: Wires) -> Config {
    Config {
        user_event_size_limit: 9_216,
        // Periodic push/pull must not deliver it.
        push_pull_interval: 3_600 * SECOND,
        wires,
        ..Config::lan()
    }
}

impl Cluster {
    fn send_large(&mut self, from: usize, content: u8) {
        let now = self.now;
        self.nodes[from]
            .user_event("large", &[content; 9_000], false, now)
            .expect("the event is accepted");
    }

    /// Returns the number of large events that `at` has delivered.
    fn had(&self, at: usize) -> usize {
        let events = self.events.iter().filter(|(n, _)| *n == at);
        let large = |event: &Event| matches!(event, Event::User(it) if it.payload.len() == 9_000);
        events.filter(|(_, event)| large(event)).count()
    }
}

#[test]
fn a_large_event_reaches_each_node_promptly_and_once() {
    let mut cluster = Cluster::joined(30, config(Wires::Auto));
    let traffic = |cluster: &Cluster, n: usize| {
        let counters = cluster.nodes[n].counters();
        [
            counters.datagram_bytes_received,
            counters.datagram_bytes_sent,
        ]
    };
    let before: Vec<_> = (0..30).map(|n| traffic(&cluster, n)).collect();
    cluster.send_large(7, 1);
    cluster.run(SECOND / 10);
    assert!((0..30).all(|n| cluster.had(n) == 1));
    for (n, before) in before.into_iter().enumerate() {
        let [received, sent] = traffic(&cluster, n);
        let fetched = received - before[0];
        assert!(
            fetched < 10_000 + 4 * 9 * HOP_ACK,
            "node-{n} got {fetched} bytes"
        );
        // To four children at most.
        let given = sent - before[1];
        assert!(given < 4 * 10_000, "node-{n} gave {given} bytes");
    }
    assert!(cluster.largest <= 1_400);
}

#[test]
fn a_large_event_of_a_crashed_sender_is_repaired_from_peers() {
    let mut cluster = Cluster::joined(10, config(Wires::Auto));
    cluster.send_large(0, 1);
    while (0..10).map(|n| cluster.had(n)).sum::<usize>() < 2 {
        cluster.run(Duration::from_millis(1));
    }
    cluster.down.insert(0);
    cluster.run(3 * SECOND);
    assert!((1..10).all(|n| cluster.had(n) == 1));
}

#[test]
fn a_returning_member_receives_a_missed_large_event() {
    let mut cluster = Cluster::joined(10, config(Wires::Auto));
    cluster.deaf.extend((0..10).flat_map(|n| [(n, 3), (3, n)]));
    cluster.send_large(0, 1);
    cluster.run(SECOND);
    assert_eq!(cluster.had(3), 0);
    cluster.deaf.clear();
    cluster.run(5 * SECOND);
    assert_eq!(cluster.had(3), 1);
}

#[test]
fn legacy_members_receive_a_large_event_within_a_second_from_any_sender() {
    let kinds = |n: usize| match n % 3 {
        0 => Wires::Memberlist,
        _ => Wires::Auto,
    };
    let mut cluster = Cluster::new(12, config(Wires::Auto));
    for n in 0..12 {
        cluster.nodes[n] = node(n, config(kinds(n)), 7, cluster.now);
    }
    for n in 1..12 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("a join");
    }
    cluster.run(10 * SECOND);
    for from in 0..12 {
        cluster.send_large(from, from as u8);
        cluster.run(SECOND);
        let had: Vec<_> = (0..12).map(|n| cluster.had(n)).collect();
        assert_eq!(had, vec![from + 1; 12], "from node-{from}");
    }
}

#[test]
fn a_burst_of_large_events_arrives_complete() {
    let mut cluster = Cluster::joined(5, config(Wires::Auto));
    (0..100).for_each(|content| cluster.send_large(0, content));
    cluster.run(5 * SECOND);
    assert!((0..5).all(|n| cluster.had(n) == 100));
}

#[test]
fn a_legacy_member_acknowledges_an_event_that_leaves_no_room_for_a_ping() {
    let mut cluster = Cluster::new(3, config(Wires::Auto));
    cluster.nodes[2] = node(2, config(Wires::Memberlist), 7, cluster.now);
    let now = cluster.now;
    for joiner in &mut cluster.nodes[1..] {
        joiner.join(&[addr(0)], now).expect("a join");
    }
    cluster.run(10 * SECOND);
    for size in (1_200..1_400).step_by(10) {
        cluster.events.clear();
        let now = cluster.now;
        cluster.nodes[0]
            .user_event("full", &vec![0; size], false, now)
            .expect("the event is accepted");
        cluster.run(SECOND / 2);

        let mut events = cluster.events.iter();
        let has_arrived = events.any(|event| matches!(event, (2, Event::User(_))));
        assert!(has_arrived, "{size} bytes");
        for gateway in &cluster.nodes[..2] {
            assert_eq!(gateway.counters().link_retransmits, 0, "{size} bytes");
        }
    }
}
