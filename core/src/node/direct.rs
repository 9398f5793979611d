//! The commands for messages, requests and replies to one member.

use core::time::Duration;

use super::Node;
use crate::action::{CommandId, StreamFailure};
use crate::context::Phase;
use crate::error::CommandError;
use crate::event::{MessageIntake, Request};
use crate::journal::Input;
use crate::time::Instant;
use crate::wire::message::DirectKind;

impl Node {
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
    /// [`StreamFailure::QueueFull`]. It times out instead if it runs version 0.1.5 or older, or the refusal is lost.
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
        let Self { cx, members, .. } = self;

        if !(kind.is_reply() && cx.phase == Phase::Leaving) {
            cx.check_running()?;
        }
        let command = self.direct.send(
            message,
            members,
            &self.paths,
            &mut self.transport,
            &mut self.broadcast,
            cx,
        )?;
        self.direct.open_streams(&mut self.transport, cx);
        Ok(command)
    }

    /// Gives up a message or request and frees its slot. It ends with [`StreamFailure::Cancelled`], but may
    /// already have been delivered. Does nothing if it has ended.
    pub fn cancel_send(&mut self, command: CommandId, now: Instant) {
        self.begin_input(now, || Input::CancelSend(command));
        let why = StreamFailure::Cancelled;
        let cx = &mut self.cx;

        self.direct
            .fail_if(None, |it| it.command == command, why, cx);
    }

    /// Stops or resumes accepting direct messages and requests. Pause while the application has no room for
    /// more. A request then fails at once with [`StreamFailure::QueueFull`], and a message after one more attempt.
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
