//! Membership updates: applies those that arrive, and passes on those that are new.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::batch::codec::{self, Update, fingerprint};
use crate::batch::{self, Kind};
use crate::gossip::accusation;
use crate::intent::QueuedIntent;
use crate::member::{Name, Slot, Status};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::Record;
use crate::membership::{Change, Novelty};
use crate::message::{Accusation, Alive, Batch, Message, RawName};

/// Where an update comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// This node or one peer. The rest of the cluster may lack it.
    Local,
    /// A broadcast over the tree.
    Tree,
}

impl Node {
    #[inline(always)]
    pub(super) fn on_alive(&mut self, alive: &Alive<'_>, source: Source) {
        match self.members.classify(alive, &self.cx) {
            Novelty::Stale => {}
            Novelty::Member(slot) => {
                let change = self.members.on_alive(slot, alive, &mut self.cx);
                self.changed(change, source);
            }
            Novelty::Newcomer => self.on_newcomer(alive, source),
        }
    }

    #[inline(never)]
    pub(super) fn on_newcomer(&mut self, alive: &Alive<'_>, source: Source) {
        if let Some(name) = self.members.admissible(alive, &mut self.cx)
            && !self.bans.blocks_name(alive.name, alive.addr, &mut self.cx)
            && self.is_admitted(&name, alive)
            && self.make_room()
        {
            let change = self.members.add(&name, alive, &mut self.cx);
            self.changed(change, source);
        }
    }

    /// Returns `true` if a newcomer may be added, and `false` if it awaits admission.
    fn is_admitted(&mut self, name: &Name, alive: &Alive<'_>) -> bool {
        match &mut self.admission {
            None => true,
            Some(admission) => {
                admission.ask(name, alive, &mut self.cx);
                false
            }
        }
    }

    pub(super) fn on_suspect(&mut self, suspect: &Accusation<'_>) {
        let change = self.members.on_suspect(suspect, &mut self.cx);
        self.changed(change, Source::Local);
    }

    pub(super) fn on_dead(&mut self, dead: &Accusation<'_>, source: Source) {
        self.apply_dead(dead, false, source);
    }

    fn apply_dead(&mut self, dead: &Accusation<'_>, is_verdict: bool, source: Source) {
        if let Some(admission) = &mut self.admission {
            admission.on_dead(dead);
        }
        let change = self.members.on_dead(dead, is_verdict, &mut self.cx);
        if matches!(change, Change::RefutedHere { .. }) {
            self.push_pull.on_declared_dead(&mut self.cx);
        }
        self.changed(change, source);
    }

    /// Applies a report or a batch that `relay` has passed to this node.
    pub(super) fn on_batch(&mut self, batch: &Batch<'_>, relay: SocketAddr) {
        let is_report = batch.sent.is_none();
        // After a partition, the other side's batches reach only parts of this side. Its root may be in one.
        let passes_on = is_report || self.cx.now < self.batcher.leads_until;
        let source_of = |local| if local { Source::Local } else { Source::Tree };
        let source = source_of(is_report);
        let (mut bytes, mut count) = (batch.updates, 0);
        let (mut name, mut accuser) = (Vec::new(), Vec::new());
        let clock = &mut self.batcher.root_clock;
        let is_recent = batch.sent.is_some_and(|it| clock.is_recent(it, &self.cx));
        let (mut is_trusted, mut is_direct) = (None, None);
        while let Some(update) = codec::decode(&mut bytes, &mut name) {
            count += 1;
            let (name, members) = (RawName::new(&name), &self.members);
            let accusation = |incarnation, from| Accusation {
                incarnation,
                name,
                from,
            };
            match update {
                Update::Suspect(number, _) | Update::SuspectOfRoot(number) => {
                    let mut suspect = accusation(number, batch.from);
                    if let Update::Suspect(_, by) = update {
                        name.as_bytes().clone_into(&mut accuser);
                        by.apply_to(&mut accuser);
                        suspect.from = RawName::new(&accuser);
                    }
                    if is_report {
                        self.on_suspect(&suspect);
                        continue;
                    }
                    // A batch may get no further than the root's children, or than a split of the keys.
                    let root = || members.named(batch.from).map(|it| it.profile.addr);
                    let observes = *is_direct.get_or_insert_with(|| root() == Some(relay))
                        || self.transport.envelope.key_for(relay) > 0;
                    let Self { members, cx, .. } = self;
                    let change = members.on_batched_suspect(&suspect, observes, cx);
                    self.changed(change, source);
                }
                Update::Dead(number, profile) => {
                    let is_meant = |it: &Record| fingerprint(&it.profile, number) == profile;
                    // Across a split of the keys, a verdict can arrive although its refutation cannot.
                    let trusts = || {
                        !self.transport.envelope.sees_other_keys(self.cx.now)
                            && self
                                .batcher
                                .trusts(batch.from, members, &self.broadcast, &self.cx)
                    };
                    let is_verdict = is_recent
                        && members.named(name).is_some_and(is_meant)
                        && *is_trusted.get_or_insert_with(trusts);
                    self.apply_dead(&accusation(number, batch.from), is_verdict, source);
                }
                Update::Left(number) => self.on_dead(&accusation(number, name), source),
                Update::Notice(number) if name == self.cx.name => {
                    self.on_suspect(&accusation(number, name));
                }
                Update::Notice(number) if is_report => self.notify(name, number),
                Update::Notice(_) => {}
                Update::Alive(alive) => self.on_alive(&Alive { name, ..alive }, source),
                Update::Refutation(number, profile) => {
                    self.on_refutation(name, number, profile, source_of(passes_on));
                }
                Update::Intent(intent) => self.on_intent(name, intent, false, source),
            }
        }
        self.cx.counters.batches += u64::from(!is_report);
        self.cx.counters.dropped_malformed += u64::from(!bytes.is_empty());
        self.batcher.on_received(passes_on, count, &self.cx);
    }

