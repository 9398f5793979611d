//! The checksums that probes carry.

use super::*;
use crate::context::Cx;
use crate::push_pull::arrival::Arrival;
use crate::repair::{Applied, Repair, RequestKind};
use crate::wire::message::{Checksums, Clocks, Topic};
use crate::wire::native::read_packet;
use crate::{Counters, LamportTime, QueryParams, Wires};

/// Periodic push/pulls are minutes apart.
fn quiet() -> Config {
    Config {
        push_pull_interval: 300 * SECOND,
        ..Config::lan()
    }
}

impl Cluster {
    fn join(&mut self, n: usize, seed: usize) {
        let now = self.now;
        self.nodes[n]
            .join(&[addr(seed)], now)
            .expect("a join is accepted");
    }

    fn sum(&self, counter: impl Fn(&Counters) -> u64) -> u64 {
        self.nodes.iter().map(|node| counter(node.counters())).sum()
    }
}

#[test]
fn equal_nodes_exchange_nothing() {
    let mut cluster = Cluster::joined(5, Config::lan());
    for n in 0..5 {
        cluster.send(n, "news");
        cluster.run(SECOND);
    }
    cluster.run(10 * SECOND);
    let streamed = |it: &Counters| it.stream_bytes_sent;
    let before = cluster.sum(streamed);
    cluster.run(600 * SECOND);
    assert_eq!(cluster.sum(streamed), before);
    assert_eq!(cluster.sum(|it| it.differences), 0);
}

#[test]
fn a_change_of_tags_that_gossip_missed_comes_with_one_of_the_next_probes() {
    let mut cluster = Cluster::joined(5, quiet());
    cluster.run(400 * SECOND);
    cluster.deaf.extend((0..5).map(|from| (from, 3)));
    let (now, tags) = (cluster.now, Tags::from([("role".into(), "db".into())]));
    cluster.nodes[0].set_tags(&tags, now).expect("small tags");
    cluster.run(SECOND / 2);
    cluster.deaf.clear();
    let incarnation = |cluster: &Cluster, at: usize| {
        let member = cluster.nodes[at].member(&name(0));
        member.expect("known").incarnation()
    };
    assert!(incarnation(&cluster, 3) < incarnation(&cluster, 1));
    cluster.run(3 * SECOND);
    assert_eq!(incarnation(&cluster, 3), incarnation(&cluster, 1));
}

/// For example, one node's member table is full.
#[test]
fn a_permanent_difference_does_not_cause_continuous_repair() {
    let mut cluster = Cluster::new(4, quiet());
    let full = Config {
        max_members: 3,
        ..quiet()
    };
    cluster.nodes[0] = node(0, full, 1, cluster.now);
    cluster.join(0, 1);
    cluster.join(2, 1);
    cluster.run(10 * SECOND);
    cluster.join(3, 1);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.nodes[0].alive_count(), 3, "it has no room");
    assert_eq!(cluster.nodes[1].alive_count(), 4);
    let before = cluster.sum(|it| it.differences);
    cluster.run(300 * SECOND);
    let more = cluster.sum(|it| it.differences) - before;
    assert!(more <= 4, "{more}");
}

#[test]
fn only_peers_that_support_checksums_receive_them() {
    for (wires, expected) in [(Wires::Auto, true), (Wires::Memberlist, false)] {
        let mut cluster = Cluster::new(2, quiet());
        cluster.nodes[1] = node(1, Config { wires, ..quiet() }, 1, cluster.now);
        cluster.join(1, 0);
        cluster.run(5 * SECOND);
        cluster.record = true;
        cluster.run(5 * SECOND);
        let packets = cluster
            .recorded
            .iter()
            .filter_map(|it| read_packet(&it.2).ok());
        let digests = packets.flatten().flatten();
        let digests = digests
            .filter(|it| matches!(it, Message::Checksums(_)))
            .count();
        assert_eq!(digests > 0, expected, "{wires:?}");
    }
}

#[test]
fn probes_spread_the_query_clock() {
    let mut cluster = Cluster::joined(4, quiet());
    cluster.run(400 * SECOND);
    // As if node 3 had joined a side of a partition that sent many queries.
    let ahead = Clocks {
        query: LamportTime::new(100),
        ..Clocks::default()
    };
    let arrival = Arrival {
        enters: true,
        skips_past: false,
        skips_before: None,
        newcomer: false,
    };
    cluster.nodes[3].clocks().merge(&ahead, arrival);
    cluster.run(5 * SECOND);
    let (params, now) = (QueryParams::default(), cluster.now);
    let sent = cluster.nodes[0].query("load", b"", &params, now);
    sent.expect("the query is accepted");
    cluster.run(SECOND);
    let asked = |(node, event): &(usize, Event)| *node == 3 && matches!(event, Event::Query(_));
    assert!(cluster.events.iter().any(asked));
}

#[test]
fn late_copies_of_a_delta_and_empty_ones_do_not_suspend_repair() {
    let (cx, mut repair) = (Cx::alone(Config::lan()), Repair::default());
    let checksums = |sum| Checksums {
        topics: [sum; 5],
        ..Checksums::default()
    };
    let differs = |repair: &mut Repair| {
        let mut topics = repair.compare(checksums(1), checksums(2), &cx);
        topics.any(|topic| topic == Topic::Events)
    };
    let request =
        |repair: &mut Repair| repair.begin(Topic::Events, addr(1), 0, RequestKind::Whole, &cx);
    let answer = |repair: &mut Repair, bytes, is_progress| {
        let delta = Applied {
            bytes,
            is_truncated: false,
            is_progress,
            is_mostly_known: false,
        };
        repair.on_delta(Topic::Events, addr(1), delta, &cx);
    };
    request(&mut repair);
    answer(&mut repair, 100, true);
    assert!(differs(&mut repair));
    for _ in 0..10 {
        answer(&mut repair, 100, false);
    }
    assert!(differs(&mut repair));
    for (bytes, continues) in [(0, true), (100, false)] {
        for _ in 0..3 {
            request(&mut repair);
            answer(&mut repair, bytes, false);
        }
        assert_eq!(differs(&mut repair), continues);
    }
}

#[test]
fn nodes_that_gossip_their_events_keep_their_event_clocks_together() {
    let config = Config {
        gossip_burst: 0,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.run(60 * SECOND);
    assert!(cluster.nodes[0].events.clock.witness(LamportTime::new(19)));
    cluster.run(60 * SECOND);
    assert_eq!(cluster.nodes[1].event_time(), LamportTime::new(20));
}
