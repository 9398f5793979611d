use std::time::Duration;

use super::*;
use crate::Latency;

fn network() -> Network {
    Network::new(1, Link::lan())
}

#[test]
fn a_partition_stops_both_ways_and_only_across() {
    let mut network = network();
    let id = network.cut(Cut::between(0..2, 2..4));
    assert!(!network.passes(0, 2, Traffic::Datagrams));
    assert!(!network.passes(2, 0, Traffic::Streams));
    assert!(network.passes(0, 1, Traffic::All));
    assert!(network.passes(2, 3, Traffic::All));
    assert!(network.passes(0, 9, Traffic::All));
    network.heal(id);
    assert!(network.passes(0, 2, Traffic::All));
}

#[test]
fn replays_do_not_cross_a_partition() {
    let mut network = network();
    network.set_default(Link {
        replay: Ratio::ALWAYS,
        ..Link::lan()
    });
    let replayed = |network: &mut Network| {
        let old = (0..100).filter_map(|nth| network.replay((0, 1), b"old", 0, nth));
        old.count()
    };
    assert!(replayed(&mut network) > 90);
    network.cut(Cut::between([0], [1]));
    assert_eq!(replayed(&mut network), 0);
}

#[test]
fn a_one_way_partition_leaves_the_reverse_path_open() {
    let mut network = network();
    network.cut(Cut::one_way([0], 1..3));
    assert!(!network.passes(0, 1, Traffic::Datagrams));
    assert!(network.passes(1, 0, Traffic::All));
    assert_eq!(
        network.datagram((0, 1), &mut vec![0; 10], 0, 0),
        [None, None]
    );
    assert!(network.datagram((1, 0), &mut vec![0; 10], 0, 0)[0].is_some());
}

#[test]
fn a_partition_can_stop_one_kind_of_traffic() {
    let mut network = network();
    network.cut(Cut::between([0], [1]).only(Traffic::Datagrams));
    assert!(!network.passes(0, 1, Traffic::Datagrams));
    assert!(network.passes(0, 1, Traffic::Streams));
    assert!(!network.passes(0, 1, Traffic::All));
    assert_eq!(network.stream(0, 1), Passage::Passes);
}

#[test]
fn dials_stall_unless_every_partition_refuses() {
    let mut network = network();
    let refusing = Cut::between([0], [1]).only(Traffic::Streams).refusing();
    network.cut(refusing);
    assert_eq!(network.stream(1, 0), Passage::Refused);
    let silent = network.cut(Cut::one_way([1], [0]));
    assert_eq!(network.stream(1, 0), Passage::Stalls);
    network.heal(silent);
    assert_eq!(network.stream(1, 0), Passage::Refused);
}

#[test]
fn overlapping_partitions_heal_one_by_one() {
    let mut network = network();
    let first = network.cut(Cut::between([0], [1]));
    network.cut(Cut::between([0], [1]));
    network.heal(first);
    assert!(!network.passes(0, 1, Traffic::All));
    network.heal_all();
    assert!(network.passes(0, 1, Traffic::All));
}

#[test]
fn nodes_on_the_same_side_of_every_partition_share_a_group() {
    let mut network = network();
    network.cut(Cut::between(0..2, 2..5));
    network.cut(Cut::one_way([4], [0]));
    assert_eq!(network.groups(6), [0, 1, 2, 2, 3, 4]);
}

#[test]
fn the_fast_path_gives_the_same_latencies() {
    let latencies = [
        Link::lan().latency,
        Latency::Constant(Duration::from_millis(3)),
        Latency::Uniform(Duration::ZERO, Duration::from_secs(90)),
    ];
    for latency in latencies {
        let mut network = Network::new(
            7,
            Link {
                latency,
                ..Link::lan()
            },
        );
        for nth in 0..1_000 {
            let plain = network.plain_datagram((1, 2), 9, 5, nth);
            let other = network.datagram((1, 2), &mut vec![0; 9], 5, nth);
            assert!(plain.is_some());
            assert_eq!([plain, None], other);
        }
        assert_eq!(network.plain_datagram((1, 2), 65_508, 5, 0), None);
        let id = network.cut(Cut::between([3], [4]));
        assert_eq!(network.plain_datagram((1, 2), 9, 5, 0), None);
        network.heal(id);
        assert!(network.plain_datagram((1, 2), 9, 5, 0).is_some());
        network.set_default(Link {
            loss: Ratio::new(1, 9),
            latency,
            ..Link::lan()
        });
        assert_eq!(network.plain_datagram((1, 2), 9, 5, 0), None);
    }
}

#[test]
fn one_link_may_differ_from_the_rest() {
    let mut network = network();
    network.set_link(
        0,
        1,
        Link {
            mtu: 10,
            ..Link::lan()
        },
    );
    assert_eq!(
        network.datagram((0, 1), &mut vec![0; 11], 0, 0),
        [None, None]
    );
    assert!(network.datagram((1, 0), &mut vec![0; 11], 0, 0)[0].is_some());
}

#[test]
fn old_datagrams_arrive_until_the_queue_of_a_restored_uplink_is_empty() {
    let mut network = network();
    let uplink = Uplink {
        bytes_per_second: 100,
        queue: 50_000,
    };
    network.uplinks.set(1, Some(uplink));
    let delay = network.uplinks.datagram(1, 20_000, 0).unwrap();
    network.uplinks.set(1, None);
    assert!(delay >= 200_000_000_000);
    assert_eq!(network.stale_until(), Instant::from_nanos(delay));
}
