//! Split clusters reunite, and separate clusters stay apart.

use super::*;
use crate::snapshot::{Record, State};
use crate::{Seeds, Wire};

/// The time between a node's turns to redial, in a small cluster.
const TURN: Duration = Duration::from_secs(5);

fn seeds(nodes: &[usize]) -> Seeds {
    Seeds {
        addrs: nodes.iter().copied().map(addr).collect(),
        ..Seeds::default()
    }
}

fn formats() -> [Config; 2] {
    let legacy = Config {
        wires: crate::Wires::Memberlist,
        ..Config::lan()
    };
    [Config::lan(), legacy]
}

/// Returns a snapshot with `count` members that are gone for good.
fn dead_members(count: usize, listed_alive: bool) -> State {
    let mut snapshot = State::new(false);
    for n in 0..count {
        let name = name(1000 + n);
        let addr = SocketAddr::from(([10, 1, (n / 100) as u8, 150 + (n % 100) as u8], 7946));
        snapshot.apply(&match listed_alive {
            true => Record::Alive { name, addr },
            false => Record::Failed { name, addr },
        });
    }
    snapshot
}

impl Cluster {
    /// Replaces the process at an address.
    pub(super) fn start(&mut self, n: usize, fresh: Node) {
        self.nodes[n] = fresh;
        self.peers
            .retain(|&(from, _), &mut (to, _)| from != n && to != n);
        self.down.remove(&n);
    }

    pub(super) fn join_seeds(&mut self, n: usize, nodes: &[usize]) {
        self.nodes[n].set_seeds(seeds(nodes));
        let joined = self.nodes[n].join_any(&seeds(nodes).addrs, false, self.now);
        joined.expect("accepted");
    }

    pub(super) fn partition(&mut self, one: &[usize], other: &[usize]) {
        for (&a, &b) in one.iter().flat_map(|a| other.iter().map(move |b| (a, b))) {
            self.deaf.extend([(a, b), (b, a)]);
            self.refusing.extend([(a, b), (b, a)]);
        }
    }

    pub(super) fn heal(&mut self) {
        self.deaf.clear();
        self.refusing.clear();
    }

    pub(super) fn leave_and_stop(&mut self, n: usize) {
        self.nodes[n].leave(self.now).expect("accepted");
        self.run(10 * SECOND);
        self.down.insert(n);
    }

    fn syncs_started(&self) -> u64 {
        let counters = self.nodes.iter().map(Node::counters);
        counters.map(|it| it.syncs_started).sum()
    }
}

#[test]
fn seeds_that_leave_and_restart_are_found_again() {
    for config in formats() {
        for (restarted, away) in [(&[0][..], 0), (&[0], 3600), (&[0, 1], 0), (&[0, 1], 100)] {
            let mut cluster = Cluster::new(5, config.clone());
            (0..5).for_each(|n| cluster.join_seeds(n, restarted));
            cluster.run(10 * SECOND);
            restarted.iter().for_each(|&n| cluster.leave_and_stop(n));
            cluster.run(away * SECOND);
            for &n in restarted {
                cluster.start(n, node(n, config.clone(), 2, cluster.now));
                cluster.join_seeds(n, restarted);
            }
            cluster.run(TURN + 2 * SECOND);
            assert_eq!(cluster.alive(), [5; 5], "{restarted:?} after {away} s");
        }
    }
}

