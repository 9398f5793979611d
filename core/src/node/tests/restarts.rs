//! Restarts with a snapshot.

use alloc::vec;

use super::*;
use crate::snapshot::{EventCursors, Record, Recorder, State};
use crate::wire::message;

const SECOND: Duration = Duration::from_secs(1);

impl Cluster {
    /// The snapshot that `at` would have written by now.
    fn snapshot(&self, at: usize) -> State {
        let mut state = State::new(false);
        let mut recorder = Recorder::new(&state);
        let mut records = vec![];
        for (n, event) in &self.events {
            if *n == at {
                recorder.event(event, &mut records);
            }
        }
        recorder.clocks(&self.nodes[at], &mut records);
        for record in &records {
            state.apply(record);
        }
        state
    }

    /// Restarts the node from its snapshot.
    fn restart(&mut self, n: usize, snapshot: &State, run: u8) {
        let now = self.now;
        let mut fresh = node(n, Config::lan(), run, now);
        fresh.restore(snapshot);
        fresh.rejoin(now).expect("there is a peer to dial");
        self.start(n, fresh);
    }

    fn send_event(&mut self, from: usize, name: &str) {
        let now = self.now;
        self.nodes[from]
            .user_event(name, b"", false, now)
            .expect("the event is accepted");
    }

    fn user_events(&self, at: usize) -> Vec<&str> {
        let received = self.events.iter().filter(|(n, _)| *n == at);
        received
            .filter_map(|(_, event)| match event {
                Event::User(event) => Some(&*event.name),
                _ => None,
            })
            .collect()
    }
}

/// As [`Cluster::joined`], with all events from the start.
fn cluster(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count, Config::lan());
    for n in 1..count {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    cluster
}

#[test]
fn a_snapshot_contains_the_members_and_the_clocks() {
    let mut cluster = cluster(3);
    cluster.send_event(1, "deploy");
    cluster.run(2 * SECOND);
    cluster.down.insert(2);
    cluster.run(30 * SECOND);
    let snapshot = cluster.snapshot(0);
    let alive: Vec<_> = snapshot.alive().keys().cloned().collect();
    assert_eq!(alive, [name(0), name(1)]);
    assert_eq!(snapshot.failed().get(&name(2)), Some(&addr(2)));
    assert_eq!(snapshot.event_clock(), 1);
    assert_eq!(snapshot.clock(), cluster.nodes[0].member_time().get() - 1);
}

#[test]
fn s_27_exactly_the_missed_events_come_after_a_restart() {
    let mut cluster = cluster(3);
    cluster.send_event(0, "before");
    cluster.run(5 * SECOND);
    let snapshot = cluster.snapshot(2);
    cluster.down.insert(2);
    cluster.send_event(0, "meanwhile");
    cluster.run(20 * SECOND);
    cluster.events.clear();
    cluster.restart(2, &snapshot, 2);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.user_events(2), ["meanwhile"]);
    assert_eq!(cluster.status(2, 0), Some(Status::Alive));
    assert_eq!(cluster.status(0, 2), Some(Status::Alive));
}

#[test]
fn s_04_after_a_power_loss_absent_members_fail_and_no_node_is_isolated() {
    let mut cluster = cluster(5);
    cluster.run(10 * SECOND);
    let snapshots: Vec<State> = (0..5).map(|n| cluster.snapshot(n)).collect();
    cluster.down.extend(0..5);
    cluster.run(SECOND);
    for n in [1, 2, 3] {
        cluster.restart(n, &snapshots[n], 2);
        cluster.run(20 * SECOND);
    }
    cluster.run(60 * SECOND);
    for n in [1, 2, 3] {
        for other in 0..5 {
            let expected = match other {
                0 | 4 => Status::Failed,
                _ => Status::Alive,
            };
            assert_eq!(cluster.status(n, other), Some(expected), "{other} at {n}");
        }
    }
}

#[test]
fn a_renamed_node_does_not_rejoin_itself() {
    let mut snapshot = State::new(false);
    snapshot.apply(&Record::Alive {
        name: name(7),
        addr: addr(0),
    });
    let mut renamed = node(0, Config::lan(), 2, Instant::ZERO);
    renamed.restore(&snapshot);
    assert!(renamed.rejoin(Instant::ZERO).is_err());
}

