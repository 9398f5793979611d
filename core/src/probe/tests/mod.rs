//! Tests of the detector, without a network.

mod census;
mod helpers;
mod prober;
mod stages;

use self::prober::Prober;
use super::*;
use crate::Config;
use crate::Lifeguard;
use crate::membership::fixture;
use crate::membership::table::Table;
use crate::membership::table::record::State;
use crate::paths::Arrival;

/// Returns a table with this node and one peer.
fn two() -> Members {
    table_of(2)
}

fn table_of(size: Slot) -> Members {
    Members::new(fixture::table_of(size))
}

#[test]
fn a_probe_succeeds_with_a_timely_ack_and_fails_without_one() {
    for answers in [true, false] {
        let mut cx = Cx::alone(Config::lan());
        let members = two();
        let mut detector = Detector::new(&cx.params, [1; 32]);
        detector.begin_probe(&members, &mut cx);
        assert!(detector.probes(1));
        let Some(Output::Ping { seq, .. }) = cx.outbox.pop() else {
            panic!("it pings");
        };
        assert!(matches!(
            detector.on_ack(seq + 1, Arrival::default(), &members, &mut cx),
            Acked::Unknown
        ));
        if answers {
            let acked = detector.on_ack(seq, Arrival::default(), &members, &mut cx);
            assert!(matches!(acked, Acked::Direct { slot: 1, .. }));
        } else {
            cx.now = cx.timers.at(Timer::ProbeTimeout);
            detector.ask_helpers(&members, &mut cx);
            cx.now = cx.timers.at(Timer::ProbeEnd);
        }
        let failed = detector.end_probe(false, &members, &mut cx);
        let silent = Silent {
            slot: 1,
            refused: false,
            overdue_for: Duration::ZERO,
        };
        assert_eq!(failed, (!answers).then_some(silent));
    }
}

#[test]
fn in_an_outage_only_a_late_ack_delays_the_next_probe() {
    let interval_after = |round_trip| {
        let mut cx = Cx::alone(Config::lan());
        cx.on_warning(crate::member::UNTAGGED);
        cx.on_outage();
        let members = two();
        let mut detector = Detector::new(&cx.params, [1; 32]);
        let sent = cx.now;
        detector.begin_probe(&members, &mut cx);
        let Some(Output::Ping { seq, .. }) = cx.outbox.pop() else {
            panic!("it pings");
        };
        cx.now = sent + Duration::from_millis(round_trip);
        if cx.timers.at(Timer::ProbeTimeout) <= cx.now {
            assert!(detector.waits_for_lag(&members, &mut cx));
        }
        detector.on_ack(seq, Arrival::default(), &members, &mut cx);
        cx.timers.at(Timer::Probe).since(sent).as_secs()
    };
    assert_eq!([1, 900].map(interval_after), [1, 17]);
}

/// Returns after how many seconds an overdue member is suspected, if it is. Its probe has found it at this `incarnation`.
fn seconds_overdue(incarnation: u32, answers: bool) -> Option<u64> {
    let (mut cx, members) = (Cx::alone(Config::lan()), two());
    let mut detector = Detector::new(&cx.params, [1; 32]);
    let began = cx.now;
    detector.begin_probe(&members, &mut cx);
    let mut probe = detector.take_probe(&mut cx).expect("it has a peer");
    probe.incarnation = incarnation;
    detector.await_late_ack(&probe, &members, &mut cx);
    if answers {
        detector.on_ack(probe.seq, Arrival::default(), &members, &mut cx);
    }
    while cx.timers.is_set(Timer::Overdue) {
        cx.now = cx.timers.at(Timer::Overdue);
        if detector.expire_overdue(&members, &mut cx).is_some() {
            return Some(cx.now.since(began).as_secs());
        }
    }
    None
}

#[test]
fn one_ack_spares_an_overdue_member() {
    assert_eq!(seconds_overdue(1, false), Some(3));
    assert_eq!(seconds_overdue(1, true), None);
}

/// Fails a probe among six members, for which this many of the three helpers send a nack. Returns `true` if the member is
/// suspected at once.
fn is_suspected_with(nacks: usize, detector: &mut Detector, cx: &mut Cx) -> bool {
    let members = table_of(6);
    cx.tree = true;
    detector.begin_probe(&members, cx);
    detector.ask_helpers(&members, cx);
    let seq = detector.probe.as_ref().expect("it has peers").seq;
    (0..nacks).for_each(|_| detector.on_nack(seq, cx));
    detector.end_probe(false, &members, cx).is_some()
}

#[test]
fn a_small_cluster_waits_only_if_silent_helpers_point_to_the_network() {
    let other_site = Site::at(u64::MAX);
    for (own_site, expected) in [
        (None, [false, false, true, true]),
        (Some(other_site), [false, false, false, true]),
    ] {
        let is_suspected = |nacks| {
            let mut cx = Cx::alone(Config::lan());
            cx.site = own_site.unwrap_or(cx.site);
            is_suspected_with(nacks, &mut Detector::new(&cx.params, [1; 32]), &mut cx)
        };
        assert_eq!([0, 1, 2, 3].map(is_suspected), expected);
    }
}

#[test]
fn a_large_cluster_waits_too_if_two_helpers_are_silent() {
    let is_suspected = |nacks| {
        let mut node = Prober::among(100);
        let (seq, _) = node.probe();
        node.ask_helpers();
        (0..nacks).for_each(|_| node.detector.on_nack(seq, &mut node.cx));
        node.end_probe(true).is_some()
    };
    assert_eq!([1, 2].map(is_suspected), [false, true]);
}

