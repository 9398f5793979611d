//! Repair between the two sides of a healed partition.

use super::*;
use crate::member::Slot;
use crate::wire::message::{RepairMessage, RepairStep, Topic};

/// The members on the other side.
const FAR: Range<Slot> = 28..40;

/// Returns the far members to which a node sends anything after their acks have shown that a topic differs.
fn contacted_after(round_trip: Duration, topic: Topic, does_own_side_answer: bool) -> usize {
    let mut cluster = Cluster::joined(40, Config::lan());
    cluster.run(2 * SECOND);
    let node = &mut cluster.nodes[0];
    node.cx.on_refutation();
    for slot in FAR {
        node.cx.on_return(slot, 40);
    }

    let mut theirs = node.repair_handler().checksums();
    theirs.topics[topic as usize] = theirs.topics[topic as usize].wrapping_add(1);
    let is_contacted = |slot: &Slot| {
        // A node asks for a repair once in this time.
        node.cx.now = node.cx.now + 2 * SECOND;
        node.repair_handler()
            .on_probe_ack(theirs, *slot, round_trip);
        for near in (1..FAR.start).filter(|_| does_own_side_answer) {
            let name = node
                .members
                .get(near)
                .expect("it has joined")
                .profile
                .name
                .clone();
            let empty_summary = RepairMessage {
                from: (&name).into(),
                topic,
                step: RepairStep::Summary,
                body: &[],
            };
            node.repair_handler().on_message(&empty_summary);
        }
        let peer = &node.members.get(*slot).expect("it has joined").profile;
        node.broadcast.is_sending(peer.id)
    };
    FAR.filter(is_contacted).count()
}

#[test]
fn far_members_that_answer_late_take_turns_for_any_repair() {
    for topic in [Topic::Members, Topic::Events] {
        assert!(
            contacted_after(SECOND, topic, true) < FAR.len() / 2,
            "{topic:?}"
        );
    }
}

#[test]
fn a_node_that_meets_only_far_members_asks_its_own_side_for_a_repair() {
    let mut cluster = Cluster::joined(40, Config::lan());
    cluster.run(2 * SECOND);
    let node = &mut cluster.nodes[0];
    node.cx.on_refutation();
    for slot in FAR {
        node.cx.on_return(slot, 40);
    }
    for slot in FAR {
        node.repair_handler()
            .on_difference(Topic::Events, |members| members.get(slot), None);
    }
    let is_asked = |slot: &Slot| {
        let peer = &node.members.get(*slot).expect("it has joined").profile;
        node.broadcast.is_sending(peer.id)
    };
    assert_eq!((0..FAR.start).filter(is_asked).count(), 1);
}

#[test]
fn a_far_member_that_answers_in_time_needs_no_turn_for_member_updates() {
    assert_eq!(contacted_after(SECOND / 4, Topic::Members, true), FAR.len());
    assert!(contacted_after(SECOND / 4, Topic::Events, true) < FAR.len() / 2);
}

#[test]
fn a_node_whose_own_side_does_not_answer_needs_no_turn() {
    assert!(contacted_after(SECOND / 4, Topic::Events, false) > FAR.len() / 2);
}
