//! Merging a push/pull (wire-protocol reference, section 6.5).

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::action::StreamFailure;
use crate::batch::Changes;
use crate::event::Cause;
use crate::intent::Intent;
use crate::limits::user_event_fits;
use crate::membership::lookup::sync_entries;
use crate::membership::table::record::{Record, State};
use crate::membership::{Source, same_endpoint};
use crate::push_pull::arrival::{Arrival, Contact};
use crate::push_pull::entries::{Comparison, News, lists_large_cluster, plausible_count};
use crate::push_pull::identify;
use crate::stats::Counters;
use crate::transport::streams::Purpose;
use crate::wire::message::{Accusation, StateEntry, Sync, SyncEntry, SyncState, Topic};
use crate::wire::{Wire, memberlist, native};

/// A member that the peer lists as suspect or dead.
#[derive(Debug)]
struct Accused<'a> {
    /// The accusation, with this node as the accuser.
    accusation: Accusation<'a>,
    dead: bool,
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
        if identify::is_misdirected(sync, peer, wire, &self.members, &self.cx) {
            return Err(StreamFailure::OtherCluster);
        }
        let from = extension.map(|it| it.from);
        let contact = Contact {
            peer,
            from,
            dialled,
            join: sync.join,
        };
        let streams = &self.transport.streams;
        let arrival = self
            .push_pull
            .arrival(contact, &self.members, &self.events, streams);
        if arrival.newcomer {
            self.members.reserve(plausible_count(sync, &self.cx));
        }
        if dialled && !sync.join {
            self.members.unlist_refused();
        }
        // A large cluster already knows its own members.
        let enters_large_cluster =
            !self.uses_batches() && lists_large_cluster(sync, peer, wire, &self.cx);
        let source = match enters_large_cluster {
            true => Source::Cluster,
            false => Source::Local,
        };
        let incarnation = self.own_record().incarnation;
        let compatible = match wire {
            Wire::Native => {
                let count = |counters: &mut Counters, _| counters.dropped_malformed += 1;
                let skip = |entries: &mut native::SyncEntries<'_>, known: &Record| {
                    entries.skip_known(&known.profile.announced, known.intent, known.incarnation)
                };
                self.merge_entries(native::SyncEntries::new(sync), source, skip, count)
            }
            Wire::Memberlist => {
                let origin = self.cx.origin(peer);
                let entries = memberlist::SyncEntries::new(sync, origin);
                let count = |counters: &mut Counters, error| counters.count_refused(error);
                self.merge_entries(entries, source, |_, _| false, count)
            }
        };
        if !compatible {
            return Err(StreamFailure::Incompatible);
        }
        if enters_large_cluster && self.uses_batches() {
            // The first members were queued for gossip, while this node's cluster was still small.
            self.gossip.clear_updates();
            // Unless this node had to refute, the peer also reports its join, perhaps to another root. Waiting for
            // that report avoids a second broadcast.
            if self.own_record().incarnation == incarnation {
                self.batcher.await_peer(&self.cx);
            }
            self.batcher
                .push(self.cx.me, Changes::PROFILE, Source::Local, &mut self.cx);
        }
        let entries = sync_entries(sync, peer, wire, &self.cx);
        let sender = (from, sync.count as usize);
        let forgotten = self.members.take_unconfirmed(entries, sender, &self.cx);
        self.forget(&forgotten, &Cause::Expired);

        // A peer that supports the tree may have been dialled in the memberlist format after a reset.
        let tree_peer = extension.is_some() || self.cx.tree && self.members.table().legacy() == 0;
        let gossiped_before = self.events.gossiped.checksum();
        self.merge_state(sync, wire, arrival, tree_peer);
        if self.events.gossiped.checksum() != gossiped_before {
            self.repair_handler()
                .offer_to_neighbours(Topic::GossipedEvents, None);
        }
        arrival.merge_events(extension, &mut self.events, &mut self.cx);
        if let Some(extension) = &extension {
            if dialled && self.members.awaits_decision() {
                self.states.defer_sync(extension.from, extension.key_values);
            } else if self.members.named(extension.from).is_some() {
                self.states
                    .apply_sync(extension.key_values, dialled, &self.members, &mut self.cx);
                self.spreader().flush_state();
            }
            if dialled {
                self.repair_handler().repair_after_sync(extension);
            }
        }
        self.spreader().deliver_events();
        Ok(())
    }

    /// Merges the reply to a push/pull that this node has started.
    pub(super) fn merge_reply(
        &mut self,
        purpose: Purpose,
        sync: &Sync<'_>,
        peer: SocketAddr,
        wire: Wire,
    ) -> Result<(), StreamFailure> {
        self.merge(sync, peer, wire, true)?;
        let is_peer =
            |record: &Record| record.state().is_live() && same_endpoint(record.profile.addr, peer);
        if purpose == Purpose::Reconnect
            && let Some((slot, _)) = self.members.table().iter().find(|it| is_peer(it.1))
        {
            self.push_pull.redial.on_member_found(&mut self.cx);
            // The member may be reachable only over a stream. Test its path now, or it would be marked as failed
            // again before a probe has found that out.
            self.paths.on_redialled(slot, &self.members, &mut self.cx);
        }
        Ok(())
    }

    /// Merges the valid entries and counts the others. `skip` passes over an entry that equals the
    /// local record, if that is cheap to tell. Returns `false` if none of the peer's members has a
    /// compatible version.
    pub(super) fn merge_entries<'a, E, I: Iterator<Item = Result<SyncEntry<'a>, E>>>(
        &mut self,
        mut entries: I,
        source: Source,
        skip: impl Fn(&mut I, &Record) -> bool,
        count: impl Fn(&mut Counters, E),
    ) -> bool {
        let own_name = self.cx.name.clone();
        let mut accusations = Vec::new();
        let mut comparison = Comparison::default();
        // New members are rebroadcast: when many join at once, most nodes learn of them this way.
        while let Some(news) =
            comparison.next_news(&mut entries, &skip, &count, &mut self.members, &mut self.cx)
        {
            let News {
                entry,
                slot: known,
                state,
                incarnation,
            } = news;
            let alive = entry.alive;
            let accusation = |from| Accusation {
                incarnation: alive.incarnation,
                name: alive.name,
                from,
            };
            match entry.state {
                SyncState::Alive => self.on_alive_in(known, &alive, source),
                // The peer's suspicion may have the same accuser, so it is no confirmation.
                SyncState::Suspect
                    if state == Some(State::Suspect) && incarnation == Some(alive.incarnation) => {}
                SyncState::Suspect | SyncState::Dead => {
                    // Only a new node adds an unknown suspect. Any other node may have reaped that member, and two
                    // nodes would keep restoring it for each other.
                    let is_new = !self.events.buffer.has_joined();
                    let is_unknown = incarnation.map_or(is_new, |it| it == 0);
                    if is_unknown && entry.state == SyncState::Suspect {
                        self.on_alive(&alive, source);
                    }
                    let accused = Accused {
                        accusation: accusation((&own_name).into()),
                        dead: entry.state == SyncState::Dead,
                    };
                    match state == Some(State::Alive) && known != Some(self.cx.me) {
                        true => accusations.push(accused),
                        false => self.on_accused_by_peer(&accused, source),
                    }
                }
                SyncState::Left => self.on_dead(&accusation(alive.name), source),
            }
            if entry.intent != Intent::NONE
                && let Some(slot) = self.members.table().find(alive.name)
                && let Some(record) = self.members.get(slot)
                && entry.intent > record.intent
            {
                self.on_exchanged_intent(slot, entry.intent);
            }
        }
        self.settle(&accusations, &comparison, source);
        comparison.is_compatible()
    }

    /// Applies the peer's accusations of members that are alive here.
    fn settle(&mut self, accusations: &[Accused<'_>], comparison: &Comparison, source: Source) {
        let uses_batches = self.uses_batches();
        // After a partition each side lists the other as dead. Those members only have to refute.
        let is_partition = uses_batches && comparison.shows_partition(accusations.len());
        for accused in accusations {
            let Accusation {
                name, incarnation, ..
            } = accused.accusation;
            if is_partition || uses_batches && accused.dead {
                self.batcher.notify(
                    name,
                    incarnation,
                    Source::Local,
                    &self.members,
                    &mut self.cx,
                );
            }
            if !is_partition {
                self.on_accused_by_peer(accused, source);
            }
        }
    }

    /// Applies one of the peer's accusations. A dead member only becomes a suspect.
    fn on_accused_by_peer(&mut self, accused: &Accused<'_>, source: Source) {
        let Accused { accusation, dead } = accused;
        if !dead {
            return self.on_suspect(accusation, source);
        }
        if self.members.table().find(accusation.name) == Some(self.cx.me) {
            return self.on_dead(accusation, Source::Local);
        }
        let change = self.members.on_listed_dead(accusation, &mut self.cx);
        // In a large cluster the member gets a notice, and no other node has to suspect it.
        self.changed(change, Source::Cluster);
    }

    /// Merges the clocks and events of a push/pull. Missed events are delivered and not
    /// rebroadcast, because other nodes recover them the same way. The exception is a large event
    /// from a peer that cannot spread it.
    fn merge_state(&mut self, sync: &Sync<'_>, wire: Wire, arrival: Arrival, tree_peer: bool) {
        let join = sync.join;
        let state = sync.user_state;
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
                    self.clocks().merge(&clocks, arrival);
                }
                Ok(StateEntry::Event(_)) if tree_peer => {}
                Ok(StateEntry::Event(event))
                    if !join && !user_event_fits(&event, self.packet_capacity()) =>
                {
                    self.spreader().on_user_event(&event);
                }
                Ok(StateEntry::Event(event)) => {
                    self.events.on_gossiped_event(&event, &mut self.cx);
                }
                Ok(StateEntry::Member(member)) => {
                    if let Some((slot, intent)) = self.members.later_intent(&member) {
                        self.on_exchanged_intent(slot, intent);
                    }
                }
                Err(_) => self.cx.counters.dropped_malformed += 1,
            }
        }
    }
}
