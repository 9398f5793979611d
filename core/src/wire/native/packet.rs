//! Datagrams: a checksum followed by messages.

use alloc::vec::Vec;

use serde::Serialize;

use super::alive::{Announcement, append_alive, read_alive};
use super::probe::{
    append_accusation, append_ack, append_ping, read_accusation, read_ack, read_ping,
};
use super::serf::{append_serf, read_serf};
use super::sized::{append, begin_sized, end_sized, next_sized, take};
use super::{CHECKSUM_LEN, FIRST_BYTE, MessageError, check_first_byte, checksum, kind};
use crate::wire::message::Message;

pub(super) const HEADER_LEN: usize = 1 + CHECKSUM_LEN;

/// Appends a packet to the caller's buffer, allocating only to grow it.
///
/// Call [`finish`](Self::finish) to write the checksum; receivers drop a packet without it.
#[derive(Debug)]
#[must_use = "a packet without `finish` has no checksum"]
pub struct PacketWriter<'b> {
    buf: &'b mut Vec<u8>,
    start: usize,
    /// The maximum length of `buf`.
    limit: usize,
}

impl<'b> PacketWriter<'b> {
    /// Starts a packet of at most `budget` bytes, including the header.
    #[inline]
    pub fn new(buf: &'b mut Vec<u8>, budget: usize) -> Self {
        let start = buf.len();
        buf.extend_from_slice(&[FIRST_BYTE, 0, 0, 0, 0]);
        Self {
            limit: start.saturating_add(budget),
            start,
            buf,
        }
    }

    /// Adds a message. Returns `false` and changes nothing if it exceeds the remaining budget. A
    /// shorter message may still fit.
    // Inlining halves the cost when the caller knows the kind.
    #[must_use = "false means that the message is not in the packet"]
    #[inline(always)]
    pub fn push(&mut self, message: &Message<'_>) -> bool {
        if message_min_len(message) > self.remaining() {
            return false;
        }
        let start = begin_sized(self.buf);
        append_message(self.buf, message);
        end_sized(self.buf, self.limit, start)
    }

    /// Like [`push`](Self::push), for a [`Message::Alive`] whose fields are already encoded.
    #[must_use = "false means that the message is not in the packet"]
    pub(crate) fn push_alive(&mut self, incarnation: u32, announced: &Announcement) -> bool {
        announced.append_sized(self.buf, self.limit, kind::ALIVE, [incarnation.into()])
    }

    /// Returns the remaining budget in bytes. A message needs its length (one byte, or two from 128
    /// bytes), its kind (one byte) and its fields.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.limit.saturating_sub(self.buf.len())
    }

    /// Returns `true` if the packet has no messages.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buf.len() == self.start + HEADER_LEN
    }

    /// Finishes the packet and returns its length in bytes. An empty packet is removed and has
    /// length zero.
    #[inline]
    pub fn finish(self) -> usize {
        if self.is_empty() {
            self.buf.truncate(self.start);
            return 0;
        }
        let packet = &mut self.buf[self.start..];
        let sum = checksum(&packet[HEADER_LEN..]);
        packet[1..HEADER_LEN].copy_from_slice(&sum);
        packet.len()
    }
}

/// Appends a message's kind and fields, without the length prefix that it has in a packet.
#[inline(always)]
pub fn append_message(out: &mut Vec<u8>, message: &Message<'_>) {
    match message {
        Message::Ping(m) => {
            out.push(kind::PING);
            append_ping(out, m);
        }
        Message::Ack(m) => {
            out.push(kind::ACK);
            append_ack(out, m);
        }
        Message::IndirectPing(m) => append_rare(out, &(kind::INDIRECT_PING, m)),
        Message::Nack(m) => append_rare(out, &(kind::NACK, m)),
        Message::Suspect(m) => append_accusation(out, kind::SUSPECT, m),
        Message::Alive(m) => {
            out.push(kind::ALIVE);
            append_alive(out, m);
        }
        Message::Dead(m) => append_accusation(out, kind::DEAD, m),
        Message::Serf(m) => append_serf(out, m),
        Message::Digest(m) => append_rare(out, &(kind::DIGEST, m)),
        Message::Direct(m) => append_rare(out, &(kind::DIRECT, m)),
        Message::DirectAck(id) => append_rare(out, &(kind::DIRECT_ACK, id)),
        Message::StateDigest(m) => append_rare(out, &(kind::STATE_DIGEST, m)),
        Message::State(m) => append_rare(out, &(kind::STATE, m)),
        Message::IndirectDial(m) => append_rare(out, &(kind::INDIRECT_DIAL, m)),
        Message::Refused(m) => append_rare(out, &(kind::REFUSED, m)),
        Message::BatchOffer(m) => append_rare(out, &(kind::BATCH_OFFER, m)),
        Message::Hop(m) => append_rare(out, &(kind::HOP, m)),
        Message::HopAck(m) => append_rare(out, &(kind::HOP_ACK, m)),
        Message::Checksums(m) => append_rare(out, &(kind::CHECKSUMS, m)),
        Message::Path(encoded) => {
            out.push(kind::PATH);
            out.extend_from_slice(encoded);
        }
        Message::Recipient(id) => append_rare(out, &(kind::RECIPIENT, id.to_le_bytes())),
    }
}

