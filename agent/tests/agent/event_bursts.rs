//! Many events in quick succession, between real agents.

use serf_agent::rpc::codec::{Bytes, Encode as _};
use serf_agent::rpc::protocol as msg;

use crate::support::raw::Raw;
use crate::support::{Agent, Scratch, Which, run, stderr, stdout};

#[test]
fn pipelined_events_are_answered_and_delivered_in_order_in_small_packets() {
    const EVENTS: u64 = 1000;
    const TOO_LARGE: u64 = 500;
    let scratch = Scratch::new("event-bursts");
    let config = scratch.write("small.json", r#"{"packet_size": 508}"#);
    let sender = Agent::start(Which::Ours, "sender", &["-config-file", &config]);
    let receiver = Agent::start(Which::Ours, "receiver", &["-config-file", &config]);
    let joined = receiver.run(Which::Ours, "join", &[&sender.ip.to_string()]);
    assert!(joined.status.success());
    let mut subscriber = Raw::greeted(&receiver);
    let filter = "user".to_owned();
    subscriber.send("stream", 1, Some(&msg::StreamRequest { filter }));
    assert_eq!(subscriber.header().1, "");

    let mut requests = Vec::new();
    for seq in 0..EVENTS {
        let (command, name) = ("event".to_owned(), seq.to_string());
        let payload = Some(Bytes(vec![0; if seq == TOO_LARGE { 600 } else { 10 }]));
        msg::RequestHeader { command, seq }.encode(&mut requests);
        msg::EventRequest {
            name,
            payload,
            coalesce: false,
        }
        .encode(&mut requests);
    }
    let (command, seq) = ("members".to_owned(), EVENTS);
    msg::RequestHeader { command, seq }.encode(&mut requests);
    let mut client = Raw::greeted(&sender);
    client.bytes(&requests);

    for seq in 0..=EVENTS {
        let (answered, error) = client.header();
        assert_eq!((answered, error.is_empty()), (seq, seq != TOO_LARGE));
    }
    for seq in (0..EVENTS).filter(|seq| *seq != TOO_LARGE) {
        subscriber.header();
        assert_eq!(
            subscriber.body::<msg::UserEventRecord>().name,
            seq.to_string()
        );
    }
}

#[test]
fn an_impossible_packet_size_is_refused_by_name() {
    let scratch = Scratch::new("packet-size");
    let config = scratch.write("tiny.json", r#"{"packet_size": 100}"#);
    let output = run(
        Which::Ours,
        &["agent", "-check-config", "-config-file", &config],
    );
    let text = stdout(&output) + &stderr(&output);
    assert!(text.contains("packet_size is 100; expected 508"), "{text}");
}
