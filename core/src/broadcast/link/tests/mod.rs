//! Tests of one link, without a network.

mod congestion;
mod earnings;

use core::net::SocketAddr;

use super::*;
use crate::broadcast::congestion::Flight;
use crate::context::budget::{Priority, Site};
use crate::member::Profile;
use crate::wire::message::{Filters, Payload, Query};
use crate::{Config, LamportTime, Name, QueryFlags, Versions};

const ROOM: usize = 1_000;

/// An item of this size is too large to be its own poll.
const SIZE: usize = SMALL_PACKET + 1;

/// Returns a link that has sent an item in the packets with these numbers. All but the last have timed out.
fn link_after(packets: &[u32], cx: &mut Cx) -> Link {
    let name = Name::new("peer").expect("a valid name");
    let addr = SocketAddr::from(([10, 0, 0, 2], 7946));
    let mut peer = Peer::member(&Profile::new(name, addr, Versions::CURRENT, &[]), cx);
    peer.legacy = None;
    let mut link = Link::new(peer, cx);
    link.push(Item::new([0; SIZE].into(), SIZE, cx.now), cx);
    for &seq in packets {
        if let Some(timeout) = link.timeout_at(cx) {
            cx.now = timeout;
            link.expire(&mut Vec::new(), cx);
        }
        link.transmit(seq, ROOM, cx);
    }
    link
}

#[test]
fn the_late_ack_of_the_first_copy_ends_the_retransmissions() {
    for packets in [&[1, 2][..], &[1, 2, 3, 4]] {
        let mut cx = Cx::alone(Config::lan());
        let sent = cx.now;
        let mut link = link_after(packets, &mut cx);
        let acked = cx.now;
        assert_eq!(link.on_ack(1, Flight { sent, acked }, &mut cx).len(), 1);
        assert_eq!(link.items().count(), 0);
        assert!(link.is_consistent());
    }
}

/// Acknowledges a packet that has just been sent.
fn ack(link: &mut Link, seq: u32, cx: &mut Cx) {
    let (sent, acked) = (cx.now, cx.now);
    link.on_ack(seq, Flight { sent, acked }, cx);
}

/// Lets another member of the link's site answer late, and puts this node into that site.
fn show_queue(link: &Link, cx: &mut Cx) {
    let mut other = link.peer.clone();
    other.dest.addr = SocketAddr::from(([10, 0, 0, 99], 7946));
    cx.site = link.site();
    cx.on_queue(Place::of_link(&other), Duration::from_secs(1));
}

fn query() -> Payload<'static> {
    Payload::Query(Query {
        ltime: LamportTime::new(1),
        id: 1,
        source: SocketAddr::from(([10, 0, 0, 1], 7946)),
        source_name: "requester".into(),
        filters: Filters::Native(&[]),
        flags: QueryFlags::ACK,
        relay_factor: 0,
        timeout: Duration::from_secs(15),
        name: "load",
        payload: b"",
    })
}

fn empty_budget(link: &Link, cx: &mut Cx) {
    while cx.try_spend(link.site(), Priority::Retry, PACKET_COST) {}
}

#[test]
fn a_timeout_is_patient_and_sends_only_a_poll() {
    let mut cx = Cx::alone(Config::lan());
    let began = cx.now;
    let link = link_after(&[1, 2], &mut cx);
    assert_eq!(cx.now.since(began), Duration::from_millis(200));
    assert!(link.in_flight.iter().all(|packet| packet.items.is_empty()));
    assert_eq!(cx.counters.recovery_bytes, PACKET_COST as u64);
}

#[test]
fn a_poll_waits_for_the_budget_and_the_retransmission_of_a_proven_loss_does_not() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[1], &mut cx);
    cx.now = link.timeout_at(&cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), &mut cx);
    empty_budget(&link, &mut cx);
    let affordable = link.ready_at(ROOM, &cx).expect("an item is queued");
    assert!(affordable > cx.now);

    cx.now = affordable;
    link.transmit(2, ROOM, &mut cx);
    ack(&mut link, 2, &mut cx);
    empty_budget(&link, &mut cx);
    assert!(link.ready_at(ROOM, &cx) <= Some(cx.now));
    assert_eq!(link.transmit(3, ROOM, &mut cx).len(), 1);
}

