//! The commands that send something of the application: events, queries and their responses, and direct messages.

use alloc::borrow::Cow;
use core::time::Duration;

use super::Node;
use crate::action::CommandId;
use crate::clock::LamportTime;
use crate::error::CommandError;
use crate::event::{MessageIntake, Request};
use crate::journal::Input;
use crate::queries::responder::RespondError;
use crate::query::{NoAnswer, QueryParams};
use crate::repair::backlog_time;
use crate::time::Instant;
use crate::wire::message::DirectKind;
use crate::wire::query::QueryKey;

impl Node {
    /// Broadcasts an event to all members, including this node, and returns its Lamport time. See
    /// [`UserEvent`](crate::UserEvent) for the delivery guarantees.
    ///
    /// With `coalesce`, receivers may deliver only the latest of a burst of events with this name.
    ///
    /// # Errors
    /// Fails if the node is leaving or the event exceeds `user_event_size_limit`. Returns
    /// [`CommandError::Overloaded`] if the broadcast queues are full, or if a slow site could miss events
    /// for good. Wait while [`is_congested`](Self::is_congested) to avoid this.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// if !node.is_congested() {
    ///     node.user_event("deploy", b"v1.4.2", false, now)?;
    /// }
    /// # Ok(()) }
    /// ```
    pub fn user_event(
        &mut self,
        name: &str,
        payload: &[u8],
        coalesce: bool,
        now: Instant,
    ) -> Result<LamportTime, CommandError> {
        self.begin_input(now, || Input::UserEvent {
            name,
            payload,
            coalesce,
        });
        self.cx.check_running()?;
        self.broadcast.check_capacity(&self.cx)?;
        // What the link to a site drops is left to repair, so it must stay in the history for that long.
        let Self { cx, events, .. } = self;
        if self.broadcast.has_slow_site(&self.members, cx)
            && events.log.is_half_filled_within(backlog_time(cx), cx.now)
        {
            return Err(CommandError::Overloaded);
        }
        let event = self.events.new_event(name, payload, coalesce, &self.cx)?;
        self.spreader().spread_own_event(event);
        Ok(event.ltime)
    }

    /// Sends a query to all members that match its filters, including this node.
    ///
    /// Each member's ack and response arrive at most once, as
    /// [`Action::Answer`](crate::Action::Answer). [`Action::QueryEnded`](crate::Action::QueryEnded)
    /// follows when every target has responded or [declined](Self::decline), or at the timeout.
    /// [`Answer::Silent`](crate::Answer::Silent) first lists the targets that did not answer.
    ///
    /// # Errors
    /// Fails if:
    ///
    /// - the node is leaving, or uses a Serf protocol below 4;
    /// - the query exceeds `query_size_limit` or does not fit in a packet;
    /// - a filter is invalid, or there are more than 16;
    /// - 1,024 queries are already in progress;
    /// - the broadcast queues are full ([`CommandError::Overloaded`]).
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut params = QueryParams::default();
    /// params.filter_tags.insert("role".into(), "^web$".into());
    /// let key = node.query("load", b"", &params, now)?;
    /// # Ok(()) }
    /// ```
    pub fn query(
        &mut self,
        name: &str,
        payload: &[u8],
        params: &QueryParams,
        now: Instant,
    ) -> Result<QueryKey, CommandError> {
        self.begin_input(now, || Input::Query {
            name,
            payload,
            params: Cow::Borrowed(params),
        });
        self.broadcast.check_capacity(&self.cx)?;
        let (key, to_gossip) = self.query_handler().query(name, payload, params)?;
        self.spreader().spread_own_query(to_gossip);
        Ok(key)
    }

    /// Stops collecting answers to a query; [`Action::QueryEnded`](crate::Action::QueryEnded)
    /// follows. Does nothing if the query has already ended.
    pub fn end_query(&mut self, query: QueryKey, now: Instant) {
        self.begin_input(now, || Input::EndQuery(query));
        self.query_handler().end_query(query);
    }

    /// Responds to a query received as [`Event::Query`](crate::Event::Query).
    ///
    /// # Errors
    /// Fails if the query was already answered or has expired. Also fails if the response exceeds
    /// `query_response_size_limit` or, unless that limit was raised, a packet; a smaller response
    /// can then still be sent.
    pub fn respond(
        &mut self,
        query: QueryKey,
        payload: &[u8],
        now: Instant,
    ) -> Result<(), RespondError> {
        self.begin_input(now, || Input::Respond { query, payload });
        self.query_handler().respond(query, payload)
    }

    /// Declines a query, so that its sender need not wait for the timeout. HashiCorp's agents and
    /// the first release ignore this.
    ///
    /// # Errors
    /// Fails if the query was already answered or has expired.
    pub fn decline(
        &mut self,
        query: QueryKey,
        why: NoAnswer,
        now: Instant,
    ) -> Result<(), RespondError> {
        self.begin_input(now, || Input::Decline { query, why });
        self.query_handler().decline(query, why)
    }

