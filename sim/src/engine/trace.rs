//! The rolling hash of a run: every input, every action, in order.

use std::fmt;

use serf_core::Event;
use xxhash_rust::xxh3::xxh3_64;

/// A 16-byte fingerprint of a run. Identical runs have equal hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceHash {
    /// The number of inputs and actions.
    pub entries: u64,
    /// The hash over all of them.
    pub hash: u64,
}

impl fmt::Display for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}/{}", self.hash, self.entries)
    }
}

/// The kinds of entries; the numbers are part of the hash.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Entry {
    Datagram = 1,
    Stream = 2,
    Accept = 3,
    Tick = 4,
    Op = 5,
    SendDatagram = 16,
    OpenStream = 17,
    WriteStream = 18,
    CloseStream = 19,
    Event = 20,
    Done = 21,
    Wait = 22,
    Answer = 23,
    QueryEnded = 24,
    #[cfg(feature = "internal")]
    OwnSocket = 40,
}

#[derive(Debug, Clone)]
pub(crate) struct Trace {
    entries: u64,
    hash: u64,
}

impl Trace {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            entries: 0,
            hash: seed,
        }
    }

    pub(crate) fn hash(&self) -> TraceHash {
        TraceHash {
            entries: self.entries,
            hash: self.hash,
        }
    }

    /// Adds an entry's kind, time, node and one associated number.
    pub(crate) fn add(&mut self, entry: Entry, now: u64, node: usize, number: u64) {
        self.entries += 1;
        self.word((entry as u64) << 56 ^ (node as u64) << 32 ^ number);
        // The next call of `word` mixes this in.
        self.hash = self.hash.wrapping_add(now);
    }

    /// Adds bytes that belong to the last entry.
    #[inline]
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.word(xxh3_64(bytes));
    }

    /// Adds a number that belongs to the last entry.
    pub(crate) fn number(&mut self, number: u64) {
        self.word(number);
    }

    pub(crate) fn event(&mut self, event: &Event) {
        match event {
            Event::Member(change) => {
                self.bytes(change.member.name().as_bytes());
                self.word((change.kind as u64) << 32 | u64::from(change.member.incarnation()));
            }
            Event::Suspected { member, by } => {
                self.bytes(member.name().as_bytes());
                self.bytes(by.as_bytes());
                self.word(u64::from(member.incarnation()));
            }
            Event::User(event) => {
                self.bytes(event.name.as_bytes());
                self.bytes(&event.payload);
                self.word(event.ltime.get() << 1 | u64::from(event.coalesce));
            }
            Event::Message { from, payload } => {
                self.bytes(from.as_bytes());
                self.bytes(payload);
            }
            Event::Request(request) => {
                self.bytes(request.from.as_bytes());
                self.bytes(&request.payload);
                self.word(request.timeout.as_nanos() as u64);
            }
            // Rare events are hashed by their `Debug` text, which also covers fields that are added
            // later.
            other => self.bytes(format!("{other:?}").as_bytes()),
        }
    }

    /// Mixes in a word. This is a bijection on the hash, so earlier differences are never lost.
    #[inline]
    fn word(&mut self, word: u64) {
        let mixed = word.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.hash =
            (self.hash.rotate_left(23) ^ mixed ^ (mixed >> 32)).wrapping_mul(0xf135_7aea_2e62_a9c5);
    }
}