/// Encodes an infrequent message out of line, to keep callers small.
#[inline(never)]
fn append_rare<T: Serialize>(out: &mut Vec<u8>, message: &T) {
    append(out, message);
}

/// Returns a lower bound on the encoded length. Filling a packet tries many messages that do not
/// fit, and this avoids encoding most of them.
#[inline(always)]
fn message_min_len(message: &Message<'_>) -> usize {
    // The length, the kind, and one byte per integer and string length.
    match message {
        Message::Alive(m) => {
            let addr = if m.addr.is_ipv4() { 6 } else { 18 };
            12 + m.name.as_bytes().len() + addr + m.meta.len()
        }
        Message::Suspect(m) | Message::Dead(m) => {
            5 + m.name.as_bytes().len() + m.from.as_bytes().len()
        }
        Message::State(m) => 6 + m.node.as_bytes().len() + m.changes.len(),
        _ => 3,
    }
}

/// Verifies a packet's envelope and returns an iterator over its messages. They are decoded lazily
/// and borrow from `packet`.
///
/// # Errors
/// Fails if the protocol or version is unknown, or the packet is corrupt.
#[inline]
pub fn read_packet(packet: &[u8]) -> Result<Messages<'_>, PacketError> {
    let (&first, rest) = packet.split_first().ok_or(PacketError::Foreign)?;
    check_first_byte(first, PacketError::Foreign, PacketError::Version)?;
    match rest.split_first_chunk::<CHECKSUM_LEN>() {
        Some((sum, messages)) if *sum == checksum(messages) => Ok(Messages { rest: messages }),
        _ => Err(PacketError::Corrupt),
    }
}

/// The reason why a packet cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PacketError {
    /// The packet is empty, or its first byte does not belong to the native format.
    #[error("a packet of another protocol")]
    Foreign,
    /// The version of the native format is unknown.
    #[error("a packet of unknown version {0}")]
    Version(u8),
    /// The packet is shorter than its header, or the checksum does not match.
    #[error("a damaged packet")]
    Corrupt,
}

/// An iterator over a packet's messages.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct Messages<'a> {
    rest: &'a [u8],
}

impl<'a> Messages<'a> {
    /// Returns the next message undecoded, for [`read_message`].
    #[inline(always)]
    pub fn next_encoded(&mut self) -> Option<Result<&'a [u8], MessageError>> {
        Some(next_sized(&mut self.rest)?.ok_or(MessageError::Malformed))
    }
}

impl<'a> Iterator for Messages<'a> {
    type Item = Result<Message<'a>, MessageError>;

    // Inlined, because returning a message through `Option<Result<_>>` costs as much as decoding
    // it.
    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        match self.next_encoded()? {
            Ok(message) => Some(read_message(message)),
            Err(error) => Some(Err(error)),
        }
    }
}

impl core::iter::FusedIterator for Messages<'_> {}

/// Decodes a message's kind and fields, without the length prefix that it has in a packet.
///
/// # Errors
/// Fails if the kind is unknown or the message is malformed.
#[inline(always)]
pub fn read_message(message: &[u8]) -> Result<Message<'_>, MessageError> {
    match message.split_first() {
        Some((&kind::PING, fields)) => read_ping(fields).map(Message::Ping),
        Some((&kind::ACK, fields)) => read_ack(fields).map(Message::Ack),
        Some((&kind::ALIVE, fields)) => read_alive(fields).map(Message::Alive),
        _ => return read_other(message),
    }
    .ok_or(MessageError::Malformed)
}

/// Decodes the kinds that have no fast path.
#[inline(never)]
fn read_other(message: &[u8]) -> Result<Message<'_>, MessageError> {
    let (&kind, fields) = message.split_first().ok_or(MessageError::Malformed)?;
    match kind {
        kind::INDIRECT_PING => take(fields).map(|(m, _)| Message::IndirectPing(m)),
        kind::NACK => take(fields).map(|(m, _)| Message::Nack(m)),
        kind::SUSPECT => read_accusation(fields).map(Message::Suspect),
        kind::DEAD => read_accusation(fields).map(Message::Dead),
        kind::DIGEST => take(fields).map(|(m, _)| Message::Digest(m)),
        kind::DIRECT => take(fields).map(|(m, _)| Message::Direct(m)),
        kind::DIRECT_ACK => take(fields).map(|(id, _)| Message::DirectAck(id)),
        kind::STATE_DIGEST => take(fields).map(|(m, _)| Message::StateDigest(m)),
        kind::STATE => take(fields).map(|(m, _)| Message::State(m)),
        kind::INDIRECT_DIAL => take(fields).map(|(m, _)| Message::IndirectDial(m)),
        kind::REFUSED => take(fields).map(|(m, _)| Message::Refused(m)),
        kind::BATCH_OFFER => take(fields).map(|(m, _)| Message::BatchOffer(m)),
        kind::HOP => take(fields).map(|(m, _)| Message::Hop(m)),
        kind::HOP_ACK => take(fields).map(|(m, _)| Message::HopAck(m)),
        kind::RECIPIENT => take(fields).map(|(id, _)| Message::Recipient(u16::from_le_bytes(id))),
        kind::PATH => Some(Message::Path(fields)),
        kind::CHECKSUMS => take(fields).map(|(m, _)| Message::Checksums(m)),
        _ => return read_serf(kind, fields).map(Message::Serf),
    }
    .ok_or(MessageError::Malformed)
}
