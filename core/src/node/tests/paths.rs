//! Partial partitions: a member that is listed as alive can be reached.

use alloc::vec;

use super::batches::{stop_probes, total};
use super::*;
use crate::keyring::{Key, Keyring};
use crate::wire::label::Label;
use crate::wire::message::{Endpoint, Leg, PathBody, PathMessage};
use crate::{KeyOperation, PeerPath, QueryParams, Reachability};

/// Returns a converged cluster with a label and a key, whose packets have the least room.
fn encrypted(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count, Config::lan());
    for n in 0..count {
        let mut identity = Identity::new(name(n), addr(n));
        identity.label = Label::new(&"x".repeat(100)).unwrap();
        let params = Params::new(Config::lan()).unwrap();
        let node = Node::new(identity, params, [n as u8; 32], cluster.now).unwrap();
        cluster.nodes[n] = node.with_keyring(Keyring::new(Key::new(&[1; 32]).unwrap()));
        if n > 0 {
            cluster.nodes[n].join(&[addr(0)], cluster.now).unwrap();
        }
    }
    cluster.run(10 * SECOND);
    cluster.events.clear();
    cluster
}

/// Returns three nodes, of which the first two have found their way through the third.
fn triangle() -> Cluster {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.sever(0..1, 1..2);
    cluster.run(5 * SECOND);
    assert_eq!(path(&cluster, 0, 1), PeerPath::Relay(name(2)));
    cluster
}

fn path(cluster: &Cluster, from: usize, to: usize) -> PeerPath {
    cluster.nodes[from].reachability().path(&name(to)).clone()
}

fn count(cluster: &Cluster, select: fn(&Event) -> bool) -> usize {
    cluster
        .events
        .iter()
        .filter(|(_, event)| select(event))
        .count()
}

/// Requires that every kind of work from node 0 arrives, and that no member has failed.
fn assert_works(cluster: &mut Cluster, far: usize) {
    let size = cluster.nodes.len();
    let now = cluster.now;
    let params = QueryParams {
        request_ack: true,
        ..QueryParams::default()
    };
    cluster.outcomes.clear();
    let sender = &mut cluster.nodes[0];
    sender.user_event("deploy", b"1", false, now).unwrap();
    sender.query("load", b"", &params, now).unwrap();
    sender.key_operation(&KeyOperation::List, now).unwrap();
    for bytes in [10, 5_000, 100_000] {
        sender.send(&name(far), &vec![7; bytes], now).unwrap();
    }
    cluster.run(3 * SECOND);

    assert_eq!(
        count(cluster, |event| matches!(event, Event::User(_))),
        size
    );
    assert_eq!(
        count(cluster, |event| matches!(event, Event::Message { .. })),
        3
    );
    assert_eq!(cluster.nodes[0].counters().query_acks, size as u64);
    let succeeded = cluster
        .outcomes
        .iter()
        .filter(|(_, outcome)| match outcome {
            Outcome::Keys(report) => report.is_complete(),
            outcome => *outcome == Outcome::Sent(Ok(())),
        });
    assert_eq!(succeeded.count(), 4, "{:?}", cluster.outcomes);
    assert_eq!(count(cluster, |event| matches!(event, Event::Member(_))), 0);
    assert!(cluster.largest <= Config::lan().packet_budget);
}

#[test]
fn all_work_crosses_through_a_third_zone() {
    let mut cluster = encrypted(12);
    cluster.sever(0..4, 4..8);
    cluster.run(5 * SECOND);
    assert_works(&mut cluster, 5);
}

#[test]
fn all_work_crosses_a_single_bridge_in_a_large_cluster() {
    let mut cluster = encrypted(41);
    cluster.sever(0..20, 20..40);
    cluster.run(15 * SECOND);
    assert_works(&mut cluster, 30);
    assert_eq!(path(&cluster, 0, 30), PeerPath::Relay(name(40)));
}

#[test]
fn all_work_crosses_over_streams_where_datagrams_are_dropped() {
    for size in [2, 8] {
        let mut cluster = encrypted(size);
        cluster.sever(0..size / 2, size / 2..size);
        cluster.filtered.clear();
        cluster.passes_tunnels = true;
        // The first tunnels have been replaced by then.
        cluster.run(25 * SECOND);
        assert_works(&mut cluster, size - 1);
        assert!(
            count(&cluster, |event| matches!(
                event,
                Event::DatagramsLost { .. }
            )) > 0
        );
    }
}

#[test]
fn all_work_crosses_a_firewall_that_lets_only_one_side_dial() {
    for (from, far) in [(0..3, 3..6), (3..6, 0..3)] {
        let mut cluster = encrypted(6);
        cluster.passes_tunnels = true;
        cluster.sever(from.clone(), far);
        cluster
            .filtered
            .retain(|(dialler, _)| !from.contains(dialler));
        // That outlasts several tunnels.
        cluster.run(45 * SECOND);
        assert_works(&mut cluster, 4);
    }
}

