//! The part of the event loop that needs no timer or sockets.
//!
//! - `dispatcher`, `commands`: everything between the node and its handles, in the two directions
//! - `backpressure`, `direct`, `sleepers`: callers that wait for capacity, for a member, or for a time
//! - `seeds`: the configured seeds, and the resolution of their names
//! - `log`, `metrics`: what the node reports

mod backpressure;
mod commands;
mod direct;
pub(crate) mod dispatcher;
pub(crate) mod log;
#[cfg(feature = "metrics")]
mod metrics;
pub(crate) mod seeds;
pub(crate) mod sleepers;

use std::net::SocketAddr;

use serf_core::{Action, Instant, Node, Params, StreamId, StreamInput};
use tracing::Span;

use self::dispatcher::Dispatcher;
use crate::api::end::Running;
use crate::api::stats::SocketCounters;
use crate::command::{Command, Kind};
use crate::platform::clock::{Clock, WallClock};
use crate::platform::sockets::canonical;

/// An I/O operation for the adapter to perform, returned by [`Driver::poll`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum Io {
    /// Send the buffer as one datagram. On error, count it and continue.
    Send {
        /// The destination.
        to: SocketAddr,
    },
    /// Connect to `to` and report [`StreamInput::Opened`] or [`StreamInput::Failed`].
    Open {
        /// The id to report under.
        id: StreamId,
        /// The destination.
        to: SocketAddr,
    },
    /// Queue the buffer for writing to the stream.
    Write {
        /// The stream.
        id: StreamId,
    },
    /// Flush and close the stream. No further input for it is expected.
    Close {
        /// The stream.
        id: StreamId,
        /// Close immediately without flushing.
        abort: bool,
    },
    /// Wait for input or until this deadline.
    Wait(Instant),
    /// The node has stopped: end all tasks, close the sockets, then drop the driver.
    Stop,
}

/// The runtime-independent part of a running node: its pending calls, subscribers, clock and
/// logging.
///
/// The adapter owns the sockets, the timer and the loop. Each iteration does the following:
///
/// 1. Call [`poll`](Self::poll) and perform the I/O until it returns [`Io::Wait`] or [`Io::Stop`].
/// 2. Sleep until the deadline, or until a socket or command is ready.
/// 3. Call [`wake`](Self::wake) to read the clock.
/// 4. Pass a bounded amount of input to [`Self::datagram`], [`Self::accept`] and [`Self::stream`].
/// 5. Call [`tick`](Self::tick).
/// 6. Pass a bounded number of commands to [`command`](Self::command).
///
/// Input must precede the tick. After a stall, a probe's ack is often already in the socket, and
/// ticking first would cause a false suspicion.
///
/// None of these methods block. Dropping the driver ends pending calls and subscriptions and
/// resolves [`Handle::stopped`](crate::Handle::stopped), so drop it last.
#[derive(Debug)]
pub struct Driver {
    /// Socket counters, which the adapter updates.
    pub counters: SocketCounters,
    node: Node,
    clock: Clock,
    /// When the next tick is due, as of the last drain.
    deadline: Instant,
    wall: WallClock,
    #[cfg(feature = "metrics")]
    metrics: metrics::Reporter,
    /// Dropped last, because that signals the end.
    dispatcher: Dispatcher,
}

impl Driver {
    pub(crate) fn new(node: Node, clock: Clock, dispatcher: Dispatcher) -> Self {
        Self {
            counters: SocketCounters::default(),
            node,
            clock,
            deadline: Instant::ZERO,
            wall: WallClock::new(),
            #[cfg(feature = "metrics")]
            metrics: metrics::Reporter::default(),
            dispatcher,
        }
    }

    pub(crate) fn span(&self) -> Span {
        log::span(self.node.local().name())
    }

    /// Returns what a task must hold while it owns a socket.
    pub(crate) fn running(&self) -> Running {
        self.dispatcher.ending.running.clone()
    }

    /// Returns the time of the current wake-up.
    pub(crate) fn now(&self) -> Instant {
        self.dispatcher.now
    }

    /// Reads the clock. All inputs until the next call get this timestamp.
    pub fn wake(&mut self) {
        let now = self.clock.now();
        self.counters.wakes += 1;
        self.wall.sync(&mut self.node, &self.clock, now);
        self.dispatcher.wake(&mut self.node, now);
    }

