//! The ways in which a service fails a run: an error, a panic, or a future that can never finish.

use serf_sim::World;

use super::Bridge;
use crate::executor::{Role, Trouble};
use crate::foreign;

const NO_ERROR: &str = "no service returns an error";
const NO_PANIC: &str = "no task panics";
const FINISHES: &str = "every task can finish";
const NO_SOCKET: &str = "no service reaches the real network";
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
        // A socket that was refused is the likely cause of an error or a panic.
        self.check_sockets(world);
        let task = describe(node, role, world);
        let instance = node.and_then(|it| self.instances.get(&it));
        let has_stopped = instance.is_some_and(|it| it.hosted.is_none());
        match trouble {
            Trouble::Error(error) if node.is_none() => world.fail("the test's checks hold", error),
            Trouble::Error(error) => {
                // A service cannot help that its calls fail when the scenario stops its node.
                let is_excused = node.is_some_and(|it| self.is_node_taken_away(it, world));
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

    /// Fails the run if a node has tried to open a real socket.
    pub(crate) fn check_sockets(&self, world: &mut World) {
        if let Some(node) = self.system.socket_opener.get() {
            let found = format!(
                "the service of {} has tried to open a real socket: use `serf_io::net` for sockets, \
                 without `from_std`, and run with `Simulation::on_tokio`. Give a library that dials by \
                 itself a stream or a connector",
                world.name(node)
            );
            world.fail(NO_SOCKET, found);
        }
    }

    /// Fails the run if its tasks keep each other busy, so that time cannot pass.
    pub(super) fn check_progress(&mut self, world: &mut World) {
        self.check_sockets(world);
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
        let members = Vec::from_iter(self.programs.hosts(true));
        let have_all_tried =
            members.len() > 1 && members.iter().all(|it| self.joins.tried.contains(it));
        (have_all_tried && !self.joins.has_any_succeeded).then(|| {
            format!(
                "every service has tried to join, and no join has succeeded. Check the seeds: nodes \
                 have names such as '{}'",
                world.name(members[0])
            )
        })
    }

    /// Describes a join on a host that was to stay out of Serf's cluster.
    pub(crate) fn stray_join(&self, world: &World) -> Option<String> {
        let mut joiners = self.joins.tried.union(&self.joins.seeded);
        let node = joiners.find(|&&node| !self.programs.on(node).has_serf)?;
        Some(format!(
            "the service of {} has tried to join, although it runs `without_serf`",
            world.name(*node)
        ))
    }

    /// Returns a remark for a failed run in which nobody has joined the nodes.
    pub(crate) fn missing_join(&self) -> Option<&'static str> {
        let joins = &self.joins;
        let is_missing = joins.is_needed && joins.tried.is_empty() && joins.seeded.is_empty();
        let has_cluster = self.programs.hosts(true).count() > 1;
        (is_missing && self.runtimes.is_some() && has_cluster).then_some(
            "; note that the service never joins, and on tokio nothing does that for it. If it has no \
             use for Serf, call `without_serf`",
        )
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
