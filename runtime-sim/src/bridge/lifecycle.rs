//! The life of a service: its start, the end of its node, and the end of its process.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Waker;

use serf_runtime::hosted::Hosted;
use serf_sim::World;

use super::Bridge;
use crate::disk::Disk;
use crate::executor::{LocalFuture, Role};
use crate::log::timeline;
use crate::process::{Service, StateCell};
use crate::wakers::Ready;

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
        let program = self.programs.position(node);
        let future = (self.programs.on(node).launch)(handle.clone(), state.clone());
        let saved = self.saved.remove(&node);
        let seed = world.seed().rotate_left(32) ^ self.runs;
        let instance = self.install(node, hosted, clocks);
        let on_flush = Waker::from(Arc::clone(&instance.wakeup));
        instance.disk = Disk::open(&mut world.process(node), saved, on_flush, seed);
        instance.service = Some(Service {
            handle,
            state: state.clone(),
            program,
        });
        instance.history.skips_join = joined;
        self.joins.is_needed |= !joined && self.programs.on(node).has_serf;
        // As after `bind`, the service runs until its first wait before the node emits any event.
        self.run_main(node, future, state, world);
        if joined {
            self.begin_joined(node, world);
        }
    }

    fn run_main(
        &mut self,
        node: usize,
        mut main: LocalFuture,
        state: StateCell,
        world: &mut World,
    ) {
        if let Some(runtimes) = &mut self.runtimes {
            let wakeup = self.executor.queue.wakeup(Ready::Runtime(node));
            // The state must be dropped together with `main`, inside of its runtime.
            let main = poll_fn(move |cx| {
                let _kept = &state;
                main.as_mut().poll(cx)
            });
            let start = || runtimes.start(node, Box::pin(main), wakeup, world);
            self.system.create_runtime(start);
            world.process(node).linger();
            return self.run_runtime(node, world);
        }
        let task = self.executor.spawn(Some(node), Role::Service, main);
        if let Some(instance) = self.instances.get_mut(&node) {
            instance.main_task = Some(task);
        }
        self.poll(task, world);
    }

    /// Ends a node's calls and subscriptions. Its tasks go on, so that they can finish.
    pub(super) fn stop(&mut self, node: usize, world: &mut World) {
        timeline::enter(Some(node), world);
        if !self.is_in_run(node) {
            self.stop_requests.remove(&node);
        }
        self.resume(node);
        let Some(instance) = self.instances.get_mut(&node) else {
            return;
        };
        if let Some(hosted) = instance.hosted.take() {
            timeline::add("stopped");
            hosted.stop(world.process(node).node());
            if let Some(disk) = &mut instance.disk {
                disk.complete(&mut world.process(node));
            }
        }
        let service = instance.service.take();
        self.drop_in_order(node, service, world);
    }

    /// Ends a process whose `main` has returned. Its other tasks are dropped, and nothing is done in its place.
    pub(super) fn exit(&mut self, node: usize, world: &mut World) {
        timeline::add("exited");
        if let Some(instance) = self.instances.get_mut(&node) {
            // A destructor may block on a call to its node, which must then fail.
            let parts = (instance.hosted.take(), instance.service.take());
            self.drop_in_order(node, parts, world);
        }
        while let Some(future) = self.executor.remove_task(node) {
            self.drop_in_order(node, future, world);
        }
        if let Some(Err(panic)) = self.runtimes.as_mut().map(|it| it.exit(node, world)) {
            self.report(Some(node), Role::Service, panic, world);
        }
        self.kill(node, world);
        world.process(node).exit();
    }

    /// Drops a part of a process that was not killed, so that a panic counts.
    fn drop_in_order<T>(&self, node: usize, part: T, world: &mut World) {
        if let Err(panic) = self.executor.guard(|| drop(part)) {
            self.report(Some(node), Role::Service, panic, world);
        }
    }

    /// Drops a node's tasks and state. Its node and its disk are out of their reach by then.
    pub(super) fn kill(&mut self, node: usize, world: &mut World) {
        self.stop_requests.remove(&node);
        self.supervisors.cancel(node);
        let mut instance = self.instances.remove(&node);
        if let Some(disk) = instance.as_mut().and_then(|it| it.disk.take()) {
            self.saved.insert(node, disk.close(&world.process(node)));
        }
        // A destructor may block on a call to its node, which must then fail.
        timeline::discard(instance.as_mut().and_then(|it| it.hosted.take()));
        while let Some(future) = self.executor.remove_task(node) {
            timeline::discard(future);
        }
        timeline::discard(instance);
        if let Some(runtimes) = &mut self.runtimes {
            runtimes.kill(node, world);
        }
    }

    /// Drops what is left of a run, one task at a time: a second panic in one drop would abort the test.
    pub(crate) fn kill_all(&mut self, world: &mut World) {
        while let Some((&node, _)) = self.instances.first_key_value() {
            timeline::enter(Some(node), world);
            timeline::as_crash(|| self.kill(node, world));
        }
        timeline::enter(None, world);
    }
}
