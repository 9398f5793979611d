//! What a node makes of the verdicts of a peer.

use alloc::collections::BTreeSet;

use super::*;

/// More suspects than are verified one by one.
const MANY: Range<Slot> = 10..50;

const fn verdict(slot: Slot, incarnation: u32) -> Verdict {
    Verdict {
        slot,
        incarnation,
        lead: Lead::NONE,
    }
}

impl Observer {
    /// Returns a node among 100 members, which has known of some suspects for six seconds.
    fn suspecting(members: Range<Slot>) -> Self {
        let mut node = Self::among(100);
        node.receive_batch(members);
        node.run_until(6_000);
        node
    }

    fn receive_verdicts(&mut self, members: Range<Slot>) {
        let verdicts = members.map(|slot| verdict(slot, 1)).collect();
        self.members
            .verify(verdicts, Accuser::member(1), &mut self.cx);
    }

    /// Returns the only suspect that has a timer.
    fn sample(&self) -> Slot {
        assert_eq!(self.members.suspicions.len(), 1);
        self.members
            .suspicions
            .members()
            .next()
            .expect("there is one")
    }

    /// Ends the round of the sample, and returns how many other members fail with it.
    fn failures_with_sample(&mut self) -> usize {
        self.run_until(6_600);
        self.sampled.as_ref().map_or(0, |it| it.verdicts.len())
    }
}

#[test]
fn a_verdict_applies_only_to_a_suspect_at_its_incarnation() {
    let node = Observer::suspecting(10..11);
    let verdicts = [verdict(10, 1), verdict(10, 0), verdict(11, 1)];
    assert_eq!(
        verdicts.map(|it| node.members.is_current(it)),
        [true, false, false]
    );
}

#[test]
fn a_late_verdict_leaves_time_for_a_whole_round_and_a_second_one_adds_none() {
    let mut node = Observer::among(100);
    node.accuse(SUSPECT, 2);
    node.run_until(10_000);
    node.receive_verdicts(SUSPECT..SUSPECT + 1);
    let deadline = node
        .members
        .suspicions
        .get(SUSPECT)
        .map(Suspicion::deadline);
    assert_eq!(deadline, Some(node.cx.now + round_time(&node.cx.params)));
    assert!(node.members.is_verifying(SUSPECT));
    node.run_until(10_300);
    node.receive_verdicts(SUSPECT..SUSPECT + 1);
    node.run_until(30_000);
    assert_eq!(node.pings[2..], [10_000, 10_500]);
    assert_eq!(node.failed_at, Some(10_600));
    assert_eq!(
        node.cx.counters.suspicions_expired, 0,
        "a peer has declared it"
    );
}

#[test]
fn a_few_verdicts_are_verified_one_by_one_and_wait_for_the_minimum_timeout() {
    let mut node = Observer::suspecting(SUSPECT..SUSPECT + 3);
    node.receive_verdicts(SUSPECT..SUSPECT + 3);
    assert_eq!(node.members.suspicions.len(), 3);
    node.run_until(30_000);
    assert!(node.failed_at.is_some_and(|at| at.abs_diff(8_000) < 40));
}

#[test]
fn the_suspects_of_a_mass_failure_fail_with_a_sample() {
    let mut node = Observer::suspecting(MANY);
    node.receive_verdicts(MANY);
    assert!(MANY.contains(&node.sample()));
    assert_eq!(node.failures_with_sample(), MANY.len() - 1);
}

#[test]
fn nodes_choose_different_samples() {
    let sample_of = |slot| {
        let mut node = Observer::suspecting(MANY);
        node.cx.name = name_of(slot);
        node.receive_verdicts(MANY);
        node.sample()
    };
    assert!(BTreeSet::from_iter((60..70).map(sample_of)).len() > 5);
}

#[test]
fn a_new_suspect_and_one_that_has_answered_do_not_fail_with_the_sample() {
    let mut node = Observer::suspecting(MANY.start..MANY.end - 1);
    node.receive_batch(MANY);
    node.receive_verdicts(MANY);
    let sample = node.sample();
    assert_ne!(sample, MANY.end - 1, "the sample has had its time");
    let other = MANY.start + Slot::from(sample == MANY.start);
    node.members.on_answer(other, &mut node.cx);
    assert_eq!(node.failures_with_sample(), MANY.len() - 3);
}

#[test]
fn no_sample_speaks_for_others_within_two_rounds_of_an_ack_from_any_suspect() {
    for (acked_at, failures) in [(5_399, MANY.len() - 1), (5_400, 0)] {
        let mut node = Observer::among(100);
        node.receive_batch(SUSPECT..MANY.end);
        node.run_until(acked_at);
        node.members.pings.send(SUSPECT, &mut node.cx);
        node.expire();
        assert!(
            node.members
                .on_verification_ack(node.last_seq, &mut node.cx)
        );
        node.run_until(6_000);
        node.receive_verdicts(MANY);
        assert_eq!(node.failures_with_sample(), failures);
    }
}

#[test]
fn a_suspect_without_a_verdict_is_verified_four_probe_intervals_after_the_longest_timeout() {
    // Without confirmations to wait for, the minimum timeout is the longest.
    for (suspicion_mult, longest) in [(4, 48_000), (2, 4_000)] {
        let config = Config {
            suspicion_mult,
            ..Config::lan()
        };
        let mut node = Observer::with(config, 100);
        node.receive_batch(8..9);
        node.run_until(3_000);
        node.receive_batch(SUSPECT..SUSPECT + 1);
        node.run_until(3_000 + longest + 3_900);
        assert!(node.pings.is_empty());
        node.run_until(3_000 + longest + 4_700);
        assert!(node.failed_at.is_some());
    }
}

#[test]
fn many_suspects_without_verdicts_are_verified_a_few_at_a_time() {
    let mut node = Observer::suspecting(MANY);
    let live_at = [51_900, 52_900, 53_900].map(|millis| {
        node.run_until(millis);
        node.members.table().live()
    });
    assert_eq!(live_at, [100, 100 - 32, 100 - 40]);
}
