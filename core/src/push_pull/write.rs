//! Encoding a push/pull in the native wire format.

use alloc::vec::Vec;
use core::time::Duration;

use crate::context::Cx;
use crate::events::Events;
use crate::member::VersionRange;
use crate::membership::Members;
use crate::membership::table::record::{State, sync_state};
use crate::message::{Checksums, Clocks, SyncExtension};
use crate::repair::reconcile::{Delta, Request};
use crate::wire::native;

/// An upper bound on the headers, seal and label of a push/pull.
const FRAME_ROOM: usize = 512;

/// Returns the bytes that a push/pull has left for members, next to Serf's `state`.
pub(crate) fn member_budget(state: &[u8], cx: &Cx) -> usize {
    let used = state.len() + FRAME_ROOM;
    cx.params.max_stream_message.saturating_sub(used)
}

/// Writes all members, followed by Serf's `state`.
pub(crate) fn write_sync(
    buf: &mut Vec<u8>,
    join: bool,
    state: &[u8],
    members: &Members,
    cx: &mut Cx,
) {
    let budget = member_budget(state, cx);
    // A typical entry size, to avoid repeated growth.
    buf.reserve((members.table().len() * 64).min(budget));
    let mut writer = native::SyncWriter::new(buf, join, VersionRange::EMPTY, budget);
    members.table().iter().for_each(|(slot, record)| {
        writer.add_versions(record.profile.versions, record.state() == State::Alive);
        let state = sync_state(members.state_for_peers(slot, record));
        let announced = &record.profile.announced;
        if !writer.push_encoded(state, record.intent, record.incarnation, announced) {
            cx.counters.sync_entries_left_out += 1;
        }
    });
    writer.finish(state);
}

/// The size limit of Serf's state in a push/pull, in bytes.
pub(crate) const STATE_BUDGET: usize = 2 << 20;

/// Encodes the state for the native wire format. `legacy_peer` is false if the peer is known to
/// support the tree.
pub(crate) fn write_state(
    history: &Events,
    clocks: Clocks,
    checksums: Checksums,
    key_values: &[u8],
    legacy_peer: bool,
    cx: &Cx,
) -> Vec<u8> {
    let mut state = Vec::new();
    let mut writer = if cx.tree {
        let mut recent = Request::everything(Vec::new());
        recent.since = history.buffer.floor().get();
        let budget = STATE_BUDGET.min(cx.params.max_stream_message / 16);
        let mut events = Delta::new(budget);
        let mut gossiped = Delta::new(budget);
        history
            .log
            .delta(&recent, Duration::ZERO, cx.now, &mut events);
        history
            .gossiped
            .delta(&recent, &history.buffer, &mut gossiped);
        let extension = SyncExtension {
            from: (&cx.name).into(),
            checksums,
            floor: if events.truncated {
                clocks.event
            } else {
                history.log.floor()
            },
            events: &events.list,
            gossiped: &gossiped.list,
            key_values,
        };
        native::StateWriter::extended(&mut state, &clocks, &extension, STATE_BUDGET)
    } else {
        native::StateWriter::new(&mut state, &clocks, STATE_BUDGET)
    };
    for event in history.buffer.iter() {
        if !legacy_peer || !writer.push_event(&event.message()) {
            break;
        }
    }
    state
}