    fn on_refutation(&mut self, name: RawName<'_>, number: u32, profile: [u8; 2], source: Source) {
        if let Some(slot) = self.members.table().find(name)
            && let Some(record) = self.members.get(slot)
            && (record.incarnation < number && fingerprint(&record.profile, number) == profile)
        {
            let record = record.clone();
            let mut alive = record.alive();
            alive.incarnation = number;
            let change = self.members.on_alive(slot, &alive, &mut self.cx);
            self.changed(change, source);
        }
    }

    /// Notifies a live member that a peer lists it as dead.
    pub(super) fn notify(&mut self, name: RawName<'_>, incarnation: u32) {
        if let Some(slot) = self.members.table().find(name)
            && let Some(record) = self.members.get(slot)
            && record.incarnation <= incarnation
        {
            self.batcher.push(slot, Kind::Notice, true, &mut self.cx);
        }
    }

    pub(super) fn uses_batches(&self) -> bool {
        batch::is_enabled(&self.members, 0, &self.cx)
    }

    /// Passes a change of a member's state on, by gossip or in a batch.
    pub(super) fn spread(&mut self, change: &Change, source: Source) {
        let me = Accuser::member(self.cx.me);
        let (slot, by, source) = match *change {
            // The member may have failed by the time this is sent. In its own name that is a leave.
            Change::Alive { slot, .. } => (slot, me, source),
            Change::Suspected { slot, by }
            | Change::Confirmed { slot, by }
            | Change::Gone { slot, by, .. } => (slot, by, source),
            Change::RefutedHere { ref accuser } => {
                if let Some(accuser) = accuser.as_ref().filter(|_| self.uses_batches()) {
                    let (members, tree) = (&self.members, &self.broadcast);
                    self.batcher
                        .on_accused(accuser.into(), members, tree, &self.cx);
                }
                (self.cx.me, me, Source::Local)
            }
            Change::None | Change::Claimed { .. } | Change::Intent { .. } => return,
        };
        let departed = matches!(
            change,
            Change::Gone {
                before: Status::Alive,
                ..
            }
        );
        if !batch::is_enabled(&self.members, departed.into(), &self.cx) {
            return self.gossip.broadcast(slot, by, &mut self.cx);
        }
        let is_confirmation = matches!(change, Change::Confirmed { .. });
        if source == Source::Local {
            self.batcher.on_change(slot, by, change, &mut self.cx);
        }
        let Self { cx, members, .. } = self;
        if members.table().unbatched() > 0
            && !is_confirmation
            && let Some(record) = members.get(slot)
        {
            let by = || members.name_of(by).unwrap_or(&members.own(cx).profile.name);
            let update = accusation(record, by).unwrap_or(Message::Alive(record.alive()));
            self.legacy
                .updates
                .forward(&update, &mut self.broadcast, members, cx);
        }
    }

    /// Passes an intent on. `slot` is `None` if its member is unknown.
    pub(super) fn spread_intent(&mut self, slot: Option<Slot>, it: QueuedIntent, source: Source) {
        // Batches are written from the table, which has neither unknown members nor prunes. The join
        // intent of an unknown member follows with its announcement.
        let is_unlisted = it.prune || slot.is_none() && it.intent.is_leave();
        if !self.uses_batches() || is_unlisted && source == Source::Local {
            return self.gossip.queue_intent(it, &mut self.cx);
        }
        if let (Some(slot), Source::Local) = (slot, source) {
            self.batcher.push(slot, Kind::Intent, false, &mut self.cx);
        }
        let (message, members) = (Message::Serf(it.message()), &self.members);
        self.legacy
            .updates
            .forward(&message, &mut self.broadcast, members, &mut self.cx);
    }
}
