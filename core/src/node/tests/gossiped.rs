//! Loss reports for gossiped events, in a cluster that also uses the tree.

use core::ops::Range;

use super::*;
use crate::LamportTime;
use crate::reconcile::Delta;
use crate::wire::message::UserEvent;

/// Returns two nodes that remember four Lamport times, after a tree event at time 1.
fn cluster() -> Cluster {
    let config = Config {
        event_buffer: 4,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.send(0, "first");
    cluster.run(SECOND);
    cluster
}

/// Gives node 1 a gossiped event by repair, and returns the times that it has reported since the
/// last call.
fn repair(cluster: &mut Cluster, time: u64) -> Vec<Range<u64>> {
    let mut delta = Delta::new(usize::MAX);
    delta.push(&UserEvent {
        ltime: LamportTime::new(time),
        name: "gossiped",
        payload: b"",
        coalesce: false,
    });
    let node = &mut cluster.nodes[1];
    node.events.apply_gossiped(&delta.list, &mut node.cx);
    cluster.drain(1);
    reported(cluster)
}

fn reported(cluster: &mut Cluster) -> Vec<Range<u64>> {
    let missed = |(n, event)| match event {
        Event::EventsMissed { from, until } if n == 1 => Some(from.get()..until.get()),
        _ => None,
    };
    cluster.events.drain(..).filter_map(missed).collect()
}

#[test]
fn unseen_times_are_reported_once_a_gossiped_event_turns_up() {
    let mut cluster = cluster();
    let sender_clock = &mut cluster.nodes[0].events.clock;
    assert!(sender_clock.witness(LamportTime::new(19)));
    cluster.send(0, "at time 20");
    cluster.run(SECOND);
    assert!(reported(&mut cluster).is_empty());
    assert_eq!(repair(&mut cluster, 5), [Range { start: 2, end: 17 }]);
    assert!(repair(&mut cluster, 6).is_empty());
}

#[test]
fn unseen_times_that_the_log_repairs_are_never_reported() {
    let mut cluster = cluster();
    cluster.deaf.insert((0, 1));
    (2..20).for_each(|_| cluster.send(0, "left to repair"));
    cluster.run(6 * SECOND);
    cluster.deaf.clear();
    cluster.send(0, "at time 20");
    cluster.run(10 * SECOND);
    assert_eq!(cluster.event_names(1).len(), 20);
    assert!(repair(&mut cluster, 21).is_empty());
}

#[test]
fn an_old_event_that_shares_its_time_is_reported_once() {
    let mut cluster = cluster();
    (2..20).for_each(|_| cluster.send(0, "delivered"));
    cluster.run(SECOND);
    assert_eq!(repair(&mut cluster, 5), [Range { start: 5, end: 6 }]);
    assert!(repair(&mut cluster, 5).is_empty());
}

#[test]
fn a_report_of_later_times_does_not_cover_an_event_that_shares_an_earlier_one() {
    let mut cluster = cluster();
    (2..10).for_each(|_| cluster.send(0, "delivered"));
    cluster.run(SECOND);
    assert_eq!(repair(&mut cluster, 20), [Range { start: 10, end: 17 }]);
    assert_eq!(repair(&mut cluster, 5), [Range { start: 5, end: 6 }]);
}

#[test]
fn a_push_pull_carries_the_whole_buffer_although_repair_keeps_fewer_events() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let Node { events, cx, .. } = &mut cluster.nodes[0];
    for n in 0..600_u64 {
        let event = UserEvent {
            ltime: LamportTime::new(1 + n / 3),
            name: "gossiped",
            payload: &n.to_le_bytes(),
            coalesce: false,
        };
        events.on_gossiped_event(&event, cx);
    }
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND / 10);
    assert_eq!(cluster.nodes[1].counters().user_events, 600);
}

#[test]
fn an_event_from_a_lagging_clock_that_turns_up_long_after_the_join_is_reported() {
    let mut cluster = Cluster::new(2, Config::lan());
    assert!(cluster.nodes[0].events.clock.witness(LamportTime::new(19)));
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND);
    assert!(repair(&mut cluster, 5).is_empty());
    cluster.run(20 * SECOND);
    assert_eq!(repair(&mut cluster, 6), [Range { start: 6, end: 7 }]);
}

#[test]
fn an_event_that_no_peer_has_any_more_is_reported_once_in_a_quiet_cluster() {
    let config = Config {
        wires: crate::Wires::Memberlist,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.send(0, "delivered");
    // A restart keeps the clock, and loses the events.
    assert!(cluster.nodes[0].events.clock.witness(LamportTime::new(2)));
    cluster.send(0, "delivered too");
    cluster.run(25 * SECOND);
    assert!(reported(&mut cluster).is_empty());
    cluster.run(200 * SECOND);
    assert_eq!(reported(&mut cluster), [Range { start: 2, end: 3 }]);
}

#[test]
fn such_an_event_is_also_reported_after_the_last_legacy_member_has_gone() {
    let mut cluster = Cluster::joined(2, Config::lan());
    // As after a restart, which skips no events.
    cluster.nodes[1].events.joined_at = None;
    assert!(cluster.nodes[0].events.clock.witness(LamportTime::new(1)));
    cluster.send(0, "delivered");
    cluster.run(200 * SECOND);
    assert_eq!(reported(&mut cluster), [Range { start: 1, end: 2 }]);
}

#[test]
fn an_event_in_flight_is_not_reported_when_push_pull_is_off() {
    let config = Config {
        wires: crate::Wires::Memberlist,
        push_pull_interval: Duration::ZERO,
        reap_interval: SECOND / 10,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.lagging = Some(0);
    assert!(cluster.nodes[1].events.clock.witness(LamportTime::new(1)));
    cluster.send(0, "slow");
    cluster.run(60 * SECOND);
    assert!(reported(&mut cluster).is_empty());
}

#[test]
fn a_restarted_node_does_not_report_the_events_that_it_delivered_before_its_clock_jumped() {
    let config = Config {
        event_buffer: 4,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.nodes[1].events.joined_at = None;
    cluster.nodes[1].events.resume(cluster.now);
    cluster.send(0, "delivered");
    cluster.run(SECOND);
    assert!(cluster.nodes[0].events.clock.witness(LamportTime::new(19)));
    cluster.send(0, "far ahead");
    cluster.run(200 * SECOND);
    assert!(reported(&mut cluster).iter().all(|it| it.start > 1));
}
