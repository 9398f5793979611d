//! Repair of events that the tree has not delivered, while other members are sick.

use alloc::boxed::Box;
use alloc::string::ToString;

use super::*;
use crate::clock::LamportTime;
use crate::context::delay::{Place, Seen};
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::repair::RequestKind;
use crate::wire::message::{ChainedEvent, Sender, Topic, UserEvent};

impl Cluster {
    /// Gives node `n` the event of one sender that has this Lamport time, as if it had come down the tree.
    fn give_event(&mut self, n: usize, time: u64, payload: &[u8]) {
        self.give_event_from(None, n, time, payload);
    }

    fn give_event_from(&mut self, sender: Option<&Name>, n: usize, time: u64, payload: &[u8]) {
        let name = (time - 1).to_string();
        let chained = ChainedEvent {
            origin: 7,
            previous: LamportTime::new(time - 1),
            event: UserEvent {
                ltime: LamportTime::new(time),
                name: &name,
                payload,
                coalesce: false,
            },
        };
        let sender = Sender {
            name: sender.map(Into::into),
            sent: None,
        };
        self.nodes[n].handle_tick(self.now);
        self.nodes[n].spreader().on_tree_event(&chained, sender);
    }

    fn has_missed_events(&self, n: usize) -> bool {
        let mut events = self.events.iter();
        events.any(|(at, event)| *at == n && matches!(event, Event::EventsMissed { .. }))
    }

    /// Gives an event to all nodes but one, and keeps that apart until repair no longer leaves the event to the tree.
    fn leave_behind(&mut self, behind: usize) {
        let size = self.nodes.len();
        for n in (0..size).filter(|n| *n != behind) {
            self.give_event(n, 1, &[]);
        }
        self.sever(behind..behind + 1, 0..size);
        self.run(Config::lan().gossip_interval);
        self.mend();
    }
}

#[test]
fn a_peer_that_offers_a_repair_and_does_not_answer_delays_no_request_for_a_gap() {
    let mut cluster = Cluster::joined(2, Config::lan());
    for (n, time) in [(0, 1), (0, 2), (1, 2)] {
        cluster.give_event(n, time, &[]);
    }
    let Node { repair, cx, .. } = &mut cluster.nodes[1];
    repair.begin(Topic::Events, addr(9), 1, RequestKind::Whole, cx);
    cluster.run(SECOND / 4);
    assert!(cluster.has_numbered(1, 2));
}

#[test]
fn many_gaps_in_the_events_of_one_sender_are_repaired_together() {
    let mut cluster = Cluster::joined(2, Config::lan());
    // Six of these events just fill the first delta, which is therefore not truncated.
    for (n, every) in [(0, 1), (1, 7)] {
        for time in (every..=140_u64).step_by(every as usize) {
            cluster.give_event(n, time, &[0; 350]);
        }
    }
    cluster.run(SECOND);
    assert!(cluster.has_numbered(1, 140));
}

#[test]
fn a_backlog_below_the_floor_arrives_as_quickly_as_any_other() {
    for floor in [0, 1000] {
        let mut cluster = Cluster::joined(2, Config::lan());
        let log = &mut cluster.nodes[1].events.log;
        log.raise_floor(LamportTime::new(floor), cluster.now);
        cluster.run(SECOND);
        for time in 1..=500 {
            cluster.give_event(0, time, &[0; 400]);
        }
        cluster.run(3 * SECOND);
        assert!(cluster.has_numbered(1, 500), "floor {floor}");
    }
}

#[test]
fn a_helper_compares_checksums_in_place_of_a_silent_member() {
    for asks_helper in [false, true] {
        let mut cluster = Cluster::joined(2, Config::lan());
        cluster.leave_behind(1);
        cluster.nodes[1].handle_tick(cluster.now);
        let Node { members, cx, .. } = &mut cluster.nodes[1];
        let helper = members.named((&name(0)).into()).expect("a member");
        if asks_helper {
            cx.push(Output::IndirectPing {
                seq: 1,
                target: Box::new((name(9), addr(9))),
                helper: cx.dest(&helper.profile),
                nack: false,
                dial: false,
            });
        }
        cluster.run(SECOND / 100);
        assert_eq!(cluster.has_numbered(1, 1), asks_helper);
    }
}