#[test]
fn s_34_stale_addresses_are_given_up_one_by_one() {
    let mut stale = State::new(false);
    for n in 10..60 {
        stale.apply(&Record::Alive {
            name: name(n),
            addr: addr(n),
        });
    }
    let mut cluster = Cluster::new(2, Config::lan());
    cluster.restart(1, &stale, 2);
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(20 * SECOND);
    assert_eq!(cluster.status(1, 0), Some(Status::Alive));
    let rejoin = cluster
        .outcomes
        .iter()
        .find_map(|(n, outcome)| match outcome {
            Outcome::Join { contacted, failed } if *n == 1 && contacted.is_empty() => {
                Some(failed.len())
            }
            _ => None,
        });
    assert_eq!(rejoin, Some(50), "all were tried, and the rejoin ended");
}

#[test]
fn an_unknown_node_recognises_a_large_cluster_by_its_latest_member() {
    let mut cluster = Cluster::new(49, Config::lan());
    for n in 1..48 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
        cluster.run(SECOND);
    }
    cluster.down.insert(47);
    let mut snapshot = State::new(false);
    for n in [0, 47] {
        let (name, addr) = (name(n), addr(n));
        snapshot.apply(&Record::Alive { name, addr });
    }
    // Gossip to the failed members would introduce the node.
    let mut config = Config::lan();
    config.gossip_to_dead = Duration::ZERO;
    let mut fresh = node(48, config, 2, cluster.now);
    fresh.restore(&snapshot);
    cluster.start(48, fresh);
    cluster.run(120 * SECOND);
    assert_eq!(cluster.status(48, 0), Some(Status::Alive));
}

#[test]
fn newcomers_do_not_make_a_restarted_node_forget_its_failed_members() {
    let mut cluster = cluster(5);
    let snapshot = cluster.snapshot(0);
    cluster.down.extend(0..5);
    cluster.run(SECOND);
    cluster.restart(0, &snapshot, 2);
    for n in [1, 2] {
        let now = cluster.now;
        cluster.start(n, node(n, Config::lan(), 2, now));
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
        cluster.run(10 * SECOND);
    }
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(10 * SECOND);
    assert_eq!(cluster.nodes[0].alive_count(), 3);
    assert_eq!(cluster.status(0, 4), Some(Status::Failed));
}

#[test]
fn implausible_clocks_in_a_snapshot_are_ignored() {
    let mut snapshot = State::new(false);
    snapshot.apply(&Record::Clock(u64::MAX));
    snapshot.apply(&Record::EventClock(1 << 63));
    snapshot.apply(&Record::QueryClock(41));
    let mut it = node(0, Config::lan(), 1, Instant::from_millis(1));
    it.restore(&snapshot);
    assert_eq!(it.member_time().get(), 1);
    assert_eq!(it.event_time().get(), 1);
    assert_eq!(it.query_time().get(), 42);
    assert_eq!(it.counters().dropped_implausible, 2);
    assert_eq!(it.member_count(), 1);
}

#[test]
fn a_restored_member_gets_its_tags_from_the_first_update() {
    let mut cluster = cluster(3);
    let now = cluster.now;
    let all = tags(&[("dc", "west")]);
    cluster.nodes[2].set_tags(&all, now).expect("accepted");
    cluster.run(5 * SECOND);
    let snapshot = cluster.snapshot(0);
    cluster.down.extend([0, 2]);
    cluster.run(60 * SECOND);
    let seen = |cluster: &Cluster| {
        let member = cluster.nodes[0].member(&name(2)).expect("it is listed");
        (member.status(), member.tags())
    };
    let now = cluster.now;
    let mut fresh = node(0, Config::lan(), 2, now);
    fresh.restore(&snapshot);
    assert_eq!(fresh.member(&name(2)).expect("listed").tags(), Tags::new());
    cluster.restart(0, &snapshot, 2);
    cluster.run(10 * SECOND);
    assert_eq!(seen(&cluster), (Status::Failed, all));
}

