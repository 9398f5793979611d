//! Messages about per-node [state](crate::NodeState). They exist in the native wire format only.

use serde::{Deserialize, Serialize};

use super::RawName;
use crate::clock::LamportTime;

/// A hash of the sender's copy of all live members' state, piggybacked on a ping or an ack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest<'a> {
    /// The sender.
    #[serde(borrow)]
    pub from: RawName<'a>,
    /// The hash, which is equal on nodes with equal copies.
    pub digest: u32,
}

/// The version of a node's copy of one member's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateVersion<'a> {
    /// The member.
    #[serde(borrow)]
    pub node: RawName<'a>,
    /// The generation. A member that has lost its state starts a new one.
    pub generation: u64,
    /// The copy has all changes up to this version.
    pub upto: LamportTime,
}

/// The changes to a member's state after version `since`, up to and including `upto`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDelta<'a> {
    /// The member.
    #[serde(borrow)]
    pub node: RawName<'a>,
    /// Its generation.
    pub generation: u64,
    /// Changes up to this version are omitted. Zero means that the delta has the full state.
    pub since: LamportTime,
    /// The last version.
    pub upto: LamportTime,
    /// The encoded [changes](StateChange). In a packet, an empty list means that new changes have
    /// to be fetched.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub changes: &'a [u8],
}

/// A key that was set or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateChange<'a> {
    /// The version of the change.
    pub version: LamportTime,
    /// The key.
    pub key: &'a str,
    /// The value, or `None` if the key was removed.
    pub value: Option<&'a str>,
    /// The remaining time to live in milliseconds. Zero means that the value never expires.
    pub ttl: u64,
}
