//! The key and the flags of a query, which both messages and applications use.

use core::ops::BitOr;

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;

/// Identifies a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QueryKey {
    /// The Lamport time at which the query was sent.
    pub ltime: LamportTime,
    /// A random id chosen by the sender.
    pub id: u32,
}

/// The flags of a query or response. Unknown bits are preserved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct QueryFlags(u32);

impl QueryFlags {
    /// On a query, requests an ack from each matching member. On a response, marks it as an ack.
    pub const ACK: Self = Self(1);
    /// The query must not be rebroadcast.
    pub const NO_BROADCAST: Self = Self(2);
    /// The query's sender supports the checksummed native wire format, so responders and relays can
    /// use it without knowing the sender. HashiCorp's agents ignore and preserve this flag.
    pub const NATIVE: Self = Self(1 << 6);

    /// On a query, asks matching members without a response to decline. On a response, marks it as
    /// a decline. HashiCorp's agents ignore and preserve this flag.
    pub const NO_ANSWER: Self = Self(1 << 5);

    /// Creates flags from raw bits.
    #[must_use]
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// Returns the raw bits.
    #[must_use]
    pub const fn bits(self) -> u32 {
        self.0
    }

    /// Returns `true` if all of `flags` are set.
    #[must_use]
    pub const fn contains(self, flags: Self) -> bool {
        self.0 & flags.0 == flags.0
    }
}

impl BitOr for QueryFlags {
    type Output = Self;

    fn bitor(self, rhs: Self) -> Self {
        Self(self.0 | rhs.0)
    }
}
