//! Passes a node's output to the application: its callers, subscribers, views and files.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;

use futures_lite::future::or;
use serf_core::{Action, CommandId, Event, Instant, MessageIntake, Node, Outcome, Request};
use tracing::{Level, enabled};

use super::backpressure::Backpressure;
use super::direct::DirectCalls;
use super::log::{self, Log};
use super::seeds::SeedConfig;
use super::sleepers::Sleepers;
use crate::api::admission::{Admission, Rejections};
use crate::api::end::{self, End, EndError, Ending};
use crate::api::error::CallError;
use crate::api::events::{Publisher, Unserved};
use crate::api::query::Queries;
use crate::api::state::StateViews;
use crate::api::view::Views;
use crate::command::Reply;
use crate::command::owner::Owner;
use crate::persistence::Persistence;
use crate::persistence::recorder::Recorder;

/// How long a stopping node waits for pending writes.
const FILES: Duration = Duration::from_secs(2);

/// The bound on remembered refusals, which equals that on a join's seeds.
const REFUSALS: usize = 1024;

/// Everything between a node and its handles. It does not own the node, so that a simulated world can.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    /// The time of the current wake-up.
    pub(super) now: Instant,
    /// The callers of commands in flight. The node bounds their number.
    pub(super) calls: BTreeMap<CommandId, Reply<Result<Outcome, CallError>>>,
    /// Each peer's reason for refusing a stream, for the errors of joins.
    pub(super) refusals: BTreeMap<SocketAddr, String>,
    pub(super) direct: DirectCalls,
    /// What the node was last told to do with direct messages.
    message_intake: MessageIntake,
    pub(super) queries: Queries,
    pub(super) backpressure: Backpressure,
    pub(crate) admission: Option<Admission>,
    pub(super) rejections: Rejections,
    pub(super) sleepers: Sleepers,
    pub(crate) publisher: Publisher,
    pub(crate) views: Views,
    pub(super) states: StateViews,
    pub(crate) persistence: Persistence,
    pub(crate) recorder: Recorder,
    pub(crate) stopping: bool,
    pub(crate) seeds: SeedConfig,
    pub(super) joins: u64,
    pub(super) log: Log,
    /// Dropped last, because that signals the end.
    pub(super) ending: Ending,
}

impl Dispatcher {
    /// Also returns the [`End`] that resolves when the dispatcher is dropped.
    pub(crate) fn new(publisher: Publisher, now: Instant) -> (Self, End) {
        let (ending, end) = end::channel();
        let dispatcher = Self {
            now,
            calls: BTreeMap::new(),
            refusals: BTreeMap::new(),
            direct: DirectCalls::default(),
            message_intake: MessageIntake::Open,
            queries: Queries::default(),
            backpressure: Backpressure::default(),
            admission: None,
            rejections: Rejections::default(),
            sleepers: Sleepers::default(),
            publisher,
            views: Views::default(),
            states: StateViews::default(),
            persistence: Persistence::default(),
            recorder: Recorder::default(),
            stopping: false,
            seeds: SeedConfig::default(),
            joins: 0,
            log: Log::new(),
            ending,
        };
        (dispatcher, end)
    }

    /// Dials the members of the snapshot, if there are any.
    pub(crate) fn rejoin(&mut self, node: &mut Node) {
        self.log.rejoining = node.rejoin(self.now).is_ok();
    }

    /// Begins a wake-up. Everything until the next call happens at `now`.
    pub(crate) fn wake(&mut self, node: &mut Node, now: Instant) {
        self.now = now;
        self.publisher.expire(now);
        if self.message_intake != MessageIntake::Open {
            self.limit_messages(node);
        }
    }

    /// Wakes the sleepers whose time has come.
    pub(crate) fn tick(&mut self, node: &Node) {
        self.sleepers.fire(self.now);
        if enabled!(Level::DEBUG) {
            self.log.drops(node);
        }
    }

    fn limit_messages(&mut self, node: &mut Node) {
        self.message_intake = self.publisher.message_intake();
        node.set_message_intake(self.message_intake);
    }

    /// Delivers an event, an answer or an outcome. I/O is the caller's.
    pub(crate) fn deliver(&mut self, action: Action, node: &mut Node) {
        match action {
            Action::Event(event) => self.event(event, node),
            Action::Answer { query, answer } => {
                if !self.queries.answer(query, answer) {
                    node.end_query(query, self.now);
                }
            }
            Action::QueryEnded { query, summary } => self.queries.end(query, summary),
            Action::Done { id, outcome } => self.complete(id, outcome, node),
            Action::SendDatagram { .. }
            | Action::OpenStream { .. }
            | Action::WriteStream { .. }
            | Action::CloseStream { .. }
            | Action::Wait(_) => {}
        }
    }