#[test]
fn a_member_that_cannot_dial_always_has_a_tunnel() {
    let mut cluster = encrypted(2);
    cluster.passes_tunnels = true;
    cluster.sever(0..1, 1..2);
    cluster.filtered.retain(|(dialler, _)| *dialler != 0);
    cluster.run(45 * SECOND);
    // That outlasts several tunnels.
    for _ in 0..600 {
        cluster.outcomes.clear();
        cluster.nodes[1].send(&name(0), b"", cluster.now).unwrap();
        cluster.run(SECOND / 10);
        assert_eq!(cluster.outcomes, [(1, Outcome::Sent(Ok(())))]);
    }
}

#[test]
fn a_recorded_response_does_not_end_a_detour() {
    let mut cluster = triangle();
    cluster.record = true;
    cluster.mend();
    cluster.run(5 * SECOND);
    assert_eq!(path(&cluster, 0, 1), PeerPath::Direct);
    cluster.record = false;
    cluster.sever(0..1, 1..2);
    cluster.run(10 * SECOND);

    let recorded = cluster.recorded.iter().filter(|it| (it.0, it.1) == (1, 0));
    for (_, _, bytes) in recorded {
        cluster.nodes[0].handle_datagram(addr(1), bytes, cluster.now);
    }
    assert_eq!(path(&cluster, 0, 1), PeerPath::Relay(name(2)));
}

#[test]
fn all_work_crosses_a_relay_that_needs_a_detour_itself() {
    // Datagrams pass along the chain 0, 1, 2, 3, and streams also between 0 and 2.
    let mut cluster = encrypted(4);
    cluster.passes_tunnels = true;
    cluster.deaf.extend([(0, 2), (2, 0)]);
    cluster.sever(0..1, 3..4);
    cluster.run(10 * SECOND);
    assert_eq!(path(&cluster, 0, 2), PeerPath::Relay(name(1)));
    cluster.sever(1..2, 3..4);
    cluster.run(20 * SECOND);
    assert_works(&mut cluster, 3);
}

#[test]
fn all_work_crosses_a_chain_of_relays() {
    let mut cluster = encrypted(5);
    for node in 0..3 {
        cluster.sever(node..node + 1, node + 2..5);
    }
    cluster.run(60 * SECOND);
    cluster.events.clear();
    assert_works(&mut cluster, 4);
}

#[test]
fn all_work_crosses_a_cycle_of_one_way_links() {
    for zone in [1, 2] {
        let size = 3 * zone;
        let mut cluster = encrypted(size);
        for from in 0..size {
            for to in (0..size).filter(|to| (to / zone + 1) % 3 == from / zone) {
                cluster.deaf.insert((from, to));
                cluster.filtered.extend([(from, to), (to, from)]);
            }
        }
        cluster.run(60 * SECOND);
        cluster.events.clear();
        assert_works(&mut cluster, size - 1);
        assert_eq!(path(&cluster, 0, zone), PeerPath::Direct);
    }
}

#[test]
fn the_neighbour_of_a_detoured_peer_needs_no_search() {
    let mut cluster = Cluster::joined(48, Config::lan());
    cluster.sever(0..8, 15..47);
    cluster.run(20 * SECOND);
    let searches = |cluster: &Cluster| cluster.nodes[0].counters().path_searches;
    let before = searches(&cluster);
    let untried = (15..47).filter(|&peer| path(&cluster, 0, peer) == PeerPath::Direct);
    let untried = Vec::from_iter(untried);
    for &peer in &untried {
        cluster.nodes[0]
            .send(&name(peer), b"", cluster.now)
            .unwrap();
    }
    cluster.run(SECOND / 2);
    assert!(untried.len() > 8 && cluster.outcomes.len() == untried.len());
    assert!(searches(&cluster) - before <= 2);
}

#[test]
fn a_rejected_stream_does_not_fail_a_message_that_a_relay_can_carry() {
    let mut cluster = Cluster::joined(4, Config::lan());
    cluster.sever(0..1, 1..2);
    cluster.run(8 * SECOND);
    cluster.deaf.extend([(0, 2), (2, 0)]);
    cluster.refusing.insert((0, 2));
    let payload = vec![7; 100_000];
    cluster.nodes[0]
        .send(&name(2), &payload, cluster.now)
        .unwrap();
    cluster.run(3 * SECOND);
    assert_eq!(cluster.outcomes, [(0, Outcome::Sent(Ok(())))]);
}

#[test]
fn work_that_is_sent_before_a_cut_is_noticed_arrives_too() {
    let mut cluster = encrypted(5);
    cluster.sever(0..1, 1..2);
    assert_works(&mut cluster, 1);
}

