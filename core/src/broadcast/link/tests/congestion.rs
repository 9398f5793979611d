//! What a link does once peers have been late, or it has stopped polling.

use super::*;
use crate::context::delay::Seen;

const LATE: Duration = Duration::from_secs(1);

/// Returns an idle link within this node's site, which has lost nothing.
fn proven_link(cx: &mut Cx) -> Link {
    cx.now = Instant::from_millis(60_000);
    let mut link = link_after(&[1], cx);
    ack(&mut link, 1, cx);
    cx.site = link.site();
    link
}

#[test]
fn a_guess_for_a_late_peer_comes_last_and_holds_up_no_first_transmission() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = proven_link(&mut cx);
    cx.on_round_trip(Place::of_link(&link.peer), LATE, Seen::Nothing);
    push_bypass(&mut link, &mut cx);
    assert_eq!(link.priority(&cx), Some(Priority::Failing));
    link.push(Item::new([0; SIZE].into(), SIZE, cx.now), &mut cx);
    assert_eq!(link.priority(&cx), None);
}

#[test]
fn the_reminder_of_a_healthy_peer_is_free_although_another_has_shown_a_queue() {
    let mut cx = Cx::alone(Config::lan());
    let mut link = proven_link(&mut cx);
    show_queue(&link, &mut cx);
    push_bypass(&mut link, &mut cx);
    link.queue[0].payload = query().encode().into();
    assert_eq!(link.priority(&cx), None);
}

#[test]
fn silence_is_outdated_after_two_probe_intervals_without_items_or_behind_a_queue() {
    let is_outdated = |millis, has_items: bool, has_queue| {
        let mut cx = Cx::alone(Config::lan());
        let (sent, mut link) = (cx.now, link_after(&[1], &mut cx));
        cx.now = link.timeout_at(&cx).expect("a packet is in flight");
        link.expire(&mut Vec::new(), &mut cx);
        cx.now = sent + Duration::from_millis(millis);
        link.queue.retain(|_| has_items);
        if has_queue {
            cx.on_round_trip(Place::of_link(&link.peer), LATE, Seen::Nothing);
        }
        link.is_silence_outdated(&cx)
    };
    assert!(is_outdated(2_000, false, false) && is_outdated(2_000, true, true));
    assert!(!is_outdated(2_000, true, false) && !is_outdated(1_999, false, true));
}
