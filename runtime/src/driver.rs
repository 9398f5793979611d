//! The part of the event loop that needs no timer or sockets.
//!
//! - `log`: its log lines

pub(crate) mod log;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;

use futures_lite::future::or;
use serf_core::{
    Action, CommandId, Counters, Event, Instant, Node, Outcome, Params, Status, StreamId,
    StreamInput,
};
use tracing::{Level, enabled};

use crate::admission::{Admission, Rejections};
use crate::alarms::Alarms;
use crate::backpressure::{Backpressure, Held};
use crate::clock::{Clock, WallClock};
use crate::command::{Call, Command, Kind, Reply};
use crate::end::{self, End, EndError, Ending};
use crate::error::CallError;
use crate::events::{Publisher, message_len};
use crate::persistence::Persistence;
use crate::query::Queries;
use crate::recorder::Recorder;
use crate::seeds::SeedConfig;
use crate::sends::Sends;
use crate::sockets::canonical;
use crate::state::StateViews;
use crate::stats::{SocketCounters, Stats};
use crate::view::Views;

/// How long a stopping node waits for pending writes.
const FILES: Duration = Duration::from_secs(2);

/// The bound on remembered refusals, which equals that on a join's seeds.
const REFUSALS: usize = 1024;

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
    now: Instant,
    /// When the next tick is due, as of the last drain.
    deadline: Instant,
    /// The callers of commands in flight. The node bounds their number.
    calls: BTreeMap<CommandId, Reply<Result<Outcome, CallError>>>,
    /// Each peer's reason for refusing a stream, for the errors of joins.
    refusals: BTreeMap<SocketAddr, String>,
    sends: Sends,
    /// True while the node refuses direct messages.
    messages_paused: bool,
    wall: WallClock,
    queries: Queries,
    backpressure: Backpressure,
    pub(crate) admission: Option<Admission>,
    rejections: Rejections,
    alarms: Alarms,
    publisher: Publisher,
    views: Views,
    states: StateViews,
    persistence: Persistence,
    recorder: Recorder,
    stopping: bool,
    pub(crate) seeds: SeedConfig,
    /// True while the node dials the members of its snapshot.
    rejoining: bool,
    joins: u64,
    next_redial_log: Instant,
    logged: Counters,
    #[cfg(feature = "metrics")]
    metrics: crate::metrics::Reporter,
    /// Dropped last, because that signals the end.
    ending: Ending,
}

impl Driver {
    /// Also returns the [`End`] that resolves when the driver is dropped.
    pub(crate) fn new(
        node: Node,
        clock: Clock,
        publisher: Publisher,
        persistence: Persistence,
        recorder: Recorder,
    ) -> (Self, End) {
        let (ending, end) = end::channel();
        let driver = Self {
            counters: SocketCounters::default(),
            logged: *node.counters(),
            #[cfg(feature = "metrics")]
            metrics: crate::metrics::Reporter::default(),
            node,
            clock,
            now: clock.now(),
            deadline: Instant::ZERO,
            calls: BTreeMap::new(),
            refusals: BTreeMap::new(),
            sends: Sends::default(),
            messages_paused: false,
            wall: WallClock::new(),
            queries: Queries::default(),
            backpressure: Backpressure::default(),
            admission: None,
            rejections: Rejections::default(),
            alarms: Alarms::default(),
            publisher,
            views: Views::default(),
            states: StateViews::default(),
            persistence,
            recorder,
            stopping: false,
            seeds: SeedConfig::default(),
            rejoining: false,
            joins: 0,
            next_redial_log: Instant::ZERO,
            ending,
        };
        (driver, end)
    }

    /// Dials the members of the snapshot, if there are any.
    pub(crate) fn rejoin(&mut self) {
        self.rejoining = self.node.rejoin(self.now).is_ok();
    }

