//! Services that have an async runtime of their own on each node, in place of the simulator's executor.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use serf_runtime::hosted::ApplicationTask;
use serf_sim::hosting::Packet;
use serf_sim::{Instant, State, World};

use super::Bridge;
use crate::Result;
use crate::executor::{LocalFuture, Trouble};
use crate::log::timeline;
use crate::process::HostClocks;
use crate::wakers::Wakeup;

/// The address of each node's name.
pub(crate) type Names = Arc<Mutex<BTreeMap<String, IpAddr>>>;

/// The runtimes of all nodes, with their sockets and files. Nodes are given by index.
pub(crate) trait Runtimes {
    /// Begins a run. No node has started yet.
    fn prepare(&mut self, names: &Names, world: &mut World);

    /// Starts a process. It asks to be [run](Self::run) through `wakeup`.
    fn start(&mut self, node: usize, main: LocalFuture, wakeup: Arc<Wakeup>, world: &mut World);

    fn has_process(&self, node: usize) -> bool;

    fn spawn(&mut self, node: usize, task: ApplicationTask);

    /// Runs a process until it is idle. It is ready once `main` has ended, or anything has gone wrong.
    fn run(
        &mut self,
        node: usize,
        clocks: &HostClocks,
        world: &mut World,
    ) -> Poll<Result<(), Trouble>>;

    /// Lets a process run if one of its tasks has been woken from outside.
    fn notice_wake_ups(&self, node: usize);

    /// Sends a process the signal to stop. Returns `false` if it does not handle that.
    fn signal_stop(&self, node: usize) -> bool;

    /// Lets a process run, whose host has resumed or has another clock.
    fn resume(&self, node: usize);

    /// Returns `true` if timers may have expired since the process last ran.
    fn is_behind(&self, node: usize, world: &mut World) -> bool;

    fn receive(&mut self, node: usize, packet: Packet, world: &mut World);

    /// Ends a process whose `main` has returned.
    fn exit(&mut self, node: usize, world: &mut World) -> Result<(), Trouble>;

    fn kill(&mut self, node: usize, world: &mut World);

    /// Wakes the processes that are due.
    fn advance(&mut self, now: Instant);

    /// Returns when to [advance](Self::advance) next.
    fn deadline(&self) -> Instant;
}

impl Bridge {
    pub(crate) fn prepare_runtimes(&mut self, world: &mut World) {
        if let Some(runtimes) = &mut self.runtimes {
            runtimes.prepare(&self.names, world);
        }
    }

    pub(super) fn run_runtime(&mut self, node: usize, world: &mut World) {
        let (Some(runtimes), Some(instance)) = (&mut self.runtimes, self.instances.get_mut(&node))
        else {
            return;
        };
        if world.state(node) == State::Paused {
            return;
        }
        timeline::enter(Some(node), world);
        instance.sync(&mut world.process(node));
        instance.note_stop_request(false);
        let polled = runtimes.run(node, &instance.clocks, world);
        instance.note_stop_request(true);
        if let Some(disk) = &mut instance.disk {
            disk.sync(&mut world.process(node));
        }
        if let Poll::Ready(result) = polled {
            self.end_process(node, result, world);
        }
    }

    /// Fires the expired timers of a running node's process, before that learns anything from its node.
    pub(super) fn catch_up(&mut self, node: usize, world: &mut World) {
        let runtimes = self.runtimes.as_ref();
        let is_behind = runtimes.is_some_and(|it| it.is_behind(node, world));
        if is_behind && world.state(node) == State::Running {
            self.run_runtime(node, world);
        }
    }

    /// Passes the packets that have arrived to their hosts.
    pub(super) fn take_packets(&mut self, world: &mut World) {
        while let Some((node, packet)) = world.next_packet() {
            // A timeout that has expired must not see the packet.
            if self
                .runtimes
                .as_ref()
                .is_some_and(|it| it.is_behind(node, world))
            {
                self.run_runtime(node, world);
                // A fault at a call may have ended any process.
                self.take_notices(world);
            }
            timeline::enter(Some(node), world);
            if let Some(runtimes) = &mut self.runtimes {
                runtimes.receive(node, packet, world);
            }
        }
    }
}
