//! Incompatible members, and members that are known only from a snapshot.

use alloc::string::ToString;

use super::*;
use crate::Exclusion;
use crate::context::timers::Timer;
use crate::wire::message::RawName;

fn announce(name: RawName<'_>, n: usize, versions: Versions) -> Vec<u8> {
    packet(&Message::Alive(Alive {
        incarnation: 1,
        name,
        addr: addr(n),
        versions,
        meta: &[0xff, 0x80],
    }))
}

fn excluded(cluster: &Cluster) -> Vec<(&str, Exclusion)> {
    let events = cluster.events.iter();
    let left_out = events.filter_map(|(_, event)| match event {
        Event::Excluded { name, why, .. } => Some((name.as_str(), why.clone())),
        _ => None,
    });
    left_out.collect()
}

#[test]
fn one_incompatible_member_does_not_prevent_a_merge() {
    let odd = Versions {
        protocol_min: 7,
        protocol_max: 9,
        protocol_cur: 8,
        ..Versions::CURRENT
    };
    let mut cluster = Cluster::new(3, Config::lan());
    for _ in 0..3 {
        let now = cluster.now;
        let announcement = announce("odd".into(), 7, odd);
        cluster.nodes[0].handle_datagram(addr(7), &announcement, now);
        cluster.run(SECOND);
    }
    for n in 1..3 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    assert!(cluster.nodes.iter().all(|it| it.alive_count() == 3));
    assert_eq!(excluded(&cluster), [("odd", Exclusion::Versions(odd))]);
}

#[test]
fn a_member_with_an_invalid_name_is_excluded_and_reported() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let now = cluster.now;
    let announcement = announce(RawName::new(b"caf\xe9"), 7, Versions::CURRENT);
    cluster.nodes[0].handle_datagram(addr(7), &announcement, now);
    cluster.run(SECOND);
    let [(name, why)] = &excluded(&cluster)[..] else {
        panic!("one is left out: {:?}", cluster.events);
    };
    assert_eq!(*name, "caf\u{fffd}");
    assert!(why.to_string().contains("UTF-8"), "{why}");
}

#[test]
fn a_node_that_knows_a_peer_only_from_gossip_soon_exchanges_state_without_being_probed() {
    for run in 0..10 {
        let mut cluster = Cluster::new(2, Config::lan());
        cluster.nodes[0] = node(0, Config::lan(), run, cluster.now);
        for timer in [Timer::Probe, Timer::PushPull, Timer::Redial] {
            cluster.nodes[1].cx.timers.stop(timer);
        }
        cluster.nodes[1]
            .events
            .buffer
            .follow(crate::LamportTime::ZERO);
        let peer = cluster.nodes[1].own_record().clone();
        cluster.nodes[0].members.insert(peer);
        cluster.run(9 * SECOND);
        assert!(cluster.nodes[0].events.buffer.has_joined(), "run {run}");
    }
}
