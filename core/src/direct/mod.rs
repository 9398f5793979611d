//! Acknowledged messages, requests and replies to one member.
//!
//! A small message goes over the peer's link, which retransmits it. If no receipt arrives, or the
//! message is large, or the peer runs an older release, it goes over a stream, whose result is
//! final. The stream is kept for the next message. A large message whose stream does not connect takes the link as well, which can use a relay.
//! The receiver discards duplicates, and acknowledges a message only if the application's
//! queue can hold it. A request stays in flight until its reply arrives. All of the sender's limits
//! are per peer.
//!
//! - `outgoing`: a message in flight, and its stages
//! - `streams`: opening and closing its streams
//! - `receive`: delivery, and the filter for duplicates
//! - `refusal`: ending a call whose answer cannot come

mod outgoing;
mod receive;
mod refusal;
mod streams;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::outgoing::{Outgoing, Released, Stage};
use crate::action::{CommandId, Outcome, StreamFailure};
use crate::broadcast::{Broadcast, fits_queue};
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::context::{Cx, Phase};
use crate::error::{CommandError, SizeError};
use crate::event::MessageIntake;
use crate::limits::{MAX_COMMANDS, MAX_MESSAGE};
use crate::member::Name;
use crate::membership::Members;
use crate::paths::Paths;
use crate::time::Instant;
use crate::transport::Transport;
use crate::transport::frame::FRAME_OVERHEAD;
use crate::wire::message::{self, DirectKind, Payload};

/// The maximum size of a message on a link.
const LINK_MESSAGE: usize = 16 << 10;

/// Streams per message. Only a reset is retried, which is how a peer sheds excess connections.
const MAX_ATTEMPTS: u32 = 4;

/// The bytes in flight to a peer, in messages of the largest size.
const LARGEST_IN_FLIGHT: usize = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Direct {
    /// Makes ids differ between runs.
    salt: u64,
    /// By id: a salted hash of the peer's name in the upper half, and the command in the lower.
    in_flight: BTreeMap<u64, Outgoing>,
    /// The streams of finished messages, which are aborted unless they end in time.
    released: Vec<Released>,
    /// True if a message may be waiting for a stream.
    needs_stream: bool,
    /// True while the application has room for neither messages nor requests.
    pub(crate) paused: bool,
    pub(crate) message_intake: MessageIntake,
    /// True once the node's departure is due. It then accepts no request, so that its replies come to an end.
    pub(crate) is_departing: bool,
    /// Hashes of received messages: the current generation and the previous one.
    received: [BTreeSet<u64>; 2],
}

impl Direct {
    /// Mixes `salt` into the ids, unless a message is in flight.
    pub(crate) fn salt_ids(&mut self, salt: u64) {
        if self.in_flight.is_empty() {
            self.salt = xxh3_64_with_seed(&salt.to_le_bytes(), self.salt);
        }
    }

    /// Returns the ids of a peer's messages.
    fn ids(&self, peer: &Name) -> RangeInclusive<u64> {
        let first = xxh3_64_with_seed(peer.as_bytes(), self.salt) << 32;
        first..=first | u64::from(u32::MAX)
    }

