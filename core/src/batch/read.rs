//! Reads a report or a batch, applies its accusations, and has the verdicts in it verified.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::codec::{self, Update, fingerprint};
use super::{Batcher, Changes};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::intent::Intent;
use crate::member::{Name, Slot};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::table::Table;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members, Source};
use crate::wire::Wire;
use crate::wire::message::{Accusation, Alive, Batch, RawName};

/// The usual size of a suspicion in an outage, in bytes.
const USUAL_UPDATE: usize = 5;

/// A report or a batch that is being read.
#[derive(Debug)]
pub(crate) struct Reading<'a> {
    sender: Name,
    /// The sender, as an accuser.
    accuser: Accuser,
    pub(crate) source: Source,
    unread: &'a [u8],
    /// The leads of the verdicts that are unread.
    leads: &'a [u8],
    cursor: Cursor,
    updates: usize,
    notices: usize,
    /// This node's incarnation before the first update.
    incarnation: u32,
    /// The verdicts so far. They are verified together, so that one can be a sample for the others.
    verdicts: Vec<Verdict>,
}

/// What the node has to do for one update.
#[derive(Debug)]
#[must_use]
pub(crate) enum Step<'a> {
    /// Apply an announcement. A newcomer may need room, which concerns all parts.
    Announcement(Alive<'a>),
    /// Apply an intent, and pass it on.
    Intent(Intent),
    /// Pass on a change that has been applied.
    Changed(Change),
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
            leads: batch.leads.unwrap_or_default(),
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

    /// Applies an update about the member called `name`, which is in `slot` if it is known.
    #[inline]
    pub(crate) fn apply<'u>(
        &mut self,
        update: Update<'u>,
        (name, slot): (RawName<'u>, Option<Slot>),
        batcher: &mut Batcher,
        members: &mut Members,
        cx: &mut Cx,
    ) -> Step<'u> {
        let source = self.source;
        let accusation = |incarnation, from| Accusation {
            incarnation,
            name,
            from,
        };
        let peer = slot.filter(|slot| *slot != cx.me);
        Step::Changed(match (update, peer) {
            (Update::Alive(_), Some(peer)) if self.is_early_return(peer, batcher, members, cx) => {
                Change::None
            }
            (Update::Alive(alive), _) => return Step::Announcement(Alive { name, ..alive }),
            (Update::Intent(intent), _) => return Step::Intent(intent),
            (Update::Left(incarnation), _) => members.on_dead(&accusation(incarnation, name), cx),
            (Update::Refutation(incarnation, profile), _) => {
                let is_refuted = |it: &Record| refutes(it, incarnation, profile);
                match slot.filter(|&slot| members.get(slot).is_some_and(is_refuted)) {
                    Some(slot) => members.on_refutation(slot, incarnation, cx),
                    None => Change::None,
                }
            }
            (Update::SuspectOfRoot(incarnation), Some(peer)) if source == Source::Cluster => {
                members.on_batched_suspect(peer, incarnation, self.accuser, cx)
            }
            (Update::SuspectOfRoot(incarnation), _) => {
                members.on_suspect(&accusation(incarnation, (&self.sender).into()), cx)
            }
            (Update::Suspect(incarnation, by), _) => {
                let mut accuser = name.as_bytes().to_vec();
                by.apply_to(&mut accuser);
                let accuser = RawName::new(&accuser);
                match peer {
                    Some(peer) if source == Source::Cluster => {
                        let by = members.accuser(accuser, cx);
                        members.on_batched_suspect(peer, incarnation, by, cx)
                    }
                    // A root starts a timer for each suspicion that it publishes, because the prober may send no
                    // verdict: it may stop, or run version 0.1.3.
                    _ => members.on_suspect(&accusation(incarnation, accuser), cx),
                }
            }
            (Update::Dead(incarnation, profile), _) => {
                let lead = codec::take_lead(&mut self.leads);
                let verdict = peer.map(|slot| Verdict {
                    slot,
                    incarnation,
                    lead,
                });
                // A verdict on another profile can be about a former address, and no sample may stand for this one.
                let is_same = |it: &Record| fingerprint(&it.profile, incarnation) == profile;
                let applies = |it: &Verdict| {
                    members.is_current(*it) && members.get(it.slot).is_some_and(is_same)
                };
                match verdict.filter(applies) {
                    Some(verdict) => {
                        self.on_verdict(verdict, batcher, members, cx);
                        Change::None
                    }
                    // Like a gossiped dead message, this takes effect only after a round of this node's own pings.
                    None => members.on_dead(&accusation(incarnation, (&self.sender).into()), cx),
                }
            }
            (Update::Notice(incarnation), None) if slot == Some(cx.me) => {
                members.on_suspect(&accusation(incarnation, name), cx)
            }
            (Update::Notice(incarnation), _) => {
                if source == Source::Report {
                    batcher.notify(name, incarnation, source, members, cx);
                }
                Change::None
            }
        })
    }

    /// Returns `true` if an announcement must be ignored for now: it is reported, its member is dead here, and this
    /// side of a healed partition still refutes. That member could become the root, and would then pass this side's
    /// batches to only a part of the other side, which repair would have to even out.
    fn is_early_return(&self, slot: Slot, batcher: &Batcher, members: &Members, cx: &Cx) -> bool {
        self.source == Source::Report
            && batcher.awaits_refutations(cx)
            && members.get(slot).map(Record::state) == Some(State::Dead)
    }

    /// Keeps a verdict for the end, and publishes it if it was reported.
    fn on_verdict(
        &mut self,
        verdict: Verdict,
        batcher: &mut Batcher,
        members: &Members,
        cx: &mut Cx,
    ) {
        if self.source == Source::Report {
            // Several probers send the same verdict.
            if members.is_verifying(verdict.slot) {
                return;
            }
            batcher.push(
                verdict.slot,
                Changes::verdict(verdict.lead),
                Source::Report,
                cx,
            );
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
        members.verify(self.verdicts, self.accuser, cx);
    }
}

/// Returns `true` if a refutation is newer than `record`, and has the fingerprint of its profile.
fn refutes(record: &Record, incarnation: u32, profile: [u8; 2]) -> bool {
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
