//! Sends payloads to a single peer, over the same links as broadcasts.

use alloc::vec::Vec;

use super::item::Item;
use super::link::Link;
use super::{Broadcast, MAX_PIECE, fragments, item, largest_piece};
use crate::context::Cx;
use crate::context::peer::{Peer, PeerId};
use crate::limits::gossip_len;
use crate::wire::message::{Class, DirectKind, Message, Payload, RepairStep, Topic};
use crate::wire::native::append_message;

impl Broadcast {
    /// Returns true if a peer has stopped acknowledging, or takes longer than a probe timeout.
    pub(crate) fn is_unresponsive(&self, peer: PeerId, cx: &Cx) -> bool {
        let patience = cx.params.probe_timeout + cx.relay_backoff();
        let is_late = |it: &Link| it.is_bypassed || it.delay(cx.now) > patience;
        self.links.get(peer).is_some_and(is_late)
    }

    /// Returns true if something is queued for a peer, or in flight to it.
    pub(crate) fn is_sending(&self, peer: PeerId) -> bool {
        let link = self.links.get(peer);
        link.is_some_and(|link| link.idle_since().is_none())
    }

    /// Returns true if the link to a peer is still trying earlier items, and would drop a part of this many further bytes.
    pub(crate) fn is_full(&self, peer: PeerId, bytes: usize, cx: &Cx) -> bool {
        let link = self.links.get(peer);
        link.is_some_and(|link| link.idle_since().is_none() && !link.has_room_for(bytes, cx))
    }

    /// Returns true if a packet to a peer has timed out since its last ack.
    pub(crate) fn is_silent(&self, peer: PeerId) -> bool {
        self.links.get(peer).is_some_and(|link| link.is_silent())
    }

    /// Returns true if the polls of a peer keep timing out.
    pub(crate) fn is_failing(&self, peer: PeerId) -> bool {
        self.links.get(peer).is_some_and(|link| link.is_failing())
    }

    /// Sends a payload to one peer that supports the tree.
    pub(crate) fn send(&mut self, to: &Peer, payload: &Payload<'_>, cx: &mut Cx) {
        let delta = match payload {
            Payload::Repair(it) if matches!(it.step, RepairStep::Delta { .. }) => Some(it.topic),
            _ => None,
        };
        let class = match payload {
            Payload::Direct(_, DirectKind::Message) => Some(Class::Message),
            Payload::Direct(..) | Payload::Refusal { .. } => Some(Class::Call),
            _ => delta.map(|_| Class::Delta),
        };
        let message = match payload {
            Payload::Direct(message, _) => Some(message.id as u32),
            _ => None,
        };
        for piece in fragments::split(payload, largest_piece(cx).min(MAX_PIECE)) {
            let mut item = item(&piece, cx);
            item.message = message;
            item.delta = delta;
            item.class = class;
            self.links.push(to.clone(), item, cx);
        }
    }

    /// Sends a payload to one peer, and does not retransmit it.
    ///
    /// This is for a guess that the caller will soon make again, such as an offer of repair.
    pub(crate) fn send_once(&mut self, to: &Peer, payload: &Payload<'_>, cx: &mut Cx) {
        for piece in fragments::split(payload, largest_piece(cx).min(MAX_PIECE)) {
            let mut item = item(&piece, cx);
            item.is_sent_once = true;
            self.links.push(to.clone(), item, cx);
        }
    }

    /// Sends a payload that a peer may already have. The link pays for it, and is refunded if the ack is prompt.
    pub(crate) fn send_on_a_guess(&mut self, to: &Peer, payload: &Payload<'_>, cx: &mut Cx) {
        for piece in fragments::split(payload, largest_piece(cx).min(MAX_PIECE)) {
            let mut item = item(&piece, cx);
            item.is_guess = true;
            self.links.push(to.clone(), item, cx);
        }
    }

    /// Stops sending the direct message with this id to a peer.
    pub(crate) fn withdraw(&mut self, to: &Peer, id: u64) {
        self.links.withdraw(to.id, id as u32);
    }

    /// Returns true if an earlier repair delta for this peer is still waiting in its link.
    pub(crate) fn has_unsent_delta(&self, to: &Peer, topic: Topic) -> bool {
        let link = self.links.get(to.id);
        link.is_some_and(|link| link.has_unsent_delta(topic))
    }

    /// Sends a gossip message to a legacy peer.
    pub(crate) fn send_legacy(&mut self, to: Peer, message: &Message<'_>, cx: &mut Cx) {
        let mut encoded = Vec::new();
        append_message(&mut encoded, message);
        let size = gossip_len(message, encoded.len());
        self.links
            .push(to, Item::new(encoded.into(), size, cx.now), cx);
    }
}
