//! Which of two coalesced events counts as the later one.

use alloc::string::String;

use super::*;
use crate::Wires;
use crate::events::coalesce::{Periods, UserCoalescer};

const SECOND: Duration = Duration::from_secs(1);
const NOW: Duration = Duration::from_secs(1_800_000_000);

/// Returns joined nodes whose wall clocks are off by these seconds.
fn with_offsets(offsets: &[i64]) -> Cluster {
    let mut cluster = Cluster::joined(offsets.len(), Config::lan());
    for (node, offset) in cluster.nodes.iter_mut().zip(offsets) {
        let seconds = NOW.as_secs().saturating_add_signed(*offset);
        node.set_wall_time(Duration::from_secs(seconds), cluster.now);
    }
    cluster
}

fn send(cluster: &mut Cluster, n: usize, name: &str, payload: &str) {
    let sent = cluster.nodes[n].user_event(name, payload.as_bytes(), true, cluster.now);
    sent.expect("accepted");
    cluster.run(SECOND);
}

/// Returns the deploys that a handler at node `n` runs if each arrives after the previous one ran.
fn deploys(cluster: &Cluster, n: usize) -> Vec<String> {
    let mut coalescer = UserCoalescer::new(Periods {
        coalesce: SECOND,
        quiescent: SECOND,
    });
    let mut ran = Vec::new();
    for (at, event) in &cluster.events {
        ran.extend(match event {
            Event::User(event) if *at == n => coalescer.push(event.clone(), cluster.now),
            Event::UserEventDated(copy) if *at == n => coalescer.date(copy),
            _ => None,
        });
        ran.extend(coalescer.drain());
    }
    let ran = ran.iter().filter(|it| &*it.name == "deploy");
    ran.map(|it| String::from_utf8_lossy(&it.payload).into())
        .collect()
}

fn separate(cluster: &mut Cluster, pairs: &[(usize, usize)]) {
    for &(a, b) in pairs {
        cluster.deaf.extend([(a, b), (b, a)]);
        cluster.refusing.extend([(a, b), (b, a)]);
    }
}

#[test]
fn the_later_event_of_the_quieter_side_wins_after_a_partition() {
    for seconds in [1, 200] {
        let mut cluster = with_offsets(&[0, 0]);
        separate(&mut cluster, &[(0, 1)]);
        send(&mut cluster, 0, "other", "");
        send(&mut cluster, 0, "deploy", "v1");
        send(&mut cluster, 1, "deploy", "v2");
        cluster.run(seconds * SECOND);
        cluster.deaf.clear();
        cluster.refusing.clear();
        cluster.run(90 * SECOND);
        assert_eq!(deploys(&cluster, 0), ["v1", "v2"]);
        assert_eq!(deploys(&cluster, 1), ["v2"]);
    }
}

#[test]
fn an_event_that_follows_another_wins_whatever_the_clocks() {
    for offsets in [
        [0, 0, -30],
        [40, 0, -40],
        [3_600, 0, 0],
        [0, 0, -3_600],
        [0, -3_600, 0],
    ] {
        let mut cluster = with_offsets(&offsets);
        let order = [(0, "v1"), (2, "v2"), (1, "v3"), (0, "v4"), (2, "v5")];
        for (n, version) in order {
            send(&mut cluster, n, "deploy", version);
        }
        for n in 0..3 {
            assert_eq!(deploys(&cluster, n), order.map(|it| it.1), "{offsets:?}");
        }
    }
}

#[test]
fn an_older_event_from_a_legacy_push_pull_is_still_coalesced() {
    let mut cluster = Cluster::new(3, Config::lan());
    let mut legacy = Config::lan();
    legacy.wires = Wires::Memberlist;
    cluster.nodes[1] = node(1, legacy, 7, cluster.now);
    cluster.nodes[0]
        .join(&[addr(1)], cluster.now)
        .expect("accepted");
    cluster.run(5 * SECOND);
    send(&mut cluster, 0, "deploy", "v1");
    send(&mut cluster, 2, "other", "");
    send(&mut cluster, 2, "deploy", "v2");
    cluster.run(10 * SECOND);
    separate(&mut cluster, &[(0, 2)]);
    let joined = cluster.nodes[2].join_replaying(&[addr(1)], cluster.now);
    joined.expect("accepted");
    cluster.run(5 * SECOND);
    let is_v1 = |it: &Event| matches!(it, Event::User(it) if *it.payload == *b"v1");
    assert!(cluster.events.iter().any(|(at, it)| *at == 2 && is_v1(it)));
    assert_eq!(deploys(&cluster, 2), ["v2"]);
}

#[test]
fn the_later_event_wins_although_a_legacy_member_brings_the_older_one_first() {
    // After the longer wait, node 0 has only a legacy peer left and sends by gossip.
    for wait in [0, 100] {
        let mut cluster = with_offsets(&[0, 0, 0]);
        let mut legacy = Config::lan();
        legacy.wires = Wires::Memberlist;
        cluster.start(1, node(1, legacy, 7, cluster.now));
        cluster.join_seeds(1, &[0]);
        cluster.run(10 * SECOND);
        separate(&mut cluster, &[(0, 2), (1, 2)]);
        cluster.run(wait * SECOND);
        send(&mut cluster, 0, "other", "");
        send(&mut cluster, 0, "deploy", "v1");
        send(&mut cluster, 2, "deploy", "v2");
        cluster.run(100 * SECOND);
        cluster.refusing.retain(|&(a, b)| a == 0 || b == 0);
        cluster.run(60 * SECOND);
        assert_eq!(deploys(&cluster, 2), ["v2", "v1"], "v1 has no send time");
        cluster.heal();
        cluster.run(60 * SECOND);
        assert_eq!(deploys(&cluster, 0), ["v1", "v2"]);
        assert_eq!(deploys(&cluster, 2), ["v2", "v1", "v2"]);
    }
}

#[test]
fn an_event_that_an_older_release_has_repaired_is_dated_by_its_age() {
    for (age, expected) in [(30_000, &["v2"][..]), (0, &["v2", "v1"])] {
        let mut cluster = with_offsets(&[0, 0]);
        send(&mut cluster, 1, "deploy", "v2");
        cluster.run(10 * SECOND);
        let [sender, receiver] = &mut cluster.nodes[..] else {
            unreachable!("there are two nodes");
        };
        let event = sender.events.new_event("deploy", b"v1", true, &sender.cx);
        let rng = &mut sender.queries.rng;
        let chained = sender.events.chain(event.unwrap(), rng, &sender.cx);
        let (name, sent, cx) = (None, None, &mut receiver.cx);
        let stripped = crate::wire::message::Sender { name, sent };
        (receiver.events).on_chained_event(&chained, stripped, Some(age), cx);
        receiver.spreader().deliver_events();
        cluster.drain(1);
        assert_eq!(deploys(&cluster, 1), expected);
    }
}
