//! Members whose names come back at other addresses.

use alloc::vec;

use super::*;
use crate::snapshot::{Record, State};
use crate::wire::message::{Accusation, Ping};
use crate::wire::native::read_packet;

impl Cluster {
    /// Replaces the member `of` by a new node with the same name and another address.
    pub(super) fn replace(&mut self, of: usize) -> usize {
        let n = self.nodes.len();
        let identity = Identity::new(name(of), addr(n));
        let params = Params::new(Config::lan()).expect("valid");
        let seed = [n as u8 + 100; 32];
        let node = Node::new(identity, params, seed, self.now).expect("a valid identity");
        self.nodes.push(node);
        n
    }

    /// Returns the address at which `at` lists `of` as alive.
    fn alive_at(&self, at: usize, of: usize) -> Option<SocketAddr> {
        let member = self.nodes[at].member(&name(of))?;
        (member.status() == Status::Alive).then(|| member.addr())
    }
}

#[test]
fn s_15_the_replacement_of_a_machine_takes_part_within_seconds_of_joining() {
    for crashed in [true, false] {
        let mut cluster = Cluster::joined(4, Config::lan());
        if crashed {
            cluster.down.insert(2);
        } else {
            let now = cluster.now;
            cluster.nodes[2].leave(now).expect("leave is accepted");
        }
        cluster.run(DETECTION);
        let new = cluster.replace(2);
        let now = cluster.now;
        cluster.nodes[new].join(&[addr(0)], now).expect("accepted");
        cluster.run(2 * SECOND);
        for n in [0, 1, 3] {
            assert_eq!(cluster.alive_at(n, 2), Some(addr(new)), "at node-{n}");
        }
    }
}

#[test]
fn s_15_the_replacement_of_an_undetected_failure_joins_after_detection() {
    let mut cluster = Cluster::joined(4, Config::lan());
    cluster.down.insert(2);
    let new = cluster.replace(2);
    let now = cluster.now;
    cluster.nodes[new].join(&[addr(0)], now).expect("accepted");
    cluster.run(DETECTION);
    for n in [0, 1, 3] {
        assert_eq!(cluster.alive_at(n, 2), Some(addr(new)), "at node-{n}");
    }
}

/// Otherwise pending accusations of the old process would mark the new one as dead.
#[test]
fn a_departed_member_moves_only_with_a_higher_incarnation() {
    for from in [0, 2] {
        let mut lone = node(0, unverified(), 1, Instant::ZERO);
        let names: Vec<Name> = (0..3).map(name).collect();
        let mut classify = |bytes: &[u8]| {
            lone.handle_datagram(addr(9), bytes, Instant::ZERO);
            let member = lone.member(&names[2]).expect("known");
            (member.status(), member.addr())
        };
        classify(&alive_message(2, addr(2), 5, &names));
        let gone = Message::Dead(Accusation {
            incarnation: 5,
            name: (&names[2]).into(),
            from: (&names[from]).into(),
        });
        let (status, _) = classify(&packet(&gone));
        assert!(matches!(status, Status::Failed | Status::Left));
        for stale in [1, 5] {
            let received = classify(&alive_message(2, addr(7), stale, &names));
            assert_eq!(received, (status, addr(2)));
        }
        let back = (Status::Alive, addr(7));
        assert_eq!(classify(&alive_message(2, addr(7), 6, &names)), back);
        assert_eq!(classify(&packet(&gone)), back, "of its old self");
    }
}

/// A replacement starts again at the first incarnation.
#[test]
fn a_claim_with_an_old_incarnation_is_a_name_conflict() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let names: Vec<Name> = (0..3).map(name).collect();
    let claim = alive_message(2, addr(7), 1, &names);
    cluster.nodes[0].handle_datagram(addr(7), &claim, cluster.now);
    cluster.drain(0);
    let is_conflict = |(_, event): &(usize, Event)| matches!(event, Event::NameConflict { .. });
    assert!(cluster.events.iter().any(is_conflict));
    assert_eq!(cluster.alive_at(0, 2), Some(addr(2)));
}

#[test]
fn a_name_may_be_kept_for_the_old_address_for_a_time() {
    let config = Config {
        dead_reclaim: 10 * SECOND,
        ..unverified()
    };
    let mut lone = node(0, config, 1, Instant::ZERO);
    let names: Vec<Name> = (0..3).map(name).collect();
    let dead = Message::Dead(Accusation {
        incarnation: 1,
        name: (&names[2]).into(),
        from: (&names[0]).into(),
    });
    lone.handle_datagram(
        addr(2),
        &alive_message(2, addr(2), 1, &names),
        Instant::ZERO,
    );
    lone.handle_datagram(addr(2), &packet(&dead), Instant::ZERO);
    for (after, expected) in [(9, addr(2)), (11, addr(7))] {
        let now = Instant::ZERO + after * SECOND;
        lone.handle_datagram(addr(7), &alive_message(2, addr(7), 2, &names), now);
        assert_eq!(lone.member(&names[2]).expect("known").addr(), expected);
    }
}

/// For example, after all machines have restarted at new addresses.
#[test]
fn restored_members_may_change_their_address() {
    let mut snapshot = State::new(false);
    snapshot.apply(&Record::Alive {
        name: name(1),
        addr: addr(1),
    });
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    lone.restore(&snapshot);
    let names = [name(0), name(1)];
    lone.handle_datagram(
        addr(7),
        &alive_message(1, addr(7), 1, &names),
        Instant::ZERO,
    );
    let member = lone.member(&names[1]).expect("known");
    assert_eq!((member.status(), member.addr()), (Status::Alive, addr(7)));
}

/// Its seed may not have known the old process, so it has nothing to refute.
#[test]
fn a_ping_from_a_dead_or_left_member_is_answered_with_its_status() {
    for from in [0, 2] {
        let mut lone = node(0, unverified(), 1, Instant::ZERO);
        let names: Vec<Name> = (0..3).map(name).collect();
        let gone = Accusation {
            incarnation: 1,
            name: (&names[2]).into(),
            from: (&names[from]).into(),
        };
        let ping = Ping {
            seq: 1,
            target: (&names[0]).into(),
            source: addr(7),
            source_name: (&names[2]).into(),
        };
        lone.handle_datagram(
            addr(2),
            &alive_message(2, addr(2), 1, &names),
            Instant::ZERO,
        );
        lone.handle_datagram(addr(2), &packet(&Message::Dead(gone)), Instant::ZERO);
        lone.handle_datagram(addr(7), &packet(&Message::Ping(ping)), Instant::ZERO);
        let mut buf = vec![];
        while !matches!(lone.poll_action(&mut buf), Action::SendDatagram { to } if to == addr(7)) {
            buf.clear();
        }
        let piggybacked = read_packet(&buf).expect("a packet").flatten().nth(1);
        let first =
            |piggybacked: &Message<'_>| matches!(piggybacked, Message::Dead(it) if *it == gone);
        assert!(
            piggybacked.as_ref().is_some_and(first),
            "on the word of node-{from}: {piggybacked:?}"
        );
    }
}
