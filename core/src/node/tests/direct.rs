//! Direct messages: each arrives once, or its sender gets an error.

use alloc::vec;

use super::*;
use crate::keyring::{Key, Keyring};
use crate::wire::message::Direct;
use crate::{Cause, CommandError, Request, SizeError, Wires};

impl Cluster {
    /// Sends a message from `from` to `to`. The payload's first byte identifies it.
    pub(super) fn send_to(&mut self, from: usize, to: usize, payload: &[u8]) {
        let now = self.now;
        let begun = self.nodes[from].send(&name(to), payload, now);
        begun.expect("the member is there");
    }

    /// Returns the senders and first bytes of the messages that a node received.
    pub(super) fn messages_at(&self, at: usize) -> Vec<(Name, u8)> {
        let message = |(n, event): &(usize, Event)| match event {
            Event::Message { from, payload } if *n == at => Some((from.clone(), payload[0])),
            _ => None,
        };
        self.events.iter().filter_map(message).collect()
    }

    /// Returns the outcomes of a node's messages.
    pub(super) fn sent_by(&self, n: usize) -> Vec<Result<(), StreamFailure>> {
        let ends = self.outcomes.iter().filter(|(by, _)| *by == n);
        let sent = |(_, outcome): &(usize, Outcome)| match outcome {
            Outcome::Sent(result) => Some(*result),
            _ => None,
        };
        ends.filter_map(sent).collect()
    }
}

#[test]
fn a_small_message_takes_one_round_trip_and_no_stream() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let streams = cluster.nodes[1].counters().stream_bytes_received;
    cluster.send_to(0, 1, b"a");
    cluster.run(Duration::from_millis(3));
    assert_eq!(cluster.sent_by(0), [Ok(())]);
    // The last fragment may wait for an ack, to be batched with other traffic.
    cluster.send_to(0, 1, &[b'b'; 10_000]);
    cluster.run(Duration::from_millis(10));
    assert_eq!(cluster.sent_by(0), [Ok(()); 2]);
    assert_eq!(cluster.messages_at(1), [(name(0), b'a'), (name(0), b'b')]);
    assert_eq!(cluster.messages_at(2), []);
    assert_eq!(
        cluster.nodes[1].counters().stream_bytes_received,
        streams,
        "without a stream"
    );
}

#[test]
fn a_large_message_arrives_encrypted_or_not() {
    for encrypted in [false, true] {
        let mut cluster = Cluster::new(2, Config::lan());
        if encrypted {
            for n in 0..2 {
                let key = Key::new(&[7; 32]).expect("a valid key");
                let it = node(n, Config::lan(), 1, cluster.now);
                cluster.nodes[n] = it.with_keyring(Keyring::new(key));
            }
        }
        let now = cluster.now;
        cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
        cluster.run(5 * SECOND);
        for size in [1_300, 1_400, 16_384, 16_385, 70_000, 8 << 20] {
            cluster.events.clear();
            cluster.outcomes.clear();
            cluster.send_to(0, 1, &vec![b'x'; size]);
            cluster.run(Duration::from_millis(10));
            assert_eq!(cluster.sent_by(0), [Ok(())], "{size} bytes");
            let Some((_, Event::Message { payload, .. })) = cluster.events.last() else {
                panic!("{size} bytes arrive");
            };
            assert_eq!(payload.len(), size);
        }
        assert!(cluster.largest <= 1400, "{}", cluster.largest);
    }
}

#[test]
fn a_lost_message_is_sent_again() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.deaf.insert((0, 1));
    cluster.send_to(0, 1, b"a");
    cluster.run(Duration::from_millis(50));
    assert_eq!(cluster.messages_at(1), []);
    cluster.deaf.clear();
    cluster.run(SECOND / 2);
    assert_eq!(cluster.messages_at(1), [(name(0), b'a')]);
    assert_eq!(cluster.sent_by(0), [Ok(())]);
    let counters = cluster.nodes[0].counters();
    assert!(counters.link_retransmits > 0 && counters.messages_resent == 0);
}

#[test]
fn a_message_whose_acks_are_lost_is_delivered_once_and_confirmed_over_a_stream() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.deaf.insert((1, 0));
    cluster.send_to(0, 1, b"a");
    cluster.run(2 * SECOND);
    assert_eq!(cluster.messages_at(1), [(name(0), b'a')]);
    assert_eq!(cluster.sent_by(0), [Ok(())]);
    assert_eq!(cluster.nodes[0].counters().messages_resent, 1);
    assert!(cluster.nodes[1].counters().duplicate_messages > 0);
}

