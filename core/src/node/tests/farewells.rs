//! A leave completes its replies first, and is complete only if a member has heard of it.

use super::*;
use crate::wire::message::Accusation;

impl Cluster {
    /// Makes a node leave, and returns whether the leave was complete.
    fn leaves_completely(&mut self, n: usize) -> bool {
        self.nodes[n].leave(self.now).unwrap();
        while !self.nodes[n].is_stopped() {
            self.run(SECOND / 10);
        }
        let complete = |(by, outcome): &(usize, Outcome)| match outcome {
            Outcome::Spread { complete, .. } if *by == n => Some(*complete),
            _ => None,
        };
        self.outcomes.iter().find_map(complete).unwrap()
    }
}

#[test]
fn a_leave_finds_the_only_member_that_runs() {
    let mut cluster = Cluster::joined(24, Config::lan());
    cluster.sever(0..2, 2..24);
    assert!(cluster.leaves_completely(1));
    let member = cluster.nodes[0].member("node-1").unwrap();
    assert_eq!(member.status(), Status::Left);
}

#[test]
fn a_leave_that_reaches_no_member_is_incomplete() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.sever(0..1, 1..3);
    assert!(!cluster.leaves_completely(0));
}

#[test]
fn a_departure_outbids_an_announcement_of_an_earlier_run() {
    for has_departed in [false, true] {
        let mut cluster = Cluster::joined(3, Config::lan());
        let node = &cluster.nodes[0];
        let earlier_run = packet(&Message::Alive(Alive {
            incarnation: 9,
            ..node.members.own(&node.cx).alive()
        }));
        cluster.nodes[0].leave(cluster.now).unwrap();
        while has_departed && cluster.status(1, 0) != Some(Status::Left) {
            cluster.run(SECOND / 100);
        }
        for n in 0..2 {
            cluster.nodes[n].handle_datagram(addr(2), &earlier_run, cluster.now);
        }
        cluster.run(10 * SECOND);
        assert_eq!(cluster.completions(), [(0, true)]);
        for node in &cluster.nodes[1..3] {
            let member = node.member("node-0").unwrap();
            assert_eq!((member.status(), member.incarnation()), (Status::Left, 10));
        }
    }
}

#[test]
fn a_departure_outbids_an_earlier_run_of_which_only_its_receivers_know() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let own = cluster.nodes[0].own_record().clone();
    let earlier_run = Alive {
        incarnation: 9,
        ..own.alive()
    };
    for node in &mut cluster.nodes[1..] {
        node.on_alive(&earlier_run, crate::membership::Source::Cluster);
    }
    batches::stop_probes(&mut cluster);
    cluster.sever(0..1, 1..3);
    cluster.run(5 * SECOND);
    cluster.mend();
    cluster.nodes[0].leave(cluster.now).unwrap();
    cluster.run(3 * SECOND);
    assert_eq!(cluster.completions(), [(0, true)]);
    for node in &cluster.nodes[1..3] {
        let member = node.member("node-0").unwrap();
        assert_eq!((member.status(), member.incarnation()), (Status::Left, 10));
    }
}

#[test]
fn a_departure_outbids_a_suspicion_of_an_earlier_run() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let suspicion = packet(&Message::Suspect(Accusation {
        incarnation: 9,
        name: (&name(0)).into(),
        from: (&name(2)).into(),
    }));
    cluster.nodes[0].leave(cluster.now).unwrap();
    for node in &mut cluster.nodes {
        node.handle_datagram(addr(2), &suspicion, cluster.now);
    }
    cluster.run(3 * SECOND);
    assert_eq!(cluster.completions(), [(0, true)]);
    let member = cluster.nodes[1].member("node-0").unwrap();
    assert_eq!((member.status(), member.incarnation()), (Status::Left, 10));
}

#[test]
fn a_departure_waits_for_a_slow_reply_and_takes_no_request_meanwhile() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.request(0, 1, b"a", Duration::MAX);
    cluster.run(SECOND / 10);
    cluster.sever(0..1, 1..2);
    cluster.deaf.insert((1, 2));
    cluster.echo_requests();
    cluster.nodes[1].leave(cluster.now).unwrap();
    cluster.run(3 * SECOND / 2);
    cluster.deaf.remove(&(1, 2));
    cluster.request(2, 1, b"b", Duration::MAX);
    cluster.run(SECOND / 10);
    assert_eq!(cluster.take_replies(), [Err(StreamFailure::MemberGone)]);
    cluster.mend();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.take_replies(), [Ok(1)]);
    assert!(cluster.nodes[1].is_stopped());
}

#[test]
fn members_that_leave_together_are_all_complete_without_a_timeout() {
    for (size, leavers) in [(2, 2), (3, 2), (3, 3), (8, 8)] {
        for millis in [0, 1, 2, 5, 10, 20, 50, 100, 200, 500] {
            let mut cluster = Cluster::joined(size, Config::lan());
            for n in 0..leavers {
                cluster.nodes[n].leave(cluster.now).unwrap();
                cluster.run(Duration::from_millis(millis));
            }
            cluster.run(3 * SECOND);
            let mut completions = cluster.completions();
            completions.sort_unstable();
            let expected: Vec<_> = (0..leavers).map(|n| (n, true)).collect();
            assert_eq!(completions, expected, "of {size}, {millis} ms apart");
        }
    }
}

#[test]
fn a_leave_gives_up_a_reply_whose_stream_has_stalled() {
    let config = Config::lan();
    let mut cluster = Cluster::joined(3, config.clone());
    cluster.request(0, 1, b"a", Duration::MAX);
    cluster.run(SECOND / 10);
    let (_, request) = cluster.take_requests().remove(0);
    let (server, reply) = (&mut cluster.nodes[1], alloc::vec![7; 1 << 20]);
    server.reply(&request, Some(&reply), cluster.now).unwrap();
    // The stream connects and then loses its data. A transfer of this size has over four minutes.
    while cluster.peers.is_empty() {
        cluster.run(SECOND / 10_000);
    }
    cluster.peers.clear();
    cluster.sever(0..1, 1..2);
    let began = cluster.now;
    assert!(!cluster.leaves_completely(1));
    let taken = cluster.now.since(began);
    assert!(taken > 2 * config.stream_timeout, "{taken:?}");
    assert!(taken < 3 * config.stream_timeout, "{taken:?}");
    assert_eq!(cluster.status(2, 1), Some(Status::Left));
    assert_eq!(cluster.take_replies(), [Err(StreamFailure::MemberGone)]);
}
