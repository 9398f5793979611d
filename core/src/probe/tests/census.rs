//! The census of a node that may be in a minority.

use alloc::sync::Arc;

use super::*;
use crate::context::Phase;
use crate::intent::Intent;
use crate::{LamportTime, Side};

/// One member in ten is on the side of the node.
fn is_near(member: Slot) -> bool {
    member.is_multiple_of(10)
}

impl Prober {
    fn counting(size: Slot) -> Self {
        let mut node = Self::among(size);
        node.begin_census();
        node
    }

    /// Returns `true` if a new census begins.
    fn begin_census(&mut self) -> bool {
        self.cx.timers.stop(Timer::Census);
        self.detector.begin_census(&self.members, &mut self.cx);
        self.cx.timers.is_set(Timer::Census)
    }

    /// Takes the steps of the census that are due before a time. Returns the suspects, with the time of each.
    fn count_until(&mut self, end: u64, answers: impl Fn(Slot, u64) -> bool) -> Vec<(u64, Slot)> {
        let mut suspects = Vec::new();
        while let Some(now) = self.timer(Timer::Census).filter(|at| *at < end) {
            self.go_to(now);
            self.cx.timers.stop(Timer::Census);
            let silent = self.detector.advance_census(&self.members, &mut self.cx);
            suspects.extend(silent.into_iter().map(|slot| (now, slot)));
            for (seq, member) in self.pings() {
                if answers(member, now) && self.is_counting() {
                    assert!(matches!(self.ack(seq), Acked::Census { slot } if slot == member));
                }
            }
        }
        suspects
    }

    fn is_counting(&self) -> bool {
        self.detector.census.is_some()
    }

    fn side(&self) -> Side {
        self.detector.side(&self.members, &self.cx)
    }
}

#[test]
fn a_minority_suspects_the_silent_members_after_a_wait_that_grows_with_the_cluster() {
    for (size, patience) in [(100, 12_000), (1_600, 20_000)] {
        let mut node = Prober::counting(size);
        let suspects = node.count_until(100_000, |member, _| is_near(member));
        assert_eq!(suspects[0].0, patience + 500);
        assert!(suspects.len() >= 89 && suspects.iter().all(|it| !is_near(it.1)));
        assert!(!node.is_counting());
    }
}

#[test]
fn a_silent_member_of_another_site_causes_a_census_at_once_if_a_helper_of_this_one_is_silent_too() {
    let begins_census = |is_alone: bool| {
        let (_, probed) = Prober::among(100).probe();
        let mut table = fixture::table_of(100);
        for slot in (1..100).filter(|slot| is_alone || *slot == probed) {
            let mut profile = fixture::profile_of(slot);
            profile.position |= 1 << 63;
            table.set_profile(slot, Arc::new(profile));
        }
        let mut node = Prober::with(Config::lan(), table);
        node.cx.site = Site::at(fixture::profile_of(0).position);
        node.probe();
        node.ask_helpers();
        node.end_probe(true);
        node.is_counting()
    };
    assert_eq!([false, true].map(begins_census), [true, false]);
}

#[test]
fn a_node_reports_its_side_after_five_probe_intervals() {
    for (has_witnesses, side) in [(true, Side::Minority), (false, Side::CutOff)] {
        let mut node = Prober::counting(100);
        node.count_until(5_000, |member, _| has_witnesses && is_near(member));
        assert_eq!(node.side(), Side::Majority);
        node.go_to(5_000);
        assert_eq!(node.side(), side);
    }
}

#[test]
fn without_a_census_a_node_compares_the_members_that_are_alive_with_those_that_are_missing() {
    let side = |(state, missing): (State, Slot)| {
        let mut table = fixture::table_of(10);
        (1..=missing).for_each(|slot| table.set_state(slot, state, 1, Instant::ZERO));
        Prober::with(Config::lan(), table).side()
    };
    for state in [State::Suspect, State::Dead] {
        let sides = [4, 5, 9].map(|missing| side((state, missing)));
        assert_eq!(sides, [Side::Majority, Side::Minority, Side::CutOff]);
    }
}

#[test]
fn a_node_may_be_in_a_minority_during_a_census_or_if_most_members_are_suspects() {
    let may_be = |node: Prober| node.detector.may_be_in_minority(&node.members);
    let with_suspects = |count: Slot| {
        let mut table = fixture::table_of(10);
        (1..=count).for_each(|slot| table.set_state(slot, State::Suspect, 1, Instant::ZERO));
        Prober::with(Config::lan(), table)
    };
    assert_eq!([5, 6].map(with_suspects).map(may_be), [false, true]);
    assert!(may_be(Prober::counting(100)));
}

#[test]
fn a_member_that_has_died_after_its_leave_intent_is_not_missing() {
    let mut table = fixture::table_of(10);
    for slot in 4..10 {
        table.set_state(slot, State::Dead, 1, Instant::ZERO);
    }
    for slot in 7..10 {
        table.set_intent(slot, Intent::leave(LamportTime::new(1)), Instant::ZERO);
    }
    assert_eq!(Prober::with(Config::lan(), table).side(), Side::Majority);
}