    /// Starts sending to one member.
    pub(crate) fn send(
        &mut self,
        (member, payload, kind): (&str, &[u8], DirectKind),
        members: &Members,
        paths: &Paths,
        transport: &mut Transport,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) -> Result<CommandId, CommandError> {
        // A leaving node still completes the requests that it has accepted.
        if !(kind.is_reply() && cx.phase == Phase::Leaving) {
            cx.check_running()?;
        }
        let Some(record) = members.named(member.into()) else {
            let name = member.into();
            return Err(CommandError::UnknownMember { name });
        };
        let profile = &record.profile;
        let name = record.profile.name.clone();
        if !record.state().is_live() {
            let status = record.status();
            return Err(CommandError::MemberGone { name, status });
        }
        let linked = profile.batches && members.own(cx).profile.batches;
        let is_local = name == cx.name;
        let is_supported = linked || (kind == DirectKind::Message && cx.dest(profile).extended);
        if !is_local && !is_supported {
            return Err(CommandError::NoMessages { name });
        }
        let frame = cx.params.max_stream_message.saturating_sub(FRAME_OVERHEAD);
        let size = payload.len();
        let limit = frame.min(MAX_MESSAGE);
        if size > limit {
            return Err(CommandError::TooLarge(SizeError::Message { size, limit }));
        }
        // Replies have their own quota. Otherwise two nodes could use it up with requests to each other.
        let quota = if kind.is_reply() { 2 } else { 1 };
        let mut count = 0;
        let mut bytes = size;
        for (_, other) in self.in_flight.range(self.ids(&name)) {
            if other.kind.is_reply() == kind.is_reply() {
                count += 1;
                bytes += other.payload.len();
            }
        }
        if count >= quota * MAX_COMMANDS || bytes > quota * LARGEST_IN_FLIGHT * limit {
            return Err(CommandError::Busy { limit: count });
        }

        cx.counters.messages_sent += 1;
        let command = cx.take_command();
        let id = self.ids(&name).start() | u64::from(command.0 as u32);
        let fits_link = linked && !is_local && fits_queue(bytes);
        let mut outgoing = Outgoing {
            command,
            to: name,
            addr: profile.addr,
            kind,
            payload: payload.into(),
            stage: Stage::Unsent,
            fits_link,
            link_due: Instant::FAR_FUTURE,
            attempts: 0,
            deadline: match kind {
                DirectKind::Request { timeout } => cx.now + timeout,
                _ => Instant::FAR_FUTURE,
            },
        };
        let own = cx.name.clone();
        cx.timers.set_earlier(Timer::Direct, outgoing.deadline);
        let message = message::Direct::new(id, &profile.name, &own, payload);
        let suits_link = fits_link
            && (size <= LINK_MESSAGE || paths.is_relayed(profile.addr))
            && !links.is_full(profile.id, size, cx);
        if !suits_link {
            outgoing.plan_fallback_to_link(cx);
            self.needs_stream = true;
        } else {
            let peer = Peer::member(profile, cx);
            links.send(&peer, &Payload::Direct(message, kind), cx);
            outgoing.begin_on_link(cx);
        }
        self.in_flight.insert(id, outgoing);
        if is_local {
            let result = self.receive(&message, kind, members, cx);
            self.on_result(id, result, cx);
        }
        self.open_streams(transport, cx);
        Ok(command)
    }

    /// Sends the messages whose streams have not connected in time over their links.
    fn fall_back_to_links(&mut self, members: &Members, links: &mut Broadcast, cx: &mut Cx) {
        let own = cx.name.clone();
        for (&id, outgoing) in &mut self.in_flight {
            if cx.now < outgoing.link_due {
                continue;
            }
            outgoing.link_due = Instant::FAR_FUTURE;
            if let Some(record) = members
                .named((&outgoing.to).into())
                .filter(|record| record.profile.batches)
            {
                // The link gets only one copy, so that waits until a search has found a path.
                if links.is_full(record.profile.id, outgoing.payload.len(), cx) {
                    outgoing.plan_fallback_to_link(cx);
                    continue;
                }
                let message = message::Direct::new(id, &outgoing.to, &own, &outgoing.payload);
                let peer = Peer::member(&record.profile, cx);
                let kind = outgoing.kind_at(cx.now);
                links.send(&peer, &Payload::Direct(message, kind), cx);
            }
        }
    }

    /// Handles a message's receipt, or the end of its stream.
    pub(crate) fn on_result(&mut self, id: u64, result: Result<(), StreamFailure>, cx: &mut Cx) {
        let Some(outgoing) = self.in_flight.get_mut(&id) else {
            return;
        };
        match (result, outgoing.stage) {
            // The message no longer uses the stream that has failed.
            (
                Err(_),
                Stage::OnLink { .. } | Stage::Retrying { .. } | Stage::AwaitingReply { .. },
            ) => {}
            (Ok(()), _) if matches!(outgoing.kind, DirectKind::Request { .. }) => {
                self.released
                    .extend(outgoing.release(id, ack_grace(cx), cx));
                outgoing.stage = Stage::AwaitingReply {
                    confirmation_due: Instant::FAR_FUTURE,
                };
                outgoing.link_due = Instant::FAR_FUTURE;
                outgoing.payload = Arc::default();
            }
            // A kept stream may have been closed, or have lost its path, while it was idle.
            (
                Err(StreamFailure::Reset | StreamFailure::TimedOut | StreamFailure::Other),
                Stage::OnStream {
                    is_reused: true, ..
                },
            ) => {
                outgoing.stage = Stage::Retrying { due: cx.now };
                outgoing.plan_fallback_to_link(cx);
                self.needs_stream = true;
            }
            (Err(StreamFailure::Reset), _) if outgoing.attempts < MAX_ATTEMPTS => {
                // The next stream is not opened immediately, which reduces the load on the peer.
                let due = cx.now + cx.params.probe_timeout / 16 * (1 << outgoing.attempts);
                outgoing.stage = Stage::Retrying { due };
                cx.timers.set_earlier(Timer::Direct, due);
            }
            (Err(why @ StreamFailure::TimedOut), _) => {
                // Otherwise each waiting message would time out separately, one after another.
                let (to, command, now) = (outgoing.to.clone(), outgoing.command, cx.now);
                let is_affected = |it: &Outgoing| it.command == command || it.needs_stream(now);
                self.fail_if(Some(&to), is_affected, why, cx);
            }
            _ => self.end(id, result.map(|()| Arc::default()), cx),
        }
    }

