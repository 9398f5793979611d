//! Defences against hostile peers: key secrecy, replay protection and connection limits.

use super::*;
use crate::keyring::{Key, Keyring};
use crate::wire::message::{Filters, Query, SerfMessage};
use crate::{KeyOperation, QueryFlags, QueryParams};

fn key(fill: u8) -> Key {
    Key::new(&[fill; 32]).expect("a valid key")
}

/// Creates nodes with one key that accept and send plaintext.
fn half_encrypted(count: usize) -> Cluster {
    let config = Config {
        verify_incoming: false,
        verify_outgoing: false,
        ..Config::lan()
    };
    let mut cluster = Cluster::new(count, config.clone());
    for n in 0..count {
        let it = node(n, config.clone(), 1, cluster.now);
        cluster.nodes[n] = it.with_keyring(Keyring::new(key(1)));
    }
    for n in 1..count {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    cluster
}

fn sent(node: &mut Node) -> Vec<Vec<u8>> {
    let mut packets = Vec::new();
    loop {
        let mut buf = Vec::new();
        match node.poll_action(&mut buf) {
            Action::SendDatagram { .. } => packets.push(buf),
            Action::Wait(_) => return packets,
            _ => {}
        }
    }
}

#[test]
fn a_rolled_back_node_repeats_a_nonce_only_with_the_same_message() {
    let mut cluster = Cluster::new(2, Config::lan());
    for n in 0..2 {
        let it = node(n, Config::lan(), 1, cluster.now);
        cluster.nodes[n] = it.with_keyring(Keyring::new(key(1)));
    }
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    let mut packets = Vec::new();
    for payload in [b"one thing", b"a second "] {
        let mut restored = cluster.nodes[0].clone();
        let mut now = cluster.now;
        restored
            .user_event("news", payload, false, now)
            .expect("accepted");
        for _ in 0..20 {
            now = now + SECOND / 4;
            restored.handle_tick(now);
            packets.extend(sent(&mut restored));
        }
    }
    assert!(packets.len() > 10, "{}", packets.len());
    let by_nonce: BTreeMap<_, _> = packets.iter().map(|it| (&it[1..13], it)).collect();
    for packet in &packets {
        assert_eq!(by_nonce[&packet[1..13]], packet, "one nonce, two messages");
    }
}

#[test]
fn key_operations_are_never_sent_in_plaintext() {
    let mut cluster = half_encrypted(3);
    cluster.record = true;
    for operation in [KeyOperation::Install(key(2)), KeyOperation::List] {
        let now = cluster.now;
        cluster.outcomes.clear();
        cluster.nodes[1]
            .key_operation(&operation, now)
            .expect("accepted");
        cluster.run(10 * SECOND);
        let complete = |(_, outcome): &(usize, Outcome)| matches!(outcome, Outcome::Keys(report) if report.is_complete());
        assert!(cluster.outcomes.iter().any(complete), "{operation:?}");
    }
    let has = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).any(|it| it == part);
    let in_clear = |part: &[u8]| cluster.recorded.iter().any(|(.., it)| has(it, part));
    assert!(in_clear(b"node-1"), "all else goes out in clear");
    assert!(!in_clear(b"_serf_"));
    assert!(!in_clear(&[2; 32]) && !in_clear(key(1).to_base64().as_bytes()));
}