#[test]
fn a_node_that_is_leaving_reports_no_minority() {
    let mut table = fixture::table_of(2);
    table.set_state(1, State::Dead, 1, Instant::ZERO);
    let mut node = Prober::with(Config::lan(), table);
    assert_eq!(node.side(), Side::CutOff);
    node.cx.phase = Phase::Leaving;
    assert_eq!(node.side(), Side::Majority);
}

#[test]
fn witnesses_restore_the_health_that_failed_probes_have_cost() {
    let mut node = Prober::counting(100);
    node.detector.adjust_health(5, &mut node.cx);
    node.count_until(12_000, |member, _| is_near(member));
    assert_eq!(node.detector.health(), 5);
    node.count_until(12_500, |member, _| is_near(member));
    assert_eq!(node.detector.health(), 0);
    node.probe();
    node.end_probe(true);
    assert_eq!(node.detector.health(), 0);
}

#[test]
fn a_node_without_a_witness_suspects_no_member_and_stops_at_any_answer() {
    let mut node = Prober::counting(100);
    assert_eq!(node.count_until(100_000, |_, _| false), []);
    assert!(node.is_counting());
    node.detector.on_reached(200);
    assert!(!node.is_counting());
}

#[test]
fn a_node_that_loses_packets_suspects_no_member_and_gives_up_after_a_minute() {
    let mut node = Prober::counting(100);
    let answers = |member, now: u64| is_near(member) && now % 4_000 != 3_000;
    assert_eq!(node.count_until(72_000, answers), []);
    assert!(node.is_counting());
    assert_eq!(node.count_until(72_500, answers), []);
    assert!(!node.is_counting());
}

#[test]
fn a_witness_that_misses_a_ping_voids_the_last_pings_of_that_step() {
    let mut node = Prober::counting(100);
    let suspects = node.count_until(100_000, |member, now| is_near(member) && now != 12_000);
    assert_eq!((suspects[0].0, suspects.len()), (17_000, 89));
}

#[test]
fn a_census_ends_when_a_silent_member_answers_and_not_when_a_witness_does() {
    let mut node = Prober::counting(100);
    node.count_until(5_000, |member, _| is_near(member));
    node.detector.on_reached(10);
    assert!(node.is_counting());
    node.detector.on_reached(11);
    assert!(!node.is_counting());

    let mut node = Prober::counting(100);
    assert_eq!(
        node.count_until(100_000, |member, now| is_near(member) || now >= 5_000),
        []
    );
}

#[test]
fn the_silent_members_take_turns_to_show_that_the_partition_has_ended() {
    let mut node = Prober::counting(20);
    let answers = |member, now| member < 3 || member == 7 && now >= 2_000;
    assert_eq!(node.count_until(11_000, answers), []);
    assert!(!node.is_counting());
}

#[test]
fn a_node_on_a_large_side_stops_after_its_first_eight_pings() {
    let mut node = Prober::counting(100);
    node.count_until(100_000, |member, _| member.is_multiple_of(2));
    assert_eq!(node.cx.counters.census_pings, 8);
}

#[test]
fn a_census_pings_only_live_peers_and_gossips_only_with_witnesses() {
    let mut table = fixture::table_of(8);
    table.set_state(7, State::Dead, 1, Instant::ZERO);
    let mut node = Prober::with(Config::lan(), table);
    node.begin_census();
    node.count_until(1, |member, _| member == 1);
    assert_eq!(node.cx.counters.census_pings, 6);
    node.go_to(500);
    node.detector.advance_census(&node.members, &mut node.cx);
    let outputs = node.outputs();
    assert_eq!(outputs.len(), 2);
    for output in outputs {
        assert!(
            matches!(output, Output::Ping { to, .. } if to.piggyback == (to.addr == fixture::addr_of(1)))
        );
    }
}

#[test]
fn a_census_ends_when_more_members_answer_late_than_in_time() {
    let mut node = Prober::counting(8);
    node.detector.advance_census(&node.members, &mut node.cx);
    let pings = node.pings();
    node.ack(pings[0].0);
    node.count_until(501, |_, _| false);
    node.go_to(501);
    let goes_on = [0, 1, 2].map(|index| {
        let (seq, member) = pings[index];
        node.time_ack(seq, member);
        node.is_counting()
    });
    assert_eq!(goes_on, [true, true, false]);
}

#[test]
fn a_census_begins_at_most_once_in_five_probe_intervals_and_never_beside_another() {
    let mut node = Prober::counting(100);
    node.go_to(5_000);
    assert!(!node.begin_census());

    let mut node = Prober::counting(100);
    node.detector.on_reached(1);
    let begins_at = [4_999, 5_000].map(|millis| {
        node.go_to(millis);
        node.begin_census()
    });
    assert_eq!(begins_at, [false, true]);
}

#[test]
fn no_census_begins_behind_a_queue_or_if_suspicions_are_not_verified() {
    let mut node = Prober::among(100);
    node.ack_late(1, 1_000);
    assert!(!node.begin_census());

    let mut config = Config::lan();
    config.lifeguard.suspicion = false;
    assert!(!Prober::with(config, fixture::table_of(100)).begin_census());
}
