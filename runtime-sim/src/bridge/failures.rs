//! The ways in which a service fails a run: an error, a panic, or a future that can never finish.

use serf_sim::World;

use super::Bridge;
use crate::executor::{Role, Trouble};
use crate::foreign;

const NO_ERROR: &str = "no service returns an error";
const NO_PANIC: &str = "no task panics";
const FINISHES: &str = "every task can finish";
const BUSY: &str = "keeps running without letting time pass";

/// The steps that one instant may take: this many, and more for each node.
const STEPS: u64 = 1_000_000;
const STEPS_PER_NODE: u64 = 2_000;

/// The last steps before that limit show which task is to blame.
const WATCHED_STEPS: u64 = 100_000;

/// Counts the steps since time last passed.
#[derive(Debug, Default)]
pub(super) struct Progress {
    steps: u64,
}

impl Progress {
    pub(super) fn reset(&mut self) {
        self.steps = 0;
    }
}

/// Names a task and its node.
fn describe(node: Option<usize>, role: Role, world: &World) -> String {
    match node {
        Some(node) => format!("{role} of {}", world.name(node)),
        None => role.to_string(),
    }
}

impl Bridge {
    pub(crate) fn report(
        &self,
        node: Option<usize>,
        role: Role,
        trouble: Trouble,
        world: &mut World,
    ) {
        let task = describe(node, role, world);
        let instance = node.and_then(|it| self.instances.get(&it));
        let has_stopped = instance.is_some_and(|it| it.hosted.is_none());
        match trouble {
            Trouble::Error(error) if node.is_none() => world.fail("the test's checks hold", error),
            Trouble::Error(error) => {
                // A service cannot help that its calls fail when the scenario stops its node.
                let is_leaving = node.is_some_and(|it| world.process(it).is_leaving());
                let has_asked = instance.is_some_and(|it| it.history.has_asked_to_stop);
                let is_excused = (has_stopped || is_leaving) && !has_asked;
                if !is_excused {
                    let advice = foreign::correction(&error).unwrap_or_default();
                    world.fail(NO_ERROR, format!("{task} failed: {error}{advice}"));
                }
            }
            Trouble::Panic(panic) if has_stopped => {
                world.fail(
                    NO_PANIC,
                    format!("after its node had stopped, {task} {panic}"),
                );
            }
            Trouble::Panic(panic) => world.fail(NO_PANIC, format!("{task} {panic}")),
            #[cfg(feature = "tokio")]
            Trouble::Busy => world.fail(FINISHES, format!("{task} {BUSY}")),
            #[cfg(feature = "tokio")]
            Trouble::Foreign(found) => world.fail(foreign::EXPECTED, format!("{task} {found}")),
            Trouble::Abandoned => {
                world.fail(FINISHES, format!("{task} waits, and nothing can wake it"));
            }
        }
    }

    /// Fails the run if its tasks keep each other busy, so that time cannot pass.
    pub(super) fn check_progress(&mut self, world: &mut World) {
        if let Some(found) = foreign::intrusion(&self.executor.queue, world) {
            return world.fail(foreign::EXPECTED, found);
        }
        self.progress.steps += 1;
        let limit = STEPS + STEPS_PER_NODE * world.len() as u64;
        if self.progress.steps == limit - WATCHED_STEPS {
            self.executor.reset_polls();
        }
        if self.progress.steps >= limit {
            let busiest = self.executor.busiest();
            let task = busiest.map_or_else(
                || "a service".to_owned(),
                |(id, role)| describe(id.node, role, world),
            );
            let found = format!("{task} {BUSY}");
            world.fail(FINISHES, found);
        }
    }

    /// Returns why the nodes would never have formed their cluster, if only the scenario has made them one.
    pub(crate) fn futile_joins(&self, world: &World) -> Option<String> {
        let have_all_tried = world.len() > 1 && self.joins.tried.len() == world.len();
        (have_all_tried && !self.joins.has_any_succeeded).then(|| {
            format!(
                "every service has tried to join, and no join has succeeded. Check the seeds: nodes \
                 have names such as '{}'",
                world.name(0)
            )
        })
    }

    /// Returns a remark for a failed run in which nobody has joined the nodes.
    pub(crate) fn missing_join(&self, world: &World) -> Option<&'static str> {
        let joins = &self.joins;
        let is_missing = joins.is_needed && joins.tried.is_empty() && !joins.has_seeds;
        (is_missing && self.runtimes.is_some() && world.len() > 1)
            .then_some("; note that the service never joins, and on tokio nothing does that for it")
    }

    /// Stops every node's handle, and fails the run unless all tasks then end. The world cannot continue.
    ///
    /// A task that waits for another looks like one that waits for work, until there can be no more work.
    pub(crate) fn finish(&mut self, world: &mut World) {
        // A runtime drops its tasks when `main` returns, so these need not end.
        if self.runtimes.is_some() {
            return;
        }
        self.progress.reset();
        for node in Vec::from_iter(self.instances.keys().copied()) {
            self.stop(node, world);
            if let Some(disk) = &self.instances[&node].disk {
                disk.stop_waiting();
            }
        }
        while self.step(world) {}
        if let Some((id, role)) = self.executor.newest() {
            let task = describe(id.node, role, world);
            let found = format!(
                "{task} still waits after its node has stopped: it is deadlocked, or it must also \
                 wait for `Handle::stopped`. If it waits for another runtime or a thread, {}",
                foreign::ADVICE
            );
            world.fail(FINISHES, found);
        }
    }
}
