//! Input from streams: passes each message to the part that handles it, and the end of a stream to the part that
//! opened it.

use core::net::SocketAddr;

use super::Node;
use crate::action::{StreamFailure, StreamId, StreamInput};
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::context::{Cx, Phase};
use crate::journal::Input;
use crate::legacy::answer_versions;
use crate::paths::Arrival;
use crate::secret;
use crate::time::Instant;
use crate::transport::exchange::{self, Closed, Progress};
use crate::transport::kept::KEPT;
use crate::transport::streams::Role;
use crate::wire::memberlist::Unpacker;
use crate::wire::message::{Direct, DirectKind, StateDelta, StreamMessage};
use crate::wire::native;

impl Node {
    /// Registers an inbound connection. Use the returned id for its inputs until
    /// [`Action::CloseStream`](crate::Action::CloseStream).
    ///
    /// At the connection limit, a stream that has sent no request for one second is evicted.
    /// Returns `None` if the connection is rejected; the caller must then close it.
    pub fn accept_stream(&mut self, from: SocketAddr, now: Instant) -> Option<StreamId> {
        self.begin_input(now, || Input::Accept { from });
        if self.cx.phase == Phase::Stopped {
            return None;
        }
        if self.transport.streams.is_full(&self.cx) {
            match self.transport.streams.silent(&self.cx) {
                Some(silent) => self.time_out_stream(silent),
                None => {
                    self.cx.counters.refused_streams += 1;
                    return None;
                }
            }
        }
        Some(self.transport.streams.accept(from, &mut self.cx))
    }

    /// Processes a stream input. Inputs for closed streams are ignored. Never fires a timer.
    pub fn handle_stream(&mut self, id: StreamId, input: StreamInput<'_>, now: Instant) {
        self.begin_input(now, || Input::stream(id, input));
        if self.transport.is_tunnel(id) {
            return self.on_tunnel_input(id, input);
        }
        self.transport.resume_if_kept(id, input, &mut self.cx);
        let closed = match self.transport.on_stream_input(id, input, &mut self.cx) {
            Progress::Pending => return,
            Progress::Closed(closed) => Some(closed),
            Progress::Message(bytes) => self.on_stream_message(id, bytes, false),
            Progress::Frame {
                mut bytes,
                len,
                dialled,
            } => {
                let closed = self.on_frame(id, &mut bytes[..len], dialled);
                if self.keyring().is_some() {
                    secret::truncate(&mut bytes, 0);
                }
                closed
            }
        };
        self.on_stream_closed(closed);
    }

    fn on_tunnel_input(&mut self, id: StreamId, input: StreamInput<'_>) {
        if matches!(input, StreamInput::Finished | StreamInput::Failed(_))
            && let Some(peer) = self.transport.silent_acceptor(id)
        {
            self.paths.on_evicted_tunnel(peer, &mut self.cx);
        }
        if let Some((peer, datagrams)) = self.transport.on_tunnel_input(id, input, &mut self.cx)
            && let Some(from) = self.paths.on_tunnelled(&peer, &self.members, &mut self.cx)
        {
            let arrival = Arrival {
                wrappings: 0,
                is_streamed: true,
            };
            for datagram in datagrams {
                self.receive_detoured(from, arrival, &datagram);
            }
        }
    }

    fn on_frame(&mut self, id: StreamId, frame: &mut [u8], dialled: bool) -> Option<Closed> {
        let envelope = &mut self.transport.envelope;
        match envelope.unwrap_frame(frame, dialled, &mut self.cx) {
            Ok((message, exposed)) => {
                let closed = self.on_stream_message(id, message, exposed);
                self.transport.envelope.expose(false);
                closed
            }
            // The refusal is encrypted: failing to decrypt it shows the peer that the keys differ.
            Err(fault) => self.transport.refuse_stream(id, fault, true, &mut self.cx),
        }
    }

