//! The end of a query, and its silent targets.

use super::*;
use crate::context::delay::{Place, Seen};
use crate::context::timers::Timer;
use crate::{NoAnswer, QueryParams};

/// Three nodes, of which the last has another role, and a query of the first to those of one role.
fn asked(role: &str) -> (Cluster, Vec<(usize, QueryKey)>) {
    let mut cluster = Cluster::joined(3, Config::lan());
    for (n, role) in ["web", "web", "db"].iter().enumerate() {
        let now = cluster.now;
        let tags = tags(&[("role", role)]);
        cluster.nodes[n].set_tags(&tags, now).expect("accepted");
    }
    cluster.run(5 * SECOND);
    cluster.events.clear();
    let params = QueryParams {
        filter_tags: [("role".into(), role.into())].into(),
        ..QueryParams::default()
    };
    let now = cluster.now;
    cluster.nodes[0]
        .query("load", b"", &params, now)
        .expect("accepted");
    cluster.run(SECOND);
    let received = cluster.events.drain(..);
    let received = received.filter_map(|(n, event)| match event {
        Event::Query(query) => Some((n, query.key)),
        _ => None,
    });
    let received = received.collect();
    (cluster, received)
}

#[test]
fn a_query_ends_once_all_targets_have_responded_or_declined() {
    let (mut cluster, received) = asked("web");
    assert_eq!(received.iter().map(|(n, _)| *n).collect::<Vec<_>>(), [0, 1]);
    let [(_, one), (_, other)] = received[..] else {
        panic!("two were asked");
    };
    let now = cluster.now;
    cluster.nodes[0].respond(one, b"0.5", now).expect("in time");
    cluster.run(SECOND / 10);
    assert!(cluster.ended.is_empty());
    let now = cluster.now;
    cluster.nodes[1]
        .decline(other, NoAnswer::TooLarge, now)
        .expect("in time");
    cluster.run(SECOND / 10);
    assert_eq!(cluster.ended.len(), 1, "long before its time is over");
    let declined = Answer::Declined {
        from: name(1),
        why: NoAnswer::TooLarge,
    };
    assert_eq!(cluster.answers.last().map(|it| &it.2), Some(&declined));
}

#[test]
fn silent_targets_are_listed_at_the_timeout() {
    let (mut cluster, received) = asked("db|web");
    let (now, (_, first)) = (cluster.now, received[0]);
    cluster.nodes[0].respond(first, b"", now).expect("in time");
    cluster.run(10 * SECOND);
    let silent = Answer::Silent {
        members: alloc::vec![name(1), name(2)],
    };
    assert_eq!(cluster.answers.last().map(|it| &it.2), Some(&silent));
    assert_eq!(cluster.ended.len(), 1);
}

#[test]
fn a_response_implies_a_lost_ack() {
    let mut cluster = Cluster::joined(3, Config::lan());
    let params = QueryParams {
        request_ack: true,
        ..QueryParams::default()
    };
    let now = cluster.now;
    cluster.deaf.insert((1, 0));
    let query = cluster.nodes[0].query("load", b"", &params, now);
    let query = query.expect("accepted");
    cluster.run(SECOND / 10);
    cluster.deaf.clear();
    let now = cluster.now;
    let answered = cluster.nodes[1].respond(query, b"0.5", now);
    answered.expect("in time");
    cluster.run(SECOND / 10);
    let of_one = cluster.answers.iter().filter_map(|(_, _, it)| match it {
        Answer::Ack { from } if *from == name(1) => Some("ack"),
        Answer::Response { from, .. } if *from == name(1) => Some("response"),
        _ => None,
    });
    assert_eq!(of_one.collect::<Vec<_>>(), ["ack", "response"]);
}

#[test]
fn a_late_ack_holds_back_only_the_reminder_of_its_sender_until_that_is_prompt() {
    for (late, reminders) in [(1, 1), (2, 0)] {
        let mut cluster = Cluster::joined(3, Config::lan());
        let params = QueryParams {
            request_ack: true,
            timeout: Some(20 * SECOND),
            ..QueryParams::default()
        };
        cluster.down.insert(2);
        // The member stays alive, as one would whose forwarder has failed.
        cluster.nodes[1].cx.timers.stop(Timer::Probe);
        let (now, node) = (cluster.now, &mut cluster.nodes[0]);
        node.cx.timers.stop(Timer::Probe);
        node.query("load", b"", &params, now).expect("accepted");
        cluster.run(SECOND / 10);
        let late = Place::untagged(addr(late));
        cluster.nodes[0]
            .cx
            .on_round_trip(late, SECOND, Seen::Nothing);
        cluster.run(SECOND);
        assert_eq!(cluster.nodes[0].counters().reminders, reminders);
        cluster.nodes[0]
            .cx
            .on_round_trip(late, SECOND / 100, Seen::Nothing);
        cluster.run(SECOND);
        assert_eq!(cluster.nodes[0].counters().reminders, 1);
    }
}
