//! The grace period: from the request to stop until the service's process exits or is killed.

use std::time::Duration;

use serf_runtime::hosted::Hosted;
use serf_sim::{State, World};

use super::Bridge;
use crate::log::timeline;
use crate::process::Service;
use crate::wakers::TaskId;

/// The default of Kubernetes.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(30);

const EXITS: &str = "a service stops within its grace period";

impl Bridge {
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
        let is_signalled = self
            .runtimes
            .as_ref()
            .is_some_and(|it| it.signal_stop(node));
        let is_handled = is_signalled || Hosted::handles_stop_requests(handle);
        if !is_handled && self.runtimes.is_some() {
            timeline::add(
                "was killed, since it waits neither for the signal nor for `Handle::stop_requested`",
            );
            self.kill(node, world);
            return world.process(node).exit();
        }
        // Otherwise a paused node misses its leave, and must not find the request later.
        if is_handled || world.state(node) != State::Paused {
            handle.request_stop();
        }
        if !is_handled || !(self.is_in_run(node) || self.executor.has_tasks(node)) {
            return world.proceed_with_stop(node);
        }
        self.stop_requests.entry(node).or_insert(world.now());
        if self.is_in_run(node) {
            world.process(node).linger();
        }
        if let Some(runtimes) = &self.runtimes {
            runtimes.notice_wake_ups(node);
        }
    }

    /// Returns `true` until a service's `run` has returned.
    pub(super) fn is_in_run(&self, node: usize) -> bool {
        let main_task = self.instances.get(&node).and_then(|it| it.main_task);
        main_task.is_some_and(|task| self.executor.is_running(task))
            || self
                .runtimes
                .as_ref()
                .is_some_and(|it| it.has_process(node))
    }

    /// Ends the grace period if the service has just returned, or has no task left.
    pub(super) fn check_hand_off(&mut self, node: usize, polled: TaskId, world: &mut World) {
        if !self.stop_requests.contains_key(&node) || self.executor.is_running(polled) {
            return;
        }
        if self.instances[&node].main_task == Some(polled) {
            self.exit(node, world);
        } else if !self.executor.has_tasks(node) {
            self.stop_requests.remove(&node);
            world.proceed_with_stop(node);
        }
    }

    /// Kills the processes whose grace period is over. That fails the run, unless a fault can be to blame.
    pub(super) fn enforce_grace_periods(&mut self, world: &mut World) {
        let period = self.grace_period;
        self.stop_requests.retain(|&node, &mut since| {
            if world.now() < since + period {
                return true;
            }
            timeline::enter(Some(node), world);
            timeline::add("has used up its grace period");
            if !world.process(node).was_hindered(since) {
                let found = format!(
                    "the service of {} has not ended {period:?} after it was asked to stop, although \
                     no fault has hindered it: it is deadlocked, or needs a longer `grace_period`",
                    world.name(node)
                );
                world.fail(EXITS, found);
            }
            world.crash(node);
            false
        });
    }
}