#[test]
fn a_census_waits_if_the_link_to_another_site_may_have_failed() {
    let wait_from = |own_site: Option<Site>| {
        let mut cx = Cx::alone(Config::lan());
        cx.batches = true;
        cx.site = own_site.unwrap_or(cx.site);
        let (mut detector, failed_at) = (Detector::new(&cx.params, [1; 32]), cx.now);
        is_suspected_with(0, &mut detector, &mut cx);
        while !cx.timers.is_set(Timer::Census) && cx.timers.is_set(Timer::Overdue) {
            cx.now = cx.timers.at(Timer::Overdue);
            detector.expire_overdue(&table_of(6), &mut cx);
        }
        cx.timers.at(Timer::Census).since(failed_at).as_secs()
    };
    assert_eq!([None, Some(Site::at(u64::MAX))].map(wait_from), [0, 3]);
}

/// Returns what a probe does at each of its timeouts, if nothing answers.
fn steps(is_large: bool, prepare: impl Fn(&mut Cx)) -> Vec<Step> {
    let (mut cx, members) = (Cx::alone(Config::lan()), two());
    cx.tree = true;
    prepare(&mut cx);
    let mut detector = Detector::new(&cx.params, [1; 32]);
    detector.begin_probe(&members, &mut cx);
    let mut steps = Vec::new();
    while steps.last() != Some(&Step::AskHelpers) && steps.len() < 10 {
        cx.now = cx.timers.at(Timer::ProbeTimeout);
        steps.push(detector.on_timeout(is_large, &members, &mut cx));
    }
    steps
}

fn lose_packet(cx: &mut Cx) {
    cx.assume_lasting_loss();
}

fn move_to_other_site(cx: &mut Cx) {
    cx.site = Site::at(u64::MAX);
}

fn empty_budget(cx: &mut Cx) {
    cx.spend(cx.site, 10_000);
}

#[test]
fn a_small_cluster_repeats_a_ping_only_if_a_link_may_have_lost_it_or_the_budget_is_low() {
    assert_eq!(steps(false, |_| ()), [Step::AskHelpers]);
    for prepare in [lose_packet, move_to_other_site, empty_budget] {
        assert_eq!(steps(false, prepare), [Step::Wait, Step::AskHelpers]);
    }
}

#[test]
fn a_large_cluster_asks_helpers_last_and_dials_early_only_within_the_site() {
    use Step::{AskHelpers, Dial, Wait};
    assert_eq!(steps(true, |_| ()), [Dial, Wait, AskHelpers]);
    assert_eq!(steps(true, lose_packet), [Wait, Dial, AskHelpers]);
    for prepare in [move_to_other_site, empty_budget] {
        assert_eq!(steps(true, prepare), [Wait, Wait, AskHelpers]);
    }
}

#[test]
fn the_repeats_of_a_large_cluster_count_as_silence_unless_the_member_has_run_meanwhile() {
    let silence = |incarnation| {
        let (mut cx, members) = (Cx::alone(Config::lan()), two());
        cx.tree = true;
        let mut detector = Detector::new(&cx.params, [1; 32]);
        detector.begin_probe(&members, &mut cx);
        detector.probe.as_mut().expect("it has a peer").incarnation = incarnation;
        while detector.on_timeout(true, &members, &mut cx) != Step::AskHelpers {}
        // The nack of a helper shows that this node is healthy.
        let probe = detector.probe.as_mut().expect("it has not ended");
        (probe.nacks_expected, probe.nacks) = (1, 1);
        let silent = detector.end_probe(true, &members, &mut cx);
        silent.map(|it| it.overdue_for.as_millis())
    };
    assert_eq!([1, 0].map(silence), [Some(1_333), None]);
}

#[test]
fn an_overdue_member_that_has_raised_its_incarnation_is_not_suspected() {
    assert_eq!(seconds_overdue(0, false), None);
}

#[test]
fn the_helpers_of_a_probe_are_refunded_if_the_member_stays_silent() {
    let (mut cx, members) = (Cx::alone(Config::lan()), two());
    cx.tree = true;
    let mut detector = Detector::new(&cx.params, [1; 32]);
    detector.begin_probe(&members, &mut cx);
    let step = detector.on_timeout(false, &members, &mut cx);
    assert_eq!(step, Step::AskHelpers);
    assert!(detector.end_probe(false, &members, &mut cx).is_some());
    assert!(cx.counters.recovery_bytes > 0);
    assert_eq!(
        cx.counters.recovery_bytes_refunded,
        cx.counters.recovery_bytes
    );
}

#[test]
fn only_lifeguard_asks_helpers_for_nacks() {
    for (lifeguard, expects_nacks) in [(Lifeguard::ON, true), (Lifeguard::OFF, false)] {
        let mut cx = Cx::alone(Config {
            lifeguard,
            ..Config::lan()
        });
        let members = table_of(3);
        let mut detector = Detector::new(&cx.params, [1; 32]);
        detector.begin_probe(&members, &mut cx);
        detector.ask_helpers(&members, &mut cx);
        let probe = detector.probe.expect("it has peers");
        assert_eq!(probe.nacks_expected > 0, expects_nacks);
    }
}
