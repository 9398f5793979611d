//! The stages of one probe, and the times that they take.

use super::*;
use crate::context::delay::Place;

const RELAYED: Arrival = Arrival {
    wrappings: 1,
    is_streamed: false,
};

const STREAMED: Arrival = Arrival {
    wrappings: 0,
    is_streamed: true,
};

#[test]
fn poor_health_stretches_a_probe_and_each_change_is_reported() {
    let mut node = Prober::among(2);
    node.detector.adjust_health(2, &mut node.cx);
    node.detector.adjust_health(0, &mut node.cx);
    let outputs = node.outputs();
    assert!(
        matches!(&outputs[..], [Output::Event(event)] if matches!(**event, Event::HealthChanged { score: 2 }))
    );
    node.probe();
    assert_eq!(node.cx.counters.probes, 1);
    assert_eq!(node.timer(Timer::ProbeTimeout), Some(1_500));
    node.go_to(1_500);
    node.ask_helpers();
    assert_eq!(node.timer(Timer::ProbeEnd), Some(3_000));
}

#[test]
fn a_large_cluster_probes_half_as_often_while_a_queue_has_emptied_the_budget() {
    let next_probe = |size| {
        let mut node = Prober::among(size);
        node.ack_late(1, 600);
        node.probe();
        node.timer(Timer::Probe)
    };
    assert_eq!([32, 33].map(next_probe), [Some(1_000), Some(2_000)]);
}

#[test]
fn a_probe_waits_without_repeating_its_ping_if_another_member_has_shown_a_queue() {
    let repeats = [false, true].map(|has_queue| {
        let mut node = Prober::among(40);
        let (_, probed) = node.probe();
        if has_queue {
            node.ack_late(probed % 39 + 1, 600);
        }
        assert_ne!(node.time_out(true), Step::AskHelpers);
        node.pings().len()
    });
    assert_eq!(repeats, [1, 0]);
}

#[test]
fn each_stage_of_a_probe_waits_for_a_member_that_lags() {
    let mut node = Prober::among(2);
    node.probe();
    node.ack_late(1, 1_000);
    node.go_to(500);
    while node.detector.waits_for_lag(&node.members, &mut node.cx) {
        node.cx.now = node.cx.timers.at(Timer::ProbeTimeout);
    }
    assert_eq!(node.now(), 2_500);
    assert_eq!(node.time_out(false), Step::Wait);
    assert_eq!(
        node.timer(Timer::ProbeTimeout),
        Some(2_500 + (1_333 + 1_000) / 2)
    );
    node.go_to(4_000);
    node.ask_helpers();
    assert_eq!(node.timer(Timer::ProbeEnd), Some(4_000 + 500 + 1_000));
}

#[test]
fn the_next_probe_waits_for_a_repeat_and_for_the_helpers_after_it() {
    let mut node = Prober::among(100);
    node.probe();
    node.time_out(true);
    assert_eq!(node.timer(Timer::ProbeTimeout), Some(1_625));
    assert_eq!(node.timer(Timer::Probe), Some(2_125));
}

#[test]
fn a_late_ack_delays_the_next_probe_only_in_an_outage() {
    let next_probe = |(round_trip, is_in_outage)| {
        let mut node = Prober::among(4);
        let (seq, _) = node.probe();
        (1..4).for_each(|member| node.ack_late(member, 1_000));
        if is_in_outage {
            node.cx.on_outage();
        }
        node.go_to(round_trip);
        // A node that tests no member keeps this rule, as in a large cluster.
        node.cx.spend(node.cx.site, 10_000);
        assert!(node.detector.waits_for_lag(&node.members, &mut node.cx));
        node.ack(seq);
        node.timer(Timer::Probe)
    };
    let cases = [(501, true), (500, true), (501, false)];
    assert_eq!(cases.map(next_probe), [9_000, 1_000, 1_000].map(Some));
}

#[test]
fn the_ack_of_a_repeat_has_the_round_trip_of_that_repeat() {
    for answers_repeat in [false, true] {
        let mut node = Prober::among(100);
        let (first, member) = node.probe();
        let began = node.cx.now;
        node.time_out(true);
        let [(repeat, _)] = node.pings()[..] else {
            panic!("it repeats its ping");
        };
        assert!(matches!(node.ack(repeat + 1), Acked::Unknown));
        let seq = if answers_repeat { repeat } else { first };
        let Acked::Indirect { sent, .. } = node.ack(seq) else {
            panic!("the probe has timed out");
        };
        assert_eq!(
            sent.since(began).as_millis(),
            500 * u128::from(answers_repeat)
        );
        assert!(node.time_ack(seq, member));
    }
}

