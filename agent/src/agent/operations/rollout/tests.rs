//! Properties of roll-outs: the product's decisions, over a model of hosts and their network.
//!
//! Hosts crash with and without a store, are cut off, and are drained and restored by an operator. Requests are lost
//! and arrive late. Commands are interrupted, stopped and resumed. The properties look only at which hosts have run
//! which step, and at what the commands report. A failure prints its seed.

mod machine;
mod records;
mod world;

use std::collections::BTreeSet;

use super::messages::Stage;
use super::plan::BatchSize;
use machine::{Defect, Machine};
use world::{Report, Rollout, SERVICES, World};

/// Checks a property in the world of each seed.
fn for_seeds(count: u64, mut property: impl FnMut(World)) {
    struct Seed(u64);
    impl Drop for Seed {
        fn drop(&mut self) {
            if std::thread::panicking() {
                eprintln!("seed {}", self.0);
            }
        }
    }
    for seed in (0..count).map(Seed) {
        property(World::draw(seed.0));
    }
}

/// Draws a defect that shows within the time for which the roll-out watches its hosts.
fn draw_defect(world: &mut World, rollout: &Rollout) -> Defect {
    let random = &mut world.random;
    let named = SERVICES.into_iter().filter(|it| rollout.terms.covers(it));
    let service = random.choice(Vec::from_iter(named)).unwrap();
    let mut defects = vec![
        Defect::StepFails,
        Defect::StepHangs,
        Defect::Breaks(service),
        Defect::Deregisters(service),
    ];
    if let pause @ 2.. = rollout.options.pause.as_secs() {
        let delay = random.u64(2..=pause);
        let length = random.choice([1, 3, 1000]).unwrap();
        defects.extend([Defect::Crashes(service, delay, length); 3]);
        defects.push(Defect::Panics(delay));
    }
    random.choice(defects).unwrap()
}

/// Returns whether a release with this defect makes a host worse.
fn harms(defect: Defect, machine: &Machine) -> bool {
    match defect {
        Defect::Breaks(service) | Defect::Deregisters(service) | Defect::Crashes(service, ..) => {
            machine
                .services
                .get(service)
                .is_some_and(|it| !it.is_broken)
        }
        Defect::StepFails | Defect::StepHangs | Defect::Panics(_) => true,
    }
}

#[test]
fn a_bad_release_reaches_no_more_hosts_than_allowed_and_the_command_fails() {
    let mut stages = BTreeSet::new();
    let mut spared = 0;
    for_seeds(4000, |mut world| {
        world.fault_rate = world.random.choice([0.0, 0.01, 0.04]).unwrap();
        let mut rollout = world.draw_rollout("deploy");
        let defect = draw_defect(&mut world, &rollout);
        world.release(&rollout).defect = Some(defect);
        let mut reports = world.run(&mut rollout);
        world.settle();
        reports.extend(world.run(&mut rollout));
        world.settle();

        let is_reached = |it: &&Machine| !it.runs.is_empty();
        let machines = world.machines.iter().filter(|it| harms(defect, it));
        let (harmed, others): (Vec<_>, Vec<_>) = machines.partition(is_reached);
        // The canaries go together while there is one failure too few to stop them.
        let allowed = rollout.options.canary + rollout.options.stop_after - 1;
        assert!(
            harmed.len() <= allowed,
            "{defect:?} has reached {} hosts",
            harmed.len()
        );
        assert!(
            harmed.is_empty() || !reports.iter().any(Report::is_success),
            "{defect:?} has passed"
        );
        assert!(world.machines.iter().all(|it| it.runs.len() <= 1));
        spared += others.len();
        stages.extend(
            reports
                .iter()
                .flat_map(|it| &it.stages)
                .map(|it| it.as_str()),
        );
    });
    assert!(
        spared > 1000,
        "the cases leave too few hosts to protect: {spared}"
    );
    for stage in [
        "succeeded",
        "failed",
        "unhealthy",
        "restarted",
        "skipped",
        "unreachable",
    ] {
        assert!(stages.contains(stage), "no host was {stage}");
    }
}