    /// Handles [`Timer::Direct`]: falls back to links, expires requests, and closes and opens streams.
    pub(crate) fn on_timer(
        &mut self,
        members: &Members,
        transport: &mut Transport,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) {
        self.fall_back_to_links(members, links, cx);
        let now = cx.now;
        self.fail_if(None, |it| it.deadline <= now, StreamFailure::TimedOut, cx);
        let is_unconfirmed = |it: &Outgoing| it.is_unconfirmed(now);
        self.fail_if(None, is_unconfirmed, StreamFailure::MemberGone, cx);
        for outgoing in self.in_flight.values_mut() {
            outgoing.wait_for_full_link(members, cx);
        }
        self.needs_stream = true;
        self.open_streams(transport, cx);
        let times = self.in_flight.values().flat_map(Outgoing::deadlines);
        let released = self.released.iter().map(|it| it.deadline);
        let next = times.chain(released).filter(|at| *at > now).min();
        cx.timers.set_first(Timer::Direct, next);
    }

    /// Returns `true` if a reply is in flight.
    pub(crate) fn is_replying(&self) -> bool {
        self.in_flight.values().any(|it| it.kind.is_reply())
    }

    /// Gives up the message or request of a command, and takes it off its link.
    pub(crate) fn cancel(
        &mut self,
        command: CommandId,
        members: &Members,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) {
        let mut messages = self.in_flight.iter();
        let Some((&id, outgoing)) = messages.find(|(_, it)| it.command == command) else {
            return;
        };
        if let Some(record) = members.named((&outgoing.to).into()) {
            links.withdraw(&Peer::member(&record.profile, cx), id);
        }
        self.end(id, Err(StreamFailure::Cancelled), cx);
    }

    /// Fails the messages to a member that has failed or left.
    pub(crate) fn on_member_gone(&mut self, member: &Name, cx: &mut Cx) {
        self.fail_if(Some(member), |_| true, StreamFailure::MemberGone, cx);
    }

    /// Fails all messages, because the node stops.
    pub(crate) fn fail_all(&mut self, cx: &mut Cx) {
        self.fail_if(None, |_| true, StreamFailure::Reset, cx);
    }

    /// Fails the messages that `select` accepts, of those to one peer or of all.
    fn fail_if(
        &mut self,
        peer: Option<&Name>,
        select: impl Fn(&Outgoing) -> bool,
        why: StreamFailure,
        cx: &mut Cx,
    ) {
        if self.in_flight.is_empty() {
            return;
        }
        let all = self
            .in_flight
            .range(peer.map_or(0..=u64::MAX, |it| self.ids(it)));
        let selected = all.filter(|(_, it)| peer.is_none_or(|peer| it.to == *peer) && select(it));
        for id in selected.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end(id, Err(why), cx);
        }
    }

    fn end(&mut self, id: u64, result: Result<Arc<[u8]>, StreamFailure>, cx: &mut Cx) {
        if let Some(outgoing) = self.in_flight.remove(&id) {
            cx.counters.failed_messages += u64::from(result.is_err());
            let grace = match result {
                Ok(_) => ack_grace(cx),
                Err(_) => Duration::ZERO,
            };
            let outcome = match outgoing.kind {
                DirectKind::Request { .. } => Outcome::Replied(result),
                _ => Outcome::Sent(result.map(drop)),
            };
            cx.done(outgoing.command, outcome);
            self.released.extend(outgoing.release(id, grace, cx));
        }
    }
}

/// Returns how long a message waits for its link or its stream before it tries the other too.
fn fallback_delay(cx: &Cx) -> Duration {
    cx.params.probe_timeout * 3 / 2
}

/// Returns how long the stream of a delivered message waits for its ack, without which it cannot be kept. A reply
/// can overtake that ack.
fn ack_grace(cx: &Cx) -> Duration {
    cx.params.probe_timeout / 8
}
