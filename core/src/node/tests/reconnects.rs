//! Reconnecting to failed members and seeds.

use super::*;
use crate::Wire;

/// Nothing goes over streams but to reconnect.
fn config(reconnect_interval: Duration) -> Config {
    Config {
        stream_ping: false,
        push_pull_interval: Duration::ZERO,
        reconnect_interval,
        ..Config::lan()
    }
}

#[test]
fn members_that_have_forgotten_each_other_find_together_through_the_seed_of_their_join() {
    let config = Config {
        reconnect_timeout: 60 * SECOND,
        ..config(400 * SECOND)
    };
    let mut cluster = Cluster::joined(4, config);
    for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        cluster.deaf.extend([(a, b), (b, a)]);
    }
    // The first attempt to reconnect is still to come then.
    cluster.run(300 * SECOND);
    for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        assert_eq!(cluster.status(a, b), None, "of node-{b} at node-{a}");
        assert_eq!(cluster.status(b, a), None, "of node-{a} at node-{b}");
    }
    cluster.deaf.clear();
    cluster.run(3_000 * SECOND);
    for n in 0..4 {
        assert_eq!(cluster.nodes[n].alive_count(), 4, "node-{n} sees all");
    }
}

/// Returns the addresses that the node dials in twenty seconds without a reply.
fn dialled(node: &mut Node, start: Instant) -> BTreeSet<SocketAddr> {
    let mut dialled = BTreeSet::new();
    for second in 1..=20 {
        node.handle_tick(start + second * SECOND);
        loop {
            match node.poll_action(&mut Vec::new()) {
                Action::OpenStream { to, .. } => dialled.insert(to),
                Action::Wait(_) => break,
                _ => continue,
            };
        }
    }
    dialled
}

/// It would cost an exchange in each interval, in every cluster.
#[test]
fn a_seed_is_dialled_unless_there_is_a_member() {
    let config = Config {
        // The member is not found dead meanwhile.
        probe_interval: 60 * SECOND,
        ..config(SECOND)
    };
    let start = Instant::from_millis(1_000);
    let mut one = node(0, config, 1, start);
    one.push_pull
        .keep_seeds([(addr(1), Wire::Native)].into_iter());
    let mut other = one.clone();
    assert_eq!(dialled(&mut one, start), [addr(1)].into());
    let names = [name(0), name(1)];
    other.handle_datagram(addr(1), &alive_message(1, addr(1), 1, &names), start);
    assert_eq!(dialled(&mut other, start), [].into());
    assert_eq!(other.alive_count(), 2);
}

#[test]
fn the_seeds_of_the_latest_join_are_kept_first_and_sixteen_at_most() {
    let start = Instant::from_millis(1_000);
    let mut one = node(0, Config::lan(), 1, start);
    let seeds = |from: usize, to: usize| (from..to).map(|n| (addr(n), Wire::Native));
    one.push_pull.keep_seeds(seeds(1, 15));
    one.push_pull.keep_seeds(seeds(10, 14).chain(seeds(30, 34)));
    let kept: Vec<_> = seeds(10, 14)
        .chain(seeds(30, 34))
        .chain(seeds(1, 9))
        .collect();
    assert_eq!(one.push_pull.seeds(), kept);
}

#[test]
fn a_lost_seed_is_dialled_however_many_others_are_members() {
    let start = Instant::from_millis(1_000);
    let mut one = node(0, Config::lan(), 1, start);
    let seeds = [addr(0), addr(1)].map(|seed| (seed, Wire::Native));
    one.push_pull.keep_seeds(seeds.into_iter());
    for _ in 0..20 {
        assert_eq!(one.push_pull.lost_seed(&one.members), Some(seeds[1]));
    }
}

#[test]
fn a_member_of_three_dials_each_of_two_lost_seeds_within_six_intervals() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let one = &mut cluster.nodes[0];
    let seeds = [addr(7), addr(8)];
    one.push_pull
        .keep_seeds(seeds.into_iter().map(|seed| (seed, Wire::Native)));
    for _ in 0..10 {
        let dials = (0..6).filter_map(|_| one.push_pull.lost_seed(&one.members));
        let mut dialled: Vec<_> = dials.map(|(seed, _)| seed).collect();
        dialled.sort();
        assert_eq!(dialled, seeds);
    }
}

/// It answers pings, so it never fails, but it sends no refutation to an unknown peer.
#[test]
fn a_suspect_that_has_forgotten_the_cluster_is_found_by_push_pull() {
    let config = Config {
        wires: crate::Wires::Memberlist,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config.clone());
    cluster.down.insert(0);
    let suspected = |(_, event): &(usize, Event)| matches!(event, Event::Suspected { .. });
    while !cluster.events.iter().any(suspected) {
        cluster.run(SECOND / 10);
    }
    cluster.nodes[0] = node(0, config, 2, cluster.now);
    cluster.down.clear();
    cluster.run(90 * SECOND);
    assert_eq!(cluster.nodes[0].alive_count(), 2);
}
