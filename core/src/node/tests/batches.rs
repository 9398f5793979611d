//! Pulling membership updates during a burst.

use super::*;
use crate::Wires;
use crate::tags::announce;
use crate::wire::native;

/// Returns a node with 500 members that has just received this many new announcements.
fn told_of(news: usize) -> Node {
    member_told_of(0, news)
}

/// Like the above, with the name that offers carry.
fn holder_of(news: usize) -> Node {
    member_told_of(HOLDER, news)
}

const HOLDER: usize = 700;

fn member_told_of(own: usize, news: usize) -> Node {
    let config = Config {
        // No other mechanism opens streams.
        stream_ping: false,
        push_pull_interval: 3_600 * SECOND,
        reconnect_interval: Duration::ZERO,
        ..Config::lan()
    };
    let mut node = node(own, config, 1, Instant::ZERO);
    let meta = announce(&Tags::new(), Versions::CURRENT, Wires::Auto).expect("it is short");
    for n in 1..500 {
        let addr = SocketAddr::from(([10, 1, (n / 256) as u8, (n % 256) as u8], 7946));
        let member = Identity::new(name(n), addr);
        let known = node.insert_member(&member, Wires::Auto);
        known.expect("it can be reached");
        if n <= news {
            let alive = Message::Alive(Alive {
                incarnation: 2,
                name: (&member.name).into(),
                addr,
                versions: Versions::CURRENT,
                meta: &meta,
            });
            node.handle_datagram(addr, &packet(&alive), Instant::ZERO);
        }
    }
    node
}

/// Drains a node, and returns each action with its bytes.
fn actions(node: &mut Node) -> Vec<(Action, Vec<u8>)> {
    let next = || {
        let mut buf = Vec::new();
        let action = node.poll_action(&mut buf);
        (!matches!(action, Action::Wait(_))).then_some((action, buf))
    };
    core::iter::from_fn(next).collect()
}

/// Returns `true` if the node's next gossip round offers a batch.
fn offers(node: &mut Node) -> bool {
    node.handle_tick(Instant::from_millis(1));
    actions(node).iter().any(|(_, bytes)| {
        let mut messages = native::read_packet(bytes).into_iter().flatten();
        messages.any(|it| matches!(it, Ok(Message::BatchOffer(_))))
    })
}

/// Returns the datagrams that a node wants to send.
fn datagrams(node: &mut Node) -> Vec<Vec<u8>> {
    let sent = actions(node)
        .into_iter()
        .filter(|(it, _)| matches!(it, Action::SendDatagram { .. }));
    sent.map(|(_, bytes)| bytes).collect()
}

/// Returns true if a node answers an offer with a request.
fn offer(node: &mut Node, now: Instant) -> bool {
    let before = node.counters().repair_bytes_sent;
    let offer = packet(&Message::BatchOffer((&name(HOLDER)).into()));
    node.handle_datagram(addr(9), &offer, now);
    node.counters().repair_bytes_sent > before
}

/// Passes one node's offer to another, and returns the length of the batch if it is pulled.
fn fetch(node: &mut Node, holder: &mut Node, millis: u64) -> Option<usize> {
    let now = Instant::from_millis(millis);
    let before = holder.counters().repair_bytes_sent;
    offer(node, now).then_some(())?;
    while let requests @ [_, ..] = &datagrams(node)[..] {
        for request in requests {
            holder.handle_datagram(addr(0), request, now);
        }
        for reply in datagrams(holder) {
            node.handle_datagram(addr(9), &reply, now);
        }
    }
    Some((holder.counters().repair_bytes_sent - before) as usize)
}

fn renewed(node: &Node) -> usize {
    node.members().filter(|it| it.incarnation() == 2).count()
}

/// The length of an empty batch.
const EMPTY: Option<usize> = Some(0);

#[test]
fn only_what_is_too_much_for_packets_is_offered() {
    assert!(offers(&mut told_of(300)));
    assert!(!offers(&mut told_of(30)));
}

#[test]
fn news_is_fetched_once_and_offered_in_turn_instead_of_told() {
    let (mut holder, mut node) = (holder_of(300), told_of(0));
    assert!(fetch(&mut node, &mut holder, 0) > EMPTY);
    assert_eq!(renewed(&node), 300);
    assert_eq!(node.queued_broadcasts(), 1, "its own announcement");
    assert!(offers(&mut node));
    assert_eq!(fetch(&mut node, &mut holder, 200), EMPTY);
}

#[test]
fn what_is_no_news_is_not_fetched_again_either() {
    let (mut holder, known) = (holder_of(300), told_of(300));
    let twin = known.twin(&name(400), [1; 32], Instant::ZERO);
    let mut node = twin.expect("it is a member");
    assert!(fetch(&mut node, &mut holder, 0) > EMPTY);
    assert_eq!(fetch(&mut node, &mut holder, 200), EMPTY);
}

#[test]
fn old_news_is_not_to_be_had() {
    assert_eq!(fetch(&mut told_of(0), &mut holder_of(300), 5_000), EMPTY);
}

#[test]
fn gossip_carries_all_updates_only_if_many_members_cannot_pull() {
    for (legacy, queued) in [(1, 1), (50, 1 + 300)] {
        let mut node = told_of(0);
        for n in 0..legacy {
            let theirs = Identity::new(name(600 + n), addr(7 + n));
            node.insert_member(&theirs, Wires::Memberlist).unwrap();
        }
        fetch(&mut node, &mut holder_of(300), 0);
        assert_eq!(node.queued_broadcasts(), queued);
    }
}

#[test]
fn a_flood_of_offers_causes_one_fetch_in_an_interval_and_one_at_a_time() {
    let (mut holder, mut node) = (holder_of(0), told_of(0));
    let taken = (0..2_000).filter_map(|millis| fetch(&mut node, &mut holder, millis));
    assert_eq!(taken.count(), 10);
    let taken = (2_000..2_400).filter(|&at| offer(&mut node, Instant::from_millis(at)));
    assert_eq!(taken.count(), 1);
}

#[test]
fn a_holder_that_does_not_answer_is_given_up_while_others_still_offer() {
    let (mut holder, mut node) = (holder_of(300), told_of(0));
    assert!(offer(&mut node, Instant::ZERO));
    assert!(!offer(&mut node, Instant::from_millis(499)));
    assert!(fetch(&mut node, &mut holder, 500) > EMPTY);
}