    /// Reads the clock. All inputs until the next call get this timestamp.
    pub fn wake(&mut self) {
        self.now = self.clock.now();
        self.counters.wakes += 1;
        self.wall.sync(&mut self.node, &self.clock, self.now);
        if self.messages_paused {
            self.limit_messages();
        }
    }

    fn limit_messages(&mut self) {
        self.messages_paused = self.publisher.is_full();
        self.node.pause_messages(self.messages_paused);
    }

    /// Returns whether a tick is due. If so, read the socket first, bypassing any cached readiness.
    #[must_use]
    pub fn due(&self) -> bool {
        self.deadline <= self.now
    }

    /// Handles a received datagram.
    pub fn datagram(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.node.handle_datagram(canonical(from), bytes, self.now);
    }

    /// Handles an inbound connection. Returns `None` if it is rejected and must be closed.
    pub fn accept(&mut self, from: SocketAddr) -> Option<StreamId> {
        let accepted = self.node.accept_stream(canonical(from), self.now);
        match accepted {
            Some(_) => self.counters.streams_accepted += 1,
            None => self.counters.refused_connections += 1,
        }
        accepted
    }

    /// Handles input from a stream.
    pub fn stream(&mut self, id: StreamId, input: StreamInput<'_>) {
        self.node.handle_stream(id, input, self.now);
    }

    /// Fires any expired timers.
    pub fn tick(&mut self) {
        self.alarms.fire(self.now);
        if self.due() {
            self.seeds.expire(&mut self.node);
            self.node.handle_tick(self.now);
        }
        if enabled!(Level::DEBUG) {
            self.log_drops();
        }
        #[cfg(feature = "metrics")]
        if self.metrics.due <= self.now {
            self.report_metrics();
        }
    }

    #[cfg(feature = "metrics")]
    fn report_metrics(&mut self) {
        let (local, stats) = (self.node.local(), self.stats());
        self.metrics.report(local.name(), &stats, self.now);
    }

    /// Handles a command from a handle.
    pub fn command(&mut self, command: Command) {
        match command.0 {
            Kind::Call(call, reply) => self.call(call, reply),
            Kind::UserEvent(event, reply) => {
                self.backpressure.push(Held::Event(event), reply);
                self.backpressure.release(&mut self.node, self.now);
            }
            Kind::Query(query, reply) => {
                let (name, payload) = (&query.name, &query.payload);
                let asked = self.node.query(name, payload, &query.params, self.now);
                let answers = asked.map(|query| self.queries.open(query));
                reply.send(answers.map_err(CallError::Refused));
            }
            Kind::WithNode(call) => (call.0.0)(&mut self.node, self.now),
            Kind::SetSeeds(list, caller) => self.seeds.set(list, caller, &mut self.node),

            Kind::Stats(reply) => reply.send(self.stats()),
            Kind::View(reply) => reply.send(self.views.open(&self.node)),
            Kind::WriteState(scope, batch, reply) => {
                match self.node.write_state(scope, &batch, self.now) {
                    // The reply follows the node's events, so the caller's views already show its write.
                    Ok(version) => self.backpressure.push(Held::Written(version), reply),
                    Err(refusal) => reply.send(Err(refusal.into())),
                }
            }
            Kind::StateDefaults(defaults, reply) => {
                let set = self.node.set_state_defaults(&defaults, self.now);
                self.states.publish_own(&self.node);
                reply.send(set.map_err(CallError::Refused));
            }
            Kind::RemoveState(key, reply) => {
                let removed = self.node.remove_state(&key, self.now);
                self.states.publish_own(&self.node);
                reply.send(removed.map_err(CallError::Refused));
            }

            Kind::States(reply) => reply.send(self.states.open(&self.node)),
            Kind::Refusal(peer, reply) => reply.send(self.refusals.remove(&peer)),
            Kind::Rejection(seed, reply) => reply.send(self.rejections.of_seed(seed, &self.node)),
            Kind::Pause(pause, reply) => self.alarms.set(self.now, pause, reply),

            Kind::KeyringSaved(changes, failure) => {
                let failure = failure.as_deref();
                self.node.keyring_saved(changes, failure, self.now);
            }
            Kind::StoredKeys(reply) => reply.send(self.persistence.stored_keys()),
            Kind::KeyringLoaded(keys) => {
                self.node.set_keyring(keys, self.now);
                self.persistence.keyring_loaded(&self.node);
            }
            Kind::Shutdown => self.stop(),
        }
    }

