//! User events.

use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::wire::Wire;
use crate::wire::message::{self, Alive, Message, SerfMessage};
use crate::wire::native::{PacketWriter, read_packet};
use crate::{CommandError, LamportTime, SizeError, Versions};

const SECOND: Duration = Duration::from_secs(1);

fn event<'a>(ltime: u64, name: &'a str, payload: &'a [u8]) -> message::UserEvent<'a> {
    let ltime = LamportTime::new(ltime);
    message::UserEvent {
        ltime,
        name,
        payload,
        coalesce: false,
    }
}

fn packet(event: message::UserEvent<'_>) -> Vec<u8> {
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, 1400);
    assert!(writer.push(&Message::Serf(SerfMessage::UserEvent(event))));
    writer.finish();
    buf
}

impl Cluster {
    /// Returns the names of the user events that `at` delivered, in the order of delivery.
    pub(super) fn event_names(&self, at: usize) -> Vec<&str> {
        let arrived = self.events.iter().filter(|(n, _)| *n == at);
        arrived
            .filter_map(|(_, event)| match event {
                Event::User(event) => Some(&*event.name),
                _ => None,
            })
            .collect()
    }

    pub(super) fn send(&mut self, from: usize, name: &str) {
        let now = self.now;
        self.nodes[from]
            .user_event(name, b"", false, now)
            .expect("the event is accepted");
    }
}

/// Recently dead members get gossip too. Counting that would often leave too few transmissions for
/// the survivors.
#[test]
fn an_event_reaches_the_last_peer_after_a_mass_crash() {
    let mut cluster = Cluster::joined(8, Config::lan());
    cluster.down.extend(2..8);
    while cluster.nodes[0].alive_count() > 2 || cluster.nodes[1].alive_count() > 2 {
        cluster.run(SECOND);
    }
    for said in 1..=10 {
        cluster.send(0, "still here?");
        cluster.run(2 * SECOND);
        assert_eq!(cluster.event_names(1).len(), said);
    }
    cluster.run(5 * SECOND);
    assert_eq!(cluster.nodes[0].queues().events.depth, 0);
}

/// The same holds for suspects, most of which are dead.
#[test]
fn an_event_reaches_the_last_peer_right_after_a_mass_crash() {
    let config = Config {
        suspicion_mult: 200,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(8, config);
    cluster.down.extend(2..8);
    // All are probed, and none is dead yet.
    cluster.run(100 * SECOND);
    let suspicions = cluster.nodes[0].counters().suspicions;
    assert_eq!((suspicions, cluster.nodes[0].alive_count()), (6, 8));
    for said in 1..=3 {
        cluster.send(0, "still here?");
        cluster.run(SECOND);
        assert_eq!(cluster.event_names(1).len(), said);
    }
}

/// In a large cluster the next periodic push/pull may be minutes away.
#[test]
fn an_event_that_gossip_missed_comes_with_one_of_the_next_probes() {
    const COUNT: usize = 40;
    let mut cluster = Cluster::joined(COUNT, Config::lan());
    // The early push/pulls after a join are over.
    cluster.run(120 * SECOND);
    for deaf in [5, 9, 12, 20, 30, 38] {
        cluster.events.clear();
        cluster.deaf.extend((0..COUNT).map(|from| (from, deaf)));
        cluster.send(0, "lost");
        cluster.run(SECOND / 2);
        cluster.deaf.clear();
        assert!(cluster.event_names(deaf).is_empty());
        cluster.run(3 * SECOND);
        assert_eq!(cluster.event_names(deaf), ["lost"], "at node-{deaf}");
    }
}

/// Acks are as frequent as pings, which any host can send.
#[test]
fn one_ack_per_gossip_interval_carries_updates() {
    let gossip = Config {
        gossip_burst: 0,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, gossip);
    cluster.send(0, "news");
    let (target, requester) = (name(0), name(1));
    let ping = Message::Ping(message::Ping {
        seq: 7,
        target: (&target).into(),
        source: addr(1),
        source_name: (&requester).into(),
    });
    let ping = super::packet(&ping);
    let mut now = cluster.now;
    let mut ack_has_updates = || {
        let node = &mut cluster.nodes[0];
        for _ in 0..5 {
            node.handle_datagram(addr(1), &ping, now);
        }
        now = now + Config::lan().gossip_interval;
        let (mut acks, mut filled) = (0, 0);
        loop {
            let mut bytes = vec![];
            match node.poll_action(&mut bytes) {
                Action::SendDatagram { .. } => {
                    acks += 1;
                    filled += usize::from(bytes.windows(4).any(|part| part == b"news"));
                }
                Action::Wait(_) => return (acks, filled),
                _ => {}
            }
        }
    };
    assert_eq!(ack_has_updates(), (5, 1));
    assert_eq!(ack_has_updates(), (5, 1));
}

#[test]
fn an_event_reaches_each_member_once_including_the_sender() {
    let mut cluster = Cluster::joined(5, Config::lan());
    cluster.send(2, "deploy");
    cluster.run(60 * SECOND);
    for n in 0..5 {
        assert_eq!(cluster.event_names(n), ["deploy"], "at node-{n}");
    }
    assert_eq!(cluster.nodes[2].queues().events.depth, 0);
}

#[test]
fn events_of_the_same_time_from_two_members_are_both_delivered() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let (zero, one) = (cluster.nodes[0].event_time(), cluster.nodes[1].event_time());
    assert_eq!(zero, one);
    cluster.send(0, "a");
    cluster.send(1, "b");
    cluster.run(5 * SECOND);
    for n in 0..2 {
        let mut arrived = cluster.event_names(n);
        arrived.sort_unstable();
        assert_eq!(arrived, ["a", "b"], "at node-{n}");
    }
}

