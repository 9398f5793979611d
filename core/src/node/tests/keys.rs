//! Encryption and key operations.

use alloc::string::ToString;
use alloc::vec;

use super::*;
use crate::keyring::{Key, Keyring};
use crate::{KeyOperation, KeyReport};

const SECOND: Duration = Duration::from_secs(1);

fn key(fill: u8) -> Key {
    Key::new(&[fill; 32]).expect("a valid key")
}

/// A cluster in which `node-n` has the key `keys[n]`; zero is none.
fn cluster(keys: &[u8]) -> Cluster {
    let mut cluster = Cluster::new(keys.len(), Config::lan());
    for (n, &fill) in keys.iter().enumerate() {
        if fill > 0 {
            let it = node(n, Config::lan(), 1, cluster.now);
            cluster.nodes[n] = it.with_keyring(Keyring::new(key(fill)));
        }
    }
    for n in 1..keys.len() {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    cluster
}

impl Cluster {
    fn operate(&mut self, at: usize, operation: &KeyOperation) -> KeyReport {
        let now = self.now;
        self.outcomes.clear();
        self.nodes[at]
            .key_operation(operation, now)
            .expect("the operation is accepted");
        self.run(10 * SECOND);
        let ended = self
            .outcomes
            .drain(..)
            .find_map(|(_, outcome)| match outcome {
                Outcome::Keys(report) => Some(report),
                _ => None,
            });
        ended.expect("the operation ends")
    }

    pub(super) fn alive(&self) -> Vec<usize> {
        self.nodes.iter().map(Node::alive_count).collect()
    }

    fn decryption_reports(&self, at: usize) -> Vec<bool> {
        let events = self.events.iter().filter(|(n, _)| *n == at);
        events
            .filter_map(|(_, event)| match event {
                Event::Undecryptable { all, .. } => Some(*all),
                _ => None,
            })
            .collect()
    }
}

#[test]
fn a_query_is_resent_directly_to_a_silent_member() {
    let mut cluster = cluster(&[1, 1, 1]);
    // Node 2 receives nothing while the query is gossiped.
    let unacknowledged = |cluster: &mut Cluster| {
        cluster.deaf = [(0, 2), (1, 2)].into();
        cluster.run(Duration::from_millis(500));
        cluster.deaf.clear();
    };
    let params = crate::QueryParams {
        request_ack: true,
        ..crate::QueryParams::default()
    };
    let now = cluster.now;
    let asked = cluster.nodes[0].query("load", b"", &params, now);
    asked.expect("it may ask");
    unacknowledged(&mut cluster);
    cluster.run(Duration::from_millis(200));
    let received = |(n, event): &(usize, Event)| *n == 2 && matches!(event, Event::Query(_));
    assert!(cluster.events.iter().any(received));
    let (list, now) = (KeyOperation::List, cluster.now);
    cluster.nodes[0].key_operation(&list, now).expect("it may");
    unacknowledged(&mut cluster);
    cluster.run(Duration::from_millis(200));
    let complete = |(_, outcome): &(usize, Outcome)| match outcome {
        Outcome::Keys(report) => report.is_complete(),
        _ => false,
    };
    assert!(cluster.outcomes.iter().any(complete));
    assert_eq!(cluster.nodes[0].counters().reminders, 2);
}

#[test]
fn an_encrypted_cluster_works_and_a_rotation_is_reported() {
    let mut cluster = cluster(&[1, 1, 1]);
    assert_eq!(cluster.alive(), [3, 3, 3]);
    for operation in [KeyOperation::Install(key(2)), KeyOperation::Use(key(2))] {
        let report = cluster.operate(1, &operation);
        assert_eq!((report.expected, report.responses), (3, 3), "{report:?}");
        assert!(report.is_complete(), "{report:?}");
    }
    let report = cluster.operate(0, &KeyOperation::List);
    let (old, new) = (key(1).to_base64(), key(2).to_base64());
    assert_eq!(
        report.keys,
        [(old.to_string(), 3), (new.to_string(), 3)].into()
    );
    assert_eq!(report.primary_keys, [(new.to_string(), 3)].into());

    let report = cluster.operate(2, &KeyOperation::Remove(key(2)));
    assert_eq!(report.failed.len(), 3);
    let refusal = "Removing the primary key is not allowed";
    assert!(report.failed.values().all(|reason| reason == refusal));
    let report = cluster.operate(2, &KeyOperation::Remove(key(1)));
    assert!(report.is_complete(), "{report:?}");
    cluster.run(60 * SECOND);
    assert_eq!(cluster.alive(), [3, 3, 3]);
    for it in &cluster.nodes {
        assert_eq!(it.keyring(), Some(&Keyring::new(key(2))));
        assert_eq!(it.counters().dropped_undecryptable, 0);
    }
    let changed = |(n, event): &&(usize, Event)| *n == 0 && *event == Event::KeyringChanged;
    assert_eq!(cluster.events.iter().filter(changed).count(), 3);
}

/// Otherwise a restart would undo a rotation step that was reported as complete.
#[test]
fn a_key_operation_is_done_once_the_keys_are_saved_and_fails_if_they_are_not() {
    let mut cluster = Cluster::new(2, Config::lan());
    for n in 0..2 {
        let it = node(n, Config::lan(), 1, cluster.now);
        cluster.nodes[n] = it.with_keyring(Keyring::new(key(1))).with_saved_keyring();
    }
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    cluster.outcomes.clear();
    // The second time nothing changes, but the keys have to be saved again.
    for full in [true, false] {
        cluster.events.clear();
        let now = cluster.now;
        let operation = KeyOperation::Install(key(2));
        let begun = cluster.nodes[0].key_operation(&operation, now);
        begun.expect("the operation is accepted");
        cluster.run(SECOND);
        assert_eq!(cluster.outcomes, []);
        for n in 0..2 {
            assert!(cluster.events.contains(&(n, Event::KeyringChanged)));
            let (now, it) = (cluster.now, &mut cluster.nodes[n]);
            let changes = it.keyring_changes();
            // A save of the previous keyring does not cover this change.
            it.keyring_saved(changes - 1, None, now);
            let failure = (full && n == 1).then_some("the disk is full");
            it.keyring_saved(changes, failure, now);
        }
        cluster.run(SECOND);
        let outcomes = core::mem::take(&mut cluster.outcomes);
        let [(0, Outcome::Keys(report))] = &outcomes[..] else {
            panic!("one report at node-0: {outcomes:?}");
        };
        assert_eq!((report.responses, report.is_complete()), (2, !full));
        let failed = full.then(|| (name(1), "the disk is full".to_string()));
        assert_eq!(report.failed, failed.into_iter().collect());
    }
}

#[test]
fn no_nonce_is_reused_across_nodes_or_restarts() {
    let mut cluster = cluster(&[1, 1, 1]);
    cluster.record = true;
    cluster.run(60 * SECOND);
    for operation in [KeyOperation::Install(key(2)), KeyOperation::Use(key(2))] {
        assert!(cluster.operate(1, &operation).is_complete());
    }
    let now = cluster.now;
    cluster.nodes[2] = node(2, Config::lan(), 2, now).with_keyring(Keyring::new(key(2)));
    cluster.nodes[2].join(&[addr(0)], now).expect("accepted");
    cluster.run(60 * SECOND);
    let packets = cluster.recorded.iter();
    let nonces: Vec<_> = packets.map(|(_, _, bytes)| &bytes[1..13]).collect();
    assert!(nonces.len() > 500, "{}", nonces.len());
    let distinct: BTreeSet<_> = nonces.iter().collect();
    assert_eq!(distinct.len(), nonces.len());
}

#[test]
fn encryption_reveals_only_the_size_of_a_message() {
    let mut cluster = cluster(&[1, 1]);
    let now = cluster.now;
    cluster.nodes[0]
        .user_event("secret-name", b"secret-payload", false, now)
        .expect("accepted");
    cluster.run(SECOND);
    let mut seen = 0;
    loop {
        let mut buf = Vec::new();
        let now = cluster.now + 5 * SECOND;
        cluster.nodes[0].handle_tick(now);
        match cluster.nodes[0].poll_action(&mut buf) {
            Action::SendDatagram { .. } => {
                seen += 1;
                assert!(!buf.windows(6).any(|part| part == b"node-0"));
                assert!(buf.len() <= 1400);
            }
            Action::Wait(_) => break,
            _ => {}
        }
    }
    assert!(seen > 0);
}

#[test]
fn an_undecryptable_stream_does_not_hide_the_source_of_a_datagram() {
    let mut cluster = cluster(&[1, 1]);
    let now = cluster.now;
    cluster.nodes[1].set_keyring(Keyring::new(key(9)), now);
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(20 * SECOND);
    assert_eq!(cluster.decryption_reports(0).len(), 2);
}

#[test]
fn s_32_a_wrong_key_is_refused_and_reported_on_both_sides() {
    let mut cluster = cluster(&[1, 1, 9]);
    assert_eq!(cluster.alive(), [2, 2, 1]);
    let joined = cluster
        .outcomes
        .iter()
        .find_map(|(n, outcome)| match outcome {
            Outcome::Join { failed, .. } if *n == 2 => Some(failed.clone()),
            _ => None,
        });
    assert_eq!(joined, Some(vec![(addr(0), StreamFailure::Undecryptable)]));
    assert_eq!(cluster.decryption_reports(2), [true]);
    assert_eq!(cluster.decryption_reports(0), [false]);
    assert!(!cluster.nodes[0].cannot_decrypt());
    // With the right key it recovers.
    let now = cluster.now;
    cluster.nodes[2].set_keyring(Keyring::new(key(1)), now);
    cluster.nodes[2].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    assert_eq!(cluster.alive(), [3, 3, 3]);
}

#[test]
fn a_node_without_keys_and_one_with_keys_refuse_each_other() {
    for keys in [[1, 0], [0, 1]] {
        let cluster = cluster(&keys);
        assert_eq!(cluster.alive(), [1, 1], "{keys:?}");
    }
}

#[test]
fn s_31_a_member_that_missed_a_rotation_is_named_and_cannot_decrypt() {
    let mut cluster = cluster(&[1, 1, 1]);
    // Its responses are lost, and it is then partitioned too briefly to fail.
    cluster.deaf.extend([(0, 2), (1, 2)]);
    let report = cluster.operate(0, &KeyOperation::Install(key(2)));
    assert_eq!((report.expected, report.responses), (3, 2));
    assert_eq!(report.silent, [name(2)]);
    assert!(!report.is_complete());
    let now = cluster.now;
    for n in [0, 1] {
        let mut ring = Keyring::new(key(2));
        ring.install(&[2; 32]).expect("valid");
        cluster.nodes[n].set_keyring(ring, now);
    }
    cluster.deaf.clear();
    cluster.run(60 * SECOND);
    assert_eq!(cluster.decryption_reports(2).last(), Some(&true));
    assert!(cluster.nodes[2].cannot_decrypt());
    // Installing the key by hand reunites the cluster.
    let now = cluster.now;
    cluster.nodes[2].set_keyring(Keyring::new(key(2)), now);
    cluster.run(2 * 60 * SECOND);
    assert!(!cluster.nodes[2].cannot_decrypt());
    assert_eq!(cluster.alive(), [3, 3, 3]);
}

#[test]
fn keys_of_a_cluster_without_encryption_are_refused_by_each_member() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let report = cluster.operate(0, &KeyOperation::Install(key(1)));
    let reason = "No keyring to modify (encryption not enabled)";
    assert!(report.failed.values().all(|said| said == reason));
    assert_eq!(report.failed.len(), 2);
    let report = cluster.operate(0, &KeyOperation::List);
    let reason = "Keyring is empty (encryption not enabled)";
    assert!(report.failed.values().all(|said| said == reason));
}

