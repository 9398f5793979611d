//! What a link queues: a payload, or a fragment of one, with the range that its receiver has to cover.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ring::Sector;
use crate::action::CommandId;
use crate::time::Instant;
use crate::wire::message::{Class, Payload, Topic};

/// The size of a subtree that may be left to repair when there are no links to spare.
const FEW_MEMBERS: u32 = 64;

/// A payload on its way to a peer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Item {
    pub(crate) payload: Arc<[u8]>,
    /// An upper bound on the bytes that it takes in a packet.
    pub(super) size: usize,
    /// The ring positions after its own that the peer has to cover, and the members known there.
    pub(super) span: u64,
    pub(super) members: u32,
    /// Whether this node has taken that range back, and covers it itself.
    pub(super) is_reclaimed: bool,
    /// The command that waits for this item.
    pub(super) command: Option<CommandId>,
    /// The lower half of the id of the direct message that this is, or is a fragment of.
    pub(super) message: Option<u32>,
    /// The topic, if this is a repair delta or a fragment of one.
    pub(super) delta: Option<Topic>,
    pub(super) class: Option<Class>,
    pub(super) created: Instant,
    pub(super) attempts: u8,
    /// The last two packets that have carried it. A late ack of either ends its retransmissions.
    packets: [u32; 2],
    /// Whether this node forwards it for a parent.
    pub(super) is_forwarded: bool,
    /// Whether it bypasses a forwarder.
    pub(super) is_bypass: bool,
    /// Whether the budget has to pay for it, because it may duplicate a copy that is only late.
    pub(super) is_guess: bool,
    /// Whether its receiver is close on the ring, and so probably on this side of a partition.
    pub(super) is_near: bool,
    /// Whether it is dropped if its first transmission times out.
    pub(super) is_sent_once: bool,
}

/// A range that a peer is no longer trusted to cover.
#[derive(Debug)]
pub(super) struct Reclaimed {
    pub(super) item: Item,
    pub(super) sector: Sector,
    /// Whether that peer was the first choice, and no bypass itself.
    pub(super) is_first: bool,
}

impl Item {
    pub(super) const fn new(payload: Arc<[u8]>, size: usize, created: Instant) -> Self {
        Self {
            payload,
            size,
            span: 0,
            members: 0,
            is_reclaimed: false,
            command: None,
            message: None,
            delta: None,
            class: None,
            created,
            attempts: 0,
            packets: [0; 2],
            is_forwarded: false,
            is_bypass: false,
            is_guess: false,
            is_near: false,
            is_sent_once: false,
        }
    }

    /// Notes that the packet with the number `seq` carries this item.
    pub(super) const fn on_sent(&mut self, seq: u32) {
        self.packets = match self.attempts {
            0 => [seq; 2],
            _ => [self.packets[1], seq],
        };
        self.attempts += 1;
    }

    /// Returns true if one of the last two copies of this item was in the packet with the number `seq`.
    pub(super) fn was_sent_in(&self, seq: u32) -> bool {
        self.attempts > 0 && self.packets.contains(&seq)
    }

    pub(super) fn is_batch(&self) -> bool {
        Payload::decode(&self.payload).is_some_and(|it| it.is_batch())
    }

    pub(super) fn is_query(&self) -> bool {
        matches!(Payload::decode(&self.payload), Some(Payload::Query(_)))
    }

    /// Returns true if checksums would reveal that a peer lacks this payload.
    pub(super) fn can_be_repaired(&self) -> bool {
        matches!(
            Payload::decode(&self.payload),
            Some(Payload::Event(..) | Payload::State(_) | Payload::ClusterKeys { .. })
        )
    }

    /// Returns true if this copy may be left to repair when the table of links is full.
    ///
    /// That is a bypass that covers few, distant members. Behind a partition there is one for every
    /// unreachable member, and they would keep evicting each other's links.
    pub(super) const fn is_expendable(&self) -> bool {
        self.is_bypass && !self.is_near && self.members < FEW_MEMBERS
    }

    /// Returns true if the peer is to forward this to other members.
    pub(super) const fn has_range(&self) -> bool {
        self.members > 0 && !self.is_reclaimed
    }

    /// Takes back the range that the peer at `position` has to cover, and returns it.
    pub(super) fn reclaim(&mut self, position: u64) -> Option<Reclaimed> {
        if !self.has_range() {
            return None;
        }
        let sector = Sector {
            after: position,
            span: self.span,
        };
        let copy = Self {
            span: 0,
            members: 0,
            attempts: 0,
            is_bypass: true,
            is_guess: true,
            ..self.clone()
        };
        // The item stays in its link, because the peer still needs the payload for itself.
        self.is_reclaimed = true;
        Some(Reclaimed {
            item: copy,
            sector,
            is_first: !self.is_bypass,
        })
    }
}