#[test]
fn a_join_ignores_the_past_and_a_replaying_join_delivers_it() {
    for (replay, expected) in [(false, vec!["new"]), (true, vec!["old", "new"])] {
        let mut cluster = Cluster::new(3, Config::lan());
        let now = cluster.now;
        cluster.nodes[1]
            .join(&[addr(0)], now)
            .expect("join is accepted");
        cluster.run(5 * SECOND);
        cluster.send(0, "old");
        cluster.run(5 * SECOND);
        let now = cluster.now;
        let joined = match replay {
            true => cluster.nodes[2].join_replaying(&[addr(0)], now),
            false => cluster.nodes[2].join(&[addr(0)], now),
        };
        joined.expect("join is accepted");
        cluster.run(5 * SECOND);
        cluster.send(1, "new");
        cluster.run(5 * SECOND);
        assert_eq!(cluster.event_names(2), expected, "replay: {replay}");
        assert_eq!(cluster.event_names(0), ["old", "new"]);
    }
}

#[test]
fn push_pull_delivers_events_that_gossip_missed() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.deaf.insert((0, 1));
    cluster.send(0, "whispered");
    cluster.run(SECOND);
    assert!(cluster.event_names(1).is_empty());
    cluster.run(60 * SECOND);
    assert_eq!(cluster.event_names(1), ["whispered"]);
}

/// Returns the ranges that node 1 has reported as missed.
fn gaps(cluster: &Cluster) -> Vec<(LamportTime, LamportTime)> {
    let events = cluster.events.iter();
    let gaps = events.filter_map(|(n, event)| match event {
        Event::EventsMissed { from, until } if *n == 1 => Some((*from, *until)),
        _ => None,
    });
    gaps.collect()
}