#[test]
fn a_key_request_that_cannot_be_read_changes_nothing() {
    let mut cluster = cluster(&[1, 1]);
    let now = cluster.now;
    for (n, payload) in [&b""[..], b"\x07", b"\x07\xff\xff"].into_iter().enumerate() {
        let asked = cluster.nodes[n % 2].query(
            "_serf_install-key",
            payload,
            &crate::QueryParams::default(),
            now,
        );
        assert!(asked.is_ok());
    }
    cluster.run(5 * SECOND);
    for it in &cluster.nodes {
        assert_eq!(it.keyring(), Some(&Keyring::new(key(1))));
    }
}

#[test]
fn clusters_with_different_labels_ignore_each_other() {
    use crate::wire::label::Label;
    let mut cluster = Cluster::new(3, Config::lan());
    for (n, label) in ["prod", "prod", "test"].iter().enumerate() {
        let identity = Identity {
            label: Label::new(label).expect("short enough"),
            ..Identity::new(name(n), addr(n))
        };
        let params = Params::new(Config::lan()).expect("valid");
        cluster.nodes[n] = Node::new(identity, params, [n as u8; 32], cluster.now).expect("valid");
    }
    for n in 1..3 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(60 * SECOND);
    assert_eq!(cluster.alive(), [2, 2, 1]);
    let refused = Outcome::Join {
        contacted: Vec::new(),
        failed: [(addr(0), StreamFailure::OtherCluster)].into(),
    };
    assert!(cluster.outcomes.contains(&(2, refused)));
}

