//! Telling everybody at once of a change.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::States;
use crate::member::Name;
use crate::message::{Message, StateDelta};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::transport::streams::Streams;
use crate::node::transport::wires::Writer;
use crate::serf::clock::LamportTime;
use crate::state::{StateValue, size};
use crate::swim::broadcasts::Broadcast;
use crate::swim::table::Slot;
use crate::time::Instant;
use crate::wire::native::append_item;

/// What a packet has besides a change in it, at the most.
const PACKET_OVERHEAD: usize = 128;

/// A change that is still to be told.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::node) struct StateNews {
    member: Name,
    generation: u64,
    since: LamportTime,
    upto: LamportTime,
    /// None if it has to be fetched.
    change: Option<(Arc<str>, StateValue)>,
}

impl Broadcast for StateNews {
    type Subject = ();

    fn subject(&self) -> Option<&()> {
        None
    }
}

impl StateNews {
    /// Adds it to a packet, unless it does not fit.
    pub(in crate::node) fn write(&self, writer: &mut impl Writer, now: Instant) -> bool {
        let mut changes = Vec::new();
        let change = self.change.as_ref().map(|(key, it)| it.change(key, now));
        let written = change.is_none_or(|it| append_item(&mut changes, usize::MAX, &it));
        written
            && writer.push(&Message::State(StateDelta {
                node: (&self.member).into(),
                generation: self.generation,
                since: self.since,
                upto: self.upto,
                changes: &changes,
            }))
    }
}

impl States {
    /// Somebody tells of a change.
    /// Returns the message to broadcast.
    #[must_use]
    pub(in crate::node) fn on_state(
        &mut self,
        from: SocketAddr,
        delta: &StateDelta<'_>,
        packet_room: usize,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) -> Option<StateNews> {
        if delta.changes.is_empty() {
            self.on_state_to_fetch(from, delta, members, streams, cx)
        } else {
            self.merge_node_state(delta, false, packet_room, members, cx)
        }
    }

    /// Returns the message that broadcasts the change with this version, the one after `since`.
    #[must_use]
    pub(super) fn change_news(
        &self,
        slot: Slot,
        since: LamportTime,
        upto: LamportTime,
        packet_room: usize,
        members: &Members,
    ) -> Option<StateNews> {
        let room = packet_room.saturating_sub(PACKET_OVERHEAD);
        let (state, record) = self.state_of(slot).zip(members.get(slot))?;
        // There is none if it is known already that the key has changed again.
        let (key, value) = state.of_version(upto)?;
        let member = record.profile.name.clone();
        let fits = member.len() + size(key, Some(value.text())) <= room;
        Some(StateNews {
            member,
            generation: state.generation(),
            since,
            upto,
            change: fits.then(|| (Arc::clone(key), value.clone())),
        })
    }

    /// Returns the message that announces state for others to fetch.
    #[must_use]
    pub(super) fn fetch_news(&self, slot: Slot, members: &Members) -> Option<StateNews> {
        let (state, record) = self.state_of(slot).zip(members.get(slot))?;
        Some(StateNews {
            member: record.profile.name.clone(),
            generation: state.generation(),
            since: state.upto(),
            upto: state.upto(),
            change: None,
        })
    }
}