#[test]
fn the_polls_of_a_dead_peer_leave_the_budget_for_a_first_retry() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[1, 2, 3, 4], &mut cx);
    cx.now = link.timeout_at(&cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), &mut cx);
    while cx.try_spend(link.site(), Priority::Failing, PACKET_COST) {}
    assert!(link.ready_at(ROOM, &cx) > Some(cx.now));
    assert!(cx.can_afford(link.site(), Priority::Retry));
}

#[test]
fn items_that_were_lost_together_twice_are_sent_in_small_packets() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[], &mut cx);
    link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
    for seq in [1, 3] {
        assert_eq!(link.transmit(seq, ROOM, &mut cx).len(), 2);
        cx.now = link.timeout_at(&cx).expect("a packet is in flight");
        link.expire(&mut Vec::new(), &mut cx);
        // The path passes a poll.
        assert!(link.transmit(seq + 1, ROOM, &mut cx).is_empty());
        ack(&mut link, seq + 1, &mut cx);
    }
    assert_eq!(link.transmit(5, ROOM, &mut cx).len(), 1);
}

#[test]
fn a_packet_that_more_than_a_window_has_overtaken_is_lost_before_its_timeout() {
    let is_lost_after = |packets: u32| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[0], &mut cx);
        // After a loss on a measured path, the window grows by only one packet in each round trip.
        let (sent, acked) = (cx.now, cx.now);
        link.measure(Flight { sent, acked }, &cx);
        link.window.on_loss(&link.round_trip);
        for seq in 1..=packets {
            link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
            link.transmit(seq, ROOM, &mut cx);
            let (sent, acked) = (cx.now, cx.now);
            link.on_ack(seq, Flight { sent, acked }, &mut cx);
        }
        link.timeout_at(&cx) <= Some(cx.now)
    };
    assert_eq!([15, 16].map(is_lost_after), [false, true]);
}

/// Queues a copy that bypasses another peer.
fn push_bypass(link: &mut Link, cx: &mut Cx) {
    let mut item = Item::new([0; 10].into(), 10, cx.now);
    item.is_guess = true;
    link.push(item, cx);
}

#[test]
fn with_a_low_budget_a_bypass_begins_with_a_poll_unless_its_peer_has_just_answered() {
    let polls_after = |millis| {
        let mut cx = Cx::alone(Config::lan());
        cx.now = Instant::from_millis(60_000);
        let mut link = link_after(&[1], &mut cx);
        ack(&mut link, 1, &mut cx);
        cx.now = cx.now + Duration::from_millis(millis);
        empty_budget(&link, &mut cx);
        push_bypass(&mut link, &mut cx);
        link.must_poll(&cx)
    };
    assert_eq!([10, 1_000].map(polls_after), [false, true]);
}

#[test]
fn the_poll_for_a_guess_comes_last_unless_accepted_work_waits_behind_it() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[], &mut cx);
    link.queue[0].is_guess = true;
    link.transmit(1, ROOM, &mut cx);
    cx.now = link.timeout_at(&cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), &mut cx);
    assert_eq!(link.priority(&cx), Some(Priority::Failing));
    link.push(Item::new([0; SIZE].into(), SIZE, cx.now), &mut cx);
    assert_eq!(link.priority(&cx), Some(Priority::Retry));
}

#[test]
fn a_silent_link_is_starved_once_it_has_not_polled_for_two_probe_intervals() {
    for packets in [&[1][..], &[1, 2, 3, 4]] {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(packets, &mut cx);
        cx.now = link.timeout_at(&cx).expect("a packet is in flight");
        link.expire(&mut Vec::new(), &mut cx);
        cx.now = cx.now + cx.params.probe_interval;
        assert!(!link.is_starved(&cx));
        cx.now = cx.now + cx.params.probe_interval;
        assert!(link.is_starved(&cx));
    }
}

/// Lets the packet in flight time out, and acknowledges the poll that follows with the number `seq`.
fn lose_payload(link: &mut Link, seq: u32, cx: &mut Cx) {
    cx.now = link.timeout_at(cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), cx);
    assert!(link.transmit(seq, ROOM, cx).is_empty());
    ack(link, seq, cx);
}

#[test]
fn a_lossy_link_with_a_low_budget_leaves_a_spare_copy_to_repair() {
    let copies_left = |is_spare, has_budget: bool| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        cx.site = link.site();
        let payload = Payload::ClusterKeys {
            from: "peer".into(),
            changes: &[],
        };
        link.queue[0].payload = payload.encode().into();
        link.queue[0].is_reclaimed = is_spare;
        link.transmit(1, ROOM, &mut cx);
        if !has_budget {
            empty_budget(&link, &mut cx);
        }
        lose_payload(&mut link, 2, &mut cx);
        link.items().count()
    };
    assert_eq!(copies_left(true, false), 0);
    assert_eq!([copies_left(true, true), copies_left(false, false)], [1, 1]);
}