#[test]
fn a_good_release_reaches_every_host_zone_by_zone_whatever_was_down_before() {
    let mut largest_batch = 0;
    for_seeds(500, |mut world| {
        let mut rollout = world.draw_rollout("deploy");
        assert!(world.run(&mut rollout)[0].is_success());
        assert!(
            world
                .machines
                .iter()
                .all(|it| it.runs.len() == 1 && it.drains.is_empty())
        );
        let limit = match rollout.options.batch {
            BatchSize::Count(count) => count,
            BatchSize::Percent(percent) => world.machines.len() * percent / 100,
        };
        let limit = limit.max(rollout.options.canary);
        assert!(world.most_down <= limit);
        let mut zones = Vec::new();
        for batch in &world.batches {
            assert!(batch.len() <= limit);
            largest_batch = largest_batch.max(batch.len());
            zones.push(world.zone(batch[0]));
            assert!(
                batch
                    .iter()
                    .all(|&host| world.zone(host) == world.zone(batch[0]))
            );
        }
        // A coordinator that the step restarts goes last, apart from its zone.
        zones.truncate(zones.len() - usize::from(rollout.terms.restart));
        zones.dedup();
        assert_eq!(zones.len(), BTreeSet::from_iter(&zones).len());
    });
    assert!(largest_batch > 2);
}

#[test]
fn under_faults_a_minimum_holds_no_step_runs_twice_and_the_report_is_true() {
    for_seeds(500, |mut world| {
        world.fault_rate = 0.03;
        let mut rollout = world.draw_rollout("deploy");
        let minimum = world.random.usize(0..4);
        rollout
            .options
            .turn
            .minimums
            .insert(SERVICES[0].to_owned(), minimum);
        let report = world.run(&mut rollout).pop().unwrap();
        world.settle();
        for (stage, machine) in report.stages.iter().zip(&world.machines) {
            let runs = match stage {
                Stage::Succeeded | Stage::Unhealthy | Stage::Failed => 1..=1,
                Stage::Excluded => 0..=0,
                _ => 0..=1,
            };
            assert!(runs.contains(&machine.runs.len()), "{stage:?}");
            assert!(
                *stage == Stage::Succeeded || *stage == Stage::Excluded || !report.is_success()
            );
        }
    });
}

/// The model of a host asserts that no roll-out touches the drain of an operator, or ends one that another handler needs.
#[test]
fn an_older_rollout_never_undoes_a_newer_one_nor_does_any_end_a_drain_of_another() {
    let mut late_runs = 0;
    for_seeds(500, |mut world| {
        world.fault_rate = world.random.choice([0.0, 0.02]).unwrap();
        let mut rollouts = Vec::new();
        for _ in 0..3 {
            let handler = world.random.choice(["deploy", "deploy", "patch"]).unwrap();
            let mut rollout = world.draw_rollout(handler);
            let defect = draw_defect(&mut world, &rollout);
            world.release(&rollout).defect = world.random.bool().then_some(defect);
            world.run(&mut rollout);
            world.settle();
            rollouts.push(rollout);
        }
        let runs = |world: &World| world.machines.iter().map(|it| it.runs.len()).sum::<usize>();
        let before = runs(&world);
        world.random.shuffle(&mut rollouts);
        for rollout in &mut rollouts {
            rollout.options.stop_after = usize::MAX;
            world.run(rollout);
            world.settle();
        }
        late_runs += runs(&world) - before;
        for machine in &world.machines {
            let deploys = machine
                .runs
                .iter()
                .filter(|(handler, _)| handler == "deploy");
            assert!(
                deploys
                    .map(|(_, release)| release.number)
                    .is_sorted_by(|a, b| a < b)
            );
        }
    });
    assert!(
        late_runs > 100,
        "too few resumed roll-outs ran a step: {late_runs}"
    );
}

#[test]
fn a_second_bad_release_fails_on_the_host_that_the_first_has_broken_and_a_good_one_repairs_it() {
    for_seeds(200, |mut world| {
        let defect = Defect::Breaks(SERVICES[0]);
        let is_harmed = |world: &World| world.machines.iter().any(|it| harms(defect, it));
        for defect in [Some(defect), Some(defect), None] {
            let mut rollout = world.draw_rollout("deploy");
            rollout.terms.services.clear();
            world.release(&rollout).defect = defect;
            let is_success = world.run(&mut rollout)[0].is_success();
            assert_eq!(is_success, defect.is_none() || !is_harmed(&world));
            world.settle();
        }
        assert!(world.machines.iter().all(|it| it.drains.is_empty()));
    });
}
