//! The grace period of a scenario's leave or shutdown, in which the application finishes its work.

use std::collections::BTreeMap;
use std::time::Duration;

#[cfg(feature = "internal")]
use serf_core::Instant;

use super::World;
use super::hosting::Notice;
#[cfg(feature = "internal")]
use super::hosting::Process;
use crate::engine::event::Op;

#[derive(Debug, Default)]
pub(super) struct Grace {
    /// Whether the application answers requests to stop.
    is_enabled: bool,
    /// By node index.
    stopping: BTreeMap<usize, Stopping>,
}

#[derive(Debug)]
#[cfg_attr(not(feature = "internal"), expect(dead_code))]
struct Stopping {
    /// Whether the node is to leave, or else to shut down.
    leaves: bool,
    /// Whether the application has yet to learn of the request.
    is_new: bool,
    /// The restart that became due meanwhile.
    restart: Option<Op>,
}

impl World {
    /// Returns `true` if the operation must wait for an application, and keeps it for then.
    pub(super) fn defers(&mut self, op: &Op) -> bool {
        if !self.grace.is_enabled {
            return false;
        }
        let stopping = &mut self.grace.stopping;
        match *op {
            Op::Leave(node) | Op::ShutDown(node) if self.hosts[node].is_up() => {
                let request = Stopping {
                    leaves: matches!(op, Op::Leave(_)),
                    is_new: true,
                    restart: None,
                };
                stopping.insert(node, request);
                self.notify(node, Notice::Ready);
                true
            }
            Op::Restore(node) | Op::ComeBack { node, .. } => {
                let Some(request) = stopping.get_mut(&node) else {
                    return false;
                };
                request.restart = Some(op.clone());
                true
            }
            // The node now stays down until this fault ends.
            Op::Crash(node) | Op::PowerOff(node) => {
                stopping.remove(&node);
                false
            }
            _ => false,
        }
    }

    /// Schedules the restart that has waited for this process to end.
    pub(super) fn end_grace(&mut self, node: usize) {
        if let Some(Stopping {
            restart: Some(restart),
            ..
        }) = self.grace.stopping.remove(&node)
        {
            self.schedule(Duration::from_nanos(self.network.min_latency()), restart);
        }
    }

    /// Returns `true` while any application is in its grace period.
    pub(crate) fn awaits_a_stop(&self) -> bool {
        !self.grace.stopping.is_empty()
    }
}

#[cfg(feature = "internal")]
impl World {
    /// Makes a scheduled leave or shutdown a request to the application, which comes with a [`Notice::Ready`].
    #[doc(hidden)]
    pub fn ask_before_stopping(&mut self) {
        self.grace.is_enabled = true;
    }

    /// Returns `true` once for each such request. The application must then end the process, or call
    /// [`World::proceed_with_stop`].
    #[doc(hidden)]
    pub fn take_stop_request(&mut self, node: usize) -> bool {
        let request = self.grace.stopping.get_mut(&node);
        request.is_some_and(|request| std::mem::take(&mut request.is_new))
    }

    /// Performs the leave or shutdown that was requested, if any.
    #[doc(hidden)]
    pub fn proceed_with_stop(&mut self, node: usize) {
        let Some(request) = self.grace.stopping.get(&node) else {
            return;
        };
        self.observers.truth_changed = true;
        if !request.leaves {
            self.shut_down(node);
        } else if !self.hosts[node].leaving && self.leave(node).is_err() {
            // A paused node cannot leave, so its grace period ends and it keeps running.
            self.end_grace(node);
        }
    }
}

#[cfg(feature = "internal")]
impl Process<'_> {
    /// Lets the process outlive its node. A restart then waits until it [exits](Self::exit) or is killed.
    pub fn linger(&mut self) {
        self.world.hosts[self.node].tenant.lingers = true;
    }

    /// Ends the process. If its node still runs, that neither leaves nor completes its files.
    pub fn exit(&mut self) {
        let Self { world, node } = self;
        world.hosts[*node].tenant.lingers = false;
        if world.hosts[*node].is_up() {
            world.kill(*node);
            world.notify_end(*node, Notice::Stopped);
        } else {
            world.end_grace(*node);
        }
    }

    /// Returns `true` if, at some time after `since`, a fault can have kept the process from finishing its work.
    #[must_use]
    pub fn was_hindered(&self, since: Instant) -> bool {
        let world = &*self.world;
        let network = &world.network;
        let is_troubled = |node: usize| {
            let host = &world.hosts[node];
            let was_down = host.starts > 0 && (!host.is_up() || host.started > since);
            // A node that is itself stopping does not count, or processes that hang together would excuse each
            // other.
            was_down && !world.grace.stopping.contains_key(&node)
                || host.holds.after(since, world.now()).next().is_some()
                || host.tenant.disk_full_until > since
                || host.queue_full_until > Some(since)
        };
        network.disturbed.max(network.busy_until()) > since
            || world.last_failed_call() > since
            || !network.is_usable(&world.params)
            || (0..world.len()).any(is_troubled)
    }
}
