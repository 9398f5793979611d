//! The interface through which `serf-sim-runtime` runs an application on each node.
//!
//! The world leaves a [`Notice`] whenever something concerns an application, and calls
//! [`Application::run`] before any more time passes. That reaches a node through its [`Process`].
//!
//! It is not meant for other users.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use serf_core::{Action, Instant, Name, Node, StreamId, StreamInput};

#[cfg(feature = "internal")]
use super::own_sockets::OwnSockets;
#[cfg(feature = "internal")]
pub use super::own_sockets::{End, Packet, Sent, Signal};
use super::{Operation, What, World};
use crate::hosts::State;
#[cfg(feature = "internal")]
pub use crate::hosts::traps::{Call, Effect, Point, Traps};

/// The code that runs on a world's nodes. These are plain functions, so that a world stays `Send`.
#[derive(Debug, Clone, Copy)]
pub struct Application {
    /// Configures the hosts of a scenario before their nodes start.
    pub configure: fn(&mut World),
    /// Handles all notices, and returns when to be called again at the latest.
    pub run: fn(&mut World) -> Instant,
}

/// Something that happened to a node.
#[derive(Debug)]
pub enum Notice {
    /// The node has started. If `joined`, it starts as a member of a converged cluster.
    Started {
        /// Whether it already knows its cluster.
        joined: bool,
    },
    /// The node produced an action, with these bytes, that the world does not perform: an event, an
    /// answer, an outcome, or I/O on a stream whose peer is not a host.
    Action(Action, Vec<u8>),
    /// The node has resumed, its clock has changed, or it is [watched](Process::watch) and was drained.
    Ready,
    /// The node has left, or was shut down.
    Stopped,
    /// The process was killed.
    Crashed,
}

#[derive(Debug)]
pub(super) struct Hosting {
    application: Option<Application>,
    notices: VecDeque<(usize, Notice)>,
    /// When the application runs next, unless a notice comes first.
    pub(super) deadline: Instant,
    #[cfg(feature = "internal")]
    pub(super) sockets: OwnSockets,
    #[cfg(feature = "internal")]
    pub(super) last_failed_call: Instant,
}

impl Hosting {
    pub(super) fn new() -> Self {
        Self {
            application: None,
            notices: VecDeque::new(),
            deadline: Instant::FAR_FUTURE,
            #[cfg(feature = "internal")]
            sockets: OwnSockets::default(),
            #[cfg(feature = "internal")]
            last_failed_call: Instant::ZERO,
        }
    }
}

impl World {
    /// Runs `application` on the nodes that start from now on.
    #[doc(hidden)]
    pub fn host(&mut self, application: Application) {
        self.hosting.application = Some(application);
        self.wake_application();
        self.hosts.has_application = true;
        // An application gives its own answers.
        self.hosts.answering = false;
        (application.configure)(self);
    }

    /// Removes and returns the oldest notice, with the index of its node.
    #[doc(hidden)]
    pub fn next_notice(&mut self) -> Option<(usize, Notice)> {
        self.hosting.notices.pop_front()
    }

    /// Returns a node's process.
    #[doc(hidden)]
    pub fn process(&mut self, node: usize) -> Process<'_> {
        Process { world: self, node }
    }

    /// Returns the host that has this address, and adds a stopped one if there is none.
    #[doc(hidden)]
    pub fn host_at(&mut self, addr: SocketAddr) -> usize {
        self.node_at(addr).unwrap_or_else(|| {
            let node = self.add();
            self.directory.assign(&mut self.hosts, node, addr);
            node
        })
    }

    /// Calls the application before more time passes.
    #[doc(hidden)]
    pub fn wake_application(&mut self) {
        self.hosting.deadline = self.now();
    }

    /// Returns `true` once the run has failed.
    #[doc(hidden)]
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.observers.failure.is_some()
    }

    /// Ends the run with a failure, unless it has failed already.
    #[doc(hidden)]
    pub fn fail(&mut self, expected: &str, found: String) {
        if self.observers.failure.is_none() {
            self.observers.failure = Some(self.failure(expected, found));
            self.engine.halted = true;
        }
    }

    /// Leaves a notice for the application, if there is one, and stops the queue until it has run.
    pub(super) fn notify(&mut self, node: usize, notice: Notice) {
        if !self.hosts.has_application {
            return;
        }
        self.hosting.notices.push_back((node, notice));
        self.wake_application();
        self.engine.halted = true;
    }

    /// Tells the application that its node is gone, and with it the actions that are still unread.
    pub(super) fn notify_end(&mut self, node: usize, notice: Notice) {
        let is_stale = |it: &(usize, Notice)| it.0 == node && matches!(it.1, Notice::Action(..));
        self.hosting.notices.retain(|it| !is_stale(it));
        self.notify(node, notice);
    }

    /// Passes an action on to the application. It carries no bytes.
    pub(super) fn forward(&mut self, node: usize, action: Action) {
        self.notify(node, Notice::Action(action, Vec::new()));
    }

    /// Runs the application if it is due.
    pub(crate) fn run_application(&mut self) {
        if let Some(application) = self.hosting.application
            && self.hosting.deadline <= self.now()
        {
            self.engine.set_sender(None);
            self.hosting.deadline = (application.run)(self).max(self.now());
            self.engine.halted = self.has_failed();
        }
    }
}

