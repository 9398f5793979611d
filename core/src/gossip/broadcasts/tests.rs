use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::member::Slot;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Update {
    subject: Slot,
    version: u32,
}

impl Broadcast for Update {
    type Subject = Slot;

    fn subject(&self) -> Option<&Slot> {
        Some(&self.subject)
    }
}

fn alive(subject: Slot) -> Update {
    Update {
        subject,
        version: 1,
    }
}

/// Fills a packet of `budget` bytes. `len` gives the size of each update.
fn packet(
    queue: &mut Broadcasts<Update>,
    limit: u32,
    budget: usize,
    len: impl Fn(Slot) -> usize,
) -> Vec<Slot> {
    let mut left = budget;
    let mut packed = vec![];
    queue.fill(Some(limit), |update| {
        let len = len(update.subject);
        if len > left {
            return if left < 2 {
                Offer::Full
            } else {
                Offer::TooLong
            };
        }
        left -= len;
        packed.push(update.subject);
        Offer::Packed
    });
    packed
}

#[test]
fn least_sent_come_first_and_newest_first_among_them() {
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(1), Instant::ZERO);
    queue.push(alive(2), Instant::ZERO);
    assert_eq!(packet(&mut queue, 3, 20, |_| 10), [2, 1]);
    queue.push(alive(3), Instant::ZERO);
    assert_eq!(packet(&mut queue, 3, 20, |_| 10), [3, 2]);
    assert_eq!(packet(&mut queue, 3, 20, |_| 10), [3, 1]);
}

#[test]
fn an_update_ends_at_the_transmit_limit_and_is_reported_once() {
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(9), Instant::ZERO);
    assert_eq!(packet(&mut queue, 2, 100, |_| 10), [9]);
    assert_eq!(queue.take_finished(), None);
    assert_eq!(packet(&mut queue, 2, 100, |_| 10), [9]);
    assert_eq!(queue.take_finished(), Some(9));
    assert_eq!(queue.take_finished(), None);
    assert!(queue.is_empty());
}

#[test]
fn an_uncounted_transmission_leaves_the_queue_unchanged() {
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(1), Instant::ZERO);
    queue.push(alive(2), Instant::ZERO);
    assert_eq!(packet(&mut queue, 2, 10, |_| 10), [2]);
    for _ in 0..9 {
        let mut packed = vec![];
        queue.fill(None, |update| {
            packed.push(update.subject);
            Offer::Packed
        });
        assert_eq!(packed, [1, 2]);
    }
    assert_eq!(
        (queue.transmissions(&1), queue.transmissions(&2)),
        (Some(0), Some(1))
    );
    assert_eq!(queue.take_finished(), None);
}

#[test]
fn a_newer_update_replaces_the_older_and_resets_its_transmissions() {
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(1), Instant::ZERO);
    packet(&mut queue, 3, 100, |_| 10);
    let newer = Update {
        version: 2,
        ..alive(1)
    };
    queue.push(newer, Instant::ZERO);
    assert_eq!(queue.len(), 1);
    let mut transmissions = vec![];
    for _ in 0..5 {
        queue.fill(Some(3), |update| {
            transmissions.push(update.version);
            Offer::Packed
        });
    }
    assert_eq!(transmissions, [2, 2, 2]);
}

#[test]
fn an_update_that_does_not_fit_is_deferred_and_blocks_no_shorter_one() {
    let mut queue = Broadcasts::new(usize::MAX);
    for subject in [1, 2, 3] {
        queue.push(alive(subject), Instant::ZERO);
    }
    let len = |subject| if subject == 2 { 90 } else { 30 };
    assert_eq!(packet(&mut queue, 9, 100, len), [3, 1]);
    assert_eq!(packet(&mut queue, 9, 100, len), [2]);
}

/// A message without a subject.
#[derive(Debug)]
struct Anonymous(u32);

impl Broadcast for Anonymous {
    type Subject = ();

