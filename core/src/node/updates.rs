//! Applies the membership updates that arrive, alone or in a batch.
//!
//! A member that falls silent after a leave intent has left; otherwise it has failed. Intents are ordered by the member
//! clock (wire-protocol reference, sections 8.2 and 8.9).

use alloc::borrow::ToOwned;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::batch::codec::Update;
use crate::batch::read::{Reading, refutes};
use crate::event::Cause;
use crate::intent::{Intent, QueuedIntent};
use crate::member::{Name, Slot};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::table::record::State;
use crate::membership::{Change, IntentOutcome, Novelty, Source};
use crate::wire::message::{Accusation, Alive, Batch, Message, RawName};

impl Node {
    #[inline(always)]
    pub(super) fn on_alive(&mut self, alive: &Alive<'_>, source: Source) {
        self.on_alive_in(self.members.table().find(alive.name), alive, source);
    }

    /// Applies an announcement whose member has been looked up: it is in `slot`, or unknown.
    #[inline(always)]
    pub(super) fn on_alive_in(&mut self, slot: Option<Slot>, alive: &Alive<'_>, source: Source) {
        match self.members.classify(slot, alive, &self.cx) {
            Novelty::Stale => {}
            Novelty::Member(slot) => {
                let change = self.members.on_alive(slot, alive, &mut self.cx);
                self.changed(change, source);
            }
            Novelty::Newcomer => self.on_newcomer(alive, source),
        }
    }

    #[inline(never)]
    fn on_newcomer(&mut self, alive: &Alive<'_>, source: Source) {
        if let Some(name) = self.members.screen(alive, source, &mut self.cx) {
            self.add_member(&name, alive, source);
        }
    }

    /// Adds a newcomer. If the table is full, departed members make room for it, or else it is dropped.
    pub(super) fn add_member(&mut self, name: &Name, alive: &Alive<'_>, source: Source) {
        if let Some(longest_gone) = self.members.room(&mut self.cx) {
            self.forget(&longest_gone, &Cause::Evicted);
            let change = self.members.add(name, alive, &mut self.cx);
            self.changed(change, source);
        }
    }

    /// Applies a tag update from the tree. It is passed on only if it also changes the member's state.
    pub(super) fn on_tags(&mut self, alive: &Alive<'_>) {
        let known = self.members.table().find(alive.name);
        let slot = match self.members.classify(known, alive, &self.cx) {
            Novelty::Member(slot) => slot,
            Novelty::Newcomer => return self.on_newcomer(alive, Source::Cluster),
            Novelty::Stale => return,
        };
        match self.members.on_alive(slot, alive, &mut self.cx) {
            Change::Alive {
                before: Some(State::Alive),
                updated,
                cause,
                ..
            } => self.on_announced(slot, Some(State::Alive), updated, cause),
            change => self.changed(change, Source::Cluster),
        }
        self.spreader().forward_to_legacy(&Message::Alive(*alive));
    }

    pub(super) fn on_suspect(&mut self, suspect: &Accusation<'_>, source: Source) {
        let change = self.members.on_suspect(suspect, &mut self.cx);
        self.changed(change, source);
    }

    pub(super) fn on_dead(&mut self, dead: &Accusation<'_>, source: Source) {
        let change = self.members.on_dead(dead, &mut self.cx);
        self.changed(change, source);
    }

    /// Handles an intent from gossip.
    pub(super) fn on_intent(&mut self, name: RawName<'_>, intent: Intent, prune: bool) {
        let slot = self.members.table().find(name);
        self.on_intent_in(slot, name, intent, prune, Source::Local);
    }

    /// Handles an intent whose member has been looked up: it is in `slot`, or unknown.
    fn on_intent_in(
        &mut self,
        slot: Option<Slot>,
        name: RawName<'_>,
        intent: Intent,
        prune: bool,
        source: Source,
    ) {
        if !self.members.witness(intent, &mut self.cx) {
            return;
        }
        let to_rebroadcast = match slot {
            None => self.members.keep_intent(name, intent, &self.cx),
            Some(slot) => {
                let is_new = self.take_intent(slot, intent, Cause::Departed);
                self.members
                    .name_to_rebroadcast(slot, is_new, prune, &self.cx)
            }
        };
        let Some(name) = to_rebroadcast else { return };
        let queued = QueuedIntent {
            name: name.clone(),
            intent,
            prune,
        };
        self.spreader().spread_intent(slot, queued, source);
        if prune && intent.is_leave() {
            self.prune(&name);
        }
    }

