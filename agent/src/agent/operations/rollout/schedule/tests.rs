//! Single decisions of the schedule. Most concern hosts of version 0.1.6, which the model of a host does not cover.

use std::collections::BTreeSet;

use super::super::messages::Purpose;
use super::super::plan::BatchSize;
use super::super::view::{Down, Sight};
use super::*;

const AFTER_CANARY: [Stage; 3] = [Stage::Succeeded, Stage::Waiting, Stage::Waiting];
const ZERO: Duration = Duration::ZERO;
const SECOND: Duration = Duration::from_secs(1);

fn serving() -> Sight {
    let mut sight = Sight::default();
    sight.offered.insert("web".to_owned(), 1);
    sight.serving.clone_from(&sight.offered);
    sight
}

/// Returns a schedule whose legacy hosts are at these stages, and a view in which all are well.
fn site(stages: &[Stage], batch: BatchSize) -> (Schedule, View) {
    let host = |(index, &stage): (usize, &Stage)| {
        let status = Status::new(stage, "");
        Host::new(format!("n{index}"), String::new(), status, Some(&serving()))
    };
    let hosts = Vec::from_iter(stages.iter().enumerate().map(host));
    let view = View::from_iter(hosts.iter().map(|it| (it.name.clone(), serving())));
    let options = Options {
        batch,
        ..Options::default()
    };
    (
        Schedule::new(hosts, options, Terms::default(), "other"),
        view,
    )
}

#[track_caller]
fn started(next: Next) -> Vec<usize> {
    match next {
        Next::Start(batch) => batch.hosts,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_host_that_leaves_after_its_turn_holds_back_the_next_batch_and_then_fails() {
    let (mut schedule, mut view) = site(&AFTER_CANARY, BatchSize::Count(2));
    view.remove("n0");
    assert_eq!(
        schedule.advance(&view, ZERO),
        Next::Wait(Some("n0 to recover: it has left".to_owned()))
    );
    let later = Options::default().turn.wait;
    assert_eq!(schedule.advance(&view, later), Next::End(Ending::Failures));
    assert_eq!(schedule.hosts[0].status.stage, Stage::Unhealthy);
}

#[test]
fn a_host_whose_service_goes_down_during_a_later_batch_is_unhealthy_although_it_returns() {
    let (mut schedule, view) = site(&AFTER_CANARY, BatchSize::Count(1));
    assert_eq!(started(schedule.advance(&view, ZERO)), [1]);
    let mut fallen = view.clone();
    let [id, service, text] = ["web"; 3].map(str::to_owned);
    fallen
        .get_mut("n0")
        .unwrap()
        .down
        .push(Down { id, service, text });
    assert_eq!(schedule.advance(&fallen, SECOND), Next::Wait(None));
    schedule.on_reply(1, Reply::Status(Status::new(Stage::Succeeded, "")), SECOND);
    assert_eq!(
        schedule.advance(&view, 2 * SECOND),
        Next::End(Ending::Failures)
    );
}

#[test]
fn the_coordinator_watches_a_host_that_does_not_watch_itself_also_in_the_last_batch() {
    let (mut schedule, view) = site(&[Stage::Succeeded], BatchSize::Count(1));
    schedule.options.pause = 10 * SECOND;
    assert!(matches!(
        schedule.advance(&view, 9 * SECOND),
        Next::Wait(Some(_))
    ));
    assert_eq!(
        schedule.advance(&view, 10 * SECOND),
        Next::End(Ending::Finished)
    );
}

#[test]
fn a_host_that_is_drained_while_the_coordinator_watches_it_is_no_canary() {
    let (mut schedule, mut view) = site(&AFTER_CANARY, BatchSize::Percent(100));
    schedule.options.pause = 10 * SECOND;
    view.get_mut("n0").unwrap().serving.clear();
    schedule.advance(&view, SECOND);
    assert_eq!(started(schedule.advance(&view, 10 * SECOND)), [1]);
}

#[test]
fn a_legacy_host_that_is_to_restart_succeeds_only_as_a_later_version() {
    for (checked, ending) in [
        (None, Ending::Failures),
        (Some(BTreeSet::new()), Ending::Finished),
    ] {
        let (mut schedule, view) = site(&[Stage::Running], BatchSize::Count(1));
        schedule.terms.restart = true;
        let mut status = Status::new(Stage::Succeeded, "");
        schedule.on_reply(0, Reply::Status(status.clone()), ZERO);
        assert_eq!(schedule.advance(&view, ZERO), Next::Wait(None));
        status.checked = checked;
        schedule.on_reply(0, Reply::Status(status), SECOND);
        assert_eq!(
            schedule.advance(&view, schedule.options.turn.wait),
            Next::End(ending)
        );
    }
}

#[test]
fn a_step_that_outlasts_its_limit_is_given_up() {
    let (mut schedule, view) = site(&[Stage::Running], BatchSize::Count(1));
    schedule.options.turn.timeout = Some(SECOND);
    assert_eq!(schedule.advance(&view, ZERO), Next::Wait(None));
    assert_eq!(
        schedule.advance(&view, 600 * SECOND),
        Next::End(Ending::Failures)
    );
}

#[test]
fn a_host_that_cannot_be_enrolled_is_a_failure_only_if_it_may_have_run_the_step() {
    for stage in [Stage::Unreachable, Stage::Restarted, Stage::Excluded] {
        for (purpose, is_failure) in [(Purpose::Start, false), (Purpose::Resume, true)] {
            let (mut schedule, view) = site(&[stage, Stage::Waiting], BatchSize::Count(1));
            schedule.hosts[0].set_aside(purpose);
            let next = schedule.advance(&view, ZERO);
            match is_failure {
                true => assert_eq!(next, Next::End(Ending::Failures)),
                false => assert_eq!(started(next), [1]),
            }
        }
    }
}

#[test]
fn a_host_whose_checks_are_excused_is_no_canary() {
    for (excused, batch) in [(false, vec![1, 2]), (true, vec![1])] {
        let stages = [Stage::Checking, Stage::Waiting, Stage::Waiting];
        let (mut schedule, view) = site(&stages, BatchSize::Percent(100));
        let mut status = Status::new(Stage::Succeeded, "");
        status.excused = excused;
        schedule.on_reply(0, Reply::Status(status), ZERO);
        assert_eq!(started(schedule.advance(&view, ZERO)), batch);
    }
}

#[test]
fn a_stored_batch_size_that_is_out_of_range_is_limited() {
    for (size, batch) in [
        (BatchSize::Count(0), vec![1]),
        (BatchSize::Percent(usize::MAX), vec![1, 2]),
    ] {
        let (mut schedule, view) = site(&AFTER_CANARY, size);
        assert_eq!(started(schedule.advance(&view, ZERO)), batch);
    }
}

#[test]
fn the_zone_of_a_host_to_repair_goes_first_unless_another_has_begun() {
    for (first, next) in [(Stage::Waiting, 2), (Stage::Succeeded, 1)] {
        let stages = [first, Stage::Waiting, Stage::Waiting];
        let (mut schedule, view) = site(&stages, BatchSize::Count(1));
        schedule.hosts[2].zone = "later".to_owned();
        schedule.hosts[2].repairs = true;
        assert_eq!(started(schedule.advance(&view, ZERO)), [next]);
    }
}