#[test]
fn duplicated_and_reordered_messages_are_delivered_once() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.record = true;
    for payload in [b"a", b"b", b"c"] {
        cluster.send_to(0, 1, payload);
    }
    cluster.run(Duration::from_millis(5));
    let now = cluster.now;
    let first = cluster.nodes[1].counters().duplicate_messages;
    for (_, to, bytes) in cluster.recorded.clone().into_iter().rev() {
        cluster.nodes[to].handle_datagram(addr(1 - to), &bytes, now);
    }
    cluster.run(SECOND);
    assert_eq!(cluster.messages_at(1).len(), 3);
    assert_eq!(cluster.sent_by(0), [Ok(()); 3]);
    assert_eq!(cluster.nodes[1].counters().duplicate_messages, first + 3);
}

#[test]
fn a_receiver_that_was_restarted_takes_messages_once_it_knows_the_sender() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.nodes[1] = node(1, Config::lan(), 2, cluster.now);
    cluster.send_to(0, 1, b"a");
    cluster.run(2 * SECOND);
    assert_eq!(cluster.sent_by(0), [Err(StreamFailure::Declined)]);
    assert_eq!(cluster.messages_at(1), []);

    cluster.send_to(0, 1, b"b");
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(2 * SECOND);
    assert_eq!(cluster.messages_at(1), [(name(0), b'b')]);
    assert_eq!(cluster.sent_by(0).last(), Some(&Ok(())));
}

#[test]
fn a_message_to_a_member_that_has_just_died_ends_with_the_reason() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.down.insert(1);
    cluster.send_to(0, 1, b"a");
    cluster.run(2 * SECOND);
    assert_eq!(cluster.sent_by(0), [Err(StreamFailure::Refused)]);
    cluster.run(DETECTION);
    let now = cluster.now;
    let refused = cluster.nodes[0]
        .send("node-1", b"a", now)
        .expect_err("it is refused");
    assert_eq!(format!("{refused}"), "the member 'node-1' has failed");
}

#[test]
fn an_undeliverable_message_is_refused_with_the_reason() {
    let mut cluster = Cluster::new(2, Config::lan());
    let wires = Wires::Memberlist;
    let foreign = Config {
        wires,
        ..Config::lan()
    };
    cluster.nodes[1] = node(1, foreign, 1, cluster.now);
    let now = cluster.now;
    cluster.nodes[1].join(&[addr(0)], now).expect("accepted");
    cluster.run(5 * SECOND);
    let (now, sender) = (cluster.now, &mut cluster.nodes[0]);
    let mut refusal = |to, size| {
        sender
            .send(to, &vec![0; size], now)
            .expect_err("it is refused")
    };
    assert_eq!(
        refusal("node-1", 1),
        CommandError::NoMessages { name: name(1) }
    );
    let unknown = CommandError::UnknownMember { name: "x".into() };
    assert_eq!(refusal("x", 1), unknown);
    let (size, limit) = ((8 << 20) + 1, 8 << 20);
    let too_large = SizeError::Message { size, limit };
    assert_eq!(refusal("node-0", size), CommandError::TooLarge(too_large));
}

#[test]
fn messages_in_flight_are_bounded_and_fail_when_the_node_stops() {
    let mut cluster = Cluster::joined(2, Config::lan());
    let (now, sender) = (cluster.now, &mut cluster.nodes[0]);
    for n in 0..300 {
        let sent = sender.send("node-1", b"a", now);
        assert_eq!(sent.is_ok(), n < 256, "{n}: {sent:?}");
    }
    cluster.run(SECOND);
    assert_eq!(cluster.sent_by(0), [Ok(()); 256]);
    cluster.outcomes.clear();

    let large = vec![0; 8 << 20];
    let (now, sender) = (cluster.now, &mut cluster.nodes[0]);
    for n in 0..5 {
        let sent = sender.send("node-1", &large, now);
        assert_eq!(sent.is_ok(), n < 4, "{n}");
    }
    cluster.down.insert(1);
    sender.leave(now).expect("it runs");
    cluster.run(20 * SECOND);
    assert_eq!(cluster.sent_by(0).len(), 4);
    assert!(cluster.nodes[0].is_stopped());
}

#[test]
fn a_node_sends_messages_to_itself() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.send_to(0, 0, b"a");
    cluster.run(Duration::from_millis(1));
    assert_eq!(cluster.messages_at(0), [(name(0), b'a')]);
    assert_eq!(cluster.sent_by(0), [Ok(())]);
}