    /// Stops the node without leaving: [`poll`](Self::poll) drains it and returns [`Io::Stop`]. Call
    /// this when the last handle is dropped.
    pub fn stop(&mut self) {
        self.stopping = true;
    }

    /// Returns the next I/O operation. Its data, if any, replaces the contents of `buf`.
    pub fn poll(&mut self, buf: &mut Vec<u8>) -> Io {
        loop {
            buf.clear();
            return match self.node.poll_action(buf) {
                Action::SendDatagram { to } => Io::Send { to },
                Action::OpenStream { id, to } => {
                    self.counters.streams_dialled += 1;
                    self.log_retry(to);
                    Io::Open { id, to }
                }
                Action::WriteStream { id } => Io::Write { id },
                Action::CloseStream { id, abort } => Io::Close { id, abort },
                Action::Event(Event::Newcomer(member)) => {
                    let rule = self.admission.as_ref();
                    let verdict = rule.map_or(Ok(()), |rule| rule.check(&member));
                    let verdict = verdict.as_ref().copied().map_err(String::as_str);
                    self.rejections.record(member.addr(), verdict);
                    self.node.admit(member.name(), verdict, self.now);
                    continue;
                }
                Action::Event(Event::ResolveSeeds) => {
                    self.seeds.resolve();
                    continue;
                }
                Action::Event(Event::Request(request)) if !self.publisher.takes_requests() => {
                    // If this fails, the request times out.
                    let _ = self.node.reply(&request, None, self.now);
                    continue;
                }
                Action::Event(event) => {
                    log::event(&event);
                    self.note(&event);
                    let is_message = message_len(&event).is_some();
                    self.publisher.publish(event);
                    if is_message {
                        self.limit_messages();
                    }
                    continue;
                }
                Action::Answer { query, answer } => {
                    if !self.queries.answer(query, answer) {
                        self.node.end_query(query, self.now);
                    }
                    continue;
                }
                Action::QueryEnded { query, summary } => {
                    self.queries.end(query, summary);
                    continue;
                }
                Action::Done { id, outcome } => {
                    if let Outcome::Join { contacted, .. } = &outcome {
                        let own = self.node.local().addr();
                        self.joins += u64::from(contacted.iter().any(|addr| *addr != own));
                    }
                    match self.calls.remove(&id).or_else(|| self.sends.finish(id)) {
                        Some(reply) => reply.send(Ok(outcome)),
                        // No caller waits for the delivery of a reply.
                        None if matches!(outcome, Outcome::Sent(_)) => {}
                        None => self.end_rejoin(&outcome),
                    }
                    continue;
                }
                // Only a drained node stops: its cursors count queued events as delivered.
                Action::Wait(_) if self.stopping => {
                    self.ending.set(Ok(()));
                    Io::Stop
                }
                Action::Wait(Some(_)) if self.backpressure.release(&mut self.node, self.now) => {
                    continue;
                }
                Action::Wait(Some(deadline)) => {
                    self.publisher.end_batch();
                    let save = self.persistence.settled(&self.node, self.now);
                    self.recorder.settled(&mut self.node, self.now);
                    self.deadline = deadline;
                    let others = [self.alarms.next(), save].into_iter().flatten();
                    Io::Wait(others.fold(deadline, Instant::min))
                }
                Action::Wait(None) => {
                    self.ending.set(Ok(()));
                    Io::Stop
                }
            };
        }
    }

