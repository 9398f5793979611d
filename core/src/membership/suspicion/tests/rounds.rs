//! When a node pings a suspect, and when it gives up.

use super::*;
use crate::Lifeguard;
use crate::membership::table::record::State;

#[test]
fn an_isolated_suspect_gets_an_early_round_and_a_last_one() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    node.run_until(30_000);
    assert_eq!(node.pings, [2_000, 2_500, 3_400, 3_900]);
    assert_eq!((node.verdicts, node.failed_at), (vec![3_400], Some(4_000)));
    assert_eq!(node.cx.counters.suspicions_expired, 1);
}

#[test]
fn one_of_several_suspects_gets_only_the_last_round() {
    let mut node = Observer::among(10);
    node.confirm(SUSPECT - 1..SUSPECT + 1);
    node.run_until(30_000);
    assert_eq!(
        (node.pings, node.failed_at),
        (vec![3_400, 3_900], Some(4_000))
    );
}

#[test]
fn the_unconfirmed_suspicion_of_a_peer_has_the_longest_timeout_and_no_further_rounds() {
    let mut node = Observer::among(10);
    node.accuse(SUSPECT, 1);
    node.run_until(30_000);
    assert_eq!(node.pings, [2_000, 2_500, 23_400, 23_900]);
    assert_eq!(node.failed_at, Some(24_000));
}

#[test]
fn a_node_repeats_its_rounds_until_peers_confirm_its_own_suspicion() {
    let mut node = Observer::among(100);
    node.fail_probe(0);
    node.run_until(4_500);
    assert_eq!(node.pings, [2_000, 2_500, 3_600, 4_100]);
    node.confirm_one(SUSPECT);
    node.run_until(30_000);
    assert_eq!(node.pings[4..], [7_400, 7_900]);
}

#[test]
fn a_round_that_ends_shortly_before_the_timeout_is_the_last() {
    let config = Config {
        refusal_timeout: Duration::from_millis(3_600),
        ..Config::lan()
    };
    let mut node = Observer::with(config, 10);
    node.confirm_one(SUSPECT);
    node.run_until(30_000);
    assert_eq!(
        (node.pings, node.failed_at),
        (vec![3_100, 3_600], Some(4_000))
    );
}

#[test]
fn second_pings_are_left_out_while_sixteen_are_in_flight() {
    let pings_of = |suspects: Slot| {
        let mut node = Observer::among(100);
        node.confirm(10..10 + suspects);
        node.run_until(30_000);
        node.cx.counters.verification_pings
    };
    assert_eq!([7, 15, 32].map(pings_of), [14, 16, 32]);
}

#[test]
fn a_suspect_of_a_mass_failure_gets_one_ping_and_wakes_the_node_no_earlier() {
    let mut node = Observer::among(100);
    node.receive_batch(10..50);
    node.fail_probe(0);
    node.confirm_one(SUSPECT);
    let first_wake = node.cx.timers.at(Timer::Suspicion);
    assert_eq!(first_wake.since(START).as_millis(), 7_400);
    node.run_until(30_000);
    assert_eq!((node.pings, node.failed_at), (vec![7_400], Some(8_000)));
}

#[test]
fn a_refused_connection_ends_an_isolated_suspicion_with_its_early_round() {
    let mut node = Observer::among(100);
    node.confirm_one(SUSPECT);
    assert!(!node.members.report_dead(SUSPECT, &mut node.cx));
    node.run_until(2_100);
    node.refuse_connection();
    node.run_until(30_000);
    assert_eq!((node.verdicts, node.failed_at), (vec![2_000], Some(2_600)));
}

#[test]
fn a_refusal_just_after_the_early_round_needs_no_other_unless_a_second_suspect_has_appeared() {
    for (others, is_verified) in [(0..0, true), (50..51, false)] {
        let mut node = Observer::among(100);
        node.confirm_one(SUSPECT);
        node.run_until(2_000);
        node.receive_batch(others);
        node.run_until(3_000);
        node.refuse_connection();
        assert_eq!(node.members.report_dead(SUSPECT, &mut node.cx), is_verified);
    }
}

#[test]
fn a_round_that_began_beside_another_suspect_ends_no_suspicion_early() {
    let mut node = Observer::among(100);
    node.receive_batch(50..51);
    node.fail_probe(0);
    node.members.report_dead(SUSPECT, &mut node.cx);
    node.run_until(2_100);
    node.refuse_connection();
    node.refute(50);
    node.run_until(3_000);
    assert_eq!((node.pings, node.failed_at), (vec![2_000, 2_500], None));
}

#[test]
fn a_report_of_a_failure_begins_a_round_at_once() {
    let mut node = Observer::among(100);
    node.confirm_one(SUSPECT);
    node.run_until(5_000);
    node.members.report_dead(SUSPECT, &mut node.cx);
    node.run_until(5_000);
    assert_eq!(node.pings, [2_000, 2_500, 5_000]);
}

