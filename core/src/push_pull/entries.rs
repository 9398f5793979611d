//! Compares a peer's list of members with the table, and finds the entries that are news. The node applies those.

use core::net::SocketAddr;

use crate::batch::SMALL_CLUSTER;
use crate::context::Cx;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::lookup::sync_entries;
use crate::membership::suspicion::are_few;
use crate::membership::table::record::{Record, State};
use crate::stats::Counters;
use crate::wire::Wire;
use crate::wire::message::{Sync, SyncEntry, SyncState};

/// The minimum size of a push/pull entry in either wire format, in bytes.
const SHORTEST_ENTRY: usize = 16;

/// The progress through one list.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// The slot after that of the latest known member. Peers tend to list members in the same order.
    near: Slot,
    /// Whether the peer lists a member as alive that is dead here.
    has_returned: bool,
    has_compatible: bool,
    has_incompatible: bool,
}

/// An entry that is not stale, with what this node knew of its member.
#[derive(Debug)]
pub(crate) struct News<'a> {
    pub(crate) entry: SyncEntry<'a>,
    pub(crate) slot: Option<Slot>,
    pub(crate) state: Option<State>,
    pub(crate) incarnation: Option<u32>,
}

impl Comparison {
    /// Returns the next entry that is news, and counts the invalid ones before it. `skip` passes over an entry that
    /// equals the local record, if that is cheap to tell.
    #[inline]
    pub(crate) fn next_news<'a, E, I: Iterator<Item = Result<SyncEntry<'a>, E>>>(
        &mut self,
        entries: &mut I,
        skip: impl Fn(&mut I, &Record) -> bool,
        count: impl Fn(&mut Counters, E),
        members: &mut Members,
        cx: &mut Cx,
    ) -> Option<News<'a>> {
        loop {
            while self.near != cx.me
                && let Some(record) = members.table().get(self.near)
                && record.state() != State::Dead
                && skip(entries, record)
            {
                self.near += 1;
                self.has_compatible = true;
            }
            let entry = match entries.next()? {
                Ok(entry) => entry,
                Err(error) => {
                    count(&mut cx.counters, error);
                    continue;
                }
            };
            let alive = entry.alive;
            let slot = members.table().find_near(self.near, alive.name);
            let record = slot.and_then(|slot| members.table().get(slot));
            let state = record.map(Record::state);
            let incarnation = record.map(|it| it.incarnation);
            match slot.is_some() || members.understands(&alive, cx) {
                true => self.has_compatible = true,
                false => self.has_incompatible = true,
            }
            if let Some(slot) = slot {
                self.near = slot + 1;
                if incarnation == Some(0) && entry.state != SyncState::Alive {
                    members.recall(slot, &alive, cx);
                }
                let dead = state == Some(State::Dead);
                self.has_returned |= dead && entry.state == SyncState::Alive;
                if members.is_stale(slot, &entry, cx) {
                    members.dispute_tags(slot, &alive, cx);
                    continue;
                }
            }
            return Some(News {
                entry,
                slot,
                state,
                incarnation,
            });
        }
    }

    /// Returns `true` if the peer seems to be from the other side of a partition. It has accused this many
    /// members that are alive here.
    pub(crate) const fn shows_partition(&self, accused: usize) -> bool {
        self.has_returned && !are_few(accused)
    }

    /// Returns `false` if none of the peer's members has a compatible version.
    pub(crate) const fn is_compatible(&self) -> bool {
        self.has_compatible || !self.has_incompatible
    }
}

/// Returns the number of members to reserve room for. The size of the message bounds what the peer claims.
pub(crate) fn plausible_count(sync: &Sync<'_>, cx: &Cx) -> usize {
    let most = (sync.entries.len() / SHORTEST_ENTRY).min(cx.params.max_members as usize);
    (sync.count as usize).min(most)
}

/// Returns `true` if the peer had a large cluster before it learned of this node.
pub(crate) fn lists_large_cluster(sync: &Sync<'_>, peer: SocketAddr, wire: Wire, cx: &Cx) -> bool {
    if sync.count as usize <= SMALL_CLUSTER {
        return false;
    }
    let is_live = |it: &SyncEntry<'_>| matches!(it.state, SyncState::Alive | SyncState::Suspect);
    let entries = sync_entries(sync, peer, wire, cx);
    let mut others = entries.filter(|it| is_live(it) && it.alive.name != cx.name);
    others.nth(SMALL_CLUSTER).is_some()
}