#[test]
fn a_slow_peer_that_has_emptied_the_budget_stops_no_repair_between_prompt_ones() {
    let (size, behind) = (6, 3);
    let mut cluster = Cluster::joined(size, Config::lan());
    cluster.leave_behind(behind);
    for _ in 0..6 {
        for node in &mut cluster.nodes {
            node.cx.on_queue(Place::untagged(addr(9)), SECOND);
        }
        cluster.run(SECOND / 2);
    }
    assert!(cluster.has_numbered(behind, 1));
}

#[test]
fn a_node_whose_budget_a_queue_has_emptied_asks_a_neighbour_unless_the_ack_was_prompt() {
    let (size, far) = (22, 11);
    for (has_queue, millis, asks_far) in [(false, 100, true), (true, 100, false), (true, 10, true)]
    {
        let mut cluster = Cluster::joined(size, Config::lan());
        cluster.run(3 * SECOND);
        let node = &mut cluster.nodes[0];
        if has_queue {
            let late = Place::untagged(addr(99));
            node.cx.on_round_trip(late, SECOND, Seen::Nothing);
        }
        let mut theirs = node.repair_handler().checksums();
        theirs.topics[Topic::Events as usize] ^= 2;
        let peer = node.members.table().find((&name(far)).into());
        let mut repair = node.repair_handler();
        repair.on_probe_ack(theirs, peer.expect("a member"), SECOND / 1_000 * millis);
        let is_asked = |peer: &usize| {
            let member = node.members.named((&name(*peer)).into());
            let id = member.expect("a member").profile.id;
            node.broadcast.is_sending(id)
        };
        let asked = Vec::from_iter((1..size).filter(is_asked));
        assert!(
            matches!(asked[..], [peer] if (peer == far) == asks_far),
            "{asked:?}"
        );
    }
}

#[test]
fn a_node_asks_for_an_overdue_repair_only_once_and_not_through_a_queue() {
    for (round_trip, requests) in [(SECOND / 100, 1), (SECOND, 0)] {
        let mut cluster = Cluster::joined(2, Config::lan());
        cluster.run(3 * SECOND);
        let node = &mut cluster.nodes[0];
        for _ in 0..2 {
            node.cx.on_queue(Place::untagged(addr(9)), SECOND);
        }
        let mut theirs = node.repair_handler().checksums();
        theirs.topics[Topic::Events as usize] ^= 2;
        let peer = node.members.table().find((&name(1)).into());
        let before = node.counters().recovery_bytes;
        for _ in 0..3 {
            let mut repair = node.repair_handler();
            repair.on_probe_ack(theirs, peer.expect("a member"), round_trip);
        }
        assert_eq!(node.counters().recovery_bytes - before, requests * 140);
    }
}

#[test]
fn a_gap_waits_for_the_answer_of_its_sender_while_that_lives() {
    let config = Config {
        push_pull_interval: Duration::ZERO,
        suspicion_mult: 60,
        ..Config::lan()
    };
    for has_event in [true, false] {
        let mut cluster = Cluster::joined(2, config.clone());
        cluster.sever(0..1, 1..2);
        if has_event {
            cluster.give_event_from(Some(&name(0)), 0, 1, &[]);
        }
        cluster.give_event_from(Some(&name(0)), 1, 2, &[]);
        cluster.run(30 * SECOND);
        assert!(!cluster.has_missed_events(1));
        cluster.mend();
        cluster.run(20 * SECOND);
        assert_eq!(cluster.has_numbered(1, 2), has_event);
        assert_eq!(cluster.has_missed_events(1), !has_event);
    }
}

#[test]
fn a_gap_is_given_up_when_its_sender_has_failed() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.sever(0..1, 1..2);
    cluster.give_event_from(Some(&name(0)), 1, 2, &[]);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.status(1, 0), Some(Status::Failed));
    assert!(cluster.has_missed_events(1));
}

#[test]
fn a_node_whose_probes_are_held_up_asks_the_sender_of_a_ping() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.run(3 * SECOND);
    cluster.nodes[1].cx.timers.stop(Timer::Probe);
    cluster.leave_behind(1);
    // No offer will come.
    for node in &mut cluster.nodes {
        node.cx.spend(node.cx.site, 10_000);
    }
    cluster.run(3 * SECOND);
    assert!(cluster.has_numbered(1, 1));
}
