//! A call ends as soon as its answer cannot come, and not before.

use alloc::vec;

use super::*;
use crate::MessageIntake;

const ROUND_TRIP: Duration = Duration::from_millis(10);

impl Cluster {
    /// Replaces a node by a new run, which joins through node 0.
    fn begin_run(&mut self, n: usize, run: u8) {
        self.nodes[n] = node(n, Config::lan(), run, self.now).with_run_id(run.into());
        self.nodes[n].join(&[addr(0)], self.now).unwrap();
    }
}

#[test]
fn a_full_receiver_refuses_a_request_of_any_size_at_once() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.nodes[1].pause_messages(true);
    for (from, size) in [(0, 1), (0, 5_000), (0, 100_000), (1, 1)] {
        cluster.request(from, 1, &vec![7; size], Duration::MAX);
        cluster.run(2 * ROUND_TRIP);
        assert_eq!(cluster.take_replies(), [Err(StreamFailure::QueueFull)]);
    }
    assert_eq!(cluster.take_requests(), []);
}

#[test]
fn the_application_refuses_a_request_and_knows_its_deadline() {
    let mut cluster = Cluster::joined(2, Config::lan());
    for from in [0, 1] {
        let deadline = cluster.now + SECOND;
        cluster.request(from, 1, b"a", SECOND);
        cluster.run(ROUND_TRIP);
        let (_, request) = cluster.take_requests().remove(0);
        assert!((deadline..deadline + ROUND_TRIP).contains(&request.deadline));
        cluster.nodes[1].refuse_request(&request, cluster.now);
        cluster.run(ROUND_TRIP);
        assert_eq!(cluster.take_replies(), [Err(StreamFailure::QueueFull)]);
    }
}

#[test]
fn a_request_that_is_sent_again_keeps_its_deadline() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.deaf.insert((0, 1));
    let deadline = cluster.now + 2 * SECOND;
    cluster.request(0, 1, b"a", 2 * SECOND);
    cluster.run(SECOND);
    let (_, request) = cluster.take_requests().remove(0);
    assert!((deadline..deadline + ROUND_TRIP).contains(&request.deadline));
}

#[test]
fn a_node_that_refuses_messages_at_once_still_takes_requests() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.nodes[1].set_message_intake(MessageIntake::Closed);
    cluster.send_to(0, 1, b"a");
    cluster.request(0, 1, b"b", SECOND);
    cluster.run(ROUND_TRIP);
    assert_eq!(cluster.sent_by(0), [Err(StreamFailure::QueueFull)]);
    assert_eq!(cluster.take_requests().len(), 1);
}

#[test]
fn a_restart_ends_the_requests_of_the_old_run_and_none_of_the_new() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.begin_run(1, 2);
    cluster.run(10 * SECOND);
    cluster.request(0, 1, b"old", Duration::MAX);
    cluster.run(SECOND);
    cluster.events.clear();

    // The new run accepts a request on a stream, while its announcement is lost.
    cluster.deaf.insert((1, 0));
    cluster.begin_run(1, 3);
    cluster.run(ROUND_TRIP);
    cluster.request(0, 1, &[7; 20_000], Duration::MAX);
    cluster.run(ROUND_TRIP);
    assert_eq!(cluster.nodes[0].member("node-1").unwrap().run_id(), Some(2));
    cluster.deaf.clear();
    cluster.run(SECOND / 2);
    assert_eq!(cluster.take_replies(), [Err(StreamFailure::MemberGone)]);
    cluster.run(5 * SECOND);
    cluster.echo_requests();
    cluster.run(SECOND);
    assert_eq!(cluster.take_replies(), [Ok(20_000)]);
}
