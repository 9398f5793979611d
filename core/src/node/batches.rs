//! Applies reports and batches, and has the verdicts in them verified.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::batch::Changes;
use crate::batch::codec::{self, Update, fingerprint};
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::member::{Name, Slot};
use crate::membership::Source;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::table::Table;
use crate::membership::table::record::{Record, State};
use crate::wire::Wire;
use crate::wire::message::{Accusation, Alive, Batch, RawName};

/// The usual size of a suspicion in an outage, in bytes.
const USUAL_UPDATE: usize = 5;

/// The state that the updates of one report or batch share.
#[derive(Debug)]
struct Reading {
    sender: Name,
    /// The sender, as an accuser.
    accuser: Accuser,
    source: Source,
    /// The verdicts so far. One round of pings verifies them all.
    verdicts: Vec<Verdict>,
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

impl Node {
    /// Applies a report or a batch, which the peer at `from` has sent or forwarded.
    pub(super) fn on_batch(&mut self, batch: &Batch<'_>, from: SocketAddr) {
        if self.cx.predates_batches {
            return;
        }
        let Ok(sender) = Name::try_from(batch.from) else {
            self.cx.counters.dropped_malformed += 1;
            return;
        };
        let is_report = batch.sent.is_none();
        let mut reading = Reading {
            sender,
            accuser: self.members.accuser(batch.from, &self.cx),
            source: match is_report {
                true => Source::Report,
                false => Source::Cluster,
            },
            verdicts: Vec::new(),
        };
        let mut bytes = batch.updates;
        self.members.table().warm_cache(bytes.len() / USUAL_UPDATE);
        let mut name = Vec::new();
        let mut count = 0;
        let mut notices = 0;
        let mut cursor = Cursor::default();
        let incarnation = self.own_record().incarnation;
        while let Some(update) = codec::decode(&mut bytes, &mut name) {
            count += 1;
            let name = RawName::new(&name);
            // Only its member and its reporter care about a notice, so the others save the lookup.
            let is_notice = matches!(update, Update::Notice(_));
            notices += usize::from(is_notice);
            if is_notice && !is_report && name != self.cx.name && !self.batcher.is_reporting() {
                continue;
            }
            let slot = cursor.find(name, self.members.table());
            self.on_update(name, slot, update, &mut reading);
            if let (Some(slot), false) = (slot, is_report) {
                self.batcher.on_batched(slot, &update, &self.members);
            }
        }
        let has_refuted = self.own_record().incarnation > incarnation;
        let accused = if has_refuted { count } else { notices };
        self.batcher.on_accusations(accused, has_refuted, &self.cx);
        // A node that has restarted without state knows no root, and a sampled verdict may bring it no ping.
        if has_refuted && self.members.table().live() == 1 {
            let to = Dest::unknown(from, Wire::Native);
            let member = self.cx.me;
            self.cx.push(Output::Announcement { member, to });
        }
        self.cx.counters.batches += u64::from(!is_report);
        self.cx.counters.dropped_malformed += u64::from(!bytes.is_empty());
        self.batcher.unsettle(count, &self.cx);
        self.members
            .verify(reading.verdicts, reading.sender, &mut self.cx);
    }