#[test]
fn a_link_that_has_timed_out_sends_at_once_on_an_adopted_detour() {
    let mut cluster = Cluster::joined(3, Config::lan());
    stop_probes(&mut cluster);
    cluster.sever(0..1, 1..2);
    // Node 1 finds the relay at 1.8 s, between two timeouts of node 0, which has not begun a search by then.
    for (from, to, then) in [(1, 0, 1_500), (0, 1, 350)] {
        let node = &mut cluster.nodes[from];
        node.send(&name(to), b"hello", cluster.now).unwrap();
        cluster.run(Duration::from_millis(then));
    }
    let messages = count(&cluster, |event| matches!(event, Event::Message { .. }));
    assert_eq!(messages, 2);
}

#[test]
fn direct_paths_return_after_a_repair_even_under_load() {
    let mut cluster = Cluster::joined(12, Config::lan());
    cluster.sever(0..4, 4..8);
    cluster.run(25 * SECOND);
    assert_eq!(cluster.nodes[0].reachability().detours.len(), 4);
    cluster.mend();
    for _ in 0..2_000 {
        cluster.nodes[0].send(&name(5), b"", cluster.now).unwrap();
        cluster.run(Duration::from_millis(2));
    }
    let detoured = total(&cluster, |counters| counters.detoured_datagrams);
    cluster.run(15 * SECOND);
    assert_eq!(
        total(&cluster, |counters| counters.detoured_datagrams),
        detoured
    );
    for node in &cluster.nodes {
        assert_eq!(node.reachability(), Reachability::default());
    }
}

#[test]
fn a_crashed_relay_is_replaced() {
    let mut cluster = Cluster::joined(4, Config::lan());
    cluster.sever(0..1, 1..2);
    cluster.run(8 * SECOND);
    let (used, spare) = if path(&cluster, 0, 1) == PeerPath::Relay(name(2)) {
        (2, 3)
    } else {
        (3, 2)
    };
    cluster.down.insert(used);
    cluster.nodes[0].send(&name(1), b"", cluster.now).unwrap();
    cluster.run(SECOND / 2);
    assert_eq!(cluster.outcomes, [(0, Outcome::Sent(Ok(())))]);
    assert_eq!(path(&cluster, 0, 1), PeerPath::Relay(name(spare)));
}

/// No test of its direct path would end it.
#[test]
fn a_silent_detour_to_a_failed_member_ends() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.down.insert(1);
    cluster.run(DETECTION);
    let failed = cluster.nodes[1].own_record().profile.clone();
    let node = &mut cluster.nodes[0];
    node.paths
        .on_tunnelled(&failed, &node.members, &mut node.cx);
    cluster.run(SECOND);
    assert!(cluster.nodes[0].paths.has_detours());
    cluster.run(125 * SECOND);
    assert!(!cluster.nodes[0].paths.has_detours());
}

#[test]
fn a_ban_at_either_the_relay_or_the_receiver_holds() {
    for banning in [1, 2] {
        let mut cluster = triangle();
        cluster.nodes[banning].set_bans(&[name(0)], cluster.now);
        cluster.nodes[0].send(&name(1), b"", cluster.now).unwrap();
        cluster.run(2 * SECOND);
        assert_eq!(cluster.nodes[1].counters().messages, 0);
    }
}

/// Asks node 2 to relay a datagram, and returns whether it does. Each end has the name of one node and the
/// address hash of another.
fn relays(cluster: &mut Cluster, source: (usize, usize), target: (usize, usize)) -> bool {
    let hash = |n: usize| cluster.nodes[n].own_record().profile.view_share as u32;
    let names = [name(source.0), name(target.0)];
    let message = PathMessage {
        sender: Endpoint {
            name: (&names[0]).into(),
            hash: hash(source.1),
        },
        recipient: hash(2),
        leg: Leg::First {
            target: Endpoint {
                name: (&names[1]).into(),
                hash: hash(target.1),
            },
        },
        nesting: 0,
        token: None,
        body: PathBody::Datagram(&[0; 1_000]),
    };
    let bytes = packet(&Message::Path(&message.encode()));
    let relay = &mut cluster.nodes[2];
    relay.handle_datagram(addr(0), &bytes, cluster.now);
    relay.poll_action(&mut Vec::new()) == Action::SendDatagram { to: addr(1) }
}

#[test]
fn a_relay_forwards_only_between_members_at_their_known_addresses() {
    let mut cluster = triangle();
    assert!(relays(&mut cluster, (0, 0), (1, 1)));
    assert!(!relays(&mut cluster, (9, 0), (1, 1)));
    assert!(!relays(&mut cluster, (0, 0), (9, 1)));
    assert!(!relays(&mut cluster, (0, 2), (1, 1)));
    assert!(!relays(&mut cluster, (0, 0), (1, 2)));
}

#[test]
fn a_relay_bounds_its_work() {
    let mut cluster = triangle();
    let relayed = (0..2_000)
        .filter(|_| relays(&mut cluster, (0, 0), (1, 1)))
        .count();
    assert!((500..1_000).contains(&relayed), "{relayed}");
    cluster.run(SECOND);
    assert!(relays(&mut cluster, (0, 0), (1, 1)));
}
