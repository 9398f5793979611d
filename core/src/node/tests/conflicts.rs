//! The vote between two nodes that claim one name.

use alloc::vec;

use super::*;

/// `count` nodes, of which the last two have the same name.
fn contenders(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count, Config::lan());
    let twin = Identity::new(name(count - 2), addr(count - 1));
    let params = Params::new(Config::lan()).expect("valid");
    cluster.nodes[count - 1] = Node::new(twin, params, [77; 32], cluster.now).expect("valid");
    for n in 1..count - 1 {
        let now = cluster.now;
        cluster.nodes[n].join(&[addr(0)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    cluster
}

#[test]
fn s_14_the_claimant_that_loses_the_vote_stops() {
    let mut cluster = contenders(5);
    let now = cluster.now;
    cluster.nodes[4].join(&[addr(0)], now).expect("accepted");
    cluster.run(30 * SECOND);
    assert!(cluster.nodes[4].is_stopped());
    for (n, node) in cluster.nodes[..4].iter().enumerate() {
        assert!(!node.is_stopped(), "node-{n} goes on");
        assert_eq!(node.alive_count(), 4);
    }
    let verdict = cluster.events.iter().find_map(|(n, event)| match event {
        Event::NameVote {
            for_me,
            for_rival,
            lost,
            ..
        } if *n == 4 => Some((*for_me, *for_rival, *lost)),
        _ => None,
    });
    assert_eq!(verdict, Some((0, 3, true)));
}

#[test]
fn a_claimant_learns_of_the_conflict_from_the_ping_of_its_rival_s_vote() {
    let mut cluster = contenders(5);
    let holder = &mut cluster.nodes[3];
    holder.on_claimed(holder.cx.me, addr(4));
    cluster.run(30 * SECOND);
    let has_voted =
        |(n, event): &(usize, Event)| *n == 4 && matches!(event, Event::NameVote { .. });
    assert!(cluster.events.iter().any(has_voted));
    assert!(
        !cluster.nodes[3].queries.is_voting(),
        "the votes do not restart each other"
    );
}

#[test]
fn s_14_without_voters_both_claimants_stay() {
    let mut cluster = Cluster::new(2, Config::lan());
    let twin = Identity::new(name(0), addr(1));
    let params = Params::new(Config::lan()).expect("valid");
    cluster.nodes[1] = Node::new(twin, params, [77; 32], cluster.now).expect("valid");
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(60 * SECOND);
    assert!(!cluster.nodes.iter().any(Node::is_stopped));
    let conflict = |event: &Event| matches!(event, Event::NameConflict { .. });
    assert!(cluster.events.iter().any(|(_, event)| conflict(event)));
}

#[test]
fn a_node_may_leave_while_others_vote_about_its_name() {
    let mut lone = node(0, Config::lan(), 1, Instant::ZERO);
    let claim = alive_message(0, addr(7), 1, &[name(0)]);
    lone.handle_datagram(addr(7), &claim, Instant::ZERO);
    lone.leave(Instant::ZERO).expect("leave is accepted");
    let (mut now, mut buf, mut votes) = (Instant::ZERO, Vec::new(), vec![]);
    while !lone.is_stopped() {
        match lone.poll_action(&mut buf) {
            Action::Wait(Some(deadline)) => {
                now = deadline;
                lone.handle_tick(now);
            }
            Action::Event(Event::NameVote { lost, .. }) => votes.push(lost),
            _ => {}
        }
    }
    while let Action::Event(event) = lone.poll_action(&mut buf) {
        votes.extend(matches!(event, Event::NameVote { .. }).then_some(false));
    }
    assert_eq!(votes, [false], "by {now:?}");
}

#[test]
fn s_14_with_equal_halves_both_stay() {
    // Two clusters merge, each with a holder of the name.
    let mut cluster = Cluster::new(6, Config::lan());
    let twin = Identity::new(name(2), addr(5));
    let params = Params::new(Config::lan()).expect("valid");
    cluster.nodes[5] = Node::new(twin, params, [77; 32], cluster.now).expect("valid");
    let now = cluster.now;
    for (n, seed) in [(1, 0), (2, 0), (4, 3), (5, 3)] {
        cluster.nodes[n].join(&[addr(seed)], now).expect("accepted");
    }
    cluster.run(10 * SECOND);
    let now = cluster.now;
    cluster.nodes[0].join(&[addr(3)], now).expect("accepted");
    cluster.run(60 * SECOND);
    assert!(!cluster.nodes.iter().any(Node::is_stopped));
}

#[test]
fn a_vote_can_be_switched_off() {
    let mut cluster = contenders(4);
    let config = Config {
        resolve_conflicts: false,
        ..Config::lan()
    };
    let twin = Identity::new(name(2), addr(3));
    let params = Params::new(config).expect("valid");
    cluster.nodes[3] = Node::new(twin, params, [78; 32], cluster.now).expect("valid");
    let now = cluster.now;
    cluster.nodes[3].join(&[addr(0)], now).expect("accepted");
    cluster.run(30 * SECOND);
    assert!(!cluster.nodes[3].is_stopped());
}

#[test]
fn s_15_a_node_that_has_moved_is_not_stopped_by_a_vote() {
    let mut cluster = contenders(5);
    // The first holder has crashed, and no node has noticed yet.
    cluster.down.insert(3);
    let now = cluster.now;
    cluster.nodes[4].join(&[addr(0)], now).expect("accepted");
    cluster.run(60 * SECOND);
    assert!(!cluster.nodes[4].is_stopped());
    let voted = |(n, event): &(usize, Event)| {
        *n == 4 && matches!(event, Event::NameVote { lost: false, .. })
    };
    assert!(cluster.events.iter().any(voted));
}