    /// Applies an update about the member called `name`, which is in `slot` if it is known.
    #[inline]
    fn on_update(
        &mut self,
        name: RawName<'_>,
        slot: Option<Slot>,
        update: Update<'_>,
        reading: &mut Reading,
    ) {
        let source = reading.source;
        let accusation = |incarnation, from| Accusation {
            incarnation,
            name,
            from,
        };
        let peer = slot.filter(|slot| *slot != self.cx.me);
        match (update, peer) {
            (Update::Alive(_), Some(peer)) if self.is_early_return(peer, source) => {}
            (Update::Alive(alive), _) => self.on_alive_in(slot, &Alive { name, ..alive }, source),
            (Update::Intent(intent), _) => self.on_intent_in(slot, name, intent, false, source),
            (Update::Left(incarnation), _) => self.on_dead(&accusation(incarnation, name), source),
            (Update::Refutation(incarnation, profile), _) => {
                if let Some(slot) = slot {
                    self.on_refutation(slot, incarnation, profile, source);
                }
            }
            (Update::SuspectOfRoot(incarnation), Some(peer)) if source == Source::Cluster => {
                self.on_batched_suspect(peer, incarnation, reading.accuser);
            }
            (Update::SuspectOfRoot(incarnation), _) => {
                self.on_suspect(&accusation(incarnation, (&reading.sender).into()), source);
            }
            (Update::Suspect(incarnation, by), _) => {
                let mut accuser = name.as_bytes().to_owned();
                by.apply_to(&mut accuser);
                let accuser = RawName::new(&accuser);
                match peer {
                    Some(peer) if source == Source::Cluster => {
                        let by = self.members.accuser(accuser, &self.cx);
                        self.on_batched_suspect(peer, incarnation, by);
                    }
                    // A root times what it publishes, in case the prober stops or is of version 0.1.3.
                    _ => self.on_suspect(&accusation(incarnation, accuser), source),
                }
            }
            (Update::Dead(incarnation, _), Some(slot))
                if self.members.is_current(Verdict { slot, incarnation }) =>
            {
                self.on_verdict(Verdict { slot, incarnation }, reading);
            }
            // The member has had no warning, so this counts like a dead message in gossip.
            (Update::Dead(incarnation, _), _) => {
                self.on_dead(&accusation(incarnation, (&reading.sender).into()), source);
            }
            (Update::Notice(incarnation), None) if slot.is_some() => {
                self.on_suspect(&accusation(incarnation, name), source);
            }
            (Update::Notice(incarnation), _) if source == Source::Report => {
                self.notify(name, incarnation, source);
            }
            (Update::Notice(_), _) => {}
        }
    }

    /// Returns `true` for the report of a member of the other side, while this side still refutes. As a root, that
    /// member would carry these batches to a part of its own side, and repair would have to even that out.
    fn is_early_return(&self, slot: Slot, source: Source) -> bool {
        source == Source::Report
            && self.batcher.awaits_refutations(&self.cx)
            && self.members.get(slot).map(Record::state) == Some(State::Dead)
    }

    fn on_batched_suspect(&mut self, slot: Slot, incarnation: u32, by: Accuser) {
        let Self { members, cx, .. } = self;
        let change = members.on_batched_suspect(slot, incarnation, by, cx);
        self.changed(change, Source::Cluster);
    }

    fn on_refutation(&mut self, slot: Slot, incarnation: u32, profile: [u8; 2], source: Source) {
        if let Some(record) = self.members.get(slot)
            && record.incarnation < incarnation
            && fingerprint(&record.profile, incarnation) == profile
        {
            let change = self.members.on_refutation(slot, incarnation, &mut self.cx);
            self.changed(change, source);
        }
    }

    fn on_verdict(&mut self, verdict: Verdict, reading: &mut Reading) {
        if reading.source == Source::Report {
            // Several probers send the same verdict.
            if self.members.is_verifying(verdict) {
                return;
            }
            self.batcher
                .push(verdict.slot, Changes::VERDICT, Source::Report, &mut self.cx);
        }
        reading.verdicts.push(verdict);
    }

    /// Has a large cluster begin the last round for a suspect that this node has timed.
    pub(super) fn send_verdict(&mut self, verdict: Verdict) {
        if !self.uses_batches() || self.members.is_verifying(verdict) {
            return;
        }
        self.batcher
            .push(verdict.slot, Changes::VERDICT, Source::Local, &mut self.cx);
        // A node in poor health may be the one in trouble. It waits until the verdict comes back, or else for
        // Lifeguard's longer timeout.
        if self.detector.health() == 0 {
            let by = self.cx.name.clone();
            self.members.verify(alloc::vec![verdict], by, &mut self.cx);
        }
    }

    /// Marks the suspects as failed that have not answered in their last round.
    pub(super) fn expire_rounds(&mut self) {
        while let Some(verified) = self.members.expire_round(&mut self.cx) {
            for verdict in verified.verdicts {
                let change = self.members.accept(verdict, &verified.terms, &mut self.cx);
                self.changed(change, Source::Cluster);
            }
        }
    }
}