#[test]
fn a_member_that_left_and_is_no_configured_seed_is_not_pulled_back() {
    let config = Config {
        tombstone_timeout: 60 * SECOND,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(3, config.clone());
    cluster.leave_and_stop(0);
    cluster.start(0, node(0, config, 2, cluster.now));
    cluster.run(600 * SECOND);
    assert_eq!(cluster.alive(), [1, 2, 2]);
}

#[test]
fn a_seed_name_is_resolved_in_every_turn() {
    let mut cluster = Cluster::new(2, Config::lan());
    cluster.nodes[1].set_seeds(Seeds {
        has_names: true,
        ..Seeds::default()
    });
    cluster.run(4 * TURN);
    let requests = cluster.events.iter();
    let requests = requests.filter(|it| **it == (1, Event::ResolveSeeds));
    assert_eq!(requests.count(), 4);
    cluster.nodes[1].dial_seeds(&[addr(0), addr(1)], cluster.now);
    cluster.run(SECOND);
    assert_eq!(
        (cluster.alive(), cluster.syncs_started()),
        ([2; 2].into(), 1)
    );
}

#[test]
fn long_dead_members_do_not_delay_the_end_of_a_partition() {
    for (dead, udp) in [(0, true), (2000, true), (200, false)] {
        let mut cluster = Cluster::new(2, Config::lan());
        let snapshot = dead_members(dead, false);
        cluster
            .nodes
            .iter_mut()
            .for_each(|it| it.restore(&snapshot));
        cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
        cluster.run(5 * SECOND);
        cluster.partition(&[0], &[1]);
        cluster.run(70 * SECOND);
        assert_eq!(cluster.alive(), [1, 1]);
        cluster.refusing.clear();
        if udp {
            cluster.deaf.clear();
        }
        // A side that has not refuted in the first push/pull needs its own turn without UDP.
        cluster.run(TURN * if udp { 1 } else { 2 } + SECOND);
        assert_eq!(cluster.alive(), [2, 2], "{dead} dead members");
    }
}

#[test]
fn a_restart_finds_the_live_member_among_silent_ones() {
    for (dead, listed_alive) in [(200, true), (2000, false)] {
        let mut snapshot = dead_members(dead, listed_alive);
        let (name, addr) = (name(0), addr(0));
        snapshot.apply(&Record::Alive { name, addr });
        for run in 0..8 {
            let mut cluster = Cluster::new(2, Config::lan());
            cluster.absent_hosts_are_silent = true;
            cluster.start(1, node(1, Config::lan(), run, cluster.now));
            cluster.nodes[1].restore(&snapshot);
            cluster.nodes[1].rejoin(cluster.now).unwrap();
            cluster.run(SECOND);
            assert_eq!(
                (cluster.alive(), cluster.outcomes.len()),
                ([2; 2].into(), 1)
            );
        }
    }
}

#[test]
fn a_join_through_any_seed_waits_for_a_peer_but_not_for_silent_seeds() {
    let mut cluster = Cluster::new(2, Config::lan());
    cluster.absent_hosts_are_silent = true;
    let seeds: Vec<usize> = (1..100).chain([0]).collect();
    cluster.join_seeds(1, &seeds);
    cluster.run(SECOND);
    let [(1, Outcome::Join { contacted, .. })] = &cluster.outcomes[..] else {
        panic!("the join has completed: {:?}", cluster.outcomes);
    };
    assert_eq!(contacted, &[addr(1), addr(0)]);
}

#[test]
fn a_reused_address_does_not_merge_two_clusters() {
    let config = Config {
        reconnect_timeout: 120 * SECOND,
        ..Config::lan()
    };
    // At once, the address still gets probes, gossip and periodic push/pulls.
    for unused_for in [0, 10, 60] {
        let mut cluster = Cluster::new(5, config.clone());
        for n in 1..4 {
            cluster.nodes[n].join(&[addr(0)], cluster.now).unwrap();
        }
        cluster.run(10 * SECOND);
        cluster.down.insert(0);
        cluster.run(unused_for * SECOND);
        let identity = Identity::new(name(9), addr(0));
        let params = Params::new(config.clone()).unwrap();
        cluster.start(
            0,
            Node::new(identity, params, [9; 32], cluster.now).unwrap(),
        );
        cluster.join_seeds(0, &[4]);
        cluster.nodes[1].dialler().exchange(addr(0), Wire::Native);
        for run in 2..12 {
            cluster.start(3, node(3, config.clone(), run, cluster.now));
            cluster.nodes[3]
                .set_tags(&tags(&[("run", &format!("{run}"))]), cluster.now)
                .unwrap();
            cluster.join_seeds(3, &[1]);
            cluster.run(SECOND);
        }
        cluster.run(400 * SECOND);
        assert_eq!(cluster.alive(), [2, 3, 3, 3, 2], "after {unused_for} s");
    }
}

#[test]
fn members_that_have_reaped_each_other_reunite_through_the_address_of_their_join() {
    let config = Config {
        reconnect_timeout: 60 * SECOND,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(4, config);
    cluster.partition(&[0, 1], &[2, 3]);
    cluster.run(300 * SECOND);
    assert!(cluster.nodes.iter().all(|it| it.member_count() == 2));
    cluster.heal();
    cluster.run(35 * SECOND);
    assert_eq!(cluster.alive(), [4; 4]);
}

#[test]
fn a_join_remembers_the_live_member_at_an_address_and_not_one_that_has_left_it() {
    let config = Config {
        reconnect_timeout: Duration::from_secs(20),
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config.clone());
    cluster.leave_and_stop(0);
    let (identity, params) = (
        Identity::new(name(9), addr(0)),
        Params::new(config).unwrap(),
    );
    cluster.start(
        0,
        Node::new(identity, params, [2; 32], cluster.now).unwrap(),
    );
    cluster.nodes[1].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND / 10);
    cluster.partition(&[0], &[1]);
    cluster.run(120 * SECOND);
    assert!(cluster.nodes[1].member(&name(9)).is_none(), "it is reaped");
    cluster.heal();
    cluster.run(7 * TURN);
    assert_eq!(cluster.status(1, 9), Some(Status::Alive));
}

#[test]
fn a_live_seed_is_not_dialled_and_an_alias_of_it_rarely() {
    let config = Config {
        push_pull_interval: Duration::ZERO,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    let before = cluster.syncs_started();
    cluster.nodes[1].set_seeds(seeds(&[0, 1]));
    cluster.run(600 * SECOND);
    assert_eq!(cluster.syncs_started(), before);

    let mut alias = Seeds::default();
    alias.addrs.push(SocketAddr::new(addr(0).ip(), 1));
    cluster.nodes[1].set_seeds(alias);
    cluster.run(3600 * SECOND);
    let syncs = cluster.syncs_started() - before;
    assert!((55..75).contains(&syncs), "{syncs}");
}

#[test]
fn a_cluster_of_ten_thousand_redials_a_lost_seed_a_few_times_per_second() {
    let config = Config {
        probe_interval: 3600 * SECOND,
        push_pull_interval: Duration::ZERO,
        ..Config::lan()
    };
    let mut template = node(0, config, 1, Instant::ZERO);
    for n in 1..10_000 {
        let addr = SocketAddr::from(([10, 1, (n >> 8) as u8, n as u8], 7946));
        let member = Identity::new(name(n), addr);
        template.insert_member(&member, crate::Wires::Auto).unwrap();
    }
    for n in 0..10 {
        let clone = template.clone_as(&name(n), [n as u8; 32], Instant::ZERO);
        let (mut node, mut dials) = (clone.unwrap(), 0);
        node.set_seeds(seeds(&[7]));
        loop {
            match node.poll_action(&mut Vec::new()) {
                Action::OpenStream { to, .. } => dials += u32::from(to == addr(7)),
                Action::Wait(Some(at)) if at < Instant::ZERO + 1800 * SECOND => {
                    node.handle_tick(at)
                }
                Action::Wait(_) => break,
                _ => {}
            }
        }
        assert_eq!(dials, 3, "one per node in ten minutes");
    }
}

/// It answers pings, so it never fails and is not redialled.
#[test]
fn members_that_restart_at_once_without_state_are_found_again() {
    let [current, legacy] = formats();
    for (size, restarted, udp) in [(2, 1, true), (5, 1, true), (5, 2, true), (5, 1, false)] {
        for (config, run) in [(&current, 2), (&current, 3), (&legacy, 2)] {
            let mut cluster = Cluster::new(size, current.clone());
            let seeds: Vec<_> = (0..restarted).collect();
            (0..restarted).for_each(|n| cluster.start(n, node(n, config.clone(), 1, cluster.now)));
            (0..size).for_each(|n| cluster.join_seeds(n, &seeds));
            cluster.run(60 * SECOND);
            if !udp {
                cluster.partition(&[0], &[1, 2, 3, 4]);
                cluster.refusing.clear();
            }
            for &n in &seeds {
                cluster.start(n, node(n, config.clone(), run, cluster.now));
                cluster.join_seeds(n, &seeds);
            }
            cluster.run(2 * TURN);
            let alive = cluster.alive();
            assert!(alive.iter().all(|it| *it == size), "{alive:?}, UDP: {udp}");
        }
    }
}

/// Without turns, the restarted node does not dial its prober, like HashiCorp's agent.
#[test]
fn a_legacy_member_that_restarts_at_once_without_state_is_dialled() {
    let [current, mut legacy] = formats();
    (legacy.reconnect_interval, legacy.push_pull_interval) = Default::default();
    for run in 2..8 {
        let mut cluster = Cluster::new(4, current.clone());
        cluster.start(0, node(0, legacy.clone(), 1, cluster.now));
        (1..4).for_each(|n| cluster.join_seeds(n, &[0]));
        cluster.run(100 * SECOND);
        cluster.start(0, node(0, legacy.clone(), run, cluster.now));
        cluster.run(2 * TURN);
        assert_eq!(cluster.alive(), [4; 4]);
    }
}

#[test]
fn a_node_that_many_unknown_peers_probe_dials_one_per_turn() {
    let mut cluster = Cluster::new(1, Config::lan());
    cluster.absent_hosts_are_silent = true;
    let target = name(0);
    for n in 1..=200 {
        let (source, source_name) = (addr(n), &name(n));
        let ping = packet(&Message::Ping(crate::wire::message::Ping {
            seq: 1,
            target: (&target).into(),
            source,
            source_name: source_name.into(),
        }));
        cluster.nodes[0].handle_datagram(source, &ping, cluster.now);
        cluster.run(SECOND / 10);
    }
    let dials = cluster.nodes[0].counters().timed_out_streams;
    assert!((3..=4).contains(&dials), "{dials}");
}

#[test]
fn a_namesake_of_a_failed_member_stays_in_its_own_cluster() {
    // Alone, or with another lost member, it is that member after a restart without state.
    for (reused, seed, expected) in [
        (&[2][..], 4, [3, 3, 2, 3, 2]),
        (&[2, 3], 4, [5; 5]),
        (&[2], 2, [4, 4, 4, 4, 1]),
    ] {
        let mut cluster = Cluster::new(5, Config::lan());
        let start = |cluster: &mut Cluster, n, run: u8, seed| {
            let fresh = node(n, Config::lan(), run, cluster.now);
            cluster.start(n, fresh.with_run_id(run.into()));
            cluster.join_seeds(n, &[seed]);
        };
        (0..4).for_each(|n| start(&mut cluster, n, 1, 0));
        cluster.run(10 * SECOND);
        cluster.down.extend(reused);
        cluster.run(90 * SECOND);
        reused.iter().for_each(|&n| start(&mut cluster, n, 2, seed));
        cluster.run(300 * SECOND);
        assert_eq!(cluster.alive(), expected);
    }
}

/// It answers pings, so it never fails, but it sends no refutation to an unknown peer.
#[test]
fn a_suspect_that_has_forgotten_the_cluster_is_found_by_push_pull() {
    let [_, config] = formats();
    let mut cluster = Cluster::joined(2, config.clone());
    cluster.down.insert(0);
    let suspected = |(_, event): &(usize, Event)| matches!(event, Event::Suspected { .. });
    while !cluster.events.iter().any(suspected) {
        cluster.run(SECOND / 10);
    }
    cluster.start(0, node(0, config, 2, cluster.now));
    cluster.run(90 * SECOND);
    assert_eq!(cluster.nodes[0].alive_count(), 2);
}

#[test]
fn a_node_that_knows_only_one_member_recognises_its_process() {
    let mut cluster = Cluster::new(3, Config::lan());
    for n in 0..3 {
        cluster.start(n, node(n, Config::lan(), 1, cluster.now).with_run_id(1));
    }
    cluster.join_seeds(1, &[0]);
    cluster.partition(&[2], &[0, 1]);
    let known = cluster.nodes[1].own_record().clone();
    cluster.nodes[2].on_alive(&known.alive(), crate::membership::Source::Local);
    cluster.run(90 * SECOND);
    assert_eq!(cluster.alive(), [2, 2, 1]);
    cluster.heal();
    cluster.run(60 * SECOND);
    assert_eq!(cluster.alive(), [3; 3]);
}

#[test]
fn a_cluster_that_has_lost_a_namesake_of_the_dialler_stays_apart() {
    let mut cluster = Cluster::new(4, Config::lan());
    let namesake = cluster.replace(0);
    for (node, seed) in [(1, 0), (2, 0), (namesake, 3)] {
        cluster.join_seeds(node, &[seed]);
    }
    cluster.run(10 * SECOND);
    cluster.down.insert(2);
    cluster.run(90 * SECOND);
    cluster.start(2, node(2, Config::lan(), 2, cluster.now));
    cluster.join_seeds(2, &[3]);
    cluster.run(10 * SECOND);
    cluster.down.insert(namesake);
    cluster.run(300 * SECOND);
    assert_eq!(cluster.alive()[..4], [2; 4]);
}

/// The turns of a larger cluster are far apart, so the backoff grows between two dials.
#[test]
fn a_failed_member_is_dialled_at_least_in_every_sixth_turn_while_its_backoff_grows() {
    let config = Config {
        probe_interval: 3600 * SECOND,
        push_pull_interval: Duration::ZERO,
        ..Config::lan()
    };
    let failed = dead_members(1, false);
    let lost = SocketAddr::from(([10, 1, 0, 150], 7946));
    for run in 0..30 {
        let mut node = node(0, config.clone(), run, Instant::ZERO);
        for n in 1..32 {
            let member = Identity::new(name(n), addr(n));
            node.insert_member(&member, crate::Wires::Auto).unwrap();
        }
        node.restore(&failed);
        let (mut now, mut dialled) = (Instant::ZERO, Instant::ZERO);
        while now < Instant::ZERO + 900 * SECOND {
            match node.poll_action(&mut Vec::new()) {
                Action::OpenStream { id, to, .. } if to == lost => {
                    dialled = now;
                    node.handle_stream(id, StreamInput::Failed(StreamFailure::Refused), now);
                }
                Action::Wait(at) => {
                    now = at.expect("turns go on");
                    let pause = now.since(dialled);
                    assert!(pause <= 6 * 4 * TURN, "run {run}: {pause:?}");
                    node.handle_tick(now);
                }
                _ => {}
            }
        }
    }
}