#[test]
fn a_suspect_and_a_member_that_may_have_moved_get_no_repeats() {
    let changes: [fn(&mut Table); 2] = [
        |table| table.set_state(1, State::Suspect, 1, Instant::ZERO),
        |table| table.claim(1),
    ];
    for change in changes {
        let mut table = fixture::table_of(2);
        change(&mut table);
        let mut node = Prober::with(Config::lan(), table);
        node.probe();
        assert_eq!(node.time_out(true), Step::AskHelpers);
    }
}

#[test]
fn plain_swim_repeats_no_ping() {
    let config = Config {
        lifeguard: Lifeguard::OFF,
        ..Config::lan()
    };
    let mut node = Prober::with(config, fixture::table_of(100));
    node.probe();
    assert_eq!(node.time_out(true), Step::AskHelpers);
}

#[test]
fn a_refused_connection_ends_the_repeats_and_their_silence_does_not_count() {
    let mut node = Prober::among(100);
    let (seq, _) = node.probe();
    assert_eq!(node.time_out(true), Step::Dial);
    node.go_to(600);
    node.detector
        .request_indirect_dials(seq, &node.members, &mut node.cx);
    assert_eq!(node.timer(Timer::ProbeTimeout), Some(600));
    node.cx.spend(node.cx.site, 10_000);
    assert_eq!(node.time_out(false), Step::AskHelpers);
    node.ask_helpers();
    (0..3).for_each(|_| node.detector.on_nack(seq, &mut node.cx));
    assert_eq!(
        node.end_probe(true).map(|it| it.overdue_for),
        Some(Duration::ZERO)
    );
}

#[test]
fn a_stream_that_is_answered_ends_the_repeats_and_saves_the_probe() {
    let mut node = Prober::among(100);
    node.detector.adjust_health(2, &mut node.cx);
    let (seq, _) = node.probe();
    node.time_out(true);
    node.detector.on_stream_ping_done(seq, true);
    assert_eq!(node.time_out(true), Step::AskHelpers);
    assert_eq!(node.end_probe(true), None);
    assert_eq!(
        (
            node.detector.health(),
            node.cx.counters.probes_saved_by_stream
        ),
        (1, 1)
    );
}

#[test]
fn refusals_count_only_from_helpers_that_were_asked_to_dial() {
    let mut node = Prober::among(2);
    let (seq, _) = node.probe();
    node.detector.on_refused(seq, fixture::addr_of(5));
    assert!(node.detector.probe.is_some_and(|it| it.refused.is_empty()));
}

#[test]
fn the_counters_say_on_which_path_a_probe_was_answered() {
    let counted = |(arrival, has_timed_out)| {
        let mut node = Prober::among(5);
        let (seq, _) = node.probe();
        if has_timed_out {
            node.ask_helpers();
        }
        node.detector
            .on_ack(seq, arrival, &node.members, &mut node.cx);
        let counters = &node.cx.counters;
        [
            counters.probes_saved_by_helpers,
            counters.probes_saved_by_stream,
            counters.probes_answered_on_detours,
        ]
    };
    assert_eq!(counted((Arrival::default(), false)), [0, 0, 0]);
    assert_eq!(counted((Arrival::default(), true)), [1, 0, 0]);
    assert_eq!(counted((RELAYED, false)), [1, 0, 1]);
    assert_eq!(counted((STREAMED, true)), [0, 1, 0]);
}

#[test]
fn the_nack_of_an_earlier_probe_is_counted_as_stale() {
    let mut node = Prober::among(3);
    let (seq, _) = node.probe();
    node.ask_helpers();
    node.detector.on_nack(seq - 1, &mut node.cx);
    assert_eq!(node.detector.probe.map(|it| it.nacks), Some(0));
    assert_eq!(node.cx.counters.dropped_stale_acks, 1);
}

#[test]
fn a_failed_probe_costs_health_for_each_helper_unless_one_has_answered() {
    let health_after = |(size, nacks, is_legacy): (Slot, u8, bool)| {
        let mut node = Prober::among(size);
        node.cx.tree = !is_legacy;
        let (seq, _) = node.probe();
        node.ask_helpers();
        (0..nacks).for_each(|_| node.detector.on_nack(seq, &mut node.cx));
        node.end_probe(false);
        node.detector.health()
    };
    let cases = [(2, 0, false), (6, 0, false), (6, 1, false)];
    assert_eq!(cases.map(health_after), [1, 3, 0]);
    assert_eq!([(6, 1, true), (6, 3, true)].map(health_after), [2, 0]);
}

