//! Cuts a byte stream into msgpack values, within limits.
//!
//! The protocol has no length prefix: a value ends where its msgpack ends. [`Framer`] remembers how far
//! it has scanned, so bytes that arrive one by one cost no more than a single read. It checks the sizes
//! that a value declares before allocating.

use std::io;

use bytes::{Buf, BytesMut};
use rmp::Marker;
use rmpv::Value;
use serf_core::wire::MsgpackElement;
use tokio::io::{AsyncRead, AsyncReadExt};
use zeroize::Zeroize as _;

use super::codec::Malformed;

/// How large one value may be.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Bytes of its encoding.
    pub bytes: usize,
    /// Elements of all its lists and maps (a map entry counts as two).
    pub elements: usize,
    /// Levels of nesting.
    pub depth: usize,
}

impl Limits {
    /// The limits for requests, which any client can send.
    pub const REQUEST: Self = Self {
        bytes: 1 << 20,
        elements: 1 << 16,
        depth: 16,
    };
    /// For the requests of unauthenticated clients.
    pub const STRANGER: Self = Self {
        bytes: 16 << 10,
        elements: 1 << 10,
        depth: 16,
    };
    /// For responses, which may list every member of a large cluster.
    pub const RESPONSE: Self = Self {
        bytes: 256 << 20,
        elements: 16 << 20,
        depth: 16,
    };
}

/// Cuts bytes into values.
#[derive(Debug)]
pub struct Framer {
    limits: Limits,
    buffer: BytesMut,
    /// The bytes of the current value in `buffer` that have been scanned.
    scanned: usize,
    /// Elements still to come on each open level of nesting.
    open: Vec<u64>,
    elements: usize,
}

impl Framer {
    /// Starts with no bytes.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            buffer: BytesMut::new(),
            scanned: 0,
            open: Vec::new(),
            elements: 0,
        }
    }

    /// Changes the limits from the next value on.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Adds bytes that arrived.
    pub fn push(&mut self, bytes: &[u8]) {
        self.reserve(bytes.len());
        self.buffer.extend_from_slice(bytes);
    }

    /// True if a value has begun and not ended.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// The next whole value, or `None` until more bytes arrive.
    ///
    /// # Errors
    /// What arrived is not msgpack or passes a limit; the stream cannot be read any further.
    pub fn next_value(&mut self) -> Result<Option<Value>, Malformed> {
        if !self.scan()? {
            return Ok(None);
        }
        let whole = &mut self.buffer[..self.scanned];
        let value = rmpv::decode::read_value(&mut &*whole);
        // It may have been a request with a key.
        whole.zeroize();
        if self.scanned == self.buffer.len() {
            // This releases the capacity that one large message needed.
            self.buffer = BytesMut::new();
        } else {
            self.buffer.advance(self.scanned);
        }
        self.scanned = 0;
        self.elements = 0;
        value
            .map(Some)
            .map_err(|error| Malformed::Syntax(error.to_string()))
    }

    /// Reserves capacity for more bytes, and zeroes the old buffer if they move.
    fn reserve(&mut self, more: usize) {
        let len = self.buffer.len();
        if self.buffer.capacity() - len < more {
            let mut larger = BytesMut::with_capacity(len + more.max(len));
            larger.extend_from_slice(&self.buffer);
            self.buffer.zeroize();
            self.buffer = larger;
        }
    }

    /// Scans for the end of the current value. Returns `true` when `scanned` has reached it.
    fn scan(&mut self) -> Result<bool, Malformed> {
        loop {
            let rest = &self.buffer[self.scanned..];
            if rest.first() == Some(&Marker::Reserved.to_u8()) {
                return Err(Malformed::Syntax("the reserved type 0xc1".to_owned()));
            }
            let Some(MsgpackElement { bytes, children }) = MsgpackElement::at(rest) else {
                return Ok(false);
            };
            let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
            let end = self.scanned.saturating_add(bytes);
            if end > self.limits.bytes {
                return Err(Malformed::TooLarge {
                    limit: self.limits.bytes,
                });
            }
            if end > self.buffer.len() {
                return Ok(false);
            }
            self.scanned = end;
            if children > 0 {
                self.descend(children)?;
            } else if self.ascend() {
                return Ok(true);
            }
        }
    }

    fn descend(&mut self, children: u64) -> Result<(), Malformed> {
        let limit = self.limits.elements;
        self.elements = usize::try_from(children)
            .ok()
            .and_then(|children| self.elements.checked_add(children))
            .filter(|elements| *elements <= limit)
            .ok_or(Malformed::TooMany { limit })?;
        if self.open.len() == self.limits.depth {
            return Err(Malformed::TooDeep {
                limit: self.limits.depth,
            });
        }
        self.open.push(children);
        Ok(())
    }

    /// Completes one element. Returns `true` if that completes the whole value.
    fn ascend(&mut self) -> bool {
        while let Some(left) = self.open.last_mut() {
            *left -= 1;
            if *left > 0 {
                return false;
            }
            self.open.pop();
        }
        true
    }
}

impl Drop for Framer {
    fn drop(&mut self) {
        self.buffer.zeroize();
    }
}

/// Reads values from a connection.
#[derive(Debug)]
pub struct FrameReader<R> {
    source: R,
    framer: Framer,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Reads from `source`, within `limits`.
    pub fn new(source: R, limits: Limits) -> Self {
        Self {
            source,
            framer: Framer::new(limits),
        }
    }

    /// Changes the limits from the next value on.
    pub fn set_limits(&mut self, limits: Limits) {
        self.framer.set_limits(limits);
    }

    /// True if a value has begun and not ended.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.framer.is_partial()
    }

    /// Whether a whole value is already buffered.
    ///
    /// # Errors
    /// As [`Framer::next_value`].
    pub fn buffered(&mut self) -> Result<Option<Value>, Malformed> {
        self.framer.next_value()
    }

    /// Reads once. Returns `false` at the end of the stream. Cancel safe.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn fill(&mut self) -> io::Result<bool> {
        self.framer.reserve(4096);
        Ok(self.source.read_buf(&mut self.framer.buffer).await? > 0)
    }
}
