//! Streams: one message each way (wire-protocol reference, section 4).

use alloc::vec::Vec;

use super::compress::{Compressor, Unpacker};
use super::error::{MessageError, StreamError};
use super::field::{Origin, read_str};
use super::frame::read_user_header;
use super::kind;
use super::message::{append_ack, append_ping, read_ack, read_ping};
use super::serf::{append_serf_message, read_serf_message};
use super::sync::{append_sync, read_sync};
use crate::wire::message::StreamMessage;
use crate::wire::msgpack::{Reader, append_record, append_text, append_uint, record};

/// Decodes a complete unlabelled, decrypted message. Use [`Framing`](super::Framing) to find its
/// end. Trailing bytes are ignored. `cap` is the maximum decompressed size in bytes.
///
/// # Errors
/// Fails if the message is invalid; see [`StreamError`].
pub fn read_stream_message<'a>(
    received: &'a [u8],
    origin: Origin,
    unpacker: &'a mut Unpacker,
    cap: usize,
) -> Result<StreamMessage<'a>, StreamError> {
    let content = match received.split_first() {
        Some((&kind::COMPRESS, body)) => {
            unpacker.inflate(body, cap)?;
            &unpacker.inflated
        }
        _ => received,
    };
    let (&kind, body) = content.split_first().ok_or(MessageError::Empty)?;
    let reader = &mut Reader::new(body);
    Ok(match kind {
        kind::PING => StreamMessage::Ping(read_ping(reader, origin)?),
        kind::ACK => StreamMessage::Ack(read_ack(reader)?),
        kind::PUSH_PULL => StreamMessage::Sync(read_sync(reader, origin)?),
        kind::USER => {
            let len = read_user_header(reader)?;
            StreamMessage::Serf(read_serf_message(reader.take(len)?)?)
        }
        kind::ERROR => StreamMessage::Refusal(read_refusal(reader)?),
        _ => return Err(MessageError::Unknown { kind }.into()),
    })
}

fn read_refusal<'a>(reader: &mut Reader<'a>) -> Result<&'a str, MessageError> {
    let mut text = "";
    record!(reader: MessageError, {
        b"Error" => text = read_str(reader)?,
    })
    .map(|()| text)
}

/// Appends a complete message to `buf` and returns its length in bytes. The entries of a
/// [`Sync`](crate::message::Sync) must already be encoded; use [`SyncWriter`](super::SyncWriter) to
/// build one. As in memberlist, a compressor is applied even if the result is larger.
pub fn write_stream_message(
    buf: &mut Vec<u8>,
    message: &StreamMessage<'_>,
    compressor: Option<&mut Compressor>,
) -> usize {
    let start = buf.len();
    match message {
        StreamMessage::Ping(m) => append_ping(buf, m),
        StreamMessage::Ack(m) => append_ack(buf, m),
        StreamMessage::Sync(m) => append_sync(buf, m),
        StreamMessage::Serf(m) => {
            append_serf_message(buf, m);
            let len = buf.len() - start;
            let header = &mut alloc::vec![kind::USER];
            append_record!(header, { b"UserMsgLen" => append_uint(len as u64), });
            buf.splice(start..start, header.drain(..));
        }
        StreamMessage::Refusal(text) => {
            buf.push(kind::ERROR);
            append_record!(buf, { b"Error" => append_text(text.as_bytes()), });
        }
        // Native-only messages have no encoding in this format.
        StreamMessage::Direct(_)
        | StreamMessage::Call(..)
        | StreamMessage::BatchRequest(_)
        | StreamMessage::Batch(_)
        | StreamMessage::Tunnel(_)
        | StreamMessage::StateVersions(_)
        | StreamMessage::State(_) => {}
    }
    if let Some(compressor) = compressor {
        compressor.compress(buf, start, true);
    }
    buf.len() - start
}
