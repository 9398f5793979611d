//! Writing messages to streams.

use alloc::vec::Vec;

use super::Transport;
use crate::action::Action;
use crate::context::Cx;
use crate::context::outbox::StreamWrite;
use crate::wire::memberlist::{self, Compressor};
use crate::wire::message::StreamMessage;
use crate::wire::{Wire, native};

/// An upper bound on what a stream's frame adds to the payload.
pub(crate) const FRAME_OVERHEAD: usize = 1024;

impl Transport {
    pub(crate) fn write_message(
        &mut self,
        to: StreamWrite,
        buf: &mut Vec<u8>,
        message: &StreamMessage<'_>,
        cx: &mut Cx,
    ) -> Action {
        if let StreamMessage::Direct(direct) | StreamMessage::Call(direct, _) = message {
            // The fields after the payload would otherwise move it to a larger buffer.
            buf.reserve(direct.payload.len() + FRAME_OVERHEAD);
            self.streams.on_written(to.id, direct.payload.len(), cx);
        }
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

    /// Returns the action that writes the push/pull at `start`, and gives its stream the time to carry it.
    pub(crate) fn write_sync(
        &mut self,
        to: StreamWrite,
        buf: &mut Vec<u8>,
        start: usize,
        cx: &mut Cx,
    ) -> Action {
        self.streams.on_written(to.id, buf.len() - start, cx);
        self.write_stream(to, buf, start, cx)
    }

    /// Wraps the frame at `start` in its envelope, and returns the action that writes it.
    fn write_stream(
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

    /// Writes a refusal, in plaintext unless `sealed`.
    pub(crate) fn write_refusal(
        &mut self,
        reason: &str,
        wire: Wire,
        sealed: bool,
        buf: &mut Vec<u8>,
        cx: &mut Cx,
    ) {
        let start = buf.len();
        let refusal = StreamMessage::Refusal(reason);
        match wire {
            Wire::Native => native::write_stream_message(buf, &refusal),
            Wire::Memberlist => memberlist::write_stream_message(buf, &refusal, None),
        };
        if sealed {
            self.envelope.seal_frame(buf, start, 0, cx);
        }
        cx.counters.stream_bytes_sent += (buf.len() - start) as u64;
    }
}