    fn subject(&self) -> Option<&()> {
        None
    }
}

#[test]
fn a_full_queue_evicts_the_oldest_most_transmitted_message_and_counts_it() {
    let mut queue = Broadcasts::new(4);
    let mut transmissions = vec![];
    let mut send = |queue: &mut Broadcasts<Anonymous>, many: usize| {
        transmissions.clear();
        queue.fill(Some(9), |message| {
            if transmissions.len() == many {
                return Offer::Full;
            }
            transmissions.push(message.0);
            Offer::Packed
        });
        transmissions.clone()
    };
    queue.push(Anonymous(0), Instant::ZERO);
    queue.push(Anonymous(1), Instant::ZERO);
    assert_eq!(send(&mut queue, 2), [1, 0]);
    for n in [2, 3] {
        queue.push(Anonymous(n), Instant::ZERO);
    }
    assert_eq!(queue.stats(Instant::ZERO).displaced, 0);
    queue.push(Anonymous(4), Instant::ZERO);
    let stats = queue.stats(Instant::ZERO);
    assert_eq!((stats.depth, stats.displaced), (4, 1));
    assert_eq!(send(&mut queue, 9), [4, 3, 2, 1]);
}

#[test]
fn transmissions_are_counted_while_a_message_is_queued() {
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(1), Instant::ZERO);
    packet(&mut queue, 2, 100, |_| 10);
    assert_eq!(
        (queue.transmissions(&1), queue.transmissions(&2)),
        (Some(1), None)
    );
    packet(&mut queue, 2, 100, |_| 10);
    assert_eq!(queue.transmissions(&1), None);
}

#[test]
fn the_age_of_a_queue_is_that_of_its_oldest_message() {
    let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
    let mut queue = Broadcasts::new(usize::MAX);
    queue.push(alive(1), at(0));
    queue.push(alive(2), at(2));
    assert_eq!(queue.stats(at(3)).age, Duration::from_secs(3));
    queue.push(alive(1), at(3));
    assert_eq!(queue.stats(at(3)).age, Duration::from_secs(1));
}

proptest! {
    /// Compares with a list of (transmissions, age, subject) that is sorted for every packet.
    #[test]
    fn packets_follow_the_stated_order(ops in prop::collection::vec((0u8..3, 0u32..12), 1..200)) {
        const LIMIT: u32 = 4;
        let mut queue = Broadcasts::new(usize::MAX);
        let mut model: Vec<(u32, u32, Slot)> = vec![];
        let mut clock = u32::MAX;
        for (op, subject) in ops {
            match op {
                0 | 1 => {
                    queue.push(alive(subject), Instant::ZERO);
                    model.retain(|&(_, _, s)| s != subject);
                    clock -= 1;
                    model.push((0, clock, subject));
                }
                _ => {
                    let room = subject as usize;
                    model.sort_unstable();
                    let expected: Vec<Slot> =
                        model.iter().take(room).map(|&(_, _, s)| s).collect();
                    let packed = packet(&mut queue, LIMIT, room * 10, |_| 10);
                    prop_assert_eq!(&packed, &expected);
                    // Transmitted messages keep their order at the front of the next tier.
                    for entry in model.iter_mut().take(room).rev() {
                        clock -= 1;
                        *entry = (entry.0 + 1, clock, entry.2);
                    }
                    model.retain(|&(sent, _, _)| sent < LIMIT);
                }
            }
            prop_assert_eq!(queue.len(), model.len());
        }
    }
}

#[test]
fn replaced_updates_do_not_accumulate() {
    let mut queue = Broadcasts::new(usize::MAX);
    (0..1_000).for_each(|n| queue.push(alive(n % 10), Instant::ZERO));
    assert!(queue.entries.len().max(queue.tiers[0].len()) <= 21);
    assert!(
        packet(&mut queue, 3, 1_000, |_| 10)
            .into_iter()
            .eq((0..10).rev())
    );
}
