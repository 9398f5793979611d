//! Encoding a push/pull in memberlist's wire format.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::context::Cx;
use crate::events::Events;
use crate::events::buffer::message_hash;
use crate::member::Status;
use crate::membership::Members;
use crate::membership::table::record::sync_state;
use crate::push_pull::write::{LocalState, STATE_BUDGET, member_budget};
use crate::wire::Wire;
use crate::wire::memberlist::{self, Compressor};
use crate::wire::message::{Clocks, MemberTime, StateEntry, Sync};

impl LocalState<'_> {
    /// Writes this node's half of a push/pull, without the `known_events` of [`listed_events`].
    pub(crate) fn write_memberlist(
        &self,
        buf: &mut Vec<u8>,
        join: bool,
        known_events: &[u64],
        cx: &mut Cx,
    ) {
        let state =
            write_memberlist_state(self.events, known_events, self.clocks, self.members, cx);
        write_memberlist_sync(buf, join, &state, self.members, cx);
    }
}

/// Writes all members, followed by Serf's `state`.
fn write_memberlist_sync(
    buf: &mut Vec<u8>,
    join: bool,
    state: &[u8],
    members: &Members,
    cx: &mut Cx,
) {
    let mut writer = memberlist::SyncWriter::new(buf, join, member_budget(state, cx));
    for (slot, record) in members.table().iter() {
        let state = sync_state(members.state_for_peers(slot, record));
        if !writer.push_profile(state, record.incarnation, &record.profile) {
            cx.counters.sync_entries_left_out += 1;
        }
    }
    let mut compressor = Compressor::new();
    let compressor = cx.params.compress_streams.then_some(&mut compressor);
    writer.finish(state, compressor);
}

/// Encodes Serf's state. In this format it also holds the members' intents.
fn write_memberlist_state(
    events: &Events,
    known_events: &[u64],
    clocks: Clocks,
    members: &Members,
    cx: &Cx,
) -> Vec<u8> {
    let budget = STATE_BUDGET.max(cx.params.max_stream_message / 4);
    let mut writer = memberlist::StateWriter::new(&clocks, budget);
    for (_, record) in members.table().iter() {
        let member = MemberTime {
            name: (&record.profile.name).into(),
            ltime: record.intent.ltime(),
            left: record.status() == Status::Left,
        };
        if !writer.push_member(&member) {
            break;
        }
    }
    for event in events.buffer.iter() {
        let event = event.message();
        let is_known = known_events.binary_search(&message_hash(&event)).is_ok();
        if !is_known && !writer.push_event(&event) {
            break;
        }
    }
    let mut state = Vec::new();
    writer.finish(&mut state);
    state
}

/// Returns the sorted hashes of the events in a request. A legacy member sends all recent ones in each push/pull,
/// and getting them back would double its load on a slow link.
pub(crate) fn listed_events(request: &Sync<'_>, wire: Wire, cx: &Cx) -> Box<[u64]> {
    let mut hashes = Vec::new();
    if cx.tree
        && wire == Wire::Memberlist
        && let Ok(entries) = memberlist::StateEntries::new(request.user_state)
    {
        for entry in entries {
            if let Ok(StateEntry::Event(event)) = entry {
                hashes.push(message_hash(&event));
            }
        }
    }
    hashes.sort_unstable();
    hashes.into()
}
