//! A node's turn: its output goes to the application, and the application's commands go to it.

use std::cmp::Reverse;
use std::sync::Arc;
use std::task::{Context, Wake as _, Waker};

use serf_runtime::hosted::{Hosted, Owner as _};
use serf_runtime::testing::record_step;
use serf_sim::hosting::{Call, Effect, Point};
use serf_sim::{Action, Instant, Outcome, State, World};

use super::{Bridge, ExternalIo};
use crate::executor::Role;
use crate::log::{messages, timeline};
use crate::process::Reporter;

impl Bridge {
    /// Passes an action of a node to its application.
    pub(super) fn deliver(
        &mut self,
        node: usize,
        action: Action,
        bytes: Vec<u8>,
        world: &mut World,
    ) {
        let Some(instance) = self.instances.get_mut(&node) else {
            return;
        };
        match &action {
            Action::OpenStream { .. } | Action::WriteStream { .. } | Action::CloseStream { .. } => {
                let io = ExternalIo {
                    node,
                    action,
                    bytes,
                };
                return self.external.push_back(io);
            }
            Action::Answer { query, .. } if !instance.history.queries.contains(query) => return,
            Action::QueryEnded { query, .. } => drop(instance.history.queries.remove(query)),
            Action::Done {
                outcome: Outcome::Join { contacted, .. },
                ..
            } => self.joins.has_any_succeeded |= !contacted.is_empty(),
            _ => {}
        }
        let mut process = world.process(node);
        let now = process.now();
        if let (Some(hosted), Some(running)) = (&mut instance.hosted, process.node()) {
            if !instance.needs_drain {
                instance.needs_drain = true;
                hosted.wake(running, now);
                instance.wakeup.wake_by_ref();
            }
            messages::delivery(&action);
            hosted.deliver(action, running);
        }
    }

    pub(super) fn turn(&mut self, node: usize, world: &mut World) {
        while self.exchange(node, world) {
            self.drain(node, world);
            self.take_notices(world);
        }
        let Some(instance) = self.instances.get_mut(&node) else {
            return;
        };
        // The last exchange has seen whatever woke the node during its turn.
        instance.wakeup.rearm();
        let is_running = world.state(node) == State::Running;
        if instance.hosted.is_some() && !is_running {
            return;
        }
        if instance.hosted.as_ref().is_some_and(Hosted::is_stopping) {
            instance.history.has_asked_to_stop = true;
            self.stop(node, world);
            world.shut_down(node);
            return self.take_notices(world);
        }
        let mut process = world.process(node);
        // The tasks of a node that has stopped can still flush.
        let timer = instance.hosted.as_mut().and_then(|hosted| {
            let timer = hosted.settle(process.node()?);
            process.watch(hosted.needs_every_turn());
            timer
        });
        let commit = instance.disk.as_mut().and_then(|disk| {
            disk.sync(&mut process);
            disk.deadline(process.now())
        });
        let deadline = timer.into_iter().chain(commit).min();
        let deadline = deadline.map(|local| process.world_time(local));
        record_turn(node, deadline, world);
        if instance.deadline != deadline {
            instance.deadline = deadline;
            if let Some(at) = deadline {
                self.timers.push(Reverse((at, node)));
            }
        }
    }

    /// Performs a node's actions. If the application has made it send, a fault can strike before or after that.
    fn drain(&mut self, node: usize, world: &mut World) {
        let instance = self.instances.get_mut(&node);
        if !instance.is_some_and(|it| std::mem::take(&mut it.history.is_sending)) {
            return world.process(node).drain();
        }
        if !is_ended_at(Point::Before(Call::Send), node, world) {
            world.process(node).drain();
            is_ended_at(Point::After(Call::Send), node, world);
        }
    }

    /// Passes the application's commands to a running node. Returns `true` if it must be drained.
    fn exchange(&mut self, node: usize, world: &mut World) -> bool {
        timeline::enter(Some(node), world);
        let Some(instance) = self.instances.get_mut(&node) else {
            return false;
        };
        if world.state(node) != State::Running {
            return false;
        }
        let Some(hosted) = &mut instance.hosted else {
            return false;
        };
        if std::mem::take(&mut instance.needs_drain) {
            return true;
        }
        // A task of the test may read them next.
        instance.clocks.sync(&world.process(node));
        let mut reporter = Reporter {
            index: node,
            process: world.process(node),
            joins: &mut self.joins,
            history: &mut instance.history,
            disk: instance.disk.as_mut(),
            meets_peers: false,
        };
        let now = reporter.process.now();
        hosted.wake(reporter.node(), now);
        hosted.counters.send_errors = reporter.process.send_errors();
        hosted.counters.refused_connections = reporter.node().counters().refused_streams;

        let waker = Waker::from(Arc::clone(&instance.wakeup));
        let cx = &mut Context::from_waker(&waker);
        while let Some(task) = hosted.next_task(cx) {
            if let Some(runtimes) = &mut self.runtimes {
                runtimes.spawn(node, task);
                continue;
            }
            let future = Box::pin(async {
                task.future.await;
                Ok(())
            });
            let role = Role::Spawned(task.spawned_at);
            self.executor.spawn(Some(node), role, future);
        }
        let has_worked = hosted.poll(&mut reporter, cx);
        if reporter.meets_peers {
            self.introductions.introduce(hosted, reporter.node());
        }
        has_worked
    }
}

/// Applies the fault that strikes at this point, if one does. Returns `true` if that has ended the process.
fn is_ended_at(point: Point, node: usize, world: &mut World) -> bool {
    let effect = world.process(node).meet(point);
    if let Some(effect) = effect {
        timeline::add(format_args!("{effect} {point}"));
    }
    effect.is_some_and(Effect::is_fatal)
}

/// Records the effect of a turn for the comparison of two runs: the node's next timer, and all that it has sent.
fn record_turn(node: usize, deadline: Option<Instant>, world: &World) {
    let digest = world.trace_hash().hash ^ deadline.map_or(0, Instant::as_nanos);
    let now = world.now().since(Instant::ZERO);
    record_step(
        now,
        world.name(node),
        "set a timer or used its node",
        &digest.to_le_bytes(),
    );
}