    /// Applies an event to the views, the files and the driver's own state.
    fn note(&mut self, event: &Event) {
        match event {
            Event::Member(change) => self.views.note(change),
            Event::NameVote {
                rival, lost: true, ..
            } => self.ending.set(Err(EndError::NameTaken {
                name: self.node.local().name().clone(),
                rival: *rival,
            })),
            Event::Declined { peer, reason } => {
                if self.refusals.len() >= REFUSALS {
                    self.refusals.clear();
                }
                self.refusals.insert(*peer, reason.clone());
            }
            _ => {}
        }
        self.states.note(event, &self.node);
        if let Some((changes, failure)) = self.persistence.event(event, &self.node) {
            let failure = failure.as_deref();
            self.node.keyring_saved(changes, failure, self.now);
        }
    }

    /// Waits up to two seconds for pending file writes. Call this after closing the sockets.
    pub async fn finish_files(&mut self) {
        #[cfg(feature = "metrics")]
        self.report_metrics();
        let (working, done) = mpsc::channel::<()>();
        let files = async {
            self.persistence.close(&self.node).await;
            self.recorder.close(&mut self.node, self.now).await;
        };
        // Uses the system's clock, because a runtime's may be virtual.
        let timeout = async {
            let _ = blocking::unblock(move || done.recv_timeout(FILES)).await;
        };
        // Inline writes are done at the first poll, so they start no thread here.
        or(files, timeout).await;
        drop(working);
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

    fn call(&mut self, call: Call, reply: Reply<Result<Outcome, CallError>>) {
        let (node, now) = (&mut self.node, self.now);
        let leaves = matches!(call, Call::Leave);
        let begun = match call {
            Call::Join { seeds, replay, any } if any => node.join_any(&seeds, replay, now),
            Call::Join { seeds, replay, .. } if replay => node.join_replaying(&seeds, now),
            Call::Join { seeds, .. } => node.join(&seeds, now),
            Call::Leave => node.leave(now),
            Call::ForceLeave { name, prune } => node.force_leave(&name, prune, now),
            Call::SetTags(tags) => node.set_tags(&tags, now),
            Call::ChangeTags(changes) => {
                let mut tags = node.local().tags();
                for (key, value) in changes {
                    match value {
                        Some(value) => tags.insert(key, value),
                        None => tags.remove(&key),
                    };
                }
                node.set_tags(&tags, now)
            }
            Call::Keys(operation) => node.key_operation(&operation, now),
            Call::Send(message) => return self.sends.start(message, reply, node, now),
        };
        match begun {
            Ok(id) => {
                if leaves {
                    self.persistence.leaves(&self.node);
                }
                self.calls.insert(id, reply);
            }
            Err(refusal) => reply.send(Err(refusal.into())),
        }
    }

    fn stats(&self) -> Stats {
        let (mut failed, mut left) = (0, 0);
        for member in self.node.members() {
            match member.status() {
                Status::Alive => {}
                Status::Failed => failed += 1,
                Status::Leaving | Status::Left => left += 1,
            }
        }
        Stats {
            counters: *self.node.counters(),
            sockets: self.counters,
            health_score: self.node.health_score(),
            members: self.node.member_count(),
            alive: self.node.alive_count(),
            failed,
            left,
            dissemination: self.node.dissemination(),
            queues: self.node.queues(),
            member_time: self.node.member_time(),
            event_time: self.node.event_time(),
            query_time: self.node.query_time(),
            coordinate_resets: self.node.coordinate_resets(),
            encrypted: self.node.keyring().is_some(),
            cannot_decrypt: self.node.cannot_decrypt(),
            snapshot: self.persistence.snapshot_status(),
            store: self.persistence.store_status(),
            joins: self.joins,
            subscribers: self.publisher.subscribers(),
        }
    }
}

#[cfg(test)]
mod tests;
