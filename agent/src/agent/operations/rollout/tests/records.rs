//! Single rules of the ledger and of the examination.

use std::time::Duration;

use super::super::examination::{Baseline, Examination, Finding};
use super::super::ledger::{Enrolment, Ledger, Superseded};
use super::super::messages::{Purpose, Reply, Stage, Step, Terms, TurnOptions};
use super::super::plan::MAX_DURATION;
use super::super::tally::Failure;
use crate::discovery::service::Evidence;

const ID: &str = "r1";

fn step(id: &str) -> Step {
    Step {
        id: id.to_owned(),
        ..Step::default()
    }
}

fn enrol(ledger: &mut Ledger, step: &Step, attempt: u64, purpose: Purpose) -> Reply {
    let terms = &Terms::default();
    ledger.enrol(
        Enrolment {
            step,
            terms,
            attempt,
            purpose,
        },
        None,
        0,
    )
}

/// Returns a ledger whose step has started.
fn running(options: &TurnOptions) -> Ledger {
    let mut ledger = Ledger::default();
    enrol(&mut ledger, &step(ID), 1, Purpose::Start);
    assert_eq!(ledger.start(ID, 1, options, 0), Ok(true));
    ledger.begin_step(ID, &Baseline::default());
    ledger
}

#[test]
fn a_host_starts_only_for_the_latest_enrolment_while_it_lasts() {
    let options = TurnOptions::default();
    let mut ledger = Ledger::default();
    enrol(&mut ledger, &step(ID), 1, Purpose::Start);
    let altered = Step {
        payload: "other".to_owned(),
        ..step(ID)
    };
    for (step, purpose) in [(altered, Purpose::Resume), (step(ID), Purpose::Start)] {
        let reply = enrol(&mut ledger, &step, 9, purpose);
        assert!(matches!(reply, Reply::Refused(_)), "{reply:?}");
    }
    ledger.release(ID, 1);
    assert_eq!(ledger.start(ID, 1, &options, 0), Ok(false));
    enrol(&mut ledger, &step(ID), 2, Purpose::Resume);
    assert_eq!(ledger.start(ID, 1, &options, 0), Err(Superseded));
    assert_eq!(ledger.start(ID, 2, &options, 25 * 3600), Ok(false));
    enrol(&mut ledger, &step(ID), 3, Purpose::Resume);
    assert_eq!(ledger.start(ID, 3, &options, 0), Ok(true));
    let other = enrol(&mut ledger, &step("r2"), 4, Purpose::Start);
    assert!(matches!(other, Reply::Refused(_)), "{other:?}");
}

#[test]
fn a_host_limits_the_durations_that_it_receives() {
    let lasting = |time: Duration| TurnOptions {
        grace: time,
        timeout: Some(time),
        wait: time,
        watch: time,
        ..TurnOptions::default()
    };
    let ledger = running(&lasting(Duration::MAX));
    assert_eq!(ledger.get(ID).unwrap().options, lasting(MAX_DURATION));
}

#[test]
fn the_record_of_a_failure_outlasts_the_rollouts_of_other_handlers() {
    let mut ledger = running(&TurnOptions::default());
    ledger.get_mut(ID).unwrap().status.fail(Stage::Failed, "");
    for number in 0..40 {
        let other = Step {
            name: "other".to_owned(),
            ..step(&format!("o{number}"))
        };
        enrol(&mut ledger, &other, 1, Purpose::Start);
    }
    assert!(ledger.get(ID).is_some() && ledger.get("o0").is_none());
}

#[test]
fn a_host_that_is_not_watched_may_restart_once_during_its_checks() {
    let mut ledger = running(&TurnOptions::default());
    ledger.get_mut(ID).unwrap().status.stage = Stage::Checking;
    for stage in [Stage::Checking, Stage::Unhealthy] {
        ledger.recover();
        assert_eq!(ledger.get(ID).unwrap().status.stage, stage);
    }
}

#[test]
fn a_period_and_a_watch_end_only_with_a_result_from_after_their_end() {
    let seconds = Duration::from_secs;
    let options = TurnOptions {
        wait: seconds(60),
        watch: seconds(10),
        ..TurnOptions::default()
    };
    // A check with a long TTL, whose last heartbeat came at this time.
    let passed = |time| {
        [Evidence {
            period: Some(seconds(3600)),
            passed: Some(seconds(time)),
            ..Evidence::default()
        }]
    };
    let mut examination = Examination::new(running(&options).get(ID).unwrap());
    assert_eq!(examination.prove(&passed(1), seconds(1)), Finding::Pending);
    assert_eq!(examination.prove(&passed(1), seconds(9)), Finding::Pending);
    assert_eq!(
        examination.prove(&passed(10), seconds(10)),
        Finding::Healthy
    );
    let watch = |heartbeat, now| examination.watch(&passed(heartbeat), seconds(20), seconds(now));
    assert_eq!(watch(10, 30), Finding::Pending);
    assert_eq!(watch(30, 30), Finding::Healthy);
    assert!(matches!(watch(10, 80), Finding::Unhealthy(_)));
}

#[test]
fn the_unhealthy_hosts_are_read_from_a_summary_of_0_1_6() {
    let names =
        |summary| Vec::from_iter(Failure::from_summary(summary).into_iter().map(|it| it.name));
    let summary = "0 of 5 succeeded, 1 failed (a), 2 unhealthy (b, c), 2 not started";
    assert_eq!(names(summary), ["b", "c"]);
    assert!(names("0 of 2 succeeded, 1 failed (a), 1 not started").is_empty());
}