#[test]
fn a_member_that_the_others_have_forgotten_meanwhile_is_not_listed_after_a_restart() {
    let mut cluster = cluster(4);
    let snapshot = cluster.snapshot(0);
    cluster.down.extend([0, 3]);
    cluster.run(60 * SECOND);
    let now = cluster.now;
    cluster.nodes[1]
        .force_leave(&name(3), true, now)
        .expect("accepted");
    cluster.run(30 * SECOND);
    assert_eq!(cluster.status(2, 3), None);
    cluster.restart(0, &snapshot, 2);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.status(0, 3), None);
    assert_eq!(cluster.nodes[0].alive_count(), 3);
}

#[test]
fn cursors_recover_a_concurrent_event_that_was_in_flight_at_the_stop() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.deaf.insert((1, 2));
    cluster.send_event(0, "delivered");
    cluster.send_event(1, "in flight");
    cluster.run(SECOND / 100);
    assert_eq!(cluster.user_events(2), ["delivered"]);

    let mut snapshot = cluster.snapshot(2);
    snapshot.apply(&Record::Alive {
        name: name(0),
        addr: addr(0),
    });
    let cursors = Recorder::new(&snapshot).cursors(&cluster.nodes[2]).unwrap();
    cluster.restart(2, &snapshot, 2);
    cluster.nodes[2].restore_event_cursors(&cursors);
    cluster.deaf.clear();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.user_events(2), ["delivered", "in flight"]);
}

impl Cluster {
    /// Returns the snapshot and the cursors of a node that has been in a cluster.
    fn files(&self, at: usize) -> (State, EventCursors) {
        let snapshot = self.snapshot(at);
        let cursors = Recorder::new(&snapshot).cursors(&self.nodes[at]);
        (snapshot, cursors.expect("it has a history"))
    }

    /// Starts a node from its files, with node 0 as its seed.
    fn resume(&mut self, n: usize, (snapshot, cursors): &(State, EventCursors)) {
        self.start(n, node(n, Config::lan(), 2, self.now));
        self.nodes[n].restore(snapshot);
        self.nodes[n].restore_event_cursors(cursors);
        self.join_seeds(n, &[0]);
    }

    fn loss_reports(&self, at: usize) -> u64 {
        self.nodes[at].counters().events_missed
    }

    /// Lets node `at` receive an event of a legacy member.
    fn gossip(&mut self, at: usize, time: u64, name: &str) {
        let event = message::UserEvent {
            ltime: crate::LamportTime::new(time),
            name,
            payload: b"",
            coalesce: false,
        };
        let bytes = packet(&Message::Serf(message::SerfMessage::UserEvent(event)));
        self.nodes[at].handle_datagram(addr(9), &bytes, self.now);
    }
}

#[test]
fn a_node_that_left_and_restarts_delivers_what_it_missed() {
    for before in [&[][..], &["before"]] {
        let mut cluster = cluster(3);
        before.iter().for_each(|name| cluster.send_event(0, name));
        cluster.run(SECOND);
        cluster.leave_and_stop(2);
        let mut files = cluster.files(2);
        files.0.apply(&Record::Leave);
        cluster.send_event(0, "meanwhile");
        cluster.run(60 * SECOND);
        cluster.resume(2, &files);
        cluster.run(5 * SECOND);
        assert_eq!(cluster.user_events(2), [before, &["meanwhile"]].concat());
        assert_eq!(cluster.loss_reports(2), 0);
    }
}

#[test]
fn cursors_that_are_older_than_the_snapshot_are_ignored() {
    let mut cluster = cluster(2);
    let (_, stale) = cluster.files(1);
    cluster.send_event(0, "once");
    cluster.run(SECOND);
    cluster.resume(1, &(cluster.snapshot(1), stale));
    cluster.run(5 * SECOND);
    assert_eq!(cluster.user_events(1), ["once"]);
}

