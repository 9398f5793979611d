//! Per-node key-value state.

use alloc::string::{String, ToString};

use super::*;
use crate::wire::native::read_packet;
use crate::{CommandError, NodeState, StateScope, StateWrites, Wires};

const MS: Duration = Duration::from_millis(1);

impl Cluster {
    fn set(&mut self, n: usize, key: &str, value: &str) {
        let now = self.now;
        let set = self.nodes[n].set_state(key, value, None, now);
        set.expect("there is room");
    }

    fn unset(&mut self, n: usize, key: &str) {
        let now = self.now;
        assert_eq!(self.nodes[n].remove_state(key, now), Ok(true));
    }

    /// Returns one node's copy of another's state.
    fn state(&self, at: usize, of: usize) -> BTreeMap<String, String> {
        let state = self.nodes[at].state(&name(of)).unwrap_or_default();
        let values = state.iter();
        values
            .map(|(key, value)| (key.to_string(), value.text().to_string()))
            .collect()
    }

    fn agree(&self, of: usize) -> bool {
        let owner = self.state(of, of);
        (0..self.nodes.len()).all(|at| self.state(at, of) == owner)
    }

    fn fetches(&self) -> u64 {
        let counts = self.nodes.iter().map(|node| node.counters().state_fetches);
        counts.sum()
    }
}

fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.into(), value.into())).into()
}

#[test]
fn a_change_is_broadcast_at_once() {
    let mut cluster = Cluster::joined(20, Config::lan());
    cluster.run(30 * SECOND);
    for (key, value) in [("max", "10"), ("min", "1"), ("max", "20")] {
        cluster.set(3, key, value);
        cluster.run(50 * MS);
        assert!(cluster.agree(3), "{key}");
        cluster.run(10 * SECOND);
    }
    cluster.unset(3, "min");
    cluster.run(50 * MS);
    assert_eq!(cluster.state(7, 3), pairs([("max", "20")]));
    assert_eq!(cluster.fetches(), 0, "no node missed a change");
    let notices = |(n, event): &(usize, Event)| {
        *n == 7 && matches!(event, Event::StateChanged { member } if *member == name(3))
    };
    assert_eq!(cluster.events.iter().filter(|it| notices(it)).count(), 4);
}

#[test]
fn the_first_write_of_a_newcomer_does_not_overtake_the_news_of_its_join() {
    let mut cluster = Cluster::new(20, Config::lan());
    for (newcomers, wait) in [(1..19, 30 * SECOND), (19..20, 20 * MS)] {
        for n in newcomers {
            let joined = cluster.nodes[n].join(&[addr(0)], cluster.now);
            joined.expect("join is accepted");
        }
        cluster.run(wait);
    }
    cluster.set(19, "max", "10");
    cluster.run(50 * MS);
    assert!(cluster.agree(19));
}

#[test]
fn a_value_larger_than_a_packet_is_broadcast_at_once() {
    let mut cluster = Cluster::joined(20, Config::lan());
    cluster.run(30 * SECOND);
    cluster.set(3, "page", &"x".repeat(40_000));
    cluster.run(100 * MS);
    assert!(cluster.agree(3));
}

#[test]
fn a_missed_change_is_repaired_within_a_few_probes() {
    let mut cluster = Cluster::new(6, Config::lan());
    let join = |cluster: &mut Cluster, n: usize| {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    };
    (1..5).for_each(|n| join(&mut cluster, n));
    cluster.run(10 * SECOND);
    cluster.deaf.extend((0..5).map(|from| (from, 3)));
    for n in 0..300 {
        cluster.set(1, &format!("key-{n}"), "value");
    }
    cluster.set(2, "a", "b");
    cluster.run(SECOND / 2);
    cluster.deaf.clear();
    assert_ne!(cluster.state(3, 1), cluster.state(1, 1));
    join(&mut cluster, 5);
    cluster.run(5 * SECOND);
    assert!(cluster.agree(1) && cluster.agree(2));
    assert_eq!(cluster.state(5, 1).len(), 300);
    // From then on there is nothing to fetch.
    let before = cluster.fetches();
    cluster.run(300 * SECOND);
    assert!(cluster.fetches() <= before + 1);
}

#[test]
fn a_removed_key_does_not_come_back() {
    let mut cluster = Cluster::joined(4, Config::lan());
    for n in 0..200 {
        cluster.set(1, &format!("key-{n}"), "old");
    }
    cluster.set(1, "stays", "here");
    cluster.run(5 * SECOND);
    // One node misses more removals than are remembered.
    cluster.deaf.extend((0..4).map(|from| (from, 3)));
    for n in 0..200 {
        cluster.unset(1, &format!("key-{n}"));
    }
    cluster.run(SECOND);
    cluster.deaf.clear();
    assert_eq!(cluster.state(3, 1).len(), 201);
    cluster.run(10 * SECOND);
    for at in 0..4 {
        assert_eq!(cluster.state(at, 1), pairs([("stays", "here")]), "{at}");
    }
}

