//! Decides whether a node is new to a cluster, and which events therefore predate it.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::PushPull;
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::events::{Events, Past};
use crate::membership::Members;
use crate::time::Instant;
use crate::transport::streams::Streams;
use crate::wire::message::{RawName, SyncExtension};

/// Describes whether a push/pull is this node's first contact with a cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival {
    /// The node was not in the peer's cluster before.
    pub(crate) enters: bool,
    /// It enters by a join without replay.
    pub(crate) skips_past: bool,
    /// When it began to join, if that was before this push/pull: it has since been alone, or has met
    /// members through their gossip only.
    pub(crate) skips_before: Option<Instant>,
    /// It dialled the peer and knew no other member, so it trusts the peer's clocks.
    pub(crate) newcomer: bool,
}

/// The peer of a push/pull, and how the exchange began.
#[derive(Debug, Clone, Copy)]
pub(super) struct Contact<'a> {
    pub(super) peer: SocketAddr,
    /// The peer's name, if it states one.
    pub(super) from: Option<RawName<'a>>,
    /// Whether this node opened the stream.
    pub(super) dialled: bool,
    /// Whether it is a join.
    pub(super) join: bool,
}

/// The signs that a cluster knew this node before its first push/pull ended.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct History {
    has_accepted_announcement: bool,
    has_refuted: bool,
}

impl PushPull {
    /// Notes that this node has accepted another member's announcement.
    pub(crate) const fn on_announcement(&mut self) {
        self.history.has_accepted_announcement = true;
    }

    /// Notes that this node has refuted an accusation or an intent.
    pub(crate) const fn on_refutation(&mut self) {
        self.history.has_refuted = true;
    }

    /// Returns `true` if this node has ever accepted another member's announcement.
    pub(crate) const fn has_met_member(&self) -> bool {
        self.history.has_accepted_announcement
    }

    /// Classifies a push/pull before it is merged.
    pub(super) fn arrival(
        &self,
        contact: Contact<'_>,
        members: &Members,
        events: &Events,
        streams: &Streams,
    ) -> Arrival {
        let Contact {
            peer,
            from,
            dialled,
            join,
        } = contact;
        let mut profiles = members.table().iter().map(|(_, it)| &it.profile);
        // During its first join, a node may reach itself or other new nodes before the cluster.
        let enters = !events.buffer.has_joined()
            || dialled
                && join
                && self.joins.any(|it| it.is_first && !it.replay)
                && !profiles.any(|it| it.addr == peer || from.is_some_and(|from| from == it.name));
        let seeds = &self.redial.seeds;
        let replays = self.joins.any(|it| it.replay);
        let skips =
            self.joins.any(|it| !it.replay) || !(seeds.is_empty() || seeds.replay || replays);
        let is_unknown = from.is_some_and(|from| members.named(from).is_none());
        let is_new = events.log.is_empty() || members.table().len() == 1;
        let meets_cluster = is_unknown && is_new && !enters && !replays;
        // If this node has sent only one request, the gossip that it causes can overtake the reply, and does not
        // make this node an earlier member. A refutation does show that it was one.
        let is_only_reply = dialled && streams.has_dialled_one_sync() && !self.history.has_refuted;
        let was_member = enters && self.has_met_member() && !is_only_reply;
        let dialled_at = events.dialled_at.filter(|_| was_member && skips);
        Arrival {
            enters,
            skips_past: enters && skips,
            skips_before: dialled_at.or(events.joined_at.filter(|_| meets_cluster)),
            newcomer: dialled && members.table().len() <= 1,
        }
    }
}

impl Arrival {
    /// Skips the past, and applies the other events of a peer that supports the tree. The clocks must have
    /// been merged.
    pub(crate) fn merge_events(
        self,
        peer: Option<SyncExtension<'_>>,
        events: &mut Events,
        cx: &mut Cx,
    ) {
        // A node that enters a cluster skips the events that its peer has seen. If the peer does not list
        // those, it skips all earlier Lamport times.
        let past = match self.enters {
            true => events.buffer.floor(),
            false => LamportTime::ZERO,
        };
        // If events are skipped by their age, the peer's floor is ignored. Only repair can tell the age of
        // the events above it.
        let listed = peer.filter(|_| self.skips_before.is_none());
        let floor = listed.map_or(past, |it| it.floor.min(past));
        let since = self.skips_before.unwrap_or(cx.now);
        events.log.raise_floor(floor, since);
        events.gossiped.start = events.gossiped.start.max(past);
        if let Some(peer) = peer {
            events.apply_log(peer.events, Past(past, self.skips_before), cx);
            events.apply_gossiped(peer.gossiped, cx);
        }
    }
}