/// The process of one node, as its application sees it.
pub struct Process<'a> {
    pub(super) world: &'a mut World,
    pub(super) node: usize,
}

impl Process<'_> {
    /// Returns the node, or `None` while it is down. Report each command that it accepts, and then
    /// [drain](Self::drain) it.
    pub fn node(&mut self) -> Option<&mut Node> {
        self.world.hosts[self.node].node.as_deref_mut()
    }

    /// Returns the host's address.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.world.address_of(self.node)
    }

    /// Returns the time on the host's monotonic clock.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.world.hosts[self.node].clock.local(self.world.now())
    }

    /// Returns the time since 1970 on the host's wall clock.
    #[must_use]
    pub fn wall_time(&self) -> Duration {
        self.world.hosts[self.node].wall_time(self.world.now())
    }

    /// Returns the simulated time at which the host's clock shows `local`.
    #[must_use]
    pub fn world_time(&self, local: Instant) -> Instant {
        self.world.hosts[self.node].clock.world(local)
    }

    /// Returns `true` if the node is leaving.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.world.hosts[self.node].leaving
    }

    /// Returns `true` if a join through this address would succeed and change no view.
    #[must_use]
    pub fn has_joined(&self, addr: SocketAddr) -> bool {
        let view = |node| self.world.node(node).map(Node::view_digest);
        self.world.node_at(addr).is_some_and(|other| {
            let connects =
                self.world.reaches(self.node, other) && self.world.reaches(other, self.node);
            connects && view(other) == view(self.node)
        })
    }

    /// Returns the number of the host's datagrams to an address of another IP version.
    #[must_use]
    pub fn send_errors(&self) -> u64 {
        self.world.hosts[self.node].send_errors
    }

    /// Reports the application's data to the checks.
    pub fn observe(&mut self, what: What<'_>) {
        self.world.observe(self.node, what);
    }

    /// Reports a command to the checks and the trace.
    pub fn record(&mut self, operation: Operation) {
        if operation == Operation::Leave {
            let host = &mut self.world.hosts[self.node];
            host.leaving = true;
            host.has_left = true;
        }
        self.world.record_operation(self.node, operation);
    }

    /// Reports that the node has forced a member to leave.
    pub fn record_force_leave(&mut self, member: &str) {
        let name = Name::new(member).ok();
        if let Some(index) = name.and_then(|it| self.world.index_of(&it)) {
            self.world.hosts[index].has_left = true;
        }
        self.record(Operation::ForceLeave);
    }

    /// Reports that the application finds its cluster by itself. After a restart it then gets no help.
    pub fn record_own_join(&mut self) {
        let host = &mut self.world.hosts[self.node];
        host.joins_itself = true;
        host.rejoin.seeds.clear();
    }

    /// Sets whether each drain of the node leaves a notice.
    pub fn watch(&mut self, watched: bool) {
        self.world.hosts[self.node].watched = watched;
    }

    /// Performs the node's actions.
    pub fn drain(&mut self) {
        if self.world.state(self.node) == State::Running {
            let watched = std::mem::take(&mut self.world.hosts[self.node].watched);
            self.world.drain(self.node, false);
            self.watch(watched);
        }
    }

    /// Passes on an input from a stream whose peer is not a host.
    pub fn stream_input(&mut self, id: StreamId, input: StreamInput<'_>) {
        let now = self.now();
        if let Some(node) = self.world.hosts[self.node].running() {
            node.handle_stream(id, input, now);
            self.drain();
        }
    }

    /// Runs a node that the caller has created, on a stopped host, without a [`Notice::Started`].
    /// The checks know nothing of its name and settings.
    pub fn start(&mut self, node: Node) {
        let now = self.world.now();
        self.world.hosts.adopt(self.node, node, now);
        self.drain();
    }
}

#[cfg(feature = "internal")]
impl Process<'_> {
    /// Returns whether the application's store from an earlier process is on the host's disk, or `None` if the
    /// node keeps no snapshot.
    pub fn open_store(&mut self) -> Option<bool> {
        let disk = self.world.hosts[self.node].disk.as_mut()?;
        Some(std::mem::replace(&mut disk.has_store, true))
    }

    /// Returns `true` while nothing can be saved.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.world.hosts[self.node].tenant.disk_full_until == Instant::FAR_FUTURE
    }

    /// Returns how often the host has come back with an empty disk.
    #[must_use]
    pub fn lost_disks(&self) -> u64 {
        self.world.hosts[self.node].tenant.lost_disks
    }

    /// Returns how often the host has lost its power.
    #[must_use]
    pub fn power_losses(&self) -> u64 {
        self.world.hosts[self.node].tenant.power_losses
    }

    /// Saves the node's key-value state now. Returns `false` if that is not possible.
    pub fn save_keys(&mut self) -> bool {
        let host = &mut self.world.hosts[self.node];
        match (&mut host.disk, &host.node) {
            (Some(disk), Some(node)) if !disk.full => {
                disk.save_key_values(node);
                true
            }
            _ => false,
        }
    }
}
