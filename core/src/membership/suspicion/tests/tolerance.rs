//! How much longer than its timeout a suspect may stay silent, and when it is dialled.

use super::*;

impl Observer {
    fn millis_to_refute(&self) -> u128 {
        self.members.time_to_refute(SUSPECT, &self.cx).as_millis()
    }
}

#[test]
fn a_prober_waits_for_a_third_of_the_minimum_timeout_and_at_most_for_a_pause_of_three_intervals() {
    let times = [10, 1_000].map(Observer::among).map(|node| {
        let overdue = node.members.overdue_time(&node.cx).as_millis();
        (overdue, node.members.longest_suspicion(&node.cx).as_secs())
    });
    assert_eq!(times, [(1_333, 24), (2_250, 72)]);
}

#[test]
fn a_suspect_that_lags_delays_its_verdict_and_gets_a_further_round_after_that_lag() {
    let mut node = Observer::among(10);
    node.ack_late(SUSPECT, 2_000);
    node.confirm_one(SUSPECT);
    node.run_until(30_000);
    assert_eq!(node.pings, [2_000, 2_500, 3_400, 3_900, 8_000, 8_500]);
    assert_eq!((node.verdicts, node.failed_at), (vec![5_500], Some(8_600)));
}

#[test]
fn a_suspect_gets_its_own_lag_once_and_that_of_an_outage_twice() {
    let mut node = Observer::among(20);
    node.cx.on_outage();
    node.ack_late(SUSPECT, 1_000);
    assert_eq!(node.millis_to_refute(), 2_000);
    node.ack_late(1, 1_000);
    assert_eq!(
        node.cx
            .lag(Place::of_member(&profile_of(SUSPECT)))
            .as_millis(),
        4_000
    );
    assert_eq!(node.millis_to_refute(), 8_000);
}

#[test]
fn a_suspect_that_has_just_returned_from_a_partition_gets_time_before_any_ack_is_late() {
    let mut node = Observer::among(20);
    node.cx.on_refutation();
    (5..10).for_each(|member| node.members.on_return(member, false, &mut node.cx));
    assert_eq!(node.millis_to_refute(), 8_000);
    node.run_until(30_000);
    assert_eq!(node.millis_to_refute(), 0);
}

#[test]
fn a_suspect_is_dialled_before_its_last_round_and_in_that_only_if_it_lags() {
    let mut node = Observer::among(10);
    node.confirm_one(SUSPECT);
    let dials_at = [1_000, 3_399, 3_400].map(|millis| {
        node.run_until(millis);
        node.members.try_to_dial(SUSPECT, &mut node.cx)
    });
    assert_eq!(dials_at, [true, true, false]);
}

#[test]
fn the_connection_to_a_suspect_that_lags_is_paid_for_unless_its_failure_is_isolated() {
    for (suspects, cost) in [(1, 0), (2, 280)] {
        let mut node = Observer::among(10);
        node.ack_late(SUSPECT, 2_000);
        node.confirm(SUSPECT + 1 - suspects..SUSPECT + 1);
        node.run_until(3_400);
        assert!(node.members.try_to_dial(SUSPECT, &mut node.cx));
        assert_eq!(node.cx.counters.recovery_bytes, cost);
    }
}

#[test]
fn only_a_stated_lead_shrinks_if_its_verdict_is_early() {
    let node = Observer::among(100);
    let tolerance = node.members.tolerance(&node.cx);
    let credible =
        |(lead, age)| tolerance.credible_part(lead, Duration::from_millis(age), &node.cx.params);
    let cases = [
        (Lead(2_000), 3_200),
        (Lead(2_000), 9_000),
        (Lead::UNSTATED, 0),
    ];
    assert_eq!(
        cases.map(credible),
        [Lead(1_000), Lead(2_000), Lead::UNSTATED]
    );
}

#[test]
fn the_silence_before_a_suspicion_brings_its_verdict_forward_and_is_stated_there() {
    for (overdue, verdict_at, lead) in [(0, 7_400, Lead::NONE), (1_500, 5_900, Lead(2_500))] {
        let mut node = Observer::among(100);
        node.fail_probe(overdue);
        node.run_until(10_000);
        assert_eq!((node.verdicts, node.lead), (vec![verdict_at], Some(lead)));
    }
}

#[test]
fn a_lead_leaves_out_the_silence_since_the_suspicion_of_another_prober() {
    let mut node = Observer::among(100);
    node.receive_batch(SUSPECT..SUSPECT + 1);
    node.run_until(500);
    let age = node.members.table().age(SUSPECT, node.cx.now).as_millis();
    node.fail_probe(2_000);
    node.run_until(10_000);
    let Lead(lead) = node.lead.expect("it has sent a verdict");
    assert!(u128::from(lead).abs_diff(3_000 - age) <= 1, "{lead}");
}