/// It was down while the others changed the key, but they still have the old one.
#[test]
fn s_31_a_member_that_comes_back_with_the_old_key_is_in_the_cluster_and_the_next_step_reaches_it() {
    let mut cluster = cluster(&[1, 1, 1]);
    cluster.down.insert(2);
    cluster.run(60 * SECOND);
    for operation in [KeyOperation::Install(key(2)), KeyOperation::Use(key(2))] {
        assert!(cluster.operate(0, &operation).is_complete());
    }
    cluster.down.remove(&2);
    let now = cluster.now;
    cluster.nodes[2] = node(2, Config::lan(), 2, now).with_keyring(Keyring::new(key(1)));
    cluster.nodes[2].join(&[addr(0)], now).expect("accepted");
    cluster.run(60 * SECOND);
    assert_eq!(cluster.alive(), [3, 3, 3]);
    let report = cluster.operate(1, &KeyOperation::List);
    let lacking: Vec<_> = report.messages.keys().cloned().collect();
    assert_eq!(lacking, [name(2)]);
    for operation in [
        KeyOperation::Install(key(2)),
        KeyOperation::Use(key(2)),
        KeyOperation::Remove(key(1)),
    ] {
        let report = cluster.operate(1, &operation);
        assert!(report.is_complete(), "{report:?}");
    }
    cluster.run(60 * SECOND);
    assert_eq!(cluster.alive(), [3, 3, 3]);
    assert_eq!(cluster.nodes[2].keyring(), Some(&Keyring::new(key(2))));
}