#[test]
fn events_beyond_the_history_are_reported_as_missed() {
    let config = Config {
        event_buffer: 8,
        stream_ping: false,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.deaf.insert((0, 1));
    cluster.deaf.insert((1, 0));
    let first = cluster.nodes[0].event_time();
    for n in 0..20 {
        cluster.send(0, &format!("event-{n}"));
    }
    cluster.run(60 * SECOND);
    assert_eq!(gaps(&cluster), [(first, first.after(12))]);
    let expected: Vec<_> = (12..20).map(|n| format!("event-{n}")).collect();
    assert_eq!(cluster.event_names(1), expected);
}

#[test]
fn a_gossiped_event_beyond_the_window_reports_the_gap() {
    let config = Config {
        gossip_burst: 0,
        event_buffer: 8,
        stream_ping: false,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.deaf.insert((0, 1));
    let first = cluster.nodes[0].event_time();
    for n in 0..20 {
        cluster.send(0, &format!("event-{n}"));
    }
    cluster.run(3 * SECOND);
    assert!(cluster.event_names(1).is_empty());
    cluster.deaf.clear();
    cluster.send(0, "last");
    cluster.run(60 * SECOND);
    assert_eq!(gaps(&cluster), [(first, first.after(13))]);
    // The next push/pull delivers the buffered events.
    let kept = (13..20).map(|n| format!("event-{n}"));
    let expected: Vec<_> = core::iter::once("last".into()).chain(kept).collect();
    assert_eq!(cluster.event_names(1), expected);
}

/// Peers may gossip to it before it has joined, if it was a member before.
#[test]
fn a_new_node_reports_no_earlier_events_even_if_gossip_arrives_first() {
    let config = Config {
        event_buffer: 8,
        ..Config::lan()
    };
    let mut cluster = Cluster::new(3, config);
    let now = cluster.now;
    cluster.nodes[2]
        .join(&[addr(0)], now)
        .expect("join is accepted");
    cluster.run(5 * SECOND);
    for n in 0..20 {
        cluster.send(0, &format!("event-{n}"));
        cluster.run(SECOND);
    }
    let others = [2, 0].map(|n| Alive {
        incarnation: 1,
        name: (&cluster.nodes[n].cx.name).into(),
        addr: addr(n),
        versions: Versions::CURRENT,
        meta: &[0xff, 0x80, 0xc1, 0xb1],
    });
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, 1400);
    for alive in others {
        assert!(writer.push(&Message::Alive(alive)));
    }
    let late = cluster.nodes[0].event_time().before(1).get();
    let late = event(late, "event-19", b"");
    assert!(writer.push(&Message::Serf(SerfMessage::UserEvent(late))));
    writer.finish();
    let now = cluster.now;
    cluster.nodes[1].handle_datagram(addr(2), &buf, now);
    cluster.run(60 * SECOND);
    assert!(cluster.nodes[1].member_count() == 3 && cluster.event_names(1).contains(&"event-19"));
    assert_eq!(gaps(&cluster), []);
}

#[test]
fn an_event_that_is_too_large_is_refused_with_its_size_and_the_limit() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    let error = lone.user_event("deploy", &[0; 507], false, Instant::ZERO);
    let expected = SizeError::UserEvent {
        size: 513,
        limit: 512,
    };
    assert_eq!(error, Err(CommandError::TooLarge(expected)));
    assert_eq!(lone.counters().user_events, 0);
}

/// The sender may have other limits. Once queued, it would be retried in every packet forever.
#[test]
fn an_event_larger_than_a_packet_is_delivered_and_not_queued() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    let (payload, requester) = ([7; 3000], name(1));
    let query = message::Query {
        ltime: LamportTime::new(1),
        id: 7,
        source: addr(1),
        source_name: (&requester).into(),
        filters: message::Filters::default(),
        flags: crate::QueryFlags::default(),
        relay_factor: 0,
        timeout: SECOND,
        name: "large",
        payload: &payload,
    };
    let events = (1..=10).map(|ltime| SerfMessage::UserEvent(event(ltime, "large", &payload)));
    for message in events.chain([SerfMessage::Query(query)]) {
        let mut buf = vec![];
        let mut writer = PacketWriter::new(&mut buf, 4000);
        assert!(writer.push(&Message::Serf(message)));
        writer.finish();
        lone.handle_datagram(addr(1), &buf, Instant::ZERO);
    }
    let counters = lone.counters();
    assert_eq!((counters.user_events, counters.queries), (10, 1));
    assert_eq!(counters.skipped_too_large, 11);
    assert_eq!(lone.queued_messages(), [0, 0, 0]);
}

#[test]
fn s_29_an_event_from_the_far_future_is_dropped_and_moves_no_clock() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    let before = lone.event_time();
    for ltime in [u64::MAX, u64::MAX - 1, 1 << 62] {
        lone.handle_datagram(addr(1), &packet(event(ltime, "x", b"")), Instant::ZERO);
    }
    assert_eq!(lone.event_time(), before);
    assert_eq!(lone.counters().dropped_implausible, 3);
    assert_eq!(lone.counters().user_events, 0);
}