#[test]
fn a_member_that_has_refuted_during_a_probe_without_repeats_is_still_suspected() {
    let mut node = Prober::among(2);
    node.probe();
    let _ = node.members.on_refutation(1, 2, &mut node.cx);
    assert!(node.end_probe(false).is_some());
}

#[test]
fn a_new_path_repeats_the_ping_of_the_probed_member_until_the_probe_ends() {
    let mut node = Prober::among(3);
    let (seq, member) = node.probe();
    let pings_again = |slot, node: &mut Prober| {
        node.detector
            .ping_again(slot, &fixture::profile_of(slot), &mut node.cx);
        assert_eq!(
            node.detector.probes(slot),
            node.detector.target() == Some(slot)
        );
        node.pings()
    };
    assert_eq!(pings_again(3 - member, &mut node), []);
    assert_eq!(pings_again(member, &mut node), [(seq, member)]);
    node.detector.abandon_probe(&mut node.cx);
    assert_eq!(pings_again(member, &mut node), []);
}

#[test]
fn a_member_that_has_failed_gets_no_probe() {
    let mut table = fixture::table_of(3);
    table.set_state(1, State::Dead, 1, Instant::ZERO);
    let mut node = Prober::with(Config::lan(), table);
    assert_eq!([(); 4].map(|()| node.probe().1), [2; 4]);
}

/// Returns a node whose probe has found its member and all helpers silent, and that probe.
fn with_overdue_member() -> (Prober, u32, Slot) {
    let mut node = Prober::among(6);
    let (seq, member) = node.probe();
    node.ask_helpers();
    assert_eq!(node.end_probe(false), None);
    (node, seq, member)
}

#[test]
fn the_wait_for_an_overdue_member_ends_if_that_answers_or_is_erased() {
    let (mut node, seq, member) = with_overdue_member();
    node.detector.forget(member + 1);
    assert!(matches!(node.ack(seq), Acked::Late));
    assert_eq!(node.cx.counters.probes_answered_late, 1);

    let (mut node, seq, member) = with_overdue_member();
    node.detector.forget(member);
    assert!(matches!(node.ack(seq), Acked::Unknown));
}

#[test]
fn the_silence_that_a_node_in_poor_health_has_seen_counts_only_in_a_mass_failure() {
    let credit = |(health, suspects): (i32, Slot)| {
        let mut table = fixture::table_of(100);
        (1..=suspects).for_each(|slot| table.set_state(slot, State::Suspect, 1, Instant::ZERO));
        let mut node = Prober::with(Config::lan(), table);
        node.detector.adjust_health(health, &mut node.cx);
        node.detector
            .credit_for(Duration::from_secs(2), &node.members)
            .as_secs()
    };
    assert_eq!([(0, 0), (1, 32), (1, 33)].map(credit), [2, 0, 2]);
}

#[test]
fn a_late_ack_makes_its_member_lag_and_a_second_ping_tests_that() {
    let mut node = Prober::among(2);
    let (seq, member) = node.probe();
    node.ask_helpers();
    node.go_to(1_000);
    assert!(!node.time_ack(seq, 0) && !node.time_ack(seq + 1, member));
    assert!(node.time_ack(seq, member));
    assert_eq!(node.lag_of(member), 2_000);
    let [(test, _)] = node.pings()[..] else {
        panic!("it pings again");
    };
    assert!(node.time_ack(test, member));
    assert_eq!(node.lag_of(member), 0);
}

#[test]
fn the_ack_of_a_repeated_ping_counts_only_if_it_is_late_for_the_last_copy() {
    let lag_after = |round_trip: u64| {
        let mut node = Prober::among(2);
        let (seq, member) = node.probe();
        node.ack_late(member, 600);
        for _ in 0..2 {
            node.detector
                .ping_again(member, &fixture::profile_of(member), &mut node.cx);
        }
        node.go_to(round_trip);
        assert!(node.time_ack(seq, member));
        node.lag_of(member)
    };
    assert_eq!([1, 500, 2_000].map(lag_after), [1_200, 1_200, 4_000]);
}

#[test]
fn the_ack_of_a_probe_shows_the_usual_round_trip_of_its_site() {
    let mut node = Prober::among(2);
    let (member, round_trip) = (fixture::profile_of(1), Duration::from_millis(30));
    round_trips::on_probe_ack(&member, round_trip, &mut node.cx);
    assert_eq!(
        node.cx.usual_round_trip(Place::of_member(&member)),
        round_trip
    );
}