#[test]
fn a_copy_for_this_site_is_left_to_repair_after_a_poll_if_another_peer_has_shown_a_queue() {
    let copies_left = |has_queue| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        cx.site = link.site();
        link.queue[0].is_guess = true;
        link.transmit(1, ROOM, &mut cx);
        if has_queue {
            show_queue(&link, &mut cx);
        }
        lose_payload(&mut link, 2, &mut cx);
        link.items().count()
    };
    assert_eq!([false, true].map(copies_left), [1, 0]);
}

#[test]
fn a_copy_for_another_site_is_left_to_repair_after_a_poll_unless_it_is_a_query() {
    let copies_left = |payload: Payload<'_>| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        cx.site = Site::at(!link.peer.position);
        link.queue[0].payload = payload.encode().into();
        link.queue[0].is_guess = true;
        link.transmit(1, ROOM, &mut cx);
        lose_payload(&mut link, 2, &mut cx);
        link.items().count()
    };
    let keys = Payload::ClusterKeys {
        from: "peer".into(),
        changes: &[],
    };
    assert_eq!([keys, query()].map(copies_left), [0, 1]);
}

#[test]
fn a_small_item_overtakes_the_large_ones_once_the_path_is_known_to_drop_those() {
    let sizes_after = |losses| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
        (link.timeouts, link.losses, link.large_losses) = (1, losses, losses);
        assert!(link.transmit(1, ROOM, &mut cx).is_empty());
        let flight = Flight {
            sent: cx.now,
            acked: cx.now,
        };
        link.on_ack(1, flight, &mut cx);
        Vec::from_iter(link.transmit(2, ROOM, &mut cx).iter().map(|it| it.size))
    };
    assert_eq!(sizes_after(MAX_LARGE_LOSSES - 1), [SIZE, 10]);
    assert_eq!(sizes_after(MAX_LARGE_LOSSES), [10]);
}

#[test]
fn a_forwarder_in_another_site_is_bypassed_only_once_it_keeps_failing() {
    let is_bypassed = |packets: &[u32], is_within_site: bool| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        cx.site = if is_within_site {
            link.site()
        } else {
            Site::at(!link.peer.position)
        };
        for &seq in packets {
            link.transmit(seq, ROOM, &mut cx);
            cx.now = link.timeout_at(&cx).expect("a packet is in flight");
            link.expire(&mut Vec::new(), &mut cx);
        }
        link.is_bypassed
    };
    assert!(is_bypassed(&[1], true));
    assert!(!is_bypassed(&[1, 2, 3], false));
    assert!(is_bypassed(&[1, 2, 3, 4], false));
}

#[test]
fn a_silent_forwarder_is_bypassed_in_time_even_if_no_poll_is_affordable() {
    let mut cx = Cx::alone(Config::lan());
    let began = cx.now;
    let mut link = link_after(&[1], &mut cx);
    cx.spend(link.site(), 10_000);
    cx.now = link.timeout_at(&cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), &mut cx);
    assert!(!link.is_bypassed);

    cx.now = link.bypass_at(&cx).expect("the peer is silent");
    assert_eq!(cx.now.since(began), Duration::from_millis(800));
    assert!(link.ready_at(ROOM, &cx) > Some(cx.now));
    link.expire(&mut Vec::new(), &mut cx);
    assert!(link.is_bypassed && link.bypass_at(&cx).is_none());
}

#[test]
fn a_bypass_waits_for_a_second_timeout_if_it_would_use_up_the_budget() {
    let is_bypassed = |pieces: usize, timeouts: u32| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        cx.site = link.site();
        let mut piece = Item::new([0; ROOM].into(), ROOM, cx.now);
        piece.members = 10;
        (0..pieces).for_each(|_| link.push(piece.clone(), &mut cx));
        for seq in 1..=timeouts {
            link.transmit(seq, ROOM, &mut cx);
            cx.now = link.timeout_at(&cx).expect("a packet is in flight");
            link.expire(&mut Vec::new(), &mut cx);
        }
        link.is_bypassed
    };
    assert!(is_bypassed(1, 1) && is_bypassed(9, 2));
    assert!(!is_bypassed(9, 1));
}

