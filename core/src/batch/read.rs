//! Reads a report or a batch, and has the verdicts in it verified. The node applies each update.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::codec::{self, Update, fingerprint};
use super::{Batcher, Changes};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::member::{Name, Slot};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::table::Table;
use crate::membership::table::record::{Record, State};
use crate::membership::{Members, Source};
use crate::wire::Wire;
use crate::wire::message::{Batch, RawName};

/// The usual size of a suspicion in an outage, in bytes.
const USUAL_UPDATE: usize = 5;

/// A report or a batch that is being read.
#[derive(Debug)]
pub(crate) struct Reading<'a> {
    pub(crate) sender: Name,
    /// The sender, as an accuser.
    pub(crate) accuser: Accuser,
    pub(crate) source: Source,
    unread: &'a [u8],
    cursor: Cursor,
    updates: usize,
    notices: usize,
    /// This node's incarnation before the first update.
    incarnation: u32,
    /// The verdicts so far. One round of pings verifies them all.
    verdicts: Vec<Verdict>,
}

impl<'a> Reading<'a> {
    /// Returns `None` if the batch is to be ignored.
    pub(crate) fn begin(batch: &Batch<'a>, members: &mut Members, cx: &mut Cx) -> Option<Self> {
        if cx.predates_batches {
            return None;
        }
        let Ok(sender) = Name::try_from(batch.from) else {
            cx.counters.dropped_malformed += 1;
            return None;
        };
        let accuser = members.accuser(batch.from, cx);
        members
            .table()
            .warm_cache(batch.updates.len() / USUAL_UPDATE);
        Some(Self {
            sender,
            accuser,
            source: match batch.sent {
                None => Source::Report,
                Some(_) => Source::Cluster,
            },
            unread: batch.updates,
            cursor: Cursor::default(),
            updates: 0,
            notices: 0,
            incarnation: members.own(cx).incarnation,
            verdicts: Vec::new(),
        })
    }

    /// Returns the next update that concerns this node, and the slot of its member if that is known. `name` holds
    /// the name of the previous update's member, and receives that of this one.
    #[inline]
    pub(crate) fn next_update(
        &mut self,
        name: &mut Vec<u8>,
        batcher: &Batcher,
        members: &Members,
        cx: &Cx,
    ) -> Option<(Update<'a>, Option<Slot>)> {
        let is_report = self.source == Source::Report;
        loop {
            let update = codec::decode(&mut self.unread, name)?;
            self.updates += 1;
            let name = RawName::new(name);
            // Only its member and its reporter care about a notice, so the others save the lookup.
            let is_notice = matches!(update, Update::Notice(_));
            self.notices += usize::from(is_notice);
            if is_notice && !is_report && name != cx.name && !batcher.is_reporting() {
                continue;
            }
            return Some((update, self.cursor.find(name, members.table())));
        }
    }

    /// Returns `true` for the report of a member of the other side, while this side still refutes. As a root, that
    /// member would carry these batches to a part of its own side, and repair would have to even that out.
    pub(crate) fn is_early_return(
        &self,
        slot: Slot,
        batcher: &Batcher,
        members: &Members,
        cx: &Cx,
    ) -> bool {
        self.source == Source::Report
            && batcher.awaits_refutations(cx)
            && members.get(slot).map(Record::state) == Some(State::Dead)
    }

    /// Keeps a verdict for the end, and publishes it if it was reported.
    pub(crate) fn on_verdict(
        &mut self,
        verdict: Verdict,
        batcher: &mut Batcher,
        members: &Members,
        cx: &mut Cx,
    ) {
        if self.source == Source::Report {
            // Several probers send the same verdict.
            if members.is_verifying(verdict) {
                return;
            }
            batcher.push(verdict.slot, Changes::VERDICT, Source::Report, cx);
        }
        self.verdicts.push(verdict);
    }

    /// Ends the reading once all updates have been applied. The peer at `from` has sent or forwarded them.
    pub(crate) fn finish(
        self,
        from: SocketAddr,
        batcher: &mut Batcher,
        members: &mut Members,
        cx: &mut Cx,
    ) {
        let has_refuted = members.own(cx).incarnation > self.incarnation;
        let accused = if has_refuted {
            self.updates
        } else {
            self.notices
        };
        batcher.on_accusations(accused, has_refuted, cx);
        // A node that has restarted without state knows no root, and perhaps no peer pings it to verify the
        // verdict. It therefore refutes directly to the sender.
        if has_refuted && members.table().live() == 1 {
            let to = Dest::unknown(from, Wire::Native);
            let member = cx.me;
            cx.push(Output::Announcement { member, to });
        }
        cx.counters.batches += u64::from(self.source != Source::Report);
        cx.counters.dropped_malformed += u64::from(!self.unread.is_empty());
        batcher.unsettle(self.updates, cx);
        members.verify(self.verdicts, self.sender, cx);
    }
}

/// Returns `true` if a refutation is newer than `record`, and has the fingerprint of its profile.
pub(crate) fn refutes(record: &Record, incarnation: u32, profile: [u8; 2]) -> bool {
    record.incarnation < incarnation && fingerprint(&record.profile, incarnation) == profile
}

/// Looks up the members of a batch. After a partition, it lists long runs of them in the order of the table.
#[derive(Debug, Default)]
struct Cursor {
    next: Slot,
    is_in_run: bool,
}

impl Cursor {
    #[inline]
    fn find(&mut self, name: RawName<'_>, table: &Table) -> Option<Slot> {
        let slot = match self.is_in_run {
            true => table.find_near(self.next, name),
            false => table.find(name),
        };
        self.is_in_run = slot == Some(self.next);
        self.next = slot? + 1;
        slot
    }
}
