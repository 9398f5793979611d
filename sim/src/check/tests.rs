//! Feeds checks with invented observations.

use std::time::Duration;

use serf_core::{Config, Params};

use super::{Check, Observation, Phase, Verdict, What};
use crate::{Cut, World};

pub(super) fn show(check: &mut impl Check, world: &World, node: usize, what: What<'_>) -> Verdict {
    let at = world.now();
    check.observe(&Observation {
        at,
        node,
        what,
        world,
    })
}

/// Returns eight steady nodes that run with `config`, although the check expects the defaults.
pub(super) fn misconfigured(config: Config, check: impl Check) -> World {
    let builder = World::builder(1).params(Params::new(config).unwrap());
    let mut world = builder.nodes(8).joined().unchecked().check(check).build();
    world.params = Params::new(Config::lan()).unwrap();
    for node in 0..8 {
        world.hosts[node].params = world.params.clone();
    }
    world.run_for(Duration::from_secs(152)).unwrap();
    world
}

#[test]
fn phases_follow_the_end_of_the_last_fault() {
    let mut world = World::builder(1).nodes(3).joined().loss(0.01).build();
    let after = |world: &mut World, seconds| {
        world.run_for(Duration::from_secs(seconds)).unwrap();
        world.phase()
    };
    world.cut_for(Cut::between([0], [1, 2]), Duration::from_secs(200));
    assert_eq!(after(&mut world, 199), Phase::Faults);
    assert_eq!(after(&mut world, 150), Phase::Converging);
    assert_eq!(after(&mut world, 1), Phase::Converged);
    world.set_links(crate::Link::lan());
    assert_eq!(after(&mut world, 149), Phase::Converging);
    assert_eq!(after(&mut world, 1), Phase::Steady);
}

#[test]
fn a_check_that_implements_the_released_names_still_runs() {
    struct Released(u64);

    impl Check for Released {
        fn name(&self) -> &'static str {
            "released"
        }

        fn glance(&mut self, _world: &World) {
            self.0 += 1;
        }

        fn look(&mut self, _world: &World) -> Verdict {
            Err(self.0.to_string())
        }
    }

    let mut world = World::builder(1).check(Released(0)).build();
    assert_eq!(
        world.run_for(Duration::from_secs(9)).unwrap_err().found,
        "5"
    );
}

#[test]
fn a_reaped_member_may_return_until_the_world_has_settled() {
    use serf_core::{Cause, Event, MemberEvent, MemberEventKind as Kind};

    let mut world = World::builder(1).nodes(3).joined().build();
    let member = world.node(2).unwrap().local();
    let verdict = |world: &World| {
        let mut check = super::Returns::default();
        let (params, snapshot) = (&world.params, None);
        (0..3)
            .try_for_each(|it| show(&mut check, world, it, What::Started { params, snapshot }))?;
        [Kind::Reap, Kind::Join].into_iter().try_for_each(|kind| {
            let (member, cause) = (member.clone(), Cause::Announced);
            let event = Event::Member(MemberEvent {
                kind,
                member,
                cause,
            });
            show(&mut check, world, 0, What::Event(&event))
        })
    };
    world.crash(2);
    world.cut_for(Cut::between([0], [1]), Duration::from_secs(200));
    world.run_for(Duration::from_secs(340)).unwrap();
    assert_eq!(verdict(&world), Ok(()));
    world.run_for(Duration::from_secs(20)).unwrap();
    let found = verdict(&world).unwrap_err();
    assert!(found.contains("revived the reaped"), "{found}");
}