#[test]
fn a_small_payload_is_its_own_poll_only_while_packets_get_lost() {
    let items_sent = |has_lost_packets| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = Link::new(link_after(&[], &mut cx).peer, &cx);
        if has_lost_packets {
            cx.assume_lasting_loss();
        }
        link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
        [1, 2, 3, 4, 5].map(|seq| {
            let items = link.transmit(seq, ROOM, &mut cx).len();
            cx.now = link.timeout_at(&cx).expect("a packet is in flight");
            link.expire(&mut Vec::new(), &mut cx);
            items
        })
    };
    assert_eq!(items_sent(false), [1, 0, 0, 0, 0]);
    assert_eq!(items_sent(true), [1, 1, 1, 1, 0]);
}

#[test]
fn the_ack_of_a_poll_shows_a_loss_and_a_late_ack_does_not() {
    let shows_loss = |seq| {
        let mut cx = Cx::alone(Config::lan());
        let began = cx.now;
        let mut link = link_after(&[1, 2], &mut cx);
        let (sent, acked) = (if seq == 1 { began } else { cx.now }, cx.now);
        link.on_ack(seq, Flight { sent, acked }, &mut cx);
        cx.has_lost_packets()
    };
    assert_eq!([1, 2].map(shows_loss), [false, true]);
}

#[test]
fn a_guess_that_waits_for_the_budget_holds_up_no_first_transmission() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = Link::new(link_after(&[], &mut cx).peer, &cx);
    cx.site = Site::at(!link.peer.position);
    empty_budget(&link, &mut cx);
    push_bypass(&mut link, &mut cx);
    assert!(link.ready_at(ROOM, &cx) > Some(cx.now));
    link.push(Item::new([1; 10].into(), 10, cx.now), &mut cx);
    assert!(link.ready_at(ROOM, &cx) <= Some(cx.now));
    assert_eq!(link.transmit(1, ROOM, &mut cx).len(), 1);
}

/// Returns an idle link with this many pieces of a message that is not retransmitted.
fn link_with_unrepeated(pieces: usize, cx: &mut Cx) -> Link {
    let mut link = link_after(&[1], cx);
    ack(&mut link, 1, cx);
    cx.now = cx.now + Duration::from_secs(5);
    for _ in 0..pieces {
        let mut item = Item::new([0; ROOM].into(), ROOM, cx.now);
        item.is_sent_once = true;
        link.push(item, cx);
    }
    link
}

#[test]
fn a_request_of_many_packets_waits_for_the_ack_of_a_poll() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_with_unrepeated(1, &mut cx);
    assert_eq!(link.transmit(2, ROOM, &mut cx).len(), 1);

    let mut link = link_with_unrepeated(10, &mut cx);
    assert!(link.transmit(2, ROOM, &mut cx).is_empty());
    assert_eq!(link.ready_at(ROOM, &cx), None);
    ack(&mut link, 2, &mut cx);
    assert_eq!(link.transmit(3, ROOM, &mut cx).len(), 1);
}

#[test]
fn a_lost_request_is_counted_in_full_and_leaves_budget_for_polls() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_with_unrepeated(10, &mut cx);
    link.transmit(2, ROOM, &mut cx);
    ack(&mut link, 2, &mut cx);
    for seq in 3..13 {
        link.transmit(seq, ROOM, &mut cx);
    }
    cx.now = link.timeout_at(&cx).expect("packets are in flight");
    link.expire(&mut Vec::new(), &mut cx);
    assert_eq!(cx.counters.recovery_bytes, 10 * ROOM as u64);
    assert!(cx.affordable_at(link.site(), Priority::Retry) <= cx.now + Duration::from_secs(2));
}

#[test]
fn a_repair_that_its_path_keeps_dropping_is_given_up_although_the_polls_are_answered() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[], &mut cx);
    link.queue[0].delta = Some(Topic::Events);
    let is_given_up = |copy: &u32| {
        link.transmit(2 * copy, ROOM, &mut cx);
        lose_payload(&mut link, 2 * copy + 1, &mut cx);
        link.items().count() == 0
    };
    assert_eq!((1..50).find(is_given_up), Some(8));
}

#[test]
fn a_direct_message_waits_twice_as_long_as_an_event() {
    let lifetime = |message| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        link.queue[0].message = message;
        (1..20).find(|_| {
            cx.now = cx.now + Duration::from_secs(1);
            link.expire(&mut Vec::new(), &mut cx);
            link.items().count() == 0
        })
    };
    assert_eq!([None, Some(1)].map(lifetime), [Some(5), Some(10)]);
}
