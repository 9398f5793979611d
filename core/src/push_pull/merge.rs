//! The steps of merging a peer's push/pull (wire-protocol reference, section 6.5).
//!
//! The node takes them in the order of this file. Between them it applies the peer's members, clocks and intents,
//! because those concern other parts.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::arrival::{Arrival, Contact};
use super::entries::{lists_large_cluster, plausible_count};
use super::{PushPull, identify};
use crate::action::StreamFailure;
use crate::batch::{Batcher, Changes, uses_batches};
use crate::context::Cx;
use crate::events::Events;
use crate::gossip::Gossip;
use crate::kv::States;
use crate::limits::user_event_fits;
use crate::member::Slot;
use crate::membership::lookup::sync_entries;
use crate::membership::{Members, Source};
use crate::transport::envelope::Envelope;
use crate::transport::streams::Streams;
use crate::wire::message::{StateEntry, Sync, SyncExtension, UserEvent};
use crate::wire::{Wire, memberlist, native};

/// A peer's half of a push/pull, as it has arrived.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Received<'a> {
    pub(crate) sync: Sync<'a>,
    pub(crate) peer: SocketAddr,
    pub(crate) wire: Wire,
    /// Whether this node opened the stream.
    pub(crate) dialled: bool,
}

/// A push/pull that is being merged.
#[derive(Debug)]
pub(crate) struct Merge<'a> {
    received: Received<'a>,
    /// What a peer with the broadcast tree adds; `None` unless this node has the tree too.
    pub(crate) extension: Option<SyncExtension<'a>>,
    pub(crate) arrival: Arrival,
    /// Whether the peer's cluster is large, and this node's was not.
    enters_large_cluster: bool,
    /// This node's incarnation before the merge.
    incarnation: u32,
}

impl PushPull {
    /// Begins a merge, unless the push/pull comes from another cluster.
    pub(crate) fn begin_merge<'a>(
        &self,
        received: Received<'a>,
        members: &mut Members,
        events: &Events,
        streams: &Streams,
        cx: &Cx,
    ) -> Result<Merge<'a>, StreamFailure> {
        let Received {
            sync,
            peer,
            wire,
            dialled,
        } = received;
        if identify::is_misdirected(&sync, peer, wire, members, cx) {
            return Err(StreamFailure::OtherCluster);
        }
        let extension = (wire == Wire::Native && cx.tree)
            .then(|| native::sync_extension(sync.user_state))
            .flatten();
        let contact = Contact {
            peer,
            from: extension.map(|it| it.from),
            dialled,
            join: sync.join,
        };
        let arrival = self.arrival(contact, members, events, streams);
        if arrival.newcomer {
            members.reserve(plausible_count(&sync, cx));
        }
        if dialled && !sync.join {
            members.unlist_refused();
        }
        Ok(Merge {
            received,
            extension,
            arrival,
            enters_large_cluster: !uses_batches(members, cx)
                && lists_large_cluster(&sync, peer, wire, cx),
            incarnation: members.own(cx).incarnation,
        })
    }
}

impl<'a> Merge<'a> {
    /// Returns the source of the peer's members. They are normally passed on, because most nodes learn of them that
    /// way when many join at once. A large cluster that this node enters already knows them.
    pub(crate) const fn source(&self) -> Source {
        if self.enters_large_cluster {
            Source::Cluster
        } else {
            Source::Local
        }
    }

    /// Changes from gossip to batches, if the peer's members have made this node's cluster large.
    pub(crate) fn switch_to_batches(
        &self,
        gossip: &mut Gossip,
        batcher: &mut Batcher,
        members: &Members,
        cx: &mut Cx,
    ) {
        if !self.enters_large_cluster || !uses_batches(members, cx) {
            return;
        }
        // The first members were queued for gossip, while this node's cluster was still small.
        gossip.clear_updates();
        // Unless this node had to refute, the peer also reports its join, perhaps to another root. Waiting for
        // that report avoids a second broadcast.
        if members.own(cx).incarnation == self.incarnation {
            batcher.await_peer(cx);
        }
        batcher.push(cx.me, Changes::PROFILE, Source::Local, cx);
    }

    /// Returns the members of this node's snapshot that the cluster has forgotten.
    pub(crate) fn forgotten(&self, members: &mut Members, cx: &Cx) -> Vec<Slot> {
        let Received {
            sync, peer, wire, ..
        } = self.received;
        let sender = (self.extension.map(|it| it.from), sync.count as usize);
        members.take_unconfirmed(sync_entries(&sync, peer, wire, cx), sender, cx)
    }

    /// Returns the peer's clocks, intents and gossiped events. A malformed entry is `None`.
    pub(crate) fn state_entries(
        &self,
        cx: &mut Cx,
    ) -> impl Iterator<Item = Option<StateEntry<'a>>> + use<'a> {
        let state = self.received.sync.user_state;
        let (native, memberlist) = match self.received.wire {
            Wire::Native => (Some(native::StateEntries::new(state)), None),
            // A plain memberlist peer has no Serf state.
            Wire::Memberlist if state.is_empty() => (None, None),
            Wire::Memberlist => {
                let entries = memberlist::StateEntries::new(state);
                (
                    None,
                    entries
                        .map_err(|error| cx.counters.count_refused(error))
                        .ok(),
                )
            }
        };
        let memberlist = memberlist.into_iter().flatten().map(Result::ok);
        native
            .into_iter()
            .flatten()
            .map(Result::ok)
            .chain(memberlist)
    }

    /// Returns `true` if the peer lacks the tree, so that the events in its state entries count. Those of other peers
    /// come with their origins, in the extension or by repair.
    pub(crate) fn is_from_legacy_peer(&self, members: &Members, cx: &Cx) -> bool {
        // The extension alone does not tell: after a reset, any peer is dialled in memberlist's format.
        self.extension.is_none() && (!cx.tree || members.table().legacy() > 0)
    }

    /// Delivers a legacy peer's event. It is not rebroadcast, because other nodes recover it the same way. An event
    /// that is too large for the peer's gossip is returned instead, to be delivered and spread.
    pub(crate) fn on_event(
        &self,
        mut event: UserEvent<'a>,
        events: &mut Events,
        envelope: &Envelope,
        cx: &mut Cx,
    ) -> Option<UserEvent<'a>> {
        // A legacy push/pull omits the flag `coalesce`, so other events of that name supply it.
        event.coalesce |= events.buffer.is_coalesced(&event);
        let room = envelope.room(cx.params.packet_budget);
        if !self.received.sync.join && !user_event_fits(&event, room) {
            return Some(event);
        }
        events.on_gossiped_event(&event, cx);
        None
    }

    /// Applies the peer's key-value state if it is a member, and returns `true` if so. While the application decides
    /// on the members that a reply has brought, the state waits for them.
    pub(crate) fn apply_keys(&self, states: &mut States, members: &Members, cx: &mut Cx) -> bool {
        let Some(SyncExtension {
            from, key_values, ..
        }) = self.extension
        else {
            return false;
        };
        let dialled = self.received.dialled;
        if dialled && members.awaits_decision() {
            states.defer_sync(from, key_values);
            return false;
        }
        let is_member = members.named(from).is_some();
        if is_member {
            states.apply_sync(key_values, dialled, members, cx);
        }
        is_member
    }
}
