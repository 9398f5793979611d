//! The member table as a data set for repair.
//!
//! There is one entry per live member, and one for the member clock, which reveals intents about
//! members that are not live.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Members;
use super::table::record::{Record, sync_state};
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::member::Slot;
use crate::reconcile::{Delta, Entry, Request, Version};
use crate::wire::message::{Alive, SyncEntry, SyncState};

/// One item of a delta.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum MemberItem<'a> {
    Member(#[serde(borrow)] SyncEntry<'a>),
    Clock(LamportTime),
}

impl Members {
    /// Returns a hash of the live members and the clock. Like the entries, it covers the members that the admission
    /// rule has refused, because peers list them.
    #[inline(always)]
    pub(crate) fn checksum(&self) -> u64 {
        let live = self.add_refused(self.table.live_digest(), Record::live_share);
        live.wrapping_add(self.clock.time().get())
    }

    /// Returns a hash of the live members' metadata. The digests of earlier releases do not cover it.
    #[inline(always)]
    pub(crate) fn meta_checksum(&self) -> u64 {
        self.add_refused(self.table.meta_digest(), Record::meta_share)
    }

    /// Lists the entries.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let members = self.table.iter().map(|(_, record)| record);
        let records = members.chain(self.refused_records());
        let live = records.filter(|record| record.state().is_live());
        let mut entries = Vec::with_capacity(self.table.live() + 1);
        entries.push(Entry {
            key: 0,
            version: (self.clock.time().get(), 0),
        });
        live.for_each(|it| {
            entries.push(Entry {
                key: it.profile.id,
                version: version(it),
            })
        });
        entries
    }

    /// Writes the records that may be newer than a requester's.
    pub(crate) fn delta(&self, request: &Request, out: &mut Delta) {
        for (slot, record) in self.table.iter() {
            let own = version(record);
            let newer = request.version(record.profile.id).is_some_and(|theirs| {
                let equal = if record.state().is_live() {
                    own
                } else {
                    (0, 0)
                };
                theirs != equal && theirs.0 <= own.0
            });
            if newer || record.intent.ltime().get() >= request.since {
                out.push(&MemberItem::Member(SyncEntry {
                    state: sync_state(self.state_for_peers(slot, record)),
                    intent: record.intent,
                    alive: record.alive(),
                }));
            }
        }
        out.push(&MemberItem::Clock(self.clock.time()));
    }

    /// Returns `true` if the local announcement is at least as new as the entry's, so that
    /// [`on_alive`](Self::on_alive) would change nothing. This holds for nearly every entry.
    pub(crate) fn is_stale(&self, slot: Slot, entry: &SyncEntry<'_>, cx: &Cx) -> bool {
        entry.state == SyncState::Alive
            && slot != cx.me
            && self.table.get(slot).is_some_and(|record| {
                entry.alive.incarnation <= record.incarnation
                    && entry.alive.addr == record.profile.addr
                    && entry.intent <= record.intent
            })
    }

    /// Sends a member its announcement if a peer has other tags under the same incarnation.
    ///
    /// That follows a restart which the member did not have to refute. Only the member knows which
    /// tags are current, and it refutes the others.
    pub(crate) fn dispute_tags(&self, member: Slot, theirs: &Alive<'_>, cx: &mut Cx) {
        if let Some(record) = self.table.get(member)
            && record.incarnation == theirs.incarnation
            && record.profile.meta() != theirs.meta
        {
            let to = cx.dest(&record.profile);
            cx.push(Output::Announcement { member, to });
        }
    }
}

fn version(record: &Record) -> Version {
    let details = u64::from(record.profile.meta_hash) << 1 | u64::from(record.is_leaving());
    (record.incarnation.into(), details)
}
