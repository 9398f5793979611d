//! Datagram encoding.

use alloc::vec::Vec;

use super::compress::Compressor;
use super::kind;
use super::message::append_message;
use crate::secret;
use crate::wire::message::Message;

/// The maximum number of messages written to one packet. Older peers misread the length table of a
/// compound with more than 127.
pub const MAX_WRITTEN_PARTS: usize = 127;

/// The length of the checksum and its type byte.
const CRC_HEADER: usize = 5;

/// Appends a packet to the caller's buffer, allocating only to grow it. Call
/// [`finish`](Self::finish) to complete it.
#[derive(Debug)]
#[must_use = "a packet without `finish` cannot be read"]
pub struct PacketWriter<'b> {
    buf: &'b mut Vec<u8>,
    start: usize,
    /// The maximum length of `buf`, including headers.
    limit: usize,
    crc: bool,
    count: usize,
    lens: [u16; MAX_WRITTEN_PARTS],
}

impl<'b> PacketWriter<'b> {
    /// Starts a packet of at most `budget` bytes, including headers. `crc` adds a checksum, which
    /// only members that support protocol version 5 or later understand.
    pub fn new(buf: &'b mut Vec<u8>, budget: usize, crc: bool) -> Self {
        let start = buf.len();
        buf.resize(start + if crc { CRC_HEADER } else { 0 }, 0);
        Self {
            limit: start.saturating_add(budget),
            start,
            buf,
            crc,
            count: 0,
            lens: [0; MAX_WRITTEN_PARTS],
        }
    }

    /// Adds a message. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the message is not in the packet"]
    pub fn push(&mut self, message: &Message<'_>) -> bool {
        if message_min_len(message) > self.remaining() {
            return false;
        }
        self.push_with(|out| append_message(out, message))
    }

    /// Like [`push`](Self::push), for a message encoded by [`append_message`] or by a peer. The
    /// bytes are copied verbatim, which preserves fields of newer versions.
    #[must_use = "false means that the message is not in the packet"]
    pub fn push_encoded(&mut self, message: &[u8]) -> bool {
        self.push_with(|out| out.extend_from_slice(message))
    }

    fn push_with(&mut self, append: impl FnOnce(&mut Vec<u8>)) -> bool {
        if self.count == MAX_WRITTEN_PARTS {
            return false;
        }
        let start = self.buf.len();
        let room = self.remaining();
        append(self.buf);
        match u16::try_from(self.buf.len() - start) {
            Ok(len) if len > 0 && usize::from(len) <= room => {
                self.lens[self.count] = len;
                self.count += 1;
                true
            }
            _ => {
                secret::truncate(self.buf, start);
                false
            }
        }
    }

    /// Returns the bytes available for the next message, after framing.
    #[must_use]
    pub fn remaining(&self) -> usize {
        let headers = compound_header_len(self.count + 1);
        self.limit.saturating_sub(self.buf.len() + headers)
    }

    /// Returns `true` if the packet has no messages.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Finishes the packet and returns its length in bytes. An empty packet is removed and has
    /// length zero. A compressor is applied only if the result is smaller.
    pub fn finish(self, compressor: Option<&mut Compressor>) -> usize {
        if self.is_empty() {
            self.buf.truncate(self.start);
            return 0;
        }
        let content = self.start + if self.crc { CRC_HEADER } else { 0 };
        insert_compound_header(self.buf, content, &self.lens[..self.count]);
        if let Some(compressor) = compressor {
            compressor.compress(self.buf, content, false);
        }
        if self.crc {
            let sum = crc32fast::hash(&self.buf[content..]).to_be_bytes();
            self.buf[self.start] = kind::CRC;
            self.buf[self.start + 1..content].copy_from_slice(&sum);
        }
        self.buf.len() - self.start
    }
}

/// A single message needs no compound header.
const fn compound_header_len(count: usize) -> usize {
    if count > 1 { 2 + 2 * count } else { 0 }
}

fn insert_compound_header(buf: &mut Vec<u8>, at: usize, lens: &[u16]) {
    let header = compound_header_len(lens.len());
    if header == 0 {
        return;
    }
    let end = buf.len();
    buf.resize(end + header, 0);
    buf.copy_within(at..end, at + header);
    let (head, table) = buf[at..at + header].split_at_mut(2);
    head.copy_from_slice(&[
        kind::COMPOUND,
        u8::try_from(lens.len()).expect("at most 127 messages are written"),
    ]);
    for (entry, len) in table.as_chunks_mut().0.iter_mut().zip(lens) {
        *entry = len.to_be_bytes();
    }
}

/// Returns a lower bound on the encoded length. Filling a packet tries many messages that do not
/// fit, and this avoids encoding most of them.
fn message_min_len(message: &Message<'_>) -> usize {
    match message {
        Message::Alive(m) => {
            let ip = if m.addr.is_ipv4() { 4 } else { 16 };
            51 + m.name.as_bytes().len() + ip + m.meta.len()
        }
        Message::Suspect(m) | Message::Dead(m) => {
            27 + m.name.as_bytes().len() + m.from.as_bytes().len()
        }

        _ => 2,
    }
}