    /// `exposed` is true if the message arrived in plaintext although this node has keys.
    fn on_stream_message(&mut self, id: StreamId, bytes: &[u8], exposed: bool) -> Option<Closed> {
        let stream = self.transport.streams.get(id)?;
        let role = stream.role.clone();
        let peer = stream.peer;
        let mut unpacker = Unpacker::new();
        let (wire, message) = exchange::decode(bytes, peer, &mut unpacker, &mut self.cx);
        if exposed && !matches!(message, Ok(StreamMessage::Refusal(_))) {
            return self.transport.refuse_plaintext(id, wire, &mut self.cx);
        }
        let to = StreamWrite {
            id,
            wire,
            key: self.transport.envelope.key_in_hand,
            dialled: false,
        };
        let reply = |content, cx: &mut Cx| cx.push(Output::Write(to, content));
        let ended = match (&role, message) {
            (_, Err(fault)) => Err(fault),
            (_, Ok(message)) if self.members.blocks_stream(&message, peer, wire, &self.cx) => {
                Err(StreamFailure::NotAdmitted)
            }
            (Role::Inbound, Ok(StreamMessage::Ping(ping))) if ping.target == self.cx.name => {
                let ack = self.dialler().answer_ping(&ping, peer, wire);
                reply(ack, &mut self.cx);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Tunnel(ping))) if ping.target == self.cx.name => {
                let member = self.members.named(ping.source_name);
                match member.filter(|member| member.profile.addr == ping.source) {
                    Some(member) => {
                        self.transport
                            .accept_tunnel(id, &member.profile, &mut self.cx);
                        return None;
                    }
                    None => Err(StreamFailure::Declined),
                }
            }
            (Role::Inbound, Ok(StreamMessage::Serf(message))) => {
                self.on_serf_message(wire, &message);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Direct(message))) => {
                return self.on_streamed_message(to, &message, DirectKind::Message);
            }
            (Role::Inbound, Ok(StreamMessage::Call(message, kind))) => {
                return self.on_streamed_message(to, &message, kind);
            }
            (Role::Direct(message), Ok(StreamMessage::Ack(ack))) if ack.seq == *message as u32 => {
                if ack.payload == KEPT {
                    return self.transport.keep_stream(id, &mut self.cx);
                }
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Sync(sync))) => {
                let merged = self.merge(sync, peer, wire, false);
                merged.map(|()| self.answer_sync(&sync, peer, to))
            }
            (Role::Sync { purpose, .. }, Ok(StreamMessage::Sync(sync))) => {
                let merged = self.merge(sync, peer, wire, true);
                merged.map(|()| self.on_reply_merged(*purpose, peer))
            }
            (Role::Identify { target, .. }, Ok(StreamMessage::Ack(ack))) => {
                self.dialler().check_identity(ack.payload, target, peer)
            }
            (Role::Ping { seq, .. }, Ok(StreamMessage::Ack(ack))) if ack.seq == *seq => Ok(()),
            (Role::Inbound, Ok(StreamMessage::StateVersions(versions))) => {
                let list = answer_versions(versions, &self.states, &self.members, &self.cx).into();
                reply(StreamContent::States(list), &mut self.cx);
                Ok(())
            }
            (Role::State, Ok(StreamMessage::State(states))) => {
                for delta in native::Items::<StateDelta<'_>>::new(states).flatten() {
                    self.spreader().on_state(&delta, true);
                }
                Ok(())
            }
            (_, Ok(StreamMessage::Refusal(reason))) if role != Role::Inbound => {
                return self.transport.on_refusal(id, peer, reason, &mut self.cx);
            }
            (_, Ok(_)) => Err(StreamFailure::Protocol),
        };
        self.transport.end_stream(id, wire, ended, &mut self.cx)
    }

    fn on_streamed_message(
        &mut self,
        stream: StreamWrite,
        message: &Direct<'_>,
        kind: DirectKind,
    ) -> Option<Closed> {
        let Self { cx, members, .. } = self;
        self.direct
            .on_streamed_message(stream, message, kind, members, &mut self.transport, cx)
    }

    pub(super) fn expire_streams(&mut self) {
        while let Some(late) = self.transport.streams.late(&self.cx) {
            // A member that misses a probe is no fault of a stream, and must not be counted as one.
            match self.detector.stream() == Some(late) {
                true => self.close_probe_stream(),
                false => self.time_out_stream(late),
            }
        }
    }

    fn time_out_stream(&mut self, id: StreamId) {
        let closed = self
            .transport
            .fail_stream(id, StreamFailure::TimedOut, &mut self.cx);
        self.on_stream_closed(closed);
    }

    /// Reports the end of a stream to the part that opened it.
    fn on_stream_closed(&mut self, closed: Option<Closed>) {
        let Some(Closed { role, peer, result }) = closed else {
            return;
        };
        match role {
            Role::Identify {
                purpose,
                wire,
                target,
            } if result.is_ok() => {
                if self.dialler().on_identified(purpose, &target, (peer, wire)) {
                    self.advance_joins(false);
                }
            }
            Role::Sync { purpose, wire } | Role::Identify { purpose, wire, .. } => {
                let result = Some(result.map(|()| wire));
                if self.dialler().on_dial_ended(purpose, peer, result) {
                    self.advance_joins(false);
                }
            }
            Role::Direct(message) => {
                let Self {
                    cx,
                    paths,
                    transport,
                    ..
                } = self;
                self.direct
                    .on_stream_closed(message, result, paths, transport, cx);
            }
            Role::Ping { seq, target, .. } => {
                self.detector.on_stream_ping_done(seq, result.is_ok());
                if result.is_ok()
                    && let Some(slot) = self.members.table().find((&target).into())
                {
                    self.paths.on_silent(slot, &self.members, &mut self.cx);
                }
                if result == Err(StreamFailure::Refused) {
                    let Self { cx, members, .. } = self;
                    members.on_refusal(&target, cx);
                    self.detector.request_indirect_dials(seq, members, cx);
                }
            }
            Role::IndirectDial { seq, requester } => {
                if result == Err(StreamFailure::Refused) {
                    let to = requester;
                    self.cx.push(Output::Refused { seq, to });
                }
            }
            Role::Inbound | Role::State => {}
        }
    }
}