#[test]
fn only_a_reported_failure_gets_its_round_when_the_other_suspects_have_refuted() {
    for (is_reported, first_ping) in [(true, 3_200), (false, 7_400)] {
        let mut node = Observer::among(100);
        node.receive_batch(50..51);
        node.confirm_one(SUSPECT);
        if is_reported {
            node.members.report_dead(SUSPECT, &mut node.cx);
        }
        node.run_until(3_000);
        let next_wake = node.cx.timers.at(Timer::Suspicion);
        assert_eq!(next_wake.since(START).as_millis() as u64, first_ping);
        node.refute(50);
        node.run_until(30_000);
        assert_eq!(node.pings[0], first_ping);
    }
}

#[test]
fn the_ack_of_a_round_starts_the_suspicion_over() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    node.run_until(2_100);
    let seq = node.last_seq;
    assert!(!node.members.on_verification_ack(seq + 1, &mut node.cx));
    assert!(node.members.on_verification_ack(seq, &mut node.cx));
    assert_eq!(node.cx.counters.verification_acks, 1);
    node.run_until(30_000);
    assert_eq!(node.pings, [2_000, 4_100, 4_600, 5_500, 6_000]);
    assert_eq!((node.verdicts, node.failed_at), (vec![5_500], Some(6_100)));
}

#[test]
fn an_answer_gives_a_timer_only_to_a_suspect() {
    let mut node = Observer::among(100);
    node.receive_batch(50..52);
    let timers_after_answer = [49, 50, 51].map(|member| {
        node.members.on_answer(member, &mut node.cx);
        node.members.suspicions.len()
    });
    assert_eq!(timers_after_answer, [0, 1, 2]);
}

#[test]
fn a_stall_postpones_all_that_is_left_of_a_suspicion() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    node.run_until(1_000);
    let stall = Duration::from_secs(2);
    node.cx.now = node.cx.now + stall;
    node.members.postpone_suspicions(stall, &mut node.cx);
    node.run_until(30_000);
    assert_eq!(node.pings, [4_000, 4_500, 5_400, 5_900]);
    assert_eq!((node.verdicts, node.failed_at), (vec![5_400], Some(6_000)));
}

#[test]
fn a_stall_does_not_postpone_a_suspicion_that_has_begun_after_it() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    node.members
        .postpone_suspicions(Duration::from_secs(2), &mut node.cx);
    node.run_until(30_000);
    assert_eq!(node.pings, [2_000, 2_500, 3_400, 3_900]);
    assert_eq!((node.verdicts, node.failed_at), (vec![3_400], Some(4_000)));
}

#[test]
fn plain_swim_waits_for_no_confirmation_and_sends_no_ping() {
    let config = Config {
        lifeguard: Lifeguard::OFF,
        ..Config::lan()
    };
    let mut node = Observer::with(config, 10);
    node.accuse(SUSPECT, 1);
    node.run_until(30_000);
    assert_eq!((node.pings, node.failed_at), (vec![], Some(4_000)));
}

#[test]
fn two_confirmations_are_enough_for_a_fixed_timeout_of_any_length() {
    let config = Config {
        suspicion_mult: 20,
        suspicion_max_mult: 0,
        ..Config::lan()
    };
    let mut node = Observer::with(config, 100);
    let is_confirmed_by = [1, 2, 3].map(|by| {
        node.accuse(SUSPECT, by);
        let suspicion = node.members.suspicions.get(SUSPECT);
        suspicion.is_some_and(Suspicion::is_confirmed)
    });
    assert_eq!(is_confirmed_by, [false, false, true]);
}

#[test]
fn peers_learn_of_a_suspect_as_dead_once_it_is_reported_so() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    let state = |members: &Members| {
        members.state_for_peers(SUSPECT, members.get(SUSPECT).expect("a member"))
    };
    assert_eq!(state(&node.members), State::Suspect);
    node.members.report_dead(SUSPECT, &mut node.cx);
    assert_eq!(state(&node.members), State::Dead);
}

/// Returns how many members a node notifies as it hears that they are suspects, and what it pays for that.
fn notifications(size: Slot, tree: bool, buddy: bool) -> (usize, u64) {
    let mut config = Config::lan();
    config.lifeguard.buddy = buddy;
    let mut node = Observer::with(config, size);
    node.cx.tree = tree;
    let mut count = 0;
    for member in 2..size {
        // The budget refills meanwhile.
        node.cx.now = node.cx.now + Duration::from_secs(1);
        node.receive_batch(member..member + 1);
        count += usize::from(matches!(
            node.cx.outbox.pop(),
            Some(Output::Suspicion { .. })
        ));
    }
    (count, node.cx.counters.recovery_bytes)
}

#[test]
fn about_sixteen_nodes_notify_a_suspect_and_pay_for_its_refutation_too() {
    assert_eq!(notifications(16, true, true), (14, 14 * 140));
    let (among_many, _) = notifications(1_000, true, true);
    assert!((8..28).contains(&among_many), "{among_many}");
    assert_eq!(notifications(16, false, true), (0, 0));
    assert_eq!(notifications(16, true, false), (0, 0));
}