#[test]
fn a_full_receiver_delays_a_message_and_then_refuses_it() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.nodes[1].pause_messages(true);
    cluster.send_to(0, 1, b"a");
    cluster.run(2 * SECOND);
    cluster.send_to(0, 1, b"b");
    cluster.run(SECOND / 10);
    cluster.nodes[1].pause_messages(false);
    cluster.run(SECOND);
    assert_eq!(cluster.sent_by(0), [Err(StreamFailure::QueueFull), Ok(())]);
    assert_eq!(cluster.messages_at(1), [(name(0), b'b')]);
}

#[test]
fn slots_are_per_peer_and_cancelling_frees_one() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let (now, sender) = (cluster.now, &mut cluster.nodes[0]);
    let sent: Vec<_> = (0..300)
        .flat_map(|_| sender.send("node-1", &[0; 20_000], now))
        .collect();
    assert!(sender.send("node-2", b"a", now).is_ok());
    sender.cancel_send(sent[255], now);
    assert!(sender.send("node-1", b"a", now).is_ok());
    cluster.run(SECOND / 2);
    assert_eq!(cluster.sent_by(0)[0], Err(StreamFailure::Cancelled));
    assert_eq!(cluster.sent_by(0)[1..], [Ok(()); 257]);
}

#[test]
fn a_stream_that_is_reset_is_retried_three_times() {
    // Only the message opens streams.
    let config = Config {
        stream_ping: false,
        push_pull_interval: Duration::ZERO,
        ..Config::lan()
    };
    let mut cluster = Cluster::joined(2, config);
    cluster.send_to(0, 1, &[0; 20_000]);
    let (sender, mut now, mut streams) = (&mut cluster.nodes[0], cluster.now, 0);
    let outcome = loop {
        match sender.poll_action(&mut Vec::new()) {
            Action::OpenStream { id, .. } => {
                streams += 1;
                sender.handle_stream(id, StreamInput::Failed(StreamFailure::Reset), now);
            }
            Action::Wait(deadline) => {
                now = deadline.expect("the node runs");
                sender.handle_tick(now);
            }
            Action::Done { outcome, .. } => break outcome,
            _ => {}
        }
    };
    assert_eq!(outcome, Outcome::Sent(Err(StreamFailure::Reset)));
    assert_eq!(streams, 4);
}

impl Cluster {
    pub(super) fn request(&mut self, from: usize, to: usize, payload: &[u8], timeout: Duration) {
        self.nodes[from]
            .request(&name(to), payload, timeout, self.now)
            .unwrap();
    }

    /// Takes the requests that have been delivered, with their receivers.
    pub(super) fn take_requests(&mut self) -> Vec<(usize, Request)> {
        let requests = self.events.drain(..).filter_map(|(at, event)| match event {
            Event::Request(request) => Some((at, request)),
            _ => None,
        });
        requests.collect()
    }

    pub(super) fn echo_requests(&mut self) {
        for (at, request) in self.take_requests() {
            self.nodes[at]
                .reply(&request, Some(&request.payload), self.now)
                .unwrap();
        }
    }

    /// Takes the outcomes of requests, with the size of each reply.
    pub(super) fn take_replies(&mut self) -> Vec<Result<usize, StreamFailure>> {
        let replies = self
            .outcomes
            .drain(..)
            .filter_map(|(_, outcome)| match outcome {
                Outcome::Replied(result) => Some(result.map(|it| it.len())),
                _ => None,
            });
        replies.collect()
    }
}

#[test]
fn a_request_of_any_size_gets_its_reply_also_without_datagrams() {
    let mut cluster = Cluster::joined(2, Config::lan());
    for deaf in [vec![], vec![(0, 1), (1, 0)]] {
        cluster.deaf.extend(deaf);
        for (to, size) in [(0, 1), (1, 0), (1, 2_000), (1, 8 << 20)] {
            cluster.request(0, to, &vec![7; size], Duration::MAX);
            for _ in 0..2 {
                cluster.run(SECOND);
                cluster.echo_requests();
            }
            assert_eq!(cluster.take_replies(), [Ok(size)]);
        }
    }
}

#[test]
fn a_request_times_out_once_and_a_late_reply_is_ignored() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.request(0, 1, b"a", 2 * SECOND);
    cluster.run(2 * SECOND);
    assert_eq!(cluster.take_replies(), []);
    cluster.run(SECOND / 100);
    assert_eq!(cluster.take_replies(), [Err(StreamFailure::TimedOut)]);
    cluster.echo_requests();
    cluster.run(SECOND);
    assert_eq!(cluster.sent_by(1), [Ok(())]);
    assert_eq!(cluster.take_replies(), []);
}

