//! Repair between the two sides of a healed partition.

use super::*;
use crate::context::delay::{Place, Seen};
use crate::repair::Applied;
use crate::wire::message::Topic;

#[test]
fn member_updates_take_turns_only_while_a_backlog_arrives() {
    let mut cluster = Cluster::joined(24, Config::lan());
    let node = &mut cluster.nodes[0];
    let far = 12..24;
    node.cx.on_refutation();
    for slot in far.clone() {
        node.cx.on_return(slot, 24);
    }

    let offers_to_all = |node: &Node, topic| {
        far.clone().all(|slot| {
            let peer = &node.members.get(slot).expect("it has joined").profile;
            node.repair
                .may_offer_to(peer, topic, &node.members, &node.cx)
        })
    };
    assert!(offers_to_all(node, Topic::Members));
    assert!(!offers_to_all(node, Topic::Events));

    for peer in [12, 13] {
        node.cx.now = node.cx.now + SECOND;
        let member = &node.members.get(peer).expect("it has joined").profile;
        let place = Place::of_member(peer, member, &node.cx);
        node.cx.on_round_trip(place, SECOND, Seen::Nothing);
    }
    assert!(offers_to_all(node, Topic::Members));

    let piece = Applied {
        bytes: 4_000,
        is_truncated: true,
        is_progress: true,
        is_mostly_known: false,
    };
    let peer = node.members.get(12).expect("it has joined").profile.addr;
    node.repair.on_delta(Topic::Events, peer, piece, &node.cx);
    assert!(!offers_to_all(node, Topic::Members));
}
