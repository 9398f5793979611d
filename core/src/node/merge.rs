//! Merging a push/pull (wire-protocol reference, section 6.5) or a batch of membership updates (see
//! `gossip/burst`).

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use super::clocks::Arrival;
use crate::action::StreamFailure;
use crate::clock::LamportTime;
use crate::event::Cause;
use crate::events::Past;
use crate::gossip::batches_suffice;
use crate::intent::Intent;
use crate::limits::user_event_fits;
use crate::member::Slot;
use crate::membership::Change;
use crate::membership::lookup::sync_entries;
use crate::membership::table::record::{Record, State};
use crate::message::{Accusation, Message, SerfMessage, StateEntry, Sync, SyncEntry, SyncState};
use crate::wire::native::{self, MessageError};
use crate::wire::{Wire, memberlist};

/// The minimum size of a push/pull entry in either wire format, in bytes.
const SHORTEST_ENTRY: usize = 16;

/// The number of messages whose members are prefetched together.
const PREFETCH_BATCH: usize = 64;

/// A member that the peer lists as suspect or dead.
#[derive(Debug)]
struct Accused<'a> {
    /// The accusation, with this node as the accuser.
    accusation: Accusation<'a>,
    dead: bool,
}

/// The differences between a peer's view and the local view.
#[derive(Debug, Default)]
struct Differences<'a> {
    /// Members that are suspect or dead at the peer and alive here.
    accused: Vec<Accused<'a>>,
    /// The number of members that are alive at the peer and dead here.
    returned: usize,
}

impl Node {
    /// Merges a peer's view. A member that the peer lists as dead becomes a suspect with the
    /// shortest timeout, so that it can still refute. `dialled` is true if this node opened the
    /// stream.
    pub(super) fn merge(
        &mut self,
        sync: &Sync<'_>,
        peer: SocketAddr,
        wire: Wire,
        dialled: bool,
    ) -> Result<(), StreamFailure> {
        let extension = (wire == Wire::Native && self.cx.tree)
            .then(|| native::sync_extension(sync.user_state))
            .flatten();
        // Only a join can come from outside the cluster. Anything else is meant for an earlier owner of
        // this node's address, or comes from a later owner of the peer's.
        let is_member = |SyncEntry { alive, .. }| {
            let known = self.members.named(alive.name);
            alive.name == self.cx.name || known.is_some_and(|it| it.profile.addr == alive.addr)
        };
        if !sync.join && !sync_entries(sync, peer, wire, &self.cx).any(is_member) {
            return Err(StreamFailure::OtherCluster);
        }
        let arrival = self.arrival(sync, peer, extension.map(|it| it.from), dialled);
        let Arrival {
            enters, newcomer, ..
        } = arrival;
        if newcomer {
            // Bounds the peer's member count by the size of its message.
            let most =
                (sync.entries.len() / SHORTEST_ENTRY).min(self.cx.params.max_members as usize);
            self.members.reserve((sync.count as usize).min(most));
        }
        if dialled
            && !sync.join
            && let Some(admission) = &mut self.admission
        {
            admission.unlist_refused();
        }
        let compatible = match wire {
            Wire::Native => {
                let count = |node: &mut Self, _| node.cx.counters.dropped_malformed += 1;
                let skip = |entries: &mut native::SyncEntries<'_>, known: &Record| {
                    entries.skip_known(&known.profile.announced, known.intent, known.incarnation)
                };
                self.merge_entries(native::SyncEntries::new(sync), skip, count)
            }
            Wire::Memberlist => {
                let origin = self.cx.origin(peer);
                let entries = memberlist::SyncEntries::new(sync, origin);
                let count = |node: &mut Self, error| node.cx.counters.count_refused(error);
                self.merge_entries(entries, |_, _| false, count)
            }
        };
        if !compatible {
            return Err(StreamFailure::Incompatible);
        }
        if newcomer {
            self.gossip.on_arrival(&self.members, &self.cx);
        }
        let forgotten = self.members.take_unconfirmed(sync.count as usize);
        self.forget(&forgotten, &Cause::Expired);