#[test]
fn an_unauthenticated_peer_neither_reads_nor_changes_keys() {
    let mut cluster = half_encrypted(2);
    let unknown = addr(7);
    let mut request = Vec::new();
    let key = [9; 32];
    crate::wire::memberlist::write_key_request(
        &mut request,
        &crate::wire::memberlist::KeyRequest { key: &key },
    );
    cluster.record = true;
    for (id, name) in ["_serf_list-keys", "_serf_install-key"].iter().enumerate() {
        let query = packet(&Message::Serf(SerfMessage::Query(Query {
            ltime: cluster.nodes[0].query_time(),
            id: id as u32,
            source: unknown,
            source_name: "stranger".into(),
            filters: Filters::Native(&[]),
            flags: QueryFlags::NATIVE,
            relay_factor: 0,
            timeout: 5 * SECOND,
            name,
            payload: &request,
        })));
        let now = cluster.now;
        cluster.nodes[0].handle_datagram(unknown, &query, now);
    }
    assert_eq!(cluster.nodes[0].counters().dropped_key_operations, 2);
    cluster.run(5 * SECOND);
    for it in &cluster.nodes {
        assert_eq!(it.keyring(), Some(&Keyring::new(self::key(1))));
    }
    assert!(cluster.recorded.iter().all(|(_, to, _)| *to < 2));
}

#[test]
fn a_node_that_accepts_plaintext_still_reports_a_missing_key() {
    let mut cluster = half_encrypted(2);
    let mut other = node(5, Config::lan(), 1, cluster.now).with_keyring(Keyring::new(key(3)));
    let now = cluster.now + SECOND;
    other
        .insert_member(&Identity::new(name(0), addr(0)), crate::Wires::Auto)
        .expect("valid");
    other.handle_tick(now);
    let packets = sent(&mut other);
    assert!(!packets.is_empty());
    for packet in packets {
        cluster.nodes[0].handle_datagram(addr(5), &packet, now);
    }
    let counters = cluster.nodes[0].counters();
    assert!(counters.dropped_undecryptable > 0);
    assert_eq!(counters.dropped_malformed, 0);
}

#[test]
fn queries_from_before_a_restart_are_not_answered_again() {
    let mut cluster = Cluster::new(3, Config::lan());
    let ring = || Keyring::new(key(1));
    for n in 0..3 {
        cluster.nodes[n] = node(n, Config::lan(), 1, cluster.now).with_keyring(ring());
    }
    for n in 1..3 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    cluster.record = true;
    let now = cluster.now;
    cluster.nodes[0]
        .key_operation(&KeyOperation::Install(key(2)), now)
        .expect("accepted");
    cluster.nodes[0]
        .query("reboot", b"", &QueryParams::default(), now)
        .expect("accepted");
    cluster.run(10 * SECOND);
    let old: Vec<_> = core::mem::take(&mut cluster.recorded);
    let repeat = |cluster: &mut Cluster| {
        let now = cluster.now;
        for (from, to, bytes) in &old {
            if *to == 2 {
                cluster.nodes[2].handle_datagram(addr(*from), bytes, now);
            }
        }
        cluster.run(SECOND);
    };
    let received = |cluster: &Cluster| {
        let query = |(n, event): &&(usize, Event)| *n == 2 && matches!(event, Event::Query(_));
        cluster.events.iter().filter(query).count()
    };
    assert_eq!(received(&cluster), 1);
    cluster.events.clear();
    // Before and after its first join.
    cluster.nodes[2] = node(2, Config::lan(), 2, now).with_keyring(ring());
    repeat(&mut cluster);
    assert_eq!(cluster.nodes[2].keyring(), Some(&ring()));
    let now = cluster.now;
    cluster.nodes[2] = node(2, Config::lan(), 3, now).with_keyring(ring());
    cluster.nodes[2].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    cluster.events.clear();
    repeat(&mut cluster);
    assert_eq!(received(&cluster), 0);
    assert_eq!(cluster.nodes[2].keyring(), Some(&ring()));
}

#[test]
fn idle_streams_are_evicted_at_the_connection_limit() {
    let mut it = node(0, Config::lan(), 1, Instant::ZERO);
    let most = Config::lan().max_inbound_streams;
    let now = Instant::ZERO + SECOND;
    for _ in 0..most {
        assert!(it.accept_stream(addr(5), now).is_some());
    }
    assert!(it.accept_stream(addr(1), now).is_none());
    let later = now + SECOND;
    for _ in 0..most {
        assert!(it.accept_stream(addr(1), later).is_some());
    }
    assert!(it.accept_stream(addr(1), later).is_none());
}
