//! Bans, and keys that must not reach members that are gone.

use super::*;
use crate::keyring::{Key, Keyring};
use crate::{KeyOperation, StateScope, StateWrites, Wires};

fn key(fill: u8) -> Key {
    Key::new(&[fill; 32]).expect("a valid key")
}

/// Four nodes with an encryption key, once for each wire format.
fn clusters() -> [Cluster; 2] {
    [Wires::Auto, Wires::Memberlist].map(|wires| {
        let mut cluster = Cluster::joined(
            4,
            Config {
                wires,
                ..Config::lan()
            },
        );
        for node in &mut cluster.nodes {
            node.set_keyring(Keyring::new(key(1)), cluster.now);
        }
        cluster
    })
}

/// Sets the bans of all nodes but the last.
fn ban(cluster: &mut Cluster, names: &[Name]) {
    for node in &mut cluster.nodes[..3] {
        node.set_bans(names, cluster.now);
    }
}

fn alive(cluster: &Cluster) -> Vec<usize> {
    cluster.nodes.iter().map(Node::alive_count).collect()
}

#[test]
fn a_departed_member_that_still_listens_gets_no_key() {
    for force_leave in [false, true] {
        for mut cluster in clusters() {
            for n in 0..3 {
                cluster.deaf.insert((3, n));
                cluster.refusing.extend([(3, n), (n, 3)]);
            }
            let failed = (0..60).any(|_| {
                cluster.run(SECOND);
                alive(&cluster)[..3] == [3; 3]
            });
            assert!(failed);
            if force_leave {
                cluster.nodes[0]
                    .force_leave(&name(3), false, cluster.now)
                    .expect("accepted");
            }
            let install = KeyOperation::Install(key(2));
            cluster.nodes[0]
                .key_operation(&install, cluster.now)
                .expect("accepted");
            cluster.run(10 * SECOND);
            let rings = cluster.nodes.iter().filter_map(Node::keyring);
            let keys: Vec<_> = rings.map(|ring| ring.keys().len()).collect();
            assert_eq!(keys, [2, 2, 2, 1]);
        }
    }
}

#[test]
fn a_key_listing_relayed_for_a_non_member_is_not_answered() {
    for mut cluster in clusters() {
        cluster.nodes[0].set_bans(&[name(3)], cluster.now);
        cluster.nodes[3]
            .key_operation(&KeyOperation::List, cluster.now)
            .expect("accepted");
        cluster.run(10 * SECOND);
        let [(3, Outcome::Keys(report))] = &cluster.outcomes[..] else {
            panic!("{:?}", cluster.outcomes);
        };
        assert_eq!(report.silent, [name(0)]);
    }
}

#[test]
fn a_banned_member_has_no_effect_until_the_ban_is_lifted() {
    for mut cluster in clusters() {
        ban(&mut cluster, &[name(3)]);
        for _ in 0..30 {
            cluster.nodes[3]
                .user_event("stray", b"", false, cluster.now)
                .expect("accepted");
            cluster.nodes[3]
                .join(&[addr(0)], cluster.now)
                .expect("accepted");
            cluster.run(5 * SECOND);
        }
        assert_eq!(alive(&cluster), [3, 3, 3, 1]);
        let removed = [MemberEventKind::Leave, MemberEventKind::Reap];
        assert_eq!(cluster.kinds(1, 3), removed);
        for (_, event) in cluster.events.iter().filter(|(n, _)| *n != 3) {
            let disturbed = matches!(
                event,
                Event::User(_) | Event::Suspected { .. } | Event::Refuted { .. }
            );
            assert!(!disturbed, "{event:?}");
        }
        let refused = [(addr(0), StreamFailure::NotAdmitted)];
        let join = &cluster.outcomes[0].1;
        assert!(
            matches!(join, Outcome::Join { failed, .. } if *failed == refused),
            "{join:?}"
        );

        ban(&mut cluster, &[]);
        cluster.run(90 * SECOND);
        assert_eq!(alive(&cluster), [4; 4]);
    }
}

#[test]
fn another_member_can_take_over_the_address_of_a_banned_one() {
    let mut cluster = Cluster::joined(4, Config::lan());
    ban(&mut cluster, &[name(3)]);
    let params = Params::new(Config::lan()).expect("a valid configuration");
    let successor = Node::new(
        Identity::new(name(9), addr(3)),
        params,
        [9; 32],
        cluster.now,
    );
    cluster.nodes[3] = successor.expect("a valid identity");
    cluster.nodes[3]
        .join(&[addr(0)], cluster.now)
        .expect("accepted");
    cluster.run(2 * SECOND);
    let dropped = cluster.nodes[1].counters().refused_members;
    cluster.run(DETECTION);
    assert_eq!(alive(&cluster), [4; 4]);
    assert_eq!(cluster.nodes[1].counters().refused_members, dropped);
}

#[test]
fn a_node_that_learns_of_a_ban_late_spreads_nothing_banned() {
    let start = Duration::from_secs(1_800_000_000);
    let mut cluster = Cluster::joined(4, Config::lan());
    for node in &mut cluster.nodes {
        node.set_wall_time(start, cluster.now);
    }
    let write = |cluster: &mut Cluster, n: usize, batch: StateWrites| {
        let written = cluster.nodes[n].write_state(StateScope::Cluster, &batch, cluster.now);
        written.expect("accepted");
        cluster.run(SECOND);
    };
    let before = [("deleted", "ours"), ("earlier", "theirs"), ("set", "ours")];
    for (key, text) in before {
        let writer = if text == "ours" { 0 } else { 3 };
        write(&mut cluster, writer, StateWrites::new().set(key, text));
    }

    cluster.partition(&[0, 1], &[2, 3]);
    let bans = [(name(3), start + 3 * SECOND)].into();
    for n in [0, 1] {
        cluster.nodes[n].set_bans_since(&bans, cluster.now);
    }
    cluster.run(SECOND);
    let later = StateWrites::new().set("set", "late").set("new", "late");
    write(&mut cluster, 3, later.remove("deleted"));
    cluster.send(3, "late");
    cluster.run(60 * SECOND);
    assert_eq!(cluster.event_names(2), ["late"]);

    let assert_clean = |cluster: &Cluster, n: usize| {
        let state = cluster.nodes[n].cluster_state().expect("there are keys");
        let keys: Vec<_> = state.iter().map(|(key, it)| (key, it.1.text())).collect();
        assert_eq!(keys, before, "at node {n}");
    };
    cluster.heal();
    cluster.run(30 * SECOND);
    for n in [0, 1] {
        assert_clean(&cluster, n);
        assert!(cluster.event_names(n).is_empty());
        assert_eq!(cluster.nodes[n].counters().events_missed, 0);
    }
    cluster.nodes[2].set_bans_since(&bans, cluster.now);
    cluster.run(10 * SECOND);
    assert_clean(&cluster, 2);
}
