//! The life of a service: its start, its grace period, and its end in order or by a crash.

use std::time::Duration;

use serf_runtime::hosted::Hosted;
use serf_sim::{State, World};

use super::Bridge;
use crate::disk::Disk;
use crate::executor::Role;
use crate::log::timeline;
use crate::process::{Service, StateCell};
use crate::wakers::TaskId;

/// The default of Kubernetes.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(30);

impl Bridge {
    pub(super) fn start(&mut self, node: usize, joined: bool, world: &mut World) {
        // All nodes may start in one instant. Each would repeat the first one's panic.
        if world.has_failed() {
            return;
        }
        self.kill(node, world);
        self.register(node, world);
        let (environment, clocks) = self.environment(node, world);
        // It may have crashed again in the same instant.
        let Some(started) = world.node(node) else {
            return;
        };
        timeline::add("started");
        let (hosted, handle) = Hosted::attach(started, environment);
        let state = StateCell::default();
        let future = (self.launch)(handle.clone(), state.clone());
        let task = self.executor.spawn(Some(node), Role::Service, future);
        let disk = Disk::open(&mut world.process(node), self.saved.remove(&node));
        let instance = self.install(node, hosted, clocks);
        instance.service = Some(Service { handle, state });
        instance.main_task = Some(task);
        instance.disk = disk;
        instance.history.skips_join = joined;
        // As after `bind`, the service runs until its first wait before the node emits any event.
        self.poll(task, world);
        if joined {
            self.begin_joined(node, world);
        }
    }

    /// Begins the grace period. A service that has never asked for a request to stop gets none.
    pub(super) fn request_stop(&mut self, node: usize, world: &mut World) {
        timeline::add("was asked to stop");
        let service = self
            .instances
            .get(&node)
            .and_then(|instance| instance.service.as_ref());
        let Some(Service { handle, .. }) = service else {
            return world.proceed_with_stop(node);
        };
        let is_handled = Hosted::handles_stop_requests(handle);
        // Otherwise a paused node misses its leave, and must not find the request later.
        if is_handled || world.state(node) != State::Paused {
            handle.request_stop();
        }
        if is_handled && self.executor.has_tasks(node) {
            self.grace_ends
                .entry(node)
                .or_insert(world.now() + self.grace_period);
        } else {
            world.proceed_with_stop(node);
        }
    }

    /// Ends the grace period if the service has just returned, or has no task left.
    pub(super) fn check_hand_off(&mut self, node: usize, polled: TaskId, world: &mut World) {
        if !self.grace_ends.contains_key(&node) || self.executor.is_running(polled) {
            return;
        }
        if self.instances[&node].main_task == Some(polled) || !self.executor.has_tasks(node) {
            self.grace_ends.remove(&node);
            world.proceed_with_stop(node);
        }
    }

    /// Kills the processes whose grace period is over.
    pub(super) fn enforce_grace_periods(&mut self, world: &mut World) {
        self.grace_ends.retain(|&node, end| {
            let is_over = *end <= world.now();
            if is_over {
                timeline::enter(Some(node), world);
                timeline::add("has used up its grace period");
                world.crash(node);
            }
            !is_over
        });
    }

    /// Ends a node's calls and subscriptions. Its tasks go on, so that they can finish.
    pub(super) fn stop(&mut self, node: usize, world: &mut World) {
        timeline::enter(Some(node), world);
        self.grace_ends.remove(&node);
        self.resume(node);
        let Some(instance) = self.instances.get_mut(&node) else {
            return;
        };
        if let Some(hosted) = instance.hosted.take() {
            timeline::add("stopped");
            hosted.stop(world.process(node).node());
        }
        let service = instance.service.take();
        if let Err(panic) = self.executor.guard(|| drop(service)) {
            self.report(Some(node), Role::Service, panic, world);
        }
    }

    /// Drops a node's tasks and state. Its node and its disk are out of their reach by then.
    pub(super) fn kill(&mut self, node: usize, world: &mut World) {
        self.grace_ends.remove(&node);
        let mut instance = self.instances.remove(&node);
        if let Some(instance) = &mut instance
            && let Some(disk) = instance.disk.take()
        {
            let contents = disk.close(&world.process(node), instance.hosted.is_none());
            self.saved.insert(node, contents);
        }
        // A destructor may block on a call to its node, which must then fail.
        timeline::discard(instance.as_mut().and_then(|it| it.hosted.take()));
        while let Some(future) = self.executor.remove_task(node) {
            timeline::discard(future);
        }
        timeline::discard(instance);
    }

    /// Drops what is left of a run, one task at a time: a second panic in one drop would abort the test.
    pub(crate) fn kill_all(&mut self, world: &mut World) {
        while let Some((&node, _)) = self.instances.first_key_value() {
            self.kill(node, world);
        }
    }
}
