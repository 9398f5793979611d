//! Chooses the way in which something new reaches the other members.
//!
//! Membership updates go by gossip, or in batches in a large cluster. Events, queries, tags and key-value state go
//! down the tree, or by gossip if there is none. Members that lack batches or the tree get a copy from their
//! gateway. Those mechanisms own the queues, so this part has no state.
//!
//! - `updates`: changes of members, and intents
//! - `data`: events, queries, tags and key-value state

mod data;
mod updates;

use crate::batch::Batcher;
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::events::Events;
use crate::gossip::Gossip;
use crate::kv::States;
use crate::legacy::Legacy;
use crate::membership::Members;
use crate::rng::Rng;
use crate::transport::envelope::Envelope;
use crate::wire::message::{Message, Payload};

/// The parts that carry news and those that have some, borrowed while it is passed on.
pub(crate) struct Spreader<'a> {
    pub(crate) gossip: &'a mut Gossip,
    pub(crate) batcher: &'a mut Batcher,
    pub(crate) broadcast: &'a mut Broadcast,
    pub(crate) legacy: &'a mut Legacy,
    pub(crate) events: &'a mut Events,
    pub(crate) states: &'a mut States,
    pub(crate) members: &'a Members,
    pub(crate) envelope: &'a Envelope,
    /// Draws the origin of this node's events.
    pub(crate) rng: &'a mut Rng,
    pub(crate) cx: &'a mut Cx,
}

impl Spreader<'_> {
    /// Sends a payload down the tree.
    pub(crate) fn send_to_all(&mut self, payload: &Payload<'_>) {
        self.broadcast
            .send_to_all(payload, None, self.members, self.cx);
    }

    /// Sends a message to the legacy members whose gateway this node is.
    pub(crate) fn forward_to_legacy(&mut self, message: &Message<'_>) {
        self.legacy
            .gateway
            .forward(message, self.broadcast, self.members, self.cx);
    }
}

/// Returns false if this node sends by gossip: by configuration, or because all its peers are
/// legacy members.
pub(crate) fn sends_by_tree(members: &Members, cx: &Cx) -> bool {
    let table = members.table();
    let only_legacy_peers = table.legacy() > 0 && table.legacy() + 1 >= table.live();
    cx.tree && cx.params.gossip_burst > 0 && !only_legacy_peers
}