#[test]
fn a_join_through_an_unknown_member_skips_no_events() {
    let mut cluster = Cluster::new(3, Config::lan());
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(5 * SECOND);
    cluster.partition(&[1], &[0, 2]);
    cluster.nodes[2].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND);
    cluster.send_event(0, "missed");
    cluster.run(60 * SECOND);
    cluster.refusing.remove(&(1, 2));
    cluster.nodes[1].join(&[addr(2)], cluster.now).unwrap();
    cluster.run(SECOND);
    assert_eq!(cluster.user_events(1), ["missed"]);
}

#[test]
fn a_node_that_started_alone_delivers_the_events_since_its_start() {
    let mut cluster = Cluster::new(3, Config::lan());
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND);
    cluster.send_event(0, "earlier");
    cluster.run(5 * SECOND);
    cluster.partition(&[2], &[0, 1]);
    cluster.join_seeds(2, &[0, 2]);
    cluster.run(5 * SECOND);
    cluster.send_event(0, "later");
    cluster.run(5 * SECOND);
    cluster.heal();
    cluster.run(30 * SECOND);
    assert_eq!(cluster.user_events(2), ["later"]);
    assert_eq!(cluster.loss_reports(2), 0);
}

#[test]
fn a_joining_node_that_loses_its_first_peer_delivers_the_events_since_its_start() {
    for (reconnect_timeout, status) in [(600 * SECOND, Some(Status::Failed)), (SECOND, None)] {
        let mut cluster = Cluster::new(
            2,
            Config {
                reconnect_timeout,
                ..Config::lan()
            },
        );
        cluster.partition(&[0], &[1]);
        cluster.join_seeds(1, &[0]);
        let peer = cluster.nodes[0].own_record().clone();
        cluster.nodes[1].on_alive(&peer.alive(), crate::membership::Source::Local);
        cluster.run(5 * SECOND);
        cluster.send_event(0, "later");
        cluster.run(60 * SECOND);
        assert_eq!(cluster.status(1, 0), status);
        cluster.heal();
        cluster.join_seeds(1, &[0]);
        cluster.run(5 * SECOND);
        assert_eq!(cluster.user_events(1), ["later"]);
    }
}

#[test]
fn a_seed_that_answers_after_another_new_node_hides_no_event_since_the_start() {
    let mut cluster = Cluster::new(3, Config::lan());
    cluster.absent_hosts_are_silent = true;
    let seeds = [addr(1), addr(9)];
    cluster.nodes[2].join(&seeds, cluster.now).unwrap();
    cluster.run(SECOND);
    cluster.send_event(0, "later");
    cluster.run(SECOND);
    cluster.nodes[2].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(5 * SECOND);
    assert_eq!(cluster.user_events(2), ["later"]);
}

#[test]
fn a_crash_during_a_partition_hides_no_event_of_the_other_side() {
    // Whether the near and the far event come from legacy members, and the outcome for the far one.
    for (near, far, delivered, reported) in [
        (false, false, 1, 0),
        (true, false, 0, 1),
        (false, true, 0, 1),
        (true, true, 0, 1),
    ] {
        let mut cluster = cluster(3);
        cluster.partition(&[0, 1], &[2]);
        for (at, is_legacy, name) in [(0, near, "near"), (2, far, "far")] {
            match is_legacy {
                true => cluster.gossip(at, 1, name),
                false => cluster.send_event(at, name),
            }
        }
        cluster.run(60 * SECOND);
        cluster.resume(1, &cluster.files(1));
        cluster.run(5 * SECOND);
        assert_eq!(cluster.loss_reports(1), 0);
        cluster.heal();
        cluster.run(30 * SECOND);
        let outcome = (cluster.user_events(1).len() - 1, cluster.loss_reports(1));
        assert_eq!(outcome, (delivered, reported), "{near} {far}");
    }
}

