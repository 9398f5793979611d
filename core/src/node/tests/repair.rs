//! Repair of events that the tree has not delivered, while other members are sick.

use alloc::boxed::Box;
use alloc::string::ToString;

use super::*;
use crate::clock::LamportTime;
use crate::context::outbox::Output;
use crate::wire::message::{ChainedEvent, Sender, Topic, UserEvent};

impl Cluster {
    /// Gives node `n` the event of one sender that has this Lamport time, as if it had come down the tree.
    fn give_event(&mut self, n: usize, time: u64, payload: &[u8]) {
        let name = (time - 1).to_string();
        let chained = ChainedEvent {
            origin: 7,
            previous: LamportTime::new(time - 1),
            event: UserEvent {
                ltime: LamportTime::new(time),
                name: &name,
                payload,
                coalesce: false,
            },
        };
        let sender = Sender {
            name: None,
            sent: None,
        };
        self.nodes[n].handle_tick(self.now);
        self.nodes[n].spreader().on_tree_event(&chained, sender);
    }

    /// Gives an event to all nodes but one, and keeps that apart until repair no longer leaves the event to the tree.
    fn leave_behind(&mut self, behind: usize) {
        let size = self.nodes.len();
        for n in (0..size).filter(|n| *n != behind) {
            self.give_event(n, 1, &[]);
        }
        self.sever(behind..behind + 1, 0..size);
        self.run(Config::lan().gossip_interval);
        self.mend();
    }
}

#[test]
fn a_peer_that_offers_a_repair_and_does_not_answer_delays_no_request_for_a_gap() {
    let mut cluster = Cluster::joined(2, Config::lan());
    for (n, time) in [(0, 1), (0, 2), (1, 2)] {
        cluster.give_event(n, time, &[]);
    }
    let Node { repair, cx, .. } = &mut cluster.nodes[1];
    repair.begin(Topic::Events, addr(9), 1, false, cx);
    cluster.run(SECOND / 4);
    assert!(cluster.has_numbered(1, 2));
}

#[test]
fn many_gaps_in_the_events_of_one_sender_are_repaired_together() {
    let mut cluster = Cluster::joined(2, Config::lan());
    // Six of these events just fill the first delta, which is therefore not truncated.
    for (n, every) in [(0, 1), (1, 7)] {
        for time in (every..=140_u64).step_by(every as usize) {
            cluster.give_event(n, time, &[0; 350]);
        }
    }
    cluster.run(SECOND);
    assert!(cluster.has_numbered(1, 140));
}

#[test]
fn a_helper_compares_checksums_in_place_of_a_silent_member() {
    for asks_helper in [false, true] {
        let mut cluster = Cluster::joined(2, Config::lan());
        cluster.leave_behind(1);
        cluster.nodes[1].handle_tick(cluster.now);
        let Node { members, cx, .. } = &mut cluster.nodes[1];
        let helper = members.named((&name(0)).into()).expect("a member");
        if asks_helper {
            cx.push(Output::IndirectPing {
                seq: 1,
                target: Box::new((name(9), addr(9))),
                helper: cx.dest(&helper.profile),
                nack: false,
                dial: false,
            });
        }
        cluster.run(SECOND / 100);
        assert_eq!(cluster.has_numbered(1, 1), asks_helper);
    }
}

#[test]
fn a_queue_towards_other_members_delays_no_repair_between_prompt_ones() {
    let size = 6;
    for behind in 0..size {
        let mut cluster = Cluster::joined(size, Config::lan());
        cluster.leave_behind(behind);
        for node in &mut cluster.nodes {
            node.cx.on_queue(addr(9), SECOND);
        }
        cluster.run(SECOND + SECOND / 100);
        assert!(cluster.has_numbered(behind, 1), "node {behind}");
    }
}
