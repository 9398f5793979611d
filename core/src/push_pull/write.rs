//! Encoding a push/pull in the native wire format.

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::context::Cx;
use crate::context::outbox::StreamWrite;
use crate::events::Events;
use crate::kv::States;
use crate::member::VersionRange;
use crate::membership::table::record::{State, sync_state};
use crate::membership::{Members, same_endpoint};
use crate::reconcile::{Delta, Request};
use crate::transport::frame::FRAME_OVERHEAD;
use crate::wire::message::{Checksums, Clocks, Sync, SyncExtension};
use crate::wire::{Wire, native};

/// What a push/pull tells of this node.
pub(crate) struct LocalState<'a> {
    pub(crate) members: &'a Members,
    pub(crate) events: &'a Events,
    pub(crate) states: &'a States,
    pub(crate) clocks: Clocks,
    pub(crate) checksums: Checksums,
}

impl LocalState<'_> {
    /// Writes this node's half of a push/pull with `peer`. With `brief`, it may leave a backlog to repair.
    pub(crate) fn write(
        &self,
        buf: &mut Vec<u8>,
        to: StreamWrite,
        peer: Option<SocketAddr>,
        join: bool,
        brief: bool,
        cx: &mut Cx,
    ) {
        let Self {
            members,
            events,
            states,
            clocks,
            checksums,
        } = *self;
        // The seed of a join may be of any release.
        let legacy_peer = to.dialled && join || members.table().legacy() > 0;
        let can_repair = |peer| can_repair_with(peer, members, events, cx);
        let brief = brief && (!to.dialled || peer.is_some_and(can_repair));
        let has_keys = join && !to.dialled;
        let budget = if has_keys { list_budget(brief) } else { 0 };
        let key_values = states.write_sync(budget, members, cx);
        let state = write_state(
            events,
            clocks,
            checksums,
            &key_values,
            legacy_peer,
            brief,
            cx,
        );
        write_sync(buf, join, &state, members, cx);
    }
}

/// Returns the bytes that a push/pull has left for members, next to Serf's `state`.
pub(crate) fn member_budget(state: &[u8], cx: &Cx) -> usize {
    let used = state.len() + FRAME_OVERHEAD;
    cx.params.max_stream_message.saturating_sub(used)
}

/// Writes all members, followed by Serf's `state`.
fn write_sync(buf: &mut Vec<u8>, join: bool, state: &[u8], members: &Members, cx: &mut Cx) {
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

/// The size limit of each list of events or keys in a brief push/pull, in bytes.
///
/// After a partition many nodes redial at once. If each sent its backlog, they would fill a slow link
/// with copies, and membership would wait behind them.
const BRIEF_BUDGET: usize = 2_048;

/// Returns the size limit of each list of events or keys.
const fn list_budget(brief: bool) -> usize {
    if brief { BRIEF_BUDGET } else { usize::MAX }
}

/// Returns `true` if repair can bring this node and the member at `peer` what a push/pull omits.
fn can_repair_with(peer: SocketAddr, members: &Members, events: &Events, cx: &Cx) -> bool {
    let mut profiles = members.table().iter().map(|(_, record)| &record.profile);
    cx.tree
        && !cx.params.push_pull_interval.is_zero()
        && events.buffer.has_joined()
        && profiles.any(|profile| profile.tree && same_endpoint(profile.addr, peer))
}

/// Returns `true` if a request asks for a brief reply.
pub(crate) fn is_brief(request: &Sync<'_>, wire: Wire, cx: &Cx) -> bool {
    cx.tree
        && wire == Wire::Native
        && native::sync_extension(request.user_state).is_some_and(|extension| extension.brief)
}

/// Encodes the state for the native wire format. `legacy_peer` is false if the peer is known to
/// support the tree.
fn write_state(
    history: &Events,
    clocks: Clocks,
    checksums: Checksums,
    key_values: &[u8],
    legacy_peer: bool,
    brief: bool,
    cx: &Cx,
) -> Vec<u8> {
    let mut state = Vec::new();
    let mut writer = if cx.tree {
        let mut recent = Request::everything(Vec::new());
        recent.since = history.buffer.floor().get();
        let budget = STATE_BUDGET
            .min(cx.params.max_stream_message / 16)
            .min(list_budget(brief));
        let mut events = Delta::new(budget);
        let mut gossiped = Delta::new(budget);
        history
            .log
            .delta(&recent, Duration::ZERO, cx.now, &mut events);
        history
            .gossiped
            .delta(&recent, &history.buffer, &mut gossiped);
        // A brief push/pull omits a list that does not fit. Repair brings the whole backlog, so its first piece
        // would cross twice.
        for list in [&mut events, &mut gossiped] {
            if brief && list.truncated {
                list.list.clear();
            }
        }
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
            brief,
        };
        native::StateWriter::extended(&mut state, &clocks, &extension, STATE_BUDGET)
    } else {
        native::StateWriter::new(&mut state, &clocks, STATE_BUDGET)
    };
    for event in history.buffer.iter() {
        if brief || !legacy_peer || !writer.push_event(&event.message()) {
            break;
        }
    }
    state
}