    /// Reads the clock again within a long wake-up.
    pub(crate) fn refresh_time(&mut self) {
        self.dispatcher.now = self.clock.now();
    }

    /// Returns whether a tick is due. If so, read the socket first, bypassing any cached readiness.
    #[must_use]
    pub fn due(&self) -> bool {
        self.deadline <= self.now()
    }

    /// Handles a received datagram.
    pub fn datagram(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.node
            .handle_datagram(canonical(from), bytes, self.now());
    }

    /// Handles an inbound connection. Returns `None` if it is rejected and must be closed.
    pub fn accept(&mut self, from: SocketAddr) -> Option<StreamId> {
        let accepted = self.node.accept_stream(canonical(from), self.now());
        match accepted {
            Some(_) => self.counters.streams_accepted += 1,
            None => self.counters.refused_connections += 1,
        }
        accepted
    }

    /// Handles input from a stream.
    pub fn stream(&mut self, id: StreamId, input: StreamInput<'_>) {
        self.node.handle_stream(id, input, self.now());
    }

    /// Fires any expired timers.
    pub fn tick(&mut self) {
        if self.due() {
            self.dispatcher.seeds.expire(&mut self.node);
            self.node.handle_tick(self.now());
        }
        self.dispatcher.tick(&self.node);
        #[cfg(feature = "metrics")]
        if self.metrics.due <= self.now() {
            self.report_metrics();
        }
    }

    #[cfg(feature = "metrics")]
    fn report_metrics(&mut self) {
        let stats = self.dispatcher.stats(&self.node, &self.counters);
        let local = self.node.local();
        self.metrics.report(local.name(), &stats, self.now());
    }

    /// Handles a command from a handle.
    pub fn command(&mut self, command: Command) {
        if matches!(command.0, Kind::Pause(..)) {
            // The call may be later than the wake-up, and a sleep must not end early.
            self.refresh_time();
        }
        self.dispatcher
            .command(command, &mut self.node, &self.counters);
    }

    /// Stops the node without leaving: [`poll`](Self::poll) drains it and returns [`Io::Stop`]. Call
    /// this when the last handle is dropped.
    pub fn stop(&mut self) {
        self.dispatcher.stopping = true;
    }

    /// Returns the next I/O operation. Its data, if any, replaces the contents of `buf`.
    pub fn poll(&mut self, buf: &mut Vec<u8>) -> Io {
        loop {
            if let Some(io) = self.step(buf) {
                return io;
            }
        }
    }

    /// Takes one action of the node. Returns `None` if that needs no I/O.
    pub(crate) fn step(&mut self, buf: &mut Vec<u8>) -> Option<Io> {
        let Self {
            node, dispatcher, ..
        } = self;
        buf.clear();
        match node.poll_action(buf) {
            Action::SendDatagram { to } => Some(Io::Send { to }),
            Action::OpenStream { id, to } => {
                self.counters.streams_dialled += 1;
                dispatcher.log.retry(to, node, dispatcher.now);
                Some(Io::Open { id, to })
            }
            Action::WriteStream { id } => Some(Io::Write { id }),
            Action::CloseStream { id, abort } => Some(Io::Close { id, abort }),
            Action::Wait(Some(deadline)) if !dispatcher.stopping => {
                if dispatcher.release(node) {
                    return None;
                }
                self.deadline = deadline;
                let other = dispatcher.settle(node);
                Some(Io::Wait(other.map_or(deadline, |it| it.min(deadline))))
            }
            // Only a drained node stops: its cursors count queued events as delivered.
            Action::Wait(_) => {
                dispatcher.stopped();
                Some(Io::Stop)
            }
            output => {
                dispatcher.deliver(output, node);
                None
            }
        }
    }

    /// Waits up to two seconds for pending file writes. Call this after closing the sockets.
    pub async fn finish_files(&mut self) {
        #[cfg(feature = "metrics")]
        self.report_metrics();
        self.dispatcher.finish_files(&mut self.node).await;
    }

    /// Returns the clock that [`Io::Wait`] deadlines refer to.
    #[must_use]
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Returns the node's settings.
    #[must_use]
    pub fn params(&self) -> &Params {
        self.node.params()
    }
}

#[cfg(test)]
mod tests;
