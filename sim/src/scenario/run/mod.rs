//! Runs a scenario in a world, and returns its report.
//!
//! - `setup`: builds the world, and schedules the faults and work
//! - `phases`: the order of a run; `heal`, `endure` and `fresh_work` are its last phases
//! - `clock`: lets time pass, and reports progress
//! - `results`: fills the report
//! - `explain`: repeats a failed run to find its cause

pub(super) mod clock;
mod endure;
mod explain;
mod fresh_work;
mod heal;
pub(super) mod phases;
mod results;
mod setup;

use self::clock::Progress;
use self::results::fill;
use crate::Failure;
use crate::check::Check;
use crate::hosts::Usage;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::judge::verdict::Ending;
use crate::scenario::report::Report;
use crate::world::hosting::Application;
use crate::world::{Duty, Excuse, World};

impl Model {
    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.run_watched(seed, &mut |_| true)
    }

    /// Runs the scenario, calling `watch` every simulated second, and more often while a cluster of
    /// 1,000 nodes or more is busy. Stops early if it returns `false`.
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.run_observed(seed, Vec::new(), watch).0
    }

    /// Like [`Model::run_watched`], with additional checks. Also returns the final world, for
    /// [`World::find_check`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.run_world(seed, self.world(seed, checks), watch)
    }

    /// Like [`Model::run_observed`], with an application on every node.
    pub fn run_hosting(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        application: Application,
    ) -> (Report, World) {
        let world = self.world_with(seed, checks, Some(application));
        self.run_world(seed, world, &mut |_| true)
    }

    /// Returns `true` if a run got as far as its faults and work, which wait until all nodes have joined.
    pub(in crate::scenario) fn has_begun(&self, report: &Report) -> bool {
        report.joined_after.is_some() || self.cluster.cold || self.cluster.nodes == 1
    }

    pub(in crate::scenario) fn run_world(
        &self,
        seed: u64,
        world: Result<World, Failure>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.run_inspected(seed, world, &mut |_, progress| watch(progress))
    }

    /// Like [`Model::run_world`], but `watch` also sees the world.
    pub(in crate::scenario) fn run_inspected(
        &self,
        seed: u64,
        world: Result<World, Failure>,
        watch: &mut dyn FnMut(&World, Progress) -> bool,
    ) -> (Report, World) {
        let mut report = Report {
            about: self.about.clone(),
            seed,
            nodes: self.cluster.nodes,
            ..Report::default()
        };
        let mut world = match world {
            Ok(world) => world,
            Err(failure) => {
                report.failure = Some(failure.into());
                return (report, World::builder(seed).build());
            }
        };
        let mut joining = Usage::default();
        let mut ending = Ending::default();
        for check in Standard::ALL {
            let is_off = self.expect.unchecked.contains(check);
            world.excuses(Duty::Check, is_off.then_some(Excuse::Unchecked));
        }
        let played = self.play(&mut world, &mut report, &mut joining, &mut ending, watch);
        ending.fatal = played.err();
        fill(&mut report, &world, joining);
        self.conclude(&world, &mut report, ending);
        (report, world)
    }
}
