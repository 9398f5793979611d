//! What requests and large messages cost: datagrams and connections.

use alloc::vec;

use super::*;
use crate::wire::native::{read_message, read_packet};

const MILLISECOND: Duration = Duration::from_millis(1);

impl Cluster {
    /// Makes requests from node 0 to node 1, one after another, and answers each at once.
    fn echo(&mut self, count: usize, size: usize) {
        for _ in 0..count {
            self.request(0, 1, &vec![7; size], SECOND);
            while !self.outcomes.iter().any(|(node, _)| *node == 0) {
                self.run(MILLISECOND / 4);
                self.echo_requests();
            }
            assert_eq!(self.take_replies(), [Ok(size)]);
        }
    }

    /// Returns the datagrams of links that `work` causes.
    fn link_datagrams(&mut self, work: impl FnOnce(&mut Self)) -> usize {
        self.record = true;
        self.recorded.clear();
        work(self);
        self.run(SECOND);
        let is_of_link = |bytes: &[u8]| {
            let first = read_packet(bytes).unwrap().next_encoded().unwrap();
            let first = first.and_then(read_message);
            matches!(first, Ok(Message::Hop(_) | Message::HopAck(_)))
        };
        let recorded = self.recorded.iter();
        recorded.filter(|(.., bytes)| is_of_link(bytes)).count()
    }

    fn connections(&self) -> usize {
        self.peers.len() / 2
    }
}

#[test]
fn a_small_request_takes_three_datagrams_and_each_further_one_two() {
    let mut cluster = Cluster::joined(2, Config::lan());
    assert_eq!(cluster.link_datagrams(|cluster| cluster.echo(1, 64)), 3);
    assert_eq!(cluster.link_datagrams(|cluster| cluster.echo(10, 64)), 21);
    assert_eq!(
        cluster.link_datagrams(|cluster| cluster.echo(10, 4_096)),
        81
    );
    assert_eq!(
        cluster.link_datagrams(|cluster| cluster.send_to(0, 1, b"a")),
        2
    );
    for node in &cluster.nodes {
        let counters = node.counters();
        assert_eq!(counters.link_retransmits + counters.messages_resent, 0);
    }
}

#[test]
fn a_fragmented_message_whose_last_ack_is_lost_gets_its_receipt_without_a_stream() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.send_to(0, 1, &[b'a'; 3_000]);
    // The first two fragments are acknowledged, and only then is the third sent.
    cluster.run(MILLISECOND * 5 / 2);
    cluster.deaf.insert((1, 0));
    cluster.run(10 * MILLISECOND);
    assert_eq!(cluster.messages_at(1), [(name(0), b'a')]);
    assert_eq!(cluster.sent_by(0), []);
    cluster.deaf.clear();
    cluster.run(SECOND / 2);
    assert_eq!(cluster.sent_by(0), [Ok(())]);
    assert_eq!(cluster.messages_at(1).len(), 1);
}

#[test]
fn large_requests_share_one_stream_each_way_which_closes_when_it_is_idle() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.echo(1, 65_536);
    let streams = cluster.peers.clone();
    cluster.echo(20, 65_536);
    assert_eq!(cluster.connections(), 2);
    assert_eq!(cluster.peers, streams);
    cluster.run(6 * SECOND);
    assert_eq!(cluster.connections(), 0);
    for node in &cluster.nodes {
        let counters = node.counters();
        assert_eq!(counters.failed_streams + counters.timed_out_streams, 0);
    }
}

#[test]
fn a_message_on_a_kept_stream_that_has_died_is_sent_again_on_a_new_one() {
    for is_reset in [true, false] {
        let mut cluster = Cluster::joined(2, Config::lan());
        cluster.send_to(0, 1, &vec![b'a'; 20_000]);
        cluster.run(10 * MILLISECOND);
        let ((_, id), _) = cluster.peers.pop_first().expect("a stream is kept");
        cluster.send_to(0, 1, &vec![b'b'; 20_000]);
        if is_reset {
            let failure = Some(StreamFailure::Reset);
            cluster.later(Delivery::Closed { to: 0, id, failure });
        }
        cluster.run(if is_reset { SECOND / 10 } else { 11 * SECOND });
        assert_eq!(cluster.sent_by(0), [Ok(()); 2]);
        assert_eq!(cluster.messages_at(1), [(name(0), b'a'), (name(0), b'b')]);
    }
}

#[test]
fn a_connection_that_closes_without_a_byte_is_no_failed_stream() {
    let mut node = node(0, Config::lan(), 1, Instant::ZERO);
    for (bytes, failures) in [(&[][..], 0), (&[crate::wire::native::FIRST_BYTE], 1)] {
        let id = node.accept_stream(addr(1), Instant::ZERO).unwrap();
        node.handle_stream(id, StreamInput::Data(bytes), Instant::ZERO);
        node.handle_stream(id, StreamInput::Finished, Instant::ZERO);
        assert_eq!(node.counters().failed_streams, failures);
    }
}

#[test]
fn requests_of_several_packets_need_no_streams() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.refusing.insert((0, 1));
    cluster.filtered.insert((1, 0));
    cluster.echo(200, 4_096);
    for node in &cluster.nodes {
        assert_eq!(node.counters().messages_resent, 0);
    }
}