    /// Sends a direct message to one member, which delivers it once as
    /// [`Event::Message`](crate::Event::Message), even if it is retransmitted. Messages may be reordered.
    /// Completes with [`Outcome::Sent`](crate::Outcome::Sent), at the latest when the member fails or leaves.
    ///
    /// # Errors
    /// Fails if:
    ///
    /// - the member is unknown, has failed or has left;
    /// - the member does not support direct messages, like HashiCorp's agents and the first
    ///   release;
    /// - the payload exceeds 8 MiB, or does not fit in
    ///   [`max_stream_message`](crate::Config::max_stream_message);
    /// - 256 messages and requests, or four of the maximum size, are in flight to the member;
    /// - the node is leaving.
    pub fn send(
        &mut self,
        member: &str,
        payload: &[u8],
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.send_direct((member, payload, DirectKind::Message), now)
    }

    /// Sends a request to one member, which delivers it once as [`Event::Request`](crate::Event::Request).
    /// Completes with [`Outcome::Replied`](crate::Outcome::Replied), at the latest after `timeout`. It ends earlier if
    /// the member refuses it, fails, leaves, or restarts after accepting it.
    ///
    /// # Errors
    /// Fails for the same reasons as [`send`](Self::send), or if the member runs version 0.1.2 or older.
    pub fn request(
        &mut self,
        member: &str,
        payload: &[u8],
        timeout: Duration,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.send_direct((member, payload, DirectKind::Request { timeout }), now)
    }

    /// Replies to a request, also while the node is leaving. `None` reports that the application handles no
    /// requests. Completes with [`Outcome::Sent`](crate::Outcome::Sent).
    ///
    /// The requester takes the first reply, and ignores a late one. A leaving node departs only once its replies
    /// have ended, or [their time is up](Self::leave). After that, requesters stop waiting.
    ///
    /// # Errors
    /// Fails if the requester is gone, the payload exceeds the limit of [`send`](Self::send), 512 replies to
    /// it are in flight, or the node has stopped.
    pub fn reply(
        &mut self,
        to: &Request,
        payload: Option<&[u8]>,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        let request = to.id;
        let handled = payload.is_some();
        let kind = DirectKind::Reply { request, handled };
        self.send_direct((to.from.as_str(), payload.unwrap_or_default(), kind), now)
    }

    /// Refuses a request for which the application has no room. The requester fails at once with
    /// [`StreamFailure::QueueFull`](crate::StreamFailure::QueueFull). It times out instead if it runs version 0.1.5 or
    /// older, or the refusal is lost.
    pub fn refuse_request(&mut self, request: &Request, now: Instant) {
        self.refuse(&request.from, request.id, now);
    }

    pub(super) fn refuse(&mut self, from: &str, id: u64, now: Instant) {
        self.begin_input(now, || Input::RefuseRequest(from, id));
        let Self { cx, members, .. } = self;
        self.direct
            .refuse_request(from, id, members, &mut self.broadcast, cx);
    }

    pub(super) fn send_direct(
        &mut self,
        message @ (member, payload, kind): (&str, &[u8], DirectKind),
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.begin_input(now, || match kind {
            DirectKind::Message => Input::Send { member, payload },
            _ => Input::Call(member, payload, kind),
        });
        let Self {
            cx,
            members,
            paths,
            transport,
            broadcast,
            ..
        } = self;
        self.direct
            .send(message, members, paths, transport, broadcast, cx)
    }

    /// Gives up a message or request and frees its slot. Nothing more of it is sent. It ends with
    /// [`StreamFailure::Cancelled`](crate::StreamFailure::Cancelled), but may already have been delivered. Does nothing
    /// if it has ended.
    pub fn cancel_send(&mut self, command: CommandId, now: Instant) {
        self.begin_input(now, || Input::CancelSend(command));
        let Self { cx, members, .. } = self;
        self.direct
            .cancel(command, members, &mut self.broadcast, cx);
    }

    /// Stops or resumes accepting direct messages and requests. Pause while the application has no room for
    /// more. A request then fails at once with [`StreamFailure::QueueFull`](crate::StreamFailure::QueueFull), and a
    /// message after one more attempt.
    pub fn pause_messages(&mut self, paused: bool) {
        if self.direct.paused != paused {
            self.tape.input(None, || Input::PauseMessages(paused));
            self.direct.paused = paused;
        }
    }

    /// Sets what the node does with direct messages. Unlike [`pause_messages`](Self::pause_messages), which applies
    /// as well, it does not affect requests.
    pub fn set_message_intake(&mut self, intake: MessageIntake) {
        if self.direct.message_intake != intake {
            self.tape.input(None, || Input::MessageIntake(intake));
            self.direct.message_intake = intake;
        }
    }
}
