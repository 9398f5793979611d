//! Messages that find and use a detour to a peer. They exist in the native wire format only.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::broadcast::trailing;
use super::{Fragment, RawName};

/// The content of [`Message::Path`](super::Message::Path): one leg of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PathMessage<'a> {
    /// The member at the start of this leg.
    #[serde(borrow)]
    pub(crate) sender: Endpoint<'a>,
    /// The [hash](Endpoint::hash) of the member at its end. Any other node ignores the message.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) recipient: u32,
    pub(crate) leg: Leg<'a>,
    /// How many other legs the body encloses, each of which has taken a detour itself.
    pub(crate) nesting: u8,
    pub(crate) body: PathBody<'a>,
    /// Identifies a challenge, and is repeated in its answers. Version 0.1.5 omits and ignores this.
    #[serde(deserialize_with = "trailing", skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<u32>,
}

/// A member at one address. A relay must not make a member that has moved look alive at its former address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Endpoint<'a> {
    #[serde(borrow)]
    pub(crate) name: RawName<'a>,
    /// The low 32 bits of the hash of its name and address, as in the view digest.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) hash: u32,
}

/// The place of a leg in its path. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Leg<'a> {
    /// The path has no relay.
    Only,
    /// The recipient is asked to relay the body to `target`.
    First {
        #[serde(borrow)]
        target: Endpoint<'a>,
    },
    /// The sender relays the body for `source`, from which it may have come over a stream.
    Second {
        source: Endpoint<'a>,
        streamed: bool,
    },
}

/// What a path carries. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PathBody<'a> {
    /// Tests a path.
    Challenge,
    /// Answers a challenge, on the path by which that came.
    Response,
    /// Suggests a relay for the member whose name hash ends in `target`.
    Hint {
        #[serde(with = "postcard::fixint::le")]
        target: u32,
        #[serde(borrow)]
        relay: RawName<'a>,
    },
    /// A complete datagram, with its label and encryption.
    Datagram(#[serde(serialize_with = "crate::wire::native::field::bytes")] &'a [u8]),
    /// A piece of a datagram that does not fit into another one.
    Fragment(Fragment<'a>),
    /// A challenge that follows unanswered ones. Its legs may take detours of their own.
    LastChallenge,
    /// Answers a challenge that came through `relay`, or directly, but on the sender's own path. The way by which it
    /// came may be cut in the other direction.
    Confirmation {
        #[serde(borrow)]
        relay: Option<RawName<'a>>,
    },
}

impl<'a> PathMessage<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        crate::wire::native::encode(self)
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
