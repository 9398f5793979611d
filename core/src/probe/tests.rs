use alloc::sync::Arc;

use super::*;
use crate::Config;
use crate::Name;
use crate::Versions;
use crate::membership::table::Table;
use crate::membership::table::record::Record;

/// Returns a table with `me` and one peer.
fn two() -> Members {
    let mut members = Members::new(Table::new(7));
    for (name, host) in [("me", 1), ("other", 2)] {
        let name = Name::new(name).expect("a valid name");
        let addr = SocketAddr::from(([10, 0, 0, host], 7946));
        let profile = Arc::new(Profile::new(name, addr, Versions::CURRENT, &[]));
        members.insert(Record::new(profile, 1, State::Alive));
    }
    members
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
            let tried = detector.ask_helpers(&members, &mut cx);
            assert_eq!(tried.map(|(seq, _)| seq), Some(seq), "over a stream, too");
            cx.now = cx.timers.at(Timer::ProbeEnd);
        }
        let failed = detector.end_probe(false, &members, &mut cx);
        let silent = Silent {
            slot: 1,
            seq: Some(seq),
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
        cx.warn_of_own_site();
        cx.on_outage();
        let members = two();
        let mut detector = Detector::new(&cx.params, [1; 32]);
        let sent = cx.now;
        detector.begin_probe(&members, &mut cx);
        let Some(Output::Ping { seq, .. }) = cx.outbox.pop() else {
            panic!("it pings");
        };
        cx.now = sent + Duration::from_millis(round_trip);
        detector.on_ack(seq, Arrival::default(), &members, &mut cx);
        cx.timers.at(Timer::Probe).since(sent).as_secs()
    };
    assert_eq!([1, 900].map(interval_after), [1, 9]);
}

#[test]
fn one_ack_spares_an_overdue_member_only_behind_a_recent_queue() {
    let is_suspected = |has_queue| {
        let mut cx = Cx::alone(Config::lan());
        if has_queue {
            let other = SocketAddr::from(([10, 0, 0, 3], 7946));
            cx.on_queue(Place::untagged(other), cx.params.probe_timeout);
        }
        let members = two();
        let mut detector = Detector::new(&cx.params, [1; 32]);
        detector.await_late_ack(1, 1, 7, &mut cx);
        detector.on_ack(7, Arrival::default(), &members, &mut cx);
        (0..10).any(|_| {
            cx.now = cx.now + cx.params.probe_interval;
            detector.expire_overdue(&members, &mut cx).is_some()
        })
    };
    assert_eq!([false, true].map(is_suspected), [true, false]);
}