    fn event(&mut self, event: Event, node: &mut Node) {
        match event {
            Event::Newcomer(member) => {
                let rule = self.admission.as_ref();
                let verdict = rule.map_or(Ok(()), |rule| rule.check(&member));
                let verdict = verdict.as_ref().copied().map_err(String::as_str);
                self.rejections.record(member.addr(), verdict);
                node.admit(member.name(), verdict, self.now);
            }
            Event::ResolveSeeds => self.seeds.resolve(),
            Event::Request(request) => self.request(&request, node),
            event => {
                log::event(&event);
                self.note(&event, node);
                let is_message = matches!(event, Event::Message { .. });
                self.publisher.publish(event);
                if is_message {
                    self.limit_messages(node);
                }
            }
        }
    }

    /// Passes a request to the subscribers, or else ends it at once.
    fn request(&mut self, request: &Request, node: &mut Node) {
        match self.publisher.offer(request, self.now) {
            Ok(()) => {}
            // If this fails, the request times out.
            Err(Unserved::NoHandler) => drop(node.reply(request, None, self.now)),
            Err(Unserved::Full) => node.refuse_request(request, self.now),
        }
    }

    /// Applies an event to the views, the files and the dispatcher's own state.
    fn note(&mut self, event: &Event, node: &mut Node) {
        match event {
            Event::Member(change) => self.views.note(change),
            Event::NameVote {
                rival, lost: true, ..
            } => self.ending.set(Err(EndError::NameTaken {
                name: node.local().name().clone(),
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
        self.states.note(event, node);
        if let Some((changes, failure)) = self.persistence.event(event, node) {
            node.keyring_saved(changes, failure.as_deref(), self.now);
        }
    }

    fn complete(&mut self, id: CommandId, outcome: Outcome, node: &Node) {
        if let Outcome::Join { contacted, .. } = &outcome {
            let own = node.local().addr();
            self.joins += u64::from(contacted.iter().any(|addr| *addr != own));
        }
        match self.calls.remove(&id).or_else(|| self.direct.finish(id)) {
            Some(reply) => reply.send(Ok(outcome)),
            None if self.log.rejoining && matches!(outcome, Outcome::Join { .. }) => {
                self.log.end_rejoin(&outcome, node);
            }
            // No caller waits for the delivery of a reply, or for a simulator's own command.
            None => {}
        }
    }

    /// Lets waiting callers proceed, for a drained node. If this returns `true`, drain it again.
    pub(crate) fn release(&mut self, owner: &mut dyn Owner) -> bool {
        let orphans = self.publisher.take_orphans();
        for request in &orphans {
            self.request(request, owner.node());
        }
        !orphans.is_empty()
            || self.backpressure.release(owner, self.now)
            || self.direct.release(owner, self.now)
    }

    /// Ends a wake-up, for a drained node. Returns when to wake up again at the latest.
    pub(crate) fn settle(&mut self, node: &mut Node) -> Option<Instant> {
        self.publisher.end_burst();
        self.views.share();
        let save = self.persistence.settled(node, self.now);
        self.recorder.settled(node, self.now);
        let expiry = self.publisher.next_expiry();
        let deadlines = [
            self.sleepers.next(),
            self.direct.next_timeout(),
            expiry,
            save,
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns `true` if any input to the node may let a caller or a sender proceed.
    pub(crate) fn is_waiting(&self) -> bool {
        self.message_intake != MessageIntake::Open
            || self.backpressure.is_waiting()
            || self.direct.is_waiting()
    }

    /// Records that the node has stopped in order, unless another reason came first.
    pub(crate) fn stopped(&self) {
        self.ending.set(Ok(()));
    }

    /// Waits up to two seconds for pending file writes.
    pub(crate) async fn finish_files(&mut self, node: &mut Node) {
        let (working, done) = mpsc::channel::<()>();
        let files = async {
            self.persistence.close(node).await;
            self.recorder.close(node, self.now).await;
        };
        // Uses the system's clock, because a runtime's may be virtual.
        let timeout = async {
            let _ = blocking::unblock(move || done.recv_timeout(FILES)).await;
        };
        // Inline writes are done at the first poll, so they start no thread here.
        or(files, timeout).await;
        drop(working);
    }
}