#[test]
fn a_node_that_meets_the_cluster_by_gossip_skips_no_event_since_its_start() {
    let mut cluster = cluster(3);
    cluster.send_event(0, "earlier");
    cluster.run(SECOND);
    cluster.refusing.extend([(2, 0), (2, 1), (0, 2), (1, 2)]);
    cluster.start(2, node(2, Config::lan(), 2, cluster.now));
    cluster.join_seeds(2, &[0]);
    cluster.events.clear();
    let seed = cluster.nodes[0].own_record().clone();
    cluster.nodes[2].on_alive(&seed.alive(), crate::membership::Source::Local);
    cluster.deaf.extend([(0, 2), (1, 2)]);
    cluster.run(SECOND);
    cluster.send_event(0, "later");
    cluster.refusing.clear();
    cluster.nodes[2].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND);
    assert_eq!(cluster.user_events(2), ["later"]);
}

#[test]
fn a_restarted_peer_hides_no_event_that_was_sent_during_a_slow_join() {
    let mut cluster = cluster(3);
    cluster.down.insert(2);
    cluster.run(SECOND);
    cluster.start(2, node(2, Config::lan(), 2, cluster.now));
    cluster.partition(&[2], &[0, 1]);
    cluster.join_seeds(2, &[0]);
    let names = [name(0), name(1)];
    let met = alive_message(1, addr(1), 1, &names);
    cluster.nodes[2].handle_datagram(addr(1), &met, cluster.now);
    cluster.run(SECOND);
    cluster.send_event(1, "deploy");
    cluster.run(7 * SECOND);
    let cursors = cluster.nodes[0].events.save(1).unwrap();
    let snapshot = cluster.snapshot(0);
    let mut restarted = node(0, Config::lan(), 2, cluster.now);
    restarted.restore(&snapshot);
    restarted.restore_event_cursors(&cursors);
    cluster.start(0, restarted);
    cluster.heal();
    cluster.join_seeds(2, &[0]);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.user_events(2), ["deploy"]);
}

#[test]
fn a_former_member_skips_no_event_that_was_sent_while_its_only_seed_was_slow() {
    let mut cluster = cluster(3);
    let former = [0, 1, 2].map(|n| cluster.nodes[n].own_record().clone());
    cluster.start(2, node(2, Config::lan(), 2, cluster.now));
    cluster.queue.clear();
    cluster.nodes[2].join(&[addr(0)], cluster.now).unwrap();
    cluster.drain(2);
    let dial = core::mem::take(&mut cluster.queue);
    for record in former {
        let mut alive = record.alive();
        alive.incarnation += 1;
        cluster.nodes[2].on_alive(&alive, crate::membership::Source::Local);
    }
    cluster.deaf.extend([(0, 2), (1, 2)]);
    cluster.run(SECOND / 20);
    cluster.send_event(1, "deploy");
    cluster.run(SECOND / 20);
    dial.into_values().for_each(|it| cluster.later(it));
    cluster.run(SECOND / 20);
    cluster.deaf.clear();
    cluster.run(30 * SECOND);
    assert_eq!(cluster.user_events(2), ["deploy"]);
}

#[test]
fn a_node_that_has_moved_is_recognised_by_its_former_address() {
    let mut cluster = cluster(3);
    let mut snapshot = State::new(false);
    for n in 0..2 {
        let (name, addr) = (name(n), addr(n));
        snapshot.apply(&Record::Alive { name, addr });
    }
    cluster.down.insert(0);
    cluster.run(DETECTION);
    let moved = cluster.replace(0);
    cluster.nodes[moved].restore(&snapshot);
    cluster.nodes[moved].rejoin(cluster.now).unwrap();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.nodes[moved].alive_count(), 3);
}

#[test]
fn a_node_among_its_own_seeds_also_drops_the_members_that_were_pruned() {
    let mut cluster = cluster(4);
    let snapshot = cluster.snapshot(0);
    cluster.down.extend([0, 3]);
    cluster.run(60 * SECOND);
    let now = cluster.now;
    cluster.nodes[1].force_leave(&name(3), true, now).unwrap();
    cluster.run(30 * SECOND);
    let now = cluster.now;
    let mut restarted = node(0, Config::lan(), 2, now);
    restarted.restore(&snapshot);
    restarted.join(&[addr(0), addr(1)], now).unwrap();
    cluster.start(0, restarted);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.nodes[0].alive_count(), 3);
    assert_eq!(cluster.status(0, 3), None);
}
