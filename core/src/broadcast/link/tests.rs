use core::net::SocketAddr;

use super::*;
use crate::member::Profile;
use crate::{Config, Name, Versions};

const ROOM: usize = 1_000;

/// Returns a link that has sent an item in the packets with these numbers. All but the last have timed out.
fn link_after(packets: &[u32], cx: &mut Cx) -> Link {
    let name = Name::new("peer").expect("a valid name");
    let addr = SocketAddr::from(([10, 0, 0, 2], 7946));
    let mut peer = Peer::member(&Profile::new(name, addr, Versions::CURRENT, &[]), cx);
    peer.legacy = None;
    let mut link = Link::new(peer, cx);
    link.push(Item::new([0; 10].into(), 10, cx.now), cx);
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
        assert_eq!(link.on_ack(1, Flight { sent, acked }, &cx).len(), 1);
        assert_eq!(link.items().count(), 0);
        assert!(link.is_consistent());
    }
}

#[test]
fn the_late_ack_of_another_peer_slows_the_polls_of_a_silent_link_and_not_its_bypass() {
    let wait_after = |packets: &[u32]| {
        let mut cx = Cx::alone(Config::lan());
        let other = SocketAddr::from(([10, 0, 0, 3], 7946));
        cx.on_queue(Place::untagged(other), Duration::from_millis(300));
        let link = link_after(packets, &mut cx);
        link.timeout_at(&cx).map(|at| at.since(cx.now).as_millis())
    };
    assert_eq!(wait_after(&[1]), Some(20));
    assert_eq!(wait_after(&[1, 2]), Some(20));
    assert_eq!(wait_after(&[1, 2, 3]), Some(600));
}

#[test]
fn items_that_were_lost_together_twice_are_sent_in_small_packets() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[], &mut cx);
    link.push(Item::new([0; 450].into(), 450, cx.now), &mut cx);
    for seq in [1, 2] {
        assert_eq!(link.transmit(seq, ROOM, &mut cx).len(), 2);
        cx.now = link.timeout_at(&cx).expect("a packet is in flight");
        link.expire(&mut Vec::new(), &mut cx);
    }
    // The path passes a poll.
    assert!(link.transmit(3, ROOM, &mut cx).is_empty());
    let (sent, acked) = (cx.now, cx.now);
    link.on_ack(3, Flight { sent, acked }, &cx);
    assert_eq!(link.transmit(4, ROOM, &mut cx).len(), 1);
}

#[test]
fn a_packet_that_more_than_a_window_has_overtaken_is_lost_before_its_timeout() {
    let is_lost_after = |packets: u32| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[0], &mut cx);
        // After a loss, the window grows by only one packet in each round trip.
        link.window.on_loss();
        for seq in 1..=packets {
            link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
            link.transmit(seq, ROOM, &mut cx);
            let (sent, acked) = (cx.now, cx.now);
            link.on_ack(seq, Flight { sent, acked }, &cx);
        }
        link.timeout_at(&cx) <= Some(cx.now)
    };
    assert_eq!([15, 16].map(is_lost_after), [false, true]);
}

#[test]
fn the_late_ack_of_a_detour_that_has_ended_lengthens_no_timeout() {
    let timeout_after = |packets: &[u32]| {
        let mut cx = Cx::alone(Config::lan());
        let sent = cx.now;
        let mut link = link_after(&[1], &mut cx);
        link.on_detour();
        for &seq in packets {
            cx.now = cx.now + Duration::from_millis(1);
            link.transmit(seq, ROOM, &mut cx);
        }
        let acked = sent + Duration::from_millis(600);
        link.on_ack(1, Flight { sent, acked }, &cx);
        link.round_trip.timeout().as_millis()
    };
    assert_eq!([timeout_after(&[]), timeout_after(&[2])], [1_200, 20]);
}
