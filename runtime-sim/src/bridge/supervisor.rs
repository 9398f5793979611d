//! What follows when a process ends by itself: a failure of the run, or a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_sim::{Instant, Op, World};

use super::Bridge;
use crate::Result;
use crate::executor::{Role, Trouble};
use crate::log::timeline;
use crate::wakers::TaskId;

const STAYS: &str = "no process exits unless it is asked to";

/// The maps are by node index.
#[derive(Debug, Default)]
pub(super) struct Supervisors {
    /// When each process that is down starts again.
    due: BTreeMap<usize, Instant>,
    /// Why each process last exited.
    reasons: BTreeMap<usize, String>,
    /// Whether the checks after healing have begun, which can await the stop of a node.
    are_checks_running: bool,
}

impl Supervisors {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.due.values().copied().min()
    }

    /// Gives up a restart, because the scenario has started or stopped the host meanwhile.
    pub(super) fn cancel(&mut self, node: usize) {
        self.due.remove(&node);
    }

    pub(super) fn restart_due(&mut self, world: &mut World) {
        self.due.retain(|&node, at| {
            let is_due = *at <= world.now();
            if is_due {
                world.process(node).exit();
                world.schedule(Duration::ZERO, Op::Restore(node));
            }
            !is_due
        });
    }
}

impl Bridge {
    /// Ends a process whose `main` has ended, unless that fails the run.
    pub(super) fn end_process(
        &mut self,
        node: usize,
        result: Result<(), Trouble>,
        world: &mut World,
    ) {
        let is_asked = self.is_asked_to_stop(node, world);
        let program = self.programs.on(node);
        let (may_exit, delay) = (program.may_exit, program.restart_delay);
        let reason = match result {
            Ok(()) if is_asked || may_exit => None,
            Ok(()) => Some("`run` has returned".to_owned()),
            Err(Trouble::Error(error)) if delay.is_some() => {
                timeline::add(format_args!("failed: {error}"));
                (!is_asked).then_some(error)
            }
            Err(trouble) => {
                self.report(Some(node), Role::Service, trouble, world);
                None
            }
        };
        if reason.is_some() && delay.is_none() {
            self.check_sockets(world);
            let found = format!(
                "the process of {} has exited, because `run` has returned. If something restarts it \
                 in production, give it a `supervisor`. If its work is done, call `allow_exit`",
                world.name(node)
            );
            world.fail(STAYS, found);
        }
        if world.has_failed() {
            return;
        }
        self.exit(node, world);
        if let Some((reason, delay)) = reason.zip(delay) {
            // The world then reports a crash or a power loss of the host, which also stops the supervisor.
            world.process(node).linger();
            self.supervisors.due.insert(node, world.now() + delay);
            self.supervisors.reasons.insert(node, reason);
        }
    }

    /// Returns `true` if the task that was just polled was the `main` of a process with a supervisor, and has ended
    /// unasked. Without a supervisor or a runtime, a node and its other tasks go on after that.
    pub(super) fn is_supervised_exit(
        &self,
        node: usize,
        polled: TaskId,
        world: &mut World,
    ) -> bool {
        let main_task = self.instances.get(&node).and_then(|it| it.main_task);
        main_task == Some(polled)
            && self.programs.on(node).restart_delay.is_some()
            && !self.executor.is_running(polled)
            && !self.is_asked_to_stop(node, world)
    }

    /// Returns `true` if the scenario or the test wants the process to end, or has stopped its node.
    fn is_asked_to_stop(&self, node: usize, world: &mut World) -> bool {
        let instance = self.instances.get(&node);
        let has_stopped = instance.is_some_and(|it| it.hosted.is_none());
        self.stop_requests.contains_key(&node)
            || instance.is_some_and(|it| it.history.is_stop_request_own == Some(false))
            || self.is_node_taken_away(node, world)
            || has_stopped && self.supervisors.are_checks_running
    }

    /// Returns `true` if a node stops or has stopped, and its service has not asked for that.
    pub(super) fn is_node_taken_away(&self, node: usize, world: &mut World) -> bool {
        let instance = self.instances.get(&node);
        let has_stopped = instance.is_some_and(|it| it.hosted.is_none());
        let has_asked = instance.is_some_and(|it| it.history.has_asked_to_stop);
        (has_stopped || world.process(node).is_leaving()) && !has_asked
    }

    /// Begins the checks after healing. Returns a host that they will not see, because its service has stopped its
    /// own node without being asked to.
    pub(crate) fn begin_checks(&mut self) -> Option<usize> {
        self.supervisors.are_checks_running = true;
        let mut instances = self.instances.iter();
        let (node, _) = instances.find(|&(&node, instance)| {
            instance.hosted.is_none()
                && instance.history.has_asked_to_stop
                && instance.history.is_stop_request_own != Some(false)
                && !self.programs.on(node).may_exit
        })?;
        Some(*node)
    }

    /// Returns a host whose process has exited and has yet to start again, with its supervisor's delay and the
    /// reason of that exit.
    pub(crate) fn restarting(&self) -> Option<(usize, Duration, String)> {
        let is_starting = |node: &usize| {
            let service = self.instances.get(node).and_then(|it| it.service.as_ref());
            service.is_some_and(|it| it.state.get().is_none())
        };
        let Supervisors { due, reasons, .. } = &self.supervisors;
        let (&node, reason) = reasons
            .iter()
            .find(|(node, _)| due.contains_key(node) || is_starting(node))?;
        let delay = self.programs.on(node).restart_delay?;
        Some((node, delay, reason.clone()))
    }
}