#[test]
fn nodes_that_fill_their_quotas_with_requests_to_each_other_can_still_reply() {
    let mut cluster = Cluster::joined(2, Config::lan());
    for _ in 0..256 {
        cluster.request(0, 1, &[0; 2_000], 10 * SECOND);
        cluster.request(1, 0, &[0; 2_000], 10 * SECOND);
    }
    cluster.run(SECOND);
    cluster.nodes[0].pause_messages(true);
    cluster.echo_requests();
    cluster.run(SECOND);
    assert_eq!(cluster.take_replies(), [Ok(2_000); 512]);
    assert_eq!(cluster.nodes[0].counters().messages_resent, 0);
}

#[test]
fn a_leaving_node_can_reply() {
    let mut cluster = Cluster::joined(2, Config::lan());
    cluster.request(0, 1, b"a", SECOND);
    cluster.run(SECOND / 10);
    cluster.nodes[1].leave(cluster.now).unwrap();
    cluster.echo_requests();
    cluster.run(SECOND);
    assert_eq!(cluster.take_replies(), [Ok(1)]);
}

#[test]
fn a_request_ends_when_its_member_fails() {
    let mut cluster = Cluster::joined(3, Config::lan());
    cluster.request(0, 1, b"a", Duration::MAX);
    cluster.request(0, 2, b"a", Duration::MAX);
    cluster.run(SECOND);
    cluster.down.insert(1);
    cluster.run(DETECTION);
    assert_eq!(cluster.take_replies(), [Err(StreamFailure::MemberGone)]);
}

#[test]
fn an_older_release_exchanges_messages_in_its_own_forms_and_takes_no_request() {
    for meta in [&b"\xff\x80\xc1\xb1\xd1"[..], b"\xff\x80\xc1\xb1\xd1\xd2"] {
        let mut cluster = Cluster::joined(2, Config::lan());
        let (own, old, now) = (name(0), name(1), cluster.now);
        let alive = Alive {
            incarnation: 9,
            name: (&old).into(),
            addr: addr(1),
            versions: Versions::CURRENT,
            meta,
        };
        for message in [
            Message::Alive(alive),
            Message::Direct(Direct::new(7, &old, &own, b"x")),
        ] {
            cluster.nodes[0].handle_datagram(addr(1), &packet(&message), now);
        }
        let message = Message::Direct(Direct::new(7, &own, &old, b"a"));
        cluster.nodes[0].handle_datagram(addr(1), &packet(&message), now);
        let refused = cluster.nodes[0].request(&old, b"", SECOND, now);
        assert_eq!(refused, Err(CommandError::NoMessages { name: old }));
        cluster.send_to(0, 1, b"b");
        cluster.deaf.insert((0, 1));
        cluster.record = true;
        cluster.run(SECOND / 100);
        assert_eq!(cluster.messages_at(0), [(name(1), b'a')]);
        assert!(
            cluster
                .recorded
                .iter()
                .any(|it| it.2 == packet(&Message::DirectAck(7)))
        );
        assert_eq!(cluster.sent_by(0), [Ok(())]);
    }
}

#[test]
fn a_restart_is_reported_once_whether_or_not_the_failure_was_detected() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let mut restart = |run: u8, down: Duration| {
        cluster.down.insert(2);
        cluster.run(down);
        cluster.down.clear();
        cluster.events.clear();
        cluster.nodes[2] = node(2, Config::lan(), run, cluster.now).with_run_id(run.into());
        cluster.nodes[2].join(&[addr(0)], cluster.now).unwrap();
        cluster.run(10 * SECOND);
        cluster.nodes[2]
            .set_tags(&Tags::new(), cluster.now)
            .unwrap();
        cluster.run(SECOND);
        let changes = cluster.events.iter().filter_map(|(at, event)| match event {
            Event::Member(it) if *at == 1 => Some((it.kind, it.cause.clone(), it.member.run_id())),
            _ => None,
        });
        changes.collect::<Vec<_>>()
    };
    let (join, update) = (MemberEventKind::Join, MemberEventKind::Update);
    // The first run had no id.
    assert_eq!(
        restart(2, Duration::ZERO),
        [(update, Cause::Announced, Some(2))]
    );
    assert_eq!(
        restart(3, Duration::ZERO),
        [(update, Cause::Restarted, Some(3))]
    );
    assert_eq!(restart(4, DETECTION), [(join, Cause::Restarted, Some(4))]);
}