#[test]
fn a_node_restarted_without_state_replaces_its_earlier_state() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.set(2, "a", "before");
    cluster.set(2, "b", "before");
    cluster.run(5 * SECOND);
    for run in 2..8 {
        let now = cluster.now;
        cluster.nodes[2] = node(2, Config::lan(), run, now);
        let value = run.to_string();
        if run % 2 == 0 {
            cluster.set(2, "b", &value);
        }
        cluster.nodes[2].join(&[addr(0)], now).expect("accepted");
        cluster.run(10 * SECOND);
        let expected = match run % 2 {
            0 => pairs([("b", &value)]),
            _ => pairs([]),
        };
        for at in 0..5 {
            assert_eq!(cluster.state(at, 2), expected, "at {at} in run {run}");
        }
    }
}

#[test]
fn a_restored_value_is_no_newer_than_it_was() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.set(1, "max", "10");
    cluster.run(SECOND);
    let saved = cluster.nodes[1].state(&name(1)).expect("it has one");
    cluster.set(2, "max", "20");
    cluster.run(SECOND);
    let now = cluster.now;
    cluster.nodes[1] = node(1, Config::lan(), 2, now);
    let restored = cluster.nodes[1].restore_state(&saved, now);
    restored.expect("there is room");
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    for node in &cluster.nodes[..3] {
        let version = |of: usize| {
            let state = node.state(&name(of)).expect("it has one");
            state.value("max").expect("it is set").version()
        };
        assert!(version(1) < version(2));
    }
    cluster.set(1, "max", "30");
    cluster.run(SECOND);
    let newest = cluster.nodes[0].states().max_by_key(|(_, state)| {
        let value = state.value("max");
        value.map(crate::StateValue::version)
    });
    assert_eq!(newest.expect("there are some").0, name(1));
}

#[test]
fn a_value_expires_everywhere_unless_it_is_set_again() {
    let mut cluster = Cluster::joined(5, Config::lan());
    let lease = |cluster: &mut Cluster| {
        let now = cluster.now;
        let set = cluster.nodes[1].set_state("lease", "1", Some(3 * SECOND), now);
        set.expect("there is room");
    };
    cluster.set(1, "stays", "here");
    for _ in 0..5 {
        lease(&mut cluster);
        cluster.run(2 * SECOND);
        assert_eq!(cluster.state(4, 1).len(), 2);
    }
    cluster.events.clear();
    cluster.run(SECOND + 50 * MS);
    for at in 0..5 {
        assert_eq!(cluster.state(at, 1), pairs([("stays", "here")]), "{at}");
    }
    let notices = cluster.events.iter();
    let notices = notices.filter(|(_, event)| matches!(event, Event::StateChanged { .. }));
    assert_eq!(notices.count(), 5);
}

#[test]
fn state_is_not_advertised_when_empty_or_to_peers_without_support() {
    for (sets, wires) in [(false, Wires::Auto), (true, Wires::Memberlist)] {
        let mut cluster = Cluster::new(3, Config::lan());
        let other = Config {
            wires,
            ..Config::lan()
        };
        cluster.nodes[2] = node(2, other, 1, cluster.now);
        for n in 1..3 {
            let now = cluster.now;
            cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
        }
        cluster.record = true;
        cluster.run(5 * SECOND);
        if sets {
            cluster.set(0, "max", "10");
        }
        cluster.run(60 * SECOND);
        let said = |(_, to, packet): &(usize, usize, Vec<u8>)| {
            let messages = read_packet(packet).into_iter().flatten().flatten();
            let mut said =
                messages.filter(|it| matches!(it, Message::State(_) | Message::StateDigest(_)));
            (!sets || *to == 2) && said.next().is_some()
        };
        assert!(!cluster.recorded.iter().any(said));
        assert_eq!(cluster.state(1, 0).len(), usize::from(sets));
        assert_eq!(cluster.state(2, 0).len(), 0);
    }
}

#[test]
fn oversized_state_is_refused_on_both_ends_and_not_fetched_forever() {
    let mut cluster = Cluster::new(3, Config::lan());
    let small = Config {
        state_size_limit: 1_000,
        ..Config::lan()
    };
    cluster.nodes[2] = node(2, small, 1, cluster.now);
    for n in 1..3 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(5 * SECOND);
    let now = cluster.now;
    let refused = |it: &mut Node, key: &str, len: usize| {
        it.set_state(key, &"x".repeat(len), None, now)
            .expect_err("too large")
    };
    let node = &mut cluster.nodes[0];
    let limit = 65_536;
    assert_eq!(
        refused(node, "a", 65_504),
        CommandError::StateTooLarge {
            size: 65_537,
            limit
        }
    );
    for key in ["", &"k".repeat(257)] {
        let size = key.len();
        assert_eq!(
            refused(node, key, 1),
            CommandError::BadStateKey { size, limit: 256 }
        );
    }
    assert_eq!(node.state(&name(0)), None, "nothing has changed");
    cluster.set(0, "a", &"x".repeat(65_503));
    cluster.run(60 * SECOND);
    assert_eq!(cluster.state(1, 0), cluster.state(0, 0));
    assert_eq!(cluster.state(2, 0), pairs([]));
    assert!(cluster.nodes[2].counters().dropped_state > 0);
    let before = cluster.fetches();
    cluster.run(600 * SECOND);
    assert!(
        cluster.fetches() - before < 30,
        "{}",
        cluster.fetches() - before
    );
    // What fits is still replicated.
    cluster.set(1, "small", "value");
    cluster.run(SECOND);
    assert_eq!(cluster.state(2, 1), pairs([("small", "value")]));
}