#[test]
fn nodes_that_change_their_primary_key_at_different_times_stop_using_the_old_one() {
    let mut cluster = cluster(&[1, 1]);
    let ring = |keys: [u8; 2]| Keyring::from_keys(keys.map(key)).expect("valid");
    for (n, keys) in [(1, [1, 2]), (0, [2, 1]), (1, [2, 1])] {
        cluster.nodes[n].set_keyring(ring(keys), cluster.now);
        cluster.run(5 * SECOND);
    }
    for (n, node) in cluster.nodes[..2].iter().enumerate() {
        assert_eq!(node.transport.envelope.key_for(addr(1 - n)), 0);
        assert_eq!(node.counters().failed_probes, 0);
        assert_eq!(node.counters().dropped_stale_acks, 0);
    }
}

#[test]
fn a_peer_that_has_removed_the_old_key_is_not_suspected() {
    let mut cluster = cluster(&[1, 1]);
    let both = Keyring::from_keys([key(2), key(1)]).expect("valid");
    cluster.nodes[0].set_keyring(both, cluster.now);
    cluster.run(5 * SECOND);
    assert_eq!(cluster.nodes[0].transport.envelope.key_for(addr(1)), 1);
    // Node 1 sends no datagram with the new key, as in a cluster so large that it seldom probes node 0.
    cluster.nodes[1].set_keyring(Keyring::new(key(2)), cluster.now);
    cluster.deaf.insert((1, 0));
    let failed = cluster.nodes[0].counters().failed_probes;
    cluster.run(5 * SECOND);
    assert_eq!(cluster.nodes[0].counters().failed_probes, failed);
}

