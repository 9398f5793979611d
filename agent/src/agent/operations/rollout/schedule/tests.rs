//! Single decisions of the schedule.

use super::*;
use crate::agent::operations::rollout::plan::BatchSize;

/// Returns a schedule whose hosts are at these stages, and a view in which all are well.
fn site(stages: &[Stage], batch: BatchSize) -> (Schedule, View) {
    let host = |(index, &stage): (usize, &Stage)| {
        Host::new(format!("n{index}"), String::new(), Status::new(stage, ""))
    };
    let hosts = Vec::from_iter(stages.iter().enumerate().map(host));
    let view = View::from_iter(hosts.iter().map(|it| (it.name.clone(), Sight::default())));
    let options = Options {
        batch,
        ..Options::default()
    };
    (Schedule::new(hosts, options), view)
}

const AFTER_CANARY: [Stage; 3] = [Stage::Succeeded, Stage::Waiting, Stage::Waiting];

#[test]
fn a_host_that_leaves_after_its_turn_holds_back_the_next_batch_and_then_fails() {
    let (mut schedule, mut view) = site(&AFTER_CANARY, BatchSize::Count(2));
    view.remove("n0");
    assert_eq!(
        schedule.advance(&view, Duration::ZERO),
        Next::Wait(Some("n0 to recover: it has left".to_owned()))
    );
    let later = Options::default().turn.wait;
    assert_eq!(schedule.advance(&view, later), Next::End(Ending::Failures));
    assert_eq!(schedule.hosts[0].status.stage, Stage::Unhealthy);
}

#[test]
fn a_host_that_cannot_be_enrolled_is_a_failure_only_if_it_may_have_run_the_step() {
    for stage in [Stage::Unreachable, Stage::Restarted, Stage::Excluded] {
        for (purpose, next) in [
            (Purpose::Start, Next::Start(vec![1])),
            (Purpose::Resume, Next::End(Ending::Failures)),
        ] {
            let (mut schedule, view) = site(&[stage, Stage::Waiting], BatchSize::Count(1));
            schedule.hosts[0].set_aside(purpose);
            assert_eq!(schedule.advance(&view, Duration::ZERO), next);
        }
    }
}

#[test]
fn a_host_whose_checks_are_excused_is_no_canary() {
    for (excused, batch) in [(false, vec![1, 2]), (true, vec![1])] {
        let (mut schedule, view) = site(&AFTER_CANARY, BatchSize::Percent(100));
        schedule.hosts[0].status.excused = excused;
        assert_eq!(schedule.advance(&view, Duration::ZERO), Next::Start(batch));
    }
}

#[test]
fn a_stored_batch_size_that_is_out_of_range_is_limited() {
    for (size, batch) in [
        (BatchSize::Count(0), vec![1]),
        (BatchSize::Percent(usize::MAX), vec![1, 2]),
    ] {
        let (mut schedule, view) = site(&AFTER_CANARY, size);
        assert_eq!(schedule.advance(&view, Duration::ZERO), Next::Start(batch));
    }
}

#[test]
fn the_zone_of_a_broken_host_goes_first_unless_another_has_begun() {
    for (first, next) in [(Stage::Waiting, 2), (Stage::Succeeded, 1)] {
        let stages = [first, Stage::Waiting, Stage::Waiting];
        let (mut schedule, view) = site(&stages, BatchSize::Count(1));
        schedule.hosts[2].zone = "later".to_owned();
        schedule.hosts[2].status.drained = true;
        assert_eq!(
            schedule.advance(&view, Duration::ZERO),
            Next::Start(vec![next])
        );
    }
}