/// A burst of announcements fills every packet, but an event still gets its share of the first.
#[test]
fn s_23_bursts_of_updates_and_of_events_do_not_starve_each_other() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    let names: Vec<Name> = (0..500).map(name).collect();
    for chunk in names[1..].chunks(20) {
        let mut buf = Vec::new();
        let mut writer = PacketWriter::new(&mut buf, 1400);
        for name in chunk {
            // No tags, and support for the native wire format.
            let (versions, meta) = (Versions::CURRENT, &[0xff, 0x80, 0xc1, 0xb1][..]);
            let (name, addr) = (name.into(), addr(1));
            let alive = Alive {
                incarnation: 1,
                name,
                addr,
                versions,
                meta,
            };
            assert!(writer.push(&Message::Alive(alive)));
        }
        writer.finish();
        lone.handle_datagram(addr(1), &buf, Instant::ZERO);
    }
    for n in 0..100 {
        let name = format!("event-{n}");
        lone.user_event(&name, &[0; 40], false, Instant::ZERO)
            .expect("the event is accepted");
    }
    lone.handle_tick(Instant::from_millis(500));
    let mut packets = 0;
    let mut buf = Vec::new();
    loop {
        buf.clear();
        match lone.poll_action(&mut buf) {
            Action::SendDatagram { .. } => {
                let messages: Vec<_> = read_packet(&buf).expect("a packet").flatten().collect();
                let is_event = |m: &&Message<'_>| matches!(m, Message::Serf(_));
                let events = messages.iter().filter(is_event).count();
                assert!(
                    events >= 4,
                    "{events} events of {} messages",
                    messages.len()
                );
                assert!(messages.len() - events >= 15, "{} messages", messages.len());
                packets += 1;
            }
            Action::Wait(_) => break,
            _ => {}
        }
    }
    assert!(packets >= 3, "a round of gossip");
}

proptest! {
    #[test]
    fn each_event_is_delivered_at_most_once_in_any_order_and_number(
        order in prop::collection::vec((1u64..20, 0u8..3), 1..100),
    ) {
        let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
        let mut delivered = BTreeSet::new();
        let mut buf = Vec::new();
        for &(ltime, origin) in &order {
            let name = format!("from-{origin}");
            lone.handle_datagram(addr(1), &packet(event(ltime, &name, b"")), Instant::ZERO);
            loop {
                buf.clear();
                match lone.poll_action(&mut buf) {
                    Action::Event(Event::User(event)) => {
                        prop_assert!(delivered.insert((event.ltime, event.name.clone())));
                    }
                    Action::Wait(_) => break,
                    _ => {}
                }
            }
        }
        let sent: BTreeSet<_> = order.iter().collect();
        prop_assert_eq!(delivered.len(), sent.len(), "and every one that is not too old");
    }
}

/// Such a peer knows the newcomer before the newcomer has its reply.
#[test]
fn a_join_without_replay_skips_the_past_even_if_the_peer_dials_first() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let now = cluster.now;
    cluster.nodes.push(node(2, Config::lan(), 1, now));
    cluster.send(0, "past");
    cluster.run(SECOND);
    let now = cluster.now;
    cluster.nodes[0].dialler().exchange(addr(2), Wire::Native);
    cluster.nodes[2]
        .join(&[addr(0)], now)
        .expect("it is accepted");
    cluster.run(SECOND);
    cluster.send(0, "present");
    cluster.run(SECOND);
    assert_eq!(cluster.event_names(2), ["present"]);
}

#[test]
fn a_join_skips_the_past_although_the_gossip_of_its_seed_overtakes_the_reply() {
    let mut cluster = Cluster::new(2, Config::lan());
    cluster.send(0, "past");
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    while cluster.nodes[0].alive_count() == 1 {
        cluster.run(SECOND / 2_000);
    }
    let reply = core::mem::take(&mut cluster.queue);
    let gossip = cluster.nodes[0].own_record().clone();
    cluster.nodes[1].on_alive(&gossip.alive(), crate::membership::Source::Local);
    cluster.run(SECOND / 50);
    reply.into_values().for_each(|it| cluster.later(it));
    cluster.run(SECOND);
    cluster.send(0, "present");
    cluster.run(SECOND);
    assert_eq!(cluster.event_names(1), ["present"]);
}

/// One seed of a join can answer much later than another, which amounts to a second join.
#[test]
fn a_member_that_joins_again_skips_no_gossiped_event() {
    let config = Config {
        wires: crate::Wires::Memberlist,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.deaf.insert((0, 1));
    cluster.send(0, "missed");
    let joined = cluster.nodes[1].join(&[addr(0)], cluster.now);
    joined.expect("the join is accepted");
    cluster.run(SECOND);
    assert_eq!(cluster.event_names(1), ["missed"]);
}