#[test]
fn an_event_reaches_a_peer_that_has_removed_the_old_key_before_any_probe() {
    let mut cluster = cluster(&[1, 1]);
    let both = Keyring::from_keys([key(2), key(1)]).expect("valid");
    cluster.nodes[0].set_keyring(both, cluster.now);
    cluster.run(5 * SECOND);
    batches::stop_probes(&mut cluster);
    cluster.run(5 * SECOND);
    cluster.nodes[1].set_keyring(Keyring::new(key(2)), cluster.now);
    assert_eq!(cluster.nodes[0].transport.envelope.key_for(addr(1)), 1);
    cluster.send(0, "deploy");
    cluster.run(SECOND);
    assert_eq!(cluster.nodes[1].counters().user_events, 1);
}

#[test]
fn a_suspect_that_has_removed_the_old_key_is_not_marked_as_failed() {
    let mut cluster = cluster(&[1, 1]);
    let both = Keyring::from_keys([key(2), key(1)]).expect("valid");
    cluster.nodes[0].set_keyring(both, cluster.now);
    cluster.run(5 * SECOND);
    // In a large cluster, the two seldom probe each other.
    batches::stop_probes(&mut cluster);
    cluster.run(SECOND);
    assert_eq!(cluster.nodes[0].transport.envelope.key_for(addr(1)), 1);
    cluster.nodes[1].set_keyring(Keyring::new(key(2)), cluster.now);
    let accusation = crate::wire::message::Accusation {
        incarnation: 1,
        name: "node-1".into(),
        from: "stranger".into(),
    };
    cluster.nodes[0].on_suspect(&accusation, crate::membership::Source::Local);
    cluster.run(30 * SECOND);
    assert!(!cluster.kinds(0, 1).contains(&MemberEventKind::Failed));
    assert!(!cluster.nodes[0].member("node-1").unwrap().suspected());
}

#[test]
fn an_operation_of_a_lone_node_does_not_reach_its_later_peers() {
    let mut cluster = cluster(&[1]);
    cluster.operate(0, &KeyOperation::Install(key(2)));
    let peer = node(1, Config::lan(), 1, cluster.now).with_keyring(Keyring::new(key(1)));
    cluster.nodes.push(peer);
    cluster.nodes[1]
        .events
        .buffer
        .follow(crate::LamportTime::ZERO);
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.nodes[1].keyring().unwrap().keys().len(), 1);
}

#[test]
fn each_encrypted_datagram_and_stream_frame_is_counted() {
    let mut encrypted = cluster(&[1, 1]);
    encrypted.send_to(0, 1, &vec![7; 100_000]);
    encrypted.run(SECOND);
    for node in &encrypted.nodes {
        // Each has written one frame for the join, and one for the message or its ack.
        let counters = node.counters();
        assert_eq!(counters.encryptions, counters.datagrams_sent + 2);
    }
    assert_eq!(cluster(&[0, 0]).nodes[0].counters().encryptions, 0);
}