#[test]
fn the_total_size_of_all_states_is_bounded() {
    let small = Config {
        state_total_limit: 2_000,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(4, small);
    for n in 0..3 {
        cluster.set(n, "a", &"x".repeat(900));
        cluster.run(SECOND);
    }
    let held = |cluster: &Cluster| {
        let states = cluster.nodes[3].states();
        states.map(|(_, state)| state.size()).sum::<usize>()
    };
    assert_eq!(held(&cluster), 2 * 933);
    assert!(cluster.nodes[3].counters().dropped_state > 0);
    // Removals free capacity.
    cluster.unset(0, "a");
    cluster.run(120 * SECOND);
    assert_eq!(held(&cluster), 2 * 933 + 33);
}

#[test]
fn a_forgotten_member_takes_its_state_with_it() {
    let config = Config {
        reconnect_timeout: 60 * SECOND,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(3, config);
    cluster.set(1, "a", "b");
    cluster.run(SECOND);
    cluster.down.insert(1);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.state(0, 1), pairs([("a", "b")]), "it may come back");
    cluster.run(120 * SECOND);
    assert_eq!(cluster.nodes[0].states().count(), 0);
}

#[test]
fn forged_changes_do_no_lasting_harm() {
    use crate::LamportTime;
    use crate::wire::message::StateChange;
    use crate::wire::message::StateDelta;
    use crate::wire::native::append_item;

    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.set(1, "a", "b");
    cluster.run(SECOND);
    let (owner, now) = (name(1), cluster.now);
    for generation in [0, 1 << 32, 5 << 32, u64::MAX] {
        for upto in [0, 1, 1_000, u64::MAX] {
            let mut changes = Vec::new();
            for (key, version) in [("", 1), ("a", upto), ("c", 2)] {
                let change = StateChange {
                    version: LamportTime::new(version),
                    key,
                    value: Some("forged"),
                    ttl: u64::MAX,
                };
                if !key.is_empty() || upto == 1 {
                    assert!(append_item(&mut changes, usize::MAX, &change));
                }
            }
            let forged = packet(&Message::State(StateDelta {
                node: (&owner).into(),
                generation,
                since: LamportTime::ZERO,
                upto: LamportTime::new(upto),
                changes: &changes,
            }));
            for node in &mut cluster.nodes {
                node.handle_datagram(addr(0), &forged, now);
            }
        }
    }
    cluster.run(10 * SECOND);
    cluster.set(1, "a", "c");
    cluster.run(10 * SECOND);
    assert_eq!(cluster.state(1, 1), pairs([("a", "c")]));
    assert!(cluster.agree(1));
}

#[test]
fn a_state_snapshot_is_immutable() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.set(0, "a", "1");
    let before: alloc::sync::Arc<NodeState> = cluster.nodes[0].state(&name(0)).expect("set");
    cluster.set(0, "a", "2");
    assert_eq!(before.get("a"), Some("1"));
    assert_eq!(before.size(), 2 + 32);
    assert_eq!(before.get("b"), None);
}

#[test]
fn states_of_departed_members_are_evicted_for_live_ones() {
    let mut cluster = Cluster::joined(
        3,
        Config {
            state_total_limit: 1_000,
            ..Config::lan()
        },
    );
    cluster.set(1, "a", &"x".repeat(900));
    cluster.nodes[1].leave(cluster.now).expect("running");
    cluster.run(20 * SECOND);
    assert_eq!(cluster.state(0, 1).len(), 1);
    cluster.set(2, "a", &"x".repeat(900));
    cluster.run(50 * MS);
    assert_eq!(cluster.state(0, 2).len(), 1);
}

#[test]
fn a_batch_may_remove_more_keys_than_there_are_tombstones() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let mut batch = StateWrites::new().set("ready", "yes");
    for key in (0..100).map(|n| n.to_string()) {
        cluster.set(0, &key, "old");
        batch = batch.remove(key);
    }
    cluster.nodes[0]
        .write_state(StateScope::Local, &batch, cluster.now)
        .expect("it fits");
    cluster.run(50 * MS);
    assert_eq!(cluster.state(1, 0), pairs([("ready", "yes")]));
}
