//! Writing messages to streams.

use alloc::vec::Vec;

use super::Transport;
use crate::action::{Action, StreamId};
use crate::member::VersionRange;
use crate::message::{StreamMessage, SyncState};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::swim::record::{Record, State};
use crate::wire::memberlist::{self, Compressor};
use crate::wire::{Wire, native};

/// What a state exchange has besides its entries and the state, at the most: headers, seal, label.
const FRAME_ROOM: usize = 512;

/// The stream to which a message is written, and in which form.
#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct StreamWrite {
    pub(in crate::node) id: StreamId,
    pub(in crate::node) wire: Wire,
    /// The index in the keyring of the key that encrypts the message.
    pub(in crate::node) key: u8,
    /// Whether this node opened the stream.
    pub(in crate::node) dialled: bool,
}

impl StreamWrite {
    /// For a stream that this node opened.
    pub(in crate::node) const fn request(id: StreamId, wire: Wire, key: u8) -> Self {
        Self {
            id,
            wire,
            key,
            dialled: true,
        }
    }

    /// For a stream that the peer opened.
    pub(in crate::node) const fn reply(id: StreamId, wire: Wire, key: u8) -> Self {
        Self {
            id,
            wire,
            key,
            dialled: false,
        }
    }
}

impl Transport {
    pub(in crate::node) fn write_message(
        &mut self,
        to: StreamWrite,
        buf: &mut Vec<u8>,
        message: &StreamMessage<'_>,
        cx: &mut Cx,
    ) -> Action {
        let start = buf.len();
        match to.wire {
            Wire::Native => native::write_stream_message(buf, message),
            Wire::Memberlist => {
                let mut compressor = Compressor::new();
                let compressor = cx.params.compress_streams.then_some(&mut compressor);
                memberlist::write_stream_message(buf, message, compressor)
            }
        };
        self.write_stream(to, buf, start, cx)
    }

    /// Has the frame written that begins at `start`, in its envelope.
    pub(in crate::node) fn write_stream(
        &mut self,
        to: StreamWrite,
        buf: &mut Vec<u8>,
        start: usize,
        cx: &mut Cx,
    ) -> Action {
        self.envelope.wrap_frame(buf, start, to.key, to.dialled, cx);
        let len = (buf.len() - start) as u64;
        cx.counters.stream_bytes_sent += len;
        if to.wire == Wire::Memberlist {
            cx.counters.memberlist_stream_bytes_sent += len;
        }
        Action::WriteStream { id: to.id }
    }

    /// Writes a refusal, in clear unless `sealed`.
    pub(in crate::node) fn write_refusal(
        &mut self,
        reason: &str,
        wire: Wire,
        sealed: bool,
        buf: &mut Vec<u8>,
        cx: &mut Cx,
    ) {
        let (start, refusal) = (buf.len(), StreamMessage::Refusal(reason));
        match wire {
            Wire::Native => native::write_stream_message(buf, &refusal),
            Wire::Memberlist => memberlist::write_stream_message(buf, &refusal, None),
        };
        if sealed {
            self.envelope.seal_frame(buf, start, 0);
        }
        cx.counters.stream_bytes_sent += (buf.len() - start) as u64;
    }
}

/// Writes a state exchange on the native wire: all members, then Serf's `state`.
pub(in crate::node) fn write_sync(
    buf: &mut Vec<u8>,
    join: bool,
    state: &[u8],
    members: &Members,
    cx: &mut Cx,
) {
    let mut versions = VersionRange::EMPTY;
    members.table().census().survey(&mut versions);
    let budget = cx
        .params
        .max_stream_message
        .saturating_sub(state.len() + FRAME_ROOM);
    // About what members take with short names and few tags; it saves growing step by step.
    buf.reserve((members.table().len() * 64).min(budget));
    let mut writer = native::SyncWriter::new(buf, join, versions, budget);
    for (slot, record) in members.table().iter() {
        let Record {
            profile,
            intent,
            incarnation,
            ..
        } = record;
        let state = sync_state(members.state_for_peers(slot, record));
        if !writer.push_encoded(state, *intent, *incarnation, &profile.announced) {
            cx.counters.sync_entries_left_out += 1;
        }
    }
    writer.finish(state);
}

/// Writes a state exchange on the memberlist wire: all members, then Serf's `state`.
pub(in crate::node) fn write_memberlist_sync(
    buf: &mut Vec<u8>,
    join: bool,
    state: &[u8],
    members: &Members,
    cx: &mut Cx,
) {
    let budget = cx
        .params
        .max_stream_message
        .saturating_sub(state.len() + FRAME_ROOM);
    let mut writer = memberlist::SyncWriter::new(buf, join, budget);
    for (slot, record) in members.table().iter() {
        let state = sync_state(members.state_for_peers(slot, record));
        if !writer.push_profile(state, record.incarnation, &record.profile) {
            cx.counters.sync_entries_left_out += 1;
        }
    }
    let mut compressor = Compressor::new();
    let compressor = cx.params.compress_streams.then_some(&mut compressor);
    writer.finish(state, compressor);
}

pub(in crate::node) const fn sync_state(state: State) -> SyncState {
    match state {
        State::Alive => SyncState::Alive,
        State::Suspect => SyncState::Suspect,
        State::Dead => SyncState::Dead,
        State::Left => SyncState::Left,
    }
}