        // A peer that supports the tree may have been dialled in the memberlist format after a reset.
        let tree_peer = extension.is_some() || self.cx.tree && self.members.table().legacy() == 0;
        self.merge_state(sync, wire, arrival, tree_peer);
        // The past is exactly what the peer has seen. If it does not list that, it is all earlier times.
        let past = if enters {
            self.events.buffer.floor()
        } else {
            LamportTime::ZERO
        };
        let floor = extension.map_or(past, |it| it.floor.min(past));
        let since = arrival.skips_before.unwrap_or(self.cx.now);
        self.events.log.raise_floor(floor, since);
        self.events.gossiped.start = self.events.gossiped.start.max(past);
        if let Some(extension) = &extension {
            let past = Past(past, arrival.skips_before);
            self.events.apply_log(extension.events, past, &mut self.cx);
            self.events.apply_gossiped(extension.gossiped, &mut self.cx);
            if dialled && self.admission.as_ref().is_some_and(|it| it.is_waiting()) {
                self.states.defer_sync(extension.from, extension.key_values);
            } else if self.members.named(extension.from).is_some() {
                self.states
                    .apply_sync(extension.key_values, dialled, &self.members, &mut self.cx);
                self.flush_state();
            }
            if dialled {
                self.repair_after_sync(extension);
            }
        }
        self.deliver_events();
        Ok(())
    }

    /// Merges the valid entries and counts the others. `skip` passes over an entry that equals the
    /// local record, if that is cheap to tell. Returns `false` if none of the peer's members has a
    /// compatible version.
    pub(super) fn merge_entries<'a, E, I: Iterator<Item = Result<SyncEntry<'a>, E>>>(
        &mut self,
        mut entries: I,
        skip: impl Fn(&mut I, &Record) -> bool,
        count: impl Fn(&mut Self, E),
    ) -> bool {
        let own_name = self.cx.name.clone();
        let mut differences = Differences::default();
        // New members are rebroadcast: when many join at once, most nodes learn of them this way.
        let mut near = 0;
        let (mut strange, mut on_decrypted) = (false, false);
        loop {
            while near != self.cx.me
                && let Some(record) = self.members.table().get(near)
                && record.state() != State::Dead
                && skip(&mut entries, record)
            {
                near += 1;
                on_decrypted = true;
            }
            let Some(entry) = entries.next() else {
                break;
            };
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    count(self, error);
                    continue;
                }
            };
            let alive = entry.alive;
            let known = self.members.table().find_near(near, alive.name);
            let record = known.and_then(|slot| self.members.table().get(slot));
            let (state, incarnation) = (record.map(Record::state), record.map(|it| it.incarnation));
            match known.is_some() || self.members.understands(&alive, &self.cx) {
                true => on_decrypted = true,
                false => strange = true,
            }
            if let Some(slot) = known {
                near = slot + 1;
                if incarnation == Some(0) && entry.state != SyncState::Alive {
                    self.members.recall(slot, &alive, &mut self.cx);
                }
                let dead = state == Some(State::Dead);
                differences.returned += usize::from(dead && entry.state == SyncState::Alive);
                if self.is_stale(slot, &entry) {
                    self.members.dispute_tags(slot, &alive, &mut self.cx);
                    continue;
                }
            }
            let accusation = |from| Accusation {
                incarnation: alive.incarnation,
                name: alive.name,
                from,
            };
            match entry.state {
                SyncState::Alive => self.on_alive(&alive),
                // The peer's suspicion may have the same accuser, so it is no confirmation.
                SyncState::Suspect
                    if state == Some(State::Suspect) && incarnation == Some(alive.incarnation) => {}
                SyncState::Suspect | SyncState::Dead => {
                    // A suspect is still a member. It must be added, or later updates about it
                    // would be ignored.
                    let unheard_of = matches!(incarnation, None | Some(0));
                    if unheard_of && entry.state == SyncState::Suspect {
                        self.on_alive(&alive);
                    }
                    let accused = Accused {
                        accusation: accusation((&own_name).into()),
                        dead: entry.state == SyncState::Dead,
                    };
                    match state == Some(State::Alive) && known != Some(self.cx.me) {
                        true => differences.accused.push(accused),
                        false => self.on_accused_by_peer(&accused),
                    }
                }
                SyncState::Left => self.on_dead(&accusation(alive.name)),
            }
            if entry.intent != Intent::NONE
                && let Some(slot) = self.members.table().find(alive.name)
                && self
                    .members
                    .get(slot)
                    .is_some_and(|r| entry.intent > r.intent)
            {
                self.on_exchanged_intent(slot, entry.intent);
            }
        }
        self.settle_differences(&differences);
        on_decrypted || !strange
    }

    /// Returns `true` if the local announcement is at least as new as the entry's, so that
    /// [`on_alive`](Self::on_alive) would change nothing. This holds for nearly every entry.
    fn is_stale(&self, slot: Slot, entry: &SyncEntry<'_>) -> bool {
        entry.state == SyncState::Alive
            && slot != self.cx.me
            && self.members.table().get(slot).is_some_and(|record| {
                entry.alive.incarnation <= record.incarnation
                    && entry.alive.addr == record.profile.addr
                    && entry.intent <= record.intent
            })
    }

    /// Suspects the members that the peer accuses, unless the differences indicate a partition.
    fn settle_differences(&mut self, differences: &Differences<'_>) {
        let Differences { accused, returned } = differences;
        let live = self.members.table().live();
        let (repair, cx) = (&mut self.push_pull, &self.cx);
        if repair.indicates_partition(accused.len(), *returned, live, cx) {
            return;
        }
        for accused in accused {
            self.on_accused_by_peer(accused);
        }
    }

    /// Applies one of the peer's accusations. A dead member only becomes a suspect.
    fn on_accused_by_peer(&mut self, accused: &Accused<'_>) {
        let Accused { accusation, dead } = accused;
        if !dead {
            return match self.members.on_suspect(accusation, &mut self.cx) {
                // Gossiping it in this node's name would add one update for each node that merges.
                Change::Suspected { slot, by }
                    if batches_suffice(&self.members, &self.cx)
                        && self.gossip.has_much(&self.members, &self.cx) =>
                {
                    self.on_suspected(slot, by)
                }
                change => self.changed(change),
            };
        }
        if self.members.table().find(accusation.name) == Some(self.cx.me) {
            return self.on_dead(accusation);
        }
        if let Some(admission) = &mut self.admission {
            admission.on_dead(accusation, self.cx.now);
        }
        let change = self.members.on_reported_dead(accusation, &mut self.cx);
        self.changed(change);
    }

    /// Merges the clocks and events of a push/pull. Missed events are delivered and not
    /// rebroadcast, because other nodes recover them the same way. The exception is a large event
    /// from a peer that cannot spread it.
    fn merge_state(&mut self, sync: &Sync<'_>, wire: Wire, arrival: Arrival, tree_peer: bool) {
        let (join, state) = (sync.join, sync.user_state);
        match wire {
            Wire::Native => {
                let entries = native::StateEntries::new(state);
                self.merge_state_entries(entries, join, arrival, tree_peer);
            }
            // A plain memberlist peer has no Serf state.
            Wire::Memberlist if state.is_empty() => {}
            Wire::Memberlist => match memberlist::StateEntries::new(state) {
                Ok(entries) => self.merge_state_entries(entries, join, arrival, tree_peer),
                Err(error) => self.cx.counters.count_refused(error),
            },
        }
    }

    fn merge_state_entries<'a, E>(
        &mut self,
        entries: impl Iterator<Item = Result<StateEntry<'a>, E>>,
        join: bool,
        arrival: Arrival,
        tree_peer: bool,
    ) {
        for mut entry in entries {
            // A legacy push/pull does not carry the flag, so other events of that name supply it.
            if let (false, Ok(StateEntry::Event(event))) = (tree_peer, &mut entry) {
                event.coalesce |= self.events.buffer.is_coalesced(event);
            }
            match entry {
                Ok(StateEntry::Clocks(clocks)) => {
                    self.merge_clocks(&clocks, arrival);
                }
                Ok(StateEntry::Event(_)) if tree_peer => {}
                Ok(StateEntry::Event(event))
                    if !join && !user_event_fits(&event, self.packet_capacity()) =>
                {
                    self.on_user_event(&event);
                }
                Ok(StateEntry::Event(event)) => {
                    self.events.on_gossiped_event(&event, &mut self.cx);
                }
                Ok(StateEntry::Member(member)) => self.on_member_time(&member),
                Err(_) => self.cx.counters.dropped_malformed += 1,
            }
        }
    }

    /// Applies a pulled batch of updates like gossip.
    pub(super) fn on_batch(&mut self, packet: &[u8]) {
        // An empty batch has no header.
        let Ok(messages) = native::read_packet(packet) else {
            return self.gossip.on_batch(0, &self.members, &mut self.cx);
        };
        self.cx.counters.batches += 1;
        let mut messages = messages.peekable();
        let mut some = Vec::with_capacity(PREFETCH_BATCH);
        while messages.peek().is_some() {
            some.clear();
            for message in messages.by_ref().take(PREFETCH_BATCH) {
                match message {
                    Ok(message) => some.push(message),
                    Err(MessageError::Unknown { .. }) => self.cx.counters.skipped_unknown += 1,
                    Err(MessageError::Malformed) => self.cx.counters.dropped_malformed += 1,
                }
            }
            self.gossip
                .on_batch(some.len(), &self.members, &mut self.cx);
            self.members.prefetch(&some);
            some.iter().for_each(|message| self.on_fetched(message));
        }
    }

    fn on_fetched(&mut self, message: &Message<'_>) {
        let before = self.gossip.passed_on();
        match message {
            Message::Alive(alive) => self.on_alive(alive),
            Message::Suspect(suspect) => self.on_suspect(suspect),
            Message::Dead(dead) => self.on_dead(dead),
            Message::Serf(intent @ (SerfMessage::JoinIntent(_) | SerfMessage::LeaveIntent(_))) => {
                self.on_serf_message(Wire::Native, intent);
            }
            _ => self.cx.counters.skipped_unknown += 1,
        }
        // The member's announcement may come later in the batch.
        let early = |dead: &Accusation<'_>| self.members.table().find(dead.name).is_none();
        if self.gossip.passed_on() == before && !matches!(message, Message::Dead(it) if early(it)) {
            self.gossip.pass_over(message, &self.cx);
        }
    }
}
