//! What the acks of a link add to the budget, and which of its packets are free.

use super::*;

/// Returns the bytes by which the ack of a packet refills the budget.
fn gain_from_ack(link: &mut Link, seq: u32, cx: &mut Cx) -> usize {
    let bytes_left = |link: &Link, cx: &Cx| {
        (0..2_000)
            .take_while(|it| cx.can_spare(link.site(), *it))
            .count()
    };
    // A full budget could gain nothing.
    cx.spend(link.site(), 1_000);
    let before = bytes_left(link, cx);
    ack(link, seq, cx);
    let gain = bytes_left(link, cx) - before;
    cx.refund(link.site(), 1_000);
    gain
}

fn time_out(link: &mut Link, cx: &mut Cx) {
    cx.now = link.timeout_at(cx).expect("a packet is in flight");
    link.expire(&mut Vec::new(), cx);
}

#[test]
fn a_link_that_loses_nothing_earns_nothing() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[1], &mut cx);
    assert_eq!(gain_from_ack(&mut link, 1, &mut cx), 0);
}

#[test]
fn a_poll_and_a_retransmission_earn_unless_their_payload_was_lost_before() {
    for (losses, of_poll, of_payload) in [(1, 3 * PACKET_COST, 0), (2, PACKET_COST, 0)] {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[1], &mut cx);
        if losses == 2 {
            lose_payload(&mut link, 2, &mut cx);
            link.transmit(3, ROOM, &mut cx);
        }
        time_out(&mut link, &mut cx);
        link.transmit(4, ROOM, &mut cx);
        cx.assume_lasting_loss();
        assert_eq!(gain_from_ack(&mut link, 4, &mut cx), of_poll);
        link.transmit(5, ROOM, &mut cx);
        assert_eq!(gain_from_ack(&mut link, 5, &mut cx), of_payload);
    }
}

#[test]
fn a_first_transmission_earns_for_ten_probe_intervals_after_a_timeout() {
    let gain_after = |millis| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[1], &mut cx);
        lose_payload(&mut link, 2, &mut cx);
        link.transmit(3, ROOM, &mut cx);
        ack(&mut link, 3, &mut cx);
        cx.now = cx.now + Duration::from_millis(millis);
        link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
        link.transmit(4, ROOM, &mut cx);
        gain_from_ack(&mut link, 4, &mut cx)
    };
    assert_eq!([10_000, 10_001].map(gain_after), [4 * PACKET_COST, 0]);
}

#[test]
fn a_small_payload_earns_as_its_own_poll_only_with_its_second_copy() {
    let gain_from_copy = |copies| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        (link.queue[0].size, link.queued_bytes) = (10, 10);
        cx.assume_lasting_loss();
        link.transmit(1, ROOM, &mut cx);
        for seq in 2..=copies {
            time_out(&mut link, &mut cx);
            assert_eq!(link.transmit(seq, ROOM, &mut cx).len(), 1);
        }
        gain_from_ack(&mut link, copies, &mut cx) - (10 + PACKET_COST)
    };
    assert_eq!([2, 3].map(gain_from_copy), [2 * PACKET_COST, 0]);
}

#[test]
fn only_the_copy_of_a_payload_that_may_be_late_is_a_guess() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = link_after(&[1], &mut cx);
    time_out(&mut link, &mut cx);
    link.push(Item::new([0; 10].into(), 10, cx.now), &mut cx);
    assert_eq!(
        Vec::from_iter(link.queue.iter().map(|it| link.is_guess(it))),
        [true, false]
    );
}

#[test]
fn a_peer_that_has_just_answered_gets_a_guess_for_free_only_if_that_is_small() {
    let priority = |size| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[1], &mut cx);
        ack(&mut link, 1, &mut cx);
        empty_budget(&link, &mut cx);
        let mut item = Item::new([0; 10].into(), size, cx.now);
        item.is_guess = true;
        link.push(item, &mut cx);
        link.priority(&cx)
    };
    assert_eq!(
        [SMALL_PACKET, SIZE].map(priority),
        [None, Some(Priority::Retry)]
    );
}

#[test]
fn with_a_low_budget_only_the_first_choice_of_a_forwarder_gets_a_second_timeout() {
    let is_bypassed = |(packets, is_first_choice): (&[u32], bool)| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(packets, &mut cx);
        time_out(&mut link, &mut cx);
        link.queue[0].is_guess = !is_first_choice;
        empty_budget(&link, &mut cx);
        link.may_bypass_early(&cx)
    };
    let cases = [(&[1][..], true), (&[1], false), (&[1, 2], true)];
    assert_eq!(cases.map(is_bypassed), [false, true, true]);
}

