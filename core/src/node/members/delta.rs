//! The member table as a data set for repair.
//!
//! There is one entry per live member, and one for the member clock, which reveals intents about
//! members that are not live.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Members;
use crate::message::SyncEntry;
use crate::node::transport::frame::sync_state;
use crate::reconcile::{Delta, Entry, Request, Version};
use crate::serf::clock::LamportTime;
use crate::swim::record::Record;

/// One item of a delta.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(in crate::node) enum MemberItem<'a> {
    Member(#[serde(borrow)] SyncEntry<'a>),
    Clock(LamportTime),
}

impl Members {
    /// Lists the entries. `refused` are members of the cluster that this node keeps out of its table.
    pub(in crate::node) fn entries<'a>(
        &'a self,
        refused: impl Iterator<Item = &'a Record>,
        clock: LamportTime,
    ) -> Vec<Entry> {
        let records = self.table.iter().map(|(_, record)| record).chain(refused);
        let live = records.filter(|record| record.state().is_live());
        let mut entries = Vec::with_capacity(self.table.live() + 1);
        entries.push(Entry {
            key: 0,
            version: (clock.get(), 0),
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
    pub(in crate::node) fn delta(&self, request: &Request, clock: LamportTime, out: &mut Delta) {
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
        out.push(&MemberItem::Clock(clock));
    }
}

fn version(record: &Record) -> Version {
    (record.incarnation.into(), record.is_leaving().into())
}