    /// Applies an intent from a push/pull. It is not rebroadcast, because other nodes get it the same way.
    pub(super) fn on_exchanged_intent(&mut self, slot: Slot, intent: Intent) {
        if self.members.witness(intent, &mut self.cx) {
            self.take_intent(slot, intent, Cause::Departed);
        }
    }

    /// Applies an intent about a known member. Returns true if it is new and should be rebroadcast.
    pub(super) fn take_intent(&mut self, slot: Slot, intent: Intent, cause: Cause) -> bool {
        match self.members.on_intent(slot, intent, cause, &mut self.cx) {
            IntentOutcome::Old => false,
            IntentOutcome::Changed(change) => {
                self.changed(change, Source::Local);
                true
            }
            IntentOutcome::Superseded(later) => {
                let own = self.cx.name.clone();
                self.spreader().gossip_intent(own, later, false);
                false
            }
            IntentOutcome::Wrong => {
                self.push_pull.on_refutation();
                self.announce_join();
                false
            }
        }
    }

    /// Applies a report or a batch, which the peer at `from` has sent or forwarded.
    pub(super) fn on_batch(&mut self, batch: &Batch<'_>, from: SocketAddr) {
        let Some(mut reading) = Reading::begin(batch, &mut self.members, &mut self.cx) else {
            return;
        };
        let mut name = Vec::new();
        while let Some((update, slot)) =
            reading.next_update(&mut name, &self.batcher, &self.members, &self.cx)
        {
            self.on_update(RawName::new(&name), slot, update, &mut reading);
            if let (Some(slot), Source::Cluster) = (slot, reading.source) {
                self.batcher.on_batched(slot, &update, &self.members);
            }
        }
        reading.finish(from, &mut self.batcher, &mut self.members, &mut self.cx);
    }

    /// Applies an update about the member called `name`, which is in `slot` if it is known.
    #[inline]
    fn on_update(
        &mut self,
        name: RawName<'_>,
        slot: Option<Slot>,
        update: Update<'_>,
        reading: &mut Reading<'_>,
    ) {
        let source = reading.source;
        let accusation = |incarnation, from| Accusation {
            incarnation,
            name,
            from,
        };
        let peer = slot.filter(|slot| *slot != self.cx.me);
        match (update, peer) {
            (Update::Alive(_), Some(peer))
                if reading.is_early_return(peer, &self.batcher, &self.members, &self.cx) => {}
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
                let verdict = Verdict { slot, incarnation };
                reading.on_verdict(verdict, &mut self.batcher, &self.members, &mut self.cx);
            }
            // The member is not a current suspect here, so treat the update like a gossiped dead message.
            (Update::Dead(incarnation, _), _) => {
                self.on_dead(&accusation(incarnation, (&reading.sender).into()), source);
            }
            (Update::Notice(incarnation), None) if slot.is_some() => {
                self.on_suspect(&accusation(incarnation, name), source);
            }
            (Update::Notice(incarnation), _) if source == Source::Report => {
                self.batcher
                    .notify(name, incarnation, source, &self.members, &mut self.cx);
            }
            (Update::Notice(_), _) => {}
        }
    }

    fn on_batched_suspect(&mut self, slot: Slot, incarnation: u32, by: Accuser) {
        let Self { members, cx, .. } = self;
        let change = members.on_batched_suspect(slot, incarnation, by, cx);
        self.changed(change, Source::Cluster);
    }

    fn on_refutation(&mut self, slot: Slot, incarnation: u32, profile: [u8; 2], source: Source) {
        if let Some(record) = self.members.get(slot)
            && refutes(record, incarnation, profile)
        {
            let change = self.members.on_refutation(slot, incarnation, &mut self.cx);
            self.changed(change, source);
        }
    }
}