#[test]
fn a_bypass_can_be_spared_if_the_items_to_forward_leave_half_of_the_budget() {
    let can_spare = |(size, members)| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[], &mut cx);
        let item = &mut link.queue[0];
        (item.size, item.members) = (size, members);
        link.can_spare_bypass(&cx)
    };
    assert_eq!(
        [(2_000, 1), (2_001, 1), (2_001, 0)].map(can_spare),
        [true, false, true]
    );
}

#[test]
fn only_an_ack_without_a_queue_refunds_a_poll() {
    let refunded_after = |millis| {
        let mut cx = Cx::alone(Config::lan());
        let mut link = link_after(&[1, 2], &mut cx);
        let (sent, acked) = (cx.now, cx.now + Duration::from_millis(millis));
        link.on_ack(2, Flight { sent, acked }, &mut cx);
        cx.counters.recovery_bytes_refunded
    };
    assert_eq!([1, 100].map(refunded_after), [PACKET_COST as u64, 0]);
}

#[test]
fn without_a_budget_only_a_peer_of_this_site_that_has_lost_nothing_gets_a_free_poll() {
    let priority = |packets: &[u32], is_within_site| {
        let mut cx = Cx::alone(Config::lan());
        cx.now = Instant::from_millis(60_000);
        let mut link = link_after(packets, &mut cx);
        ack(&mut link, 1, &mut cx);
        cx.site = if is_within_site {
            link.site()
        } else {
            Site::at(!link.peer.position)
        };
        cx.now = cx.now + Duration::from_secs(1);
        empty_budget(&link, &mut cx);
        push_bypass(&mut link, &mut cx);
        link.priority(&cx)
    };
    assert_eq!(priority(&[1], true), None);
    assert_eq!(priority(&[1], false), Some(Priority::Retry));
    assert_eq!(priority(&[1, 2], true), Some(Priority::Retry));
}

#[test]
fn no_poll_is_free_while_another_peer_has_shown_a_queue() {
    let mut cx = Cx::alone(Config::lan());
    cx.now = Instant::from_millis(60_000);
    let mut link = link_after(&[1], &mut cx);
    ack(&mut link, 1, &mut cx);
    show_queue(&link, &mut cx);
    push_bypass(&mut link, &mut cx);
    assert_eq!(link.priority(&cx), Some(Priority::Retry));
}

#[test]
fn large_payloads_that_are_lost_leave_the_budget_for_a_poll() {
    for is_guess in [true, false] {
        let mut cx = Cx::alone(Config::lan());
        let mut link = Link::new(link_after(&[], &mut cx).peer, &cx);
        cx.site = link.site();
        for _ in 0..16 {
            let mut item = Item::new([0; 500].into(), 500, cx.now);
            (item.is_guess, item.is_sent_once) = (is_guess, !is_guess);
            link.push(item, &mut cx);
        }
        // Its peer has just answered, so the packet needs no poll.
        link.last_progress = cx.now;
        assert!(!link.transmit(1, 9_000, &mut cx).is_empty());
        cx.now = link.timeout_at(&cx).expect("a packet is in flight");
        link.expire(&mut Vec::new(), &mut cx);
        assert!(cx.can_afford(link.site(), Priority::Retry));
    }
}

#[test]
fn a_query_for_a_peer_without_trouble_does_not_wait_for_the_budget_of_another_site() {
    let is_free = |payload: Payload<'_>, has_timed_out: bool| {
        let mut cx = Cx::alone(Config::lan());
        cx.now = cx.now + Duration::from_secs(1);
        let mut link = link_after(&[], &mut cx);
        cx.site = Site::at(!link.peer.position);
        empty_budget(&link, &mut cx);
        link.queue[0].payload = payload.encode().into();
        link.queue[0].is_guess = true;
        if has_timed_out {
            link.last_timeout = cx.now;
        }
        link.priority(&cx).is_none()
    };
    let keys = Payload::ClusterKeys {
        from: "peer".into(),
        changes: &[],
    };
    assert!(is_free(query(), false));
    assert!(!is_free(query(), true));
    assert!(!is_free(keys, false));
}
