//! What the other suspects say about a failure.

use super::*;
use crate::context::delay::{Place, Seen};
use crate::member::UNTAGGED;
use crate::membership::fixture::{self, is_as_new};

impl Observer {
    fn declare_ailing(&mut self, members: Range<Slot>) {
        for name in members.map(name_of) {
            self.members
                .on_ailing((&name).into(), Duration::ZERO, &mut self.cx);
        }
    }

    fn wait(&mut self, millis: u64) {
        self.cx.now = self.cx.now + Duration::from_millis(millis);
    }

    /// Returns `true` if a new suspicion of a member keeps the failure of [`SUSPECT`] from being isolated.
    fn is_disturbed_by(&mut self, member: Slot) -> bool {
        self.accuse(member, 1);
        self.accuse(SUSPECT, 1);
        self.wait(1_000);
        !self.members.is_isolated(SUSPECT, &self.cx)
    }
}

#[test]
fn another_suspect_counts_from_when_it_could_have_refuted_until_the_minimum_timeout() {
    let is_isolated_after = |millis| {
        let mut node = Observer::among(10);
        node.receive_batch(SUSPECT - 1..SUSPECT + 1);
        node.wait(millis);
        node.members.is_isolated(SUSPECT, &node.cx)
    };
    let times = [450, 550, 3_950, 4_050];
    assert_eq!(times.map(is_isolated_after), [true, false, false, true]);
}

#[test]
fn a_failure_is_isolated_beside_one_suspect_for_each_200_members() {
    let is_isolated = |(size, others)| {
        let mut node = Observer::among(size);
        node.receive_batch(SUSPECT..SUSPECT + 1 + others);
        node.wait(1_000);
        node.members.is_isolated(SUSPECT, &node.cx)
    };
    let cases = [(199, 1), (200, 1), (200, 2), (400, 2)];
    assert_eq!(cases.map(is_isolated), [false, true, false, true]);
}

#[test]
fn a_member_flaps_for_a_minute_after_a_late_refutation() {
    let disturbs = |(refutes_after, quiet_for)| {
        let mut node = Observer::among(20);
        node.receive_batch(5..6);
        node.wait(refutes_after);
        node.refute(5);
        node.wait(quiet_for);
        node.is_disturbed_by(5)
    };
    let cases = [(100, 0), (600, 0), (600, 58_999), (600, 59_000)];
    assert_eq!(cases.map(disturbs), [true, false, false, true]);
}

#[test]
fn the_late_refutations_of_a_mass_failure_are_no_sign_of_flapping() {
    for (suspects, flaps) in [(32, true), (33, false)] {
        let mut node = Observer::among(100);
        node.receive_batch(10..10 + suspects);
        node.wait(1_000);
        node.refute(10);
        assert_eq!(!is_as_new(&node.members.flapping), flaps);
    }
}

#[test]
fn a_member_that_returns_flaps_unless_it_has_restarted_or_follows_another() {
    let disturbs = |(has_restarted, follows_another)| {
        let mut node = Observer::among(20);
        if follows_another {
            node.members.on_return(4, true, &mut node.cx);
        }
        node.members.on_return(5, has_restarted, &mut node.cx);
        node.is_disturbed_by(5)
    };
    let cases = [(false, false), (true, false), (false, true)];
    assert_eq!(cases.map(disturbs), [false, true, true]);
}

#[test]
fn an_ailing_member_flaps_for_as_long_as_its_declaration_holds() {
    let mut node = Observer::among(20);
    node.declare_ailing(5..6);
    node.wait(200_000);
    node.members.reap_flapping(&node.cx);
    assert!(!node.is_disturbed_by(5));
    assert!(!is_as_new(&node.members.flapping));
    node.wait(100_000);
    node.members.reap_flapping(&node.cx);
    assert!(is_as_new(&node.members.flapping));
}

#[test]
fn members_that_flap_keep_each_other_from_failing_early() {
    let mut node = Observer::among(20);
    node.declare_ailing(SUSPECT - 1..SUSPECT + 1);
    assert!(node.is_disturbed_by(SUSPECT - 1));
}

#[test]
fn the_next_member_in_a_slot_does_not_inherit_its_flapping() {
    let mut node = Observer::among(20);
    node.members.on_return(5, false, &mut node.cx);
    node.members.flapping.forget(5);
    assert!(node.is_disturbed_by(5));
}

#[test]
fn suspects_that_flap_make_a_mass_failure_only_for_each_other() {
    let are_among_few = |(suspects, ailing): (Slot, Range<Slot>)| {
        let mut node = Observer::among(100);
        node.declare_ailing(ailing);
        node.receive_batch(10..10 + suspects);
        [10, 11].map(|member| node.members.is_among_few(member, &node.cx))
    };
    assert_eq!(are_among_few((32, 11..12)), [true, true]);
    assert_eq!(are_among_few((33, 0..0)), [false, false]);
    assert_eq!(are_among_few((33, 11..12)), [true, false]);
    assert_eq!(are_among_few((34, 11..12)), [false, false]);
}

#[test]
fn an_outage_has_more_steady_suspects_than_four_and_than_an_eighth_of_the_members() {
    let is_outage = |size, suspects: Slot, ailing| {
        let mut node = Observer::among(size);
        node.declare_ailing(ailing);
        node.receive_batch(2..2 + suspects);
        node.cx.is_in_outage()
    };
    assert!(!is_outage(20, 4, 0..0) && is_outage(20, 5, 0..0));
    assert!(!is_outage(80, 10, 0..0) && is_outage(80, 11, 0..0));
    assert!(!is_outage(20, 5, 2..3) && !is_outage(20, 5, 2..4) && is_outage(20, 6, 2..3));
    assert!(is_outage(20, 5, 15..16), "that member is no suspect");
    assert!(is_outage(20, 5, 15..18), "nor are those");
}

#[test]
fn two_suspects_are_an_outage_beside_five_lagging_peers_but_not_beside_a_warning() {
    let is_outage = |(suspects, lagging): (Slot, Slot)| {
        let mut node = Observer::among(100);
        node.cx.on_warning(UNTAGGED);
        for slot in 50..50 + lagging {
            let peer = Place::untagged(fixture::addr_of(slot));
            node.cx
                .on_round_trip(peer, Duration::from_secs(1), Seen::Nothing);
            // A prompt ack of another member shows that not the whole site is late.
            let other = Place::untagged(fixture::addr_of(1));
            node.cx.on_round_trip(other, Duration::ZERO, Seen::Nothing);
        }
        node.receive_batch(2..2 + suspects);
        node.cx.is_in_outage()
    };
    let cases = [(2, 5), (1, 5), (2, 4)];
    assert_eq!(cases.map(is_outage), [true, false, false]);
}

#[test]
fn the_return_of_as_many_members_is_an_outage_too_unless_they_are_ailing() {
    let is_outage = |size, returned: Slot, ailing| {
        let mut node = Observer::among(size);
        node.declare_ailing(ailing);
        (2..2 + returned).for_each(|member| node.members.on_return(member, false, &mut node.cx));
        node.cx.is_in_outage()
    };
    assert!(!is_outage(20, 4, 0..0) && is_outage(20, 5, 0..0));
    assert!(!is_outage(80, 10, 0..0) && is_outage(80, 11, 0..0));
    assert!(!is_outage(20, 5, 2..3));
}
