//! Members that would forward slowly get no range of the tree.

use super::*;
use crate::context::delay::{Place, Seen};
use crate::context::peer::Peer;
use crate::wire::message::{Accusation, Payload};

/// With this many members, node 1 forwards the events of node 0 to several others.
const SIZE: usize = 22;

/// Less than any timeout of a link.
const AT_ONCE: Duration = Duration::from_millis(10);

impl Cluster {
    /// Gives node `at` an ack from node `of`.
    fn give_ack(&mut self, at: usize, of: usize, round_trip: Duration) {
        self.nodes[at].handle_tick(self.now);
        let Node { members, cx, .. } = &mut self.nodes[at];
        let slot = members.table().find((&name(of)).into()).expect("a member");
        let record = members.get(slot).expect("a member");
        let place = Place::of_member(&record.profile);
        cx.on_round_trip(place, round_trip, Seen::Nothing);
    }

    /// Tells node `at` that node 1 suspects node `of`.
    fn give_suspicion(&mut self, at: usize, of: usize) {
        let Node { members, cx, .. } = &mut self.nodes[at];
        let (suspect, accuser) = (name(of), name(1));
        let known = members.named((&suspect).into()).expect("a member");
        let accusation = Accusation {
            incarnation: known.incarnation,
            name: (&suspect).into(),
            from: (&accuser).into(),
        };
        let _ = members.on_suspect(&accusation, cx);
    }
}

#[test]
fn a_member_that_only_its_forwarder_cannot_reach_gets_events_from_the_parent() {
    let config = Config {
        indirect_checks: 0,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(SIZE, config);
    cluster.sever(1..2, 2..3);
    cluster.send(0, "0");
    cluster.run(6 * SECOND);
    cluster.send(0, "1");
    cluster.run(AT_ONCE);
    assert!(cluster.has_numbered(2, 2));
}

#[test]
fn a_forwarder_without_budget_to_poll_a_child_leaves_that_to_the_parent() {
    let mut cluster = Cluster::joined(SIZE, Config::lan());
    cluster.sever(1..2, 2..3);
    let cx = &mut cluster.nodes[1].cx;
    cx.now = cluster.now;
    cx.spend(cx.site, 10_000);
    cluster.send(0, "0");
    cluster.run(SECOND / 4);
    let has_both = |cluster: &Cluster| cluster.has_numbered(2, 2);
    cluster.send(0, "1");
    assert!(!has_both(&cluster));
    cluster.run(SECOND / 2);
    assert!(has_both(&cluster));
}

#[test]
fn a_child_that_declares_itself_ailing_loses_the_ranges_in_flight() {
    let mut cluster = Cluster::joined(SIZE, Config::lan());
    cluster.deaf.insert((0, 1));
    cluster.send(0, "0");
    cluster.run(AT_ONCE / 2);
    assert!(!cluster.has_numbered(2, 1));
    let child = name(1);
    let declaration = Payload::Ailing {
        from: (&child).into(),
        millis: 2_000,
        seq: 1,
    };
    let Node { members, .. } = &cluster.nodes[1];
    let parent = members.named((&name(0)).into()).expect("a member");
    let parent = Peer::member(&parent.profile, &cluster.nodes[1].cx);
    let Node { broadcast, cx, .. } = &mut cluster.nodes[1];
    broadcast.send(&parent, &declaration, cx);
    cluster.run(AT_ONCE);
    assert!((2..SIZE).all(|at| cluster.has_numbered(at, 1)));
}

#[test]
fn an_ailing_child_hands_its_range_back_until_it_has_recovered() {
    let mut cluster = Cluster::joined(SIZE, Config::lan());
    let bypasses_after = [("0", Seen::Timeout), ("1", Seen::Nothing)].map(|(event, seen)| {
        let cx = &mut cluster.nodes[1].cx;
        for peer in 2..SIZE {
            cx.on_round_trip(Place::untagged(addr(peer)), Duration::ZERO, seen);
        }
        // The declaration reaches no peer.
        cx.take_declaration(SIZE);
        cluster.send(0, event);
        cluster.run(AT_ONCE);
        cluster.nodes[0].counters().relays_bypassed
    });
    assert_eq!(bypasses_after, [1, 1]);
    assert!((1..SIZE).all(|at| cluster.has_numbered(at, 2)));
}

/// Returns a cluster in which two members have answered node 0 late, and so have emptied its budget.
fn with_late_children() -> Cluster {
    let mut cluster = Cluster::joined(SIZE, Config::lan());
    for late in [1, 3] {
        cluster.give_ack(0, late, 2 * SECOND);
        cluster.give_ack(0, SIZE - 1, Duration::ZERO);
    }
    cluster
}

#[test]
fn a_late_member_keeps_its_range_while_the_budget_is_congested() {
    let mut cluster = with_late_children();
    cluster.down.extend([1]);
    cluster.send(0, "0");
    cluster.run(AT_ONCE);
    assert!(!cluster.has_numbered(2, 1) && cluster.has_numbered(SIZE - 1, 1));
}

#[test]
fn a_suspect_between_two_late_members_does_not_leave_them_the_range() {
    let mut cluster = with_late_children();
    let cx = &mut cluster.nodes[0].cx;
    cx.refund(cx.site, 10_000);
    cluster.give_suspicion(0, 2);
    cluster.down.extend([1, 3]);
    cluster.send(0, "0");
    cluster.run(AT_ONCE);
    assert!((4..SIZE).all(|at| cluster.has_numbered(at, 1)));
}

#[test]
fn a_silent_suspect_that_returns_gets_its_events_without_repair() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.sever(0..2, 2..3);
    cluster.send(0, "0");
    cluster.run(5 * AT_ONCE);
    cluster.give_suspicion(0, 2);
    cluster.send(0, "1");
    cluster.mend();
    cluster.run(5 * AT_ONCE);
    assert!(cluster.has_numbered(2, 2));
}
