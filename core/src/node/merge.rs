//! Passes a peer's state to the parts that own it: all of it in a [push/pull](crate::push_pull::merge), or a delta from
//! [repair](crate::repair).

use core::net::SocketAddr;

use super::Node;
use crate::action::StreamFailure;
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::event::Cause;
use crate::events::Past;
use crate::legacy::push_pull::listed_events;
use crate::membership::Source;
use crate::membership::table::record::Record;
use crate::push_pull::entries::Comparison;
use crate::push_pull::merge::{Merge, Received};
use crate::push_pull::write::is_brief;
use crate::stats::Counters;
use crate::transport::streams::Purpose;
use crate::wire::message::{RepairMessage, StateDelta, StateEntry, Sync, SyncEntry, Topic};
use crate::wire::native::Items;
use crate::wire::{Wire, memberlist, native};

impl Node {
    /// Merges a peer's half of a push/pull. `dialled` is true if this node opened the stream.
    pub(super) fn merge(
        &mut self,
        sync: Sync<'_>,
        peer: SocketAddr,
        wire: Wire,
        dialled: bool,
    ) -> Result<(), StreamFailure> {
        let received = Received {
            sync,
            peer,
            wire,
            dialled,
        };
        let Self { cx, members, .. } = self;
        let streams = &self.transport.streams;
        let merge = self
            .push_pull
            .begin_merge(received, members, &self.events, streams, cx)?;
        if !self.merge_members(received, merge.source()) {
            return Err(StreamFailure::Incompatible);
        }
        let Self { cx, members, .. } = self;
        merge.switch_to_batches(&mut self.gossip, &mut self.batcher, members, cx);
        let forgotten = merge.forgotten(members, cx);
        self.forget(&forgotten, &Cause::Expired);

        let gossiped_before = self.events.gossiped.checksum();
        self.merge_state(&merge);
        if self.events.gossiped.checksum() != gossiped_before {
            self.repair_handler()
                .offer_to_neighbours(Topic::GossipedEvents, None);
        }
        merge
            .arrival
            .merge_events(merge.extension, &mut self.events, &mut self.cx);
        if merge.apply_keys(&mut self.states, &self.members, &mut self.cx) {
            self.spreader().flush_state();
        }
        if dialled && let Some(extension) = &merge.extension {
            self.repair_handler().repair_after_sync(extension);
        }
        self.spreader().deliver_events();
        Ok(())
    }

    /// Queues the reply to a peer's push/pull, which has been merged.
    pub(super) fn answer_sync(&mut self, request: &Sync<'_>, peer: SocketAddr, to: StreamWrite) {
        let Self { cx, members, .. } = self;
        cx.counters.syncs_answered += 1;
        let reply = StreamContent::Sync {
            join: request.join,
            brief: is_brief(request, to.wire, cx),
            unknown: members.unknown_joiners(request, peer, to.wire, cx),
            known_events: listed_events(request, to.wire, cx),
        };
        cx.push(Output::Write(to, reply));
    }

    /// Follows up the reply to a push/pull that this node has started.
    pub(super) fn on_reply_merged(&mut self, purpose: Purpose, peer: SocketAddr) {
        if let Some(slot) = self.dialler().on_merged(purpose, peer) {
            // The member may be reachable only over a stream. Test its path now, or it would be marked as failed
            // again before a probe has found that out.
            self.paths
                .test_direct_path(slot, &self.members, &mut self.cx);
        }
    }

    /// Merges the members of a push/pull. Returns `false` if none has a compatible version.
    fn merge_members(&mut self, received: Received<'_>, source: Source) -> bool {
        let sync = &received.sync;
        match received.wire {
            Wire::Native => {
                let count = |counters: &mut Counters, _| counters.dropped_malformed += 1;
                let skip = |entries: &mut native::SyncEntries<'_>, known: &Record| {
                    entries.skip_known(&known.profile.announced, known.intent, known.incarnation)
                };
                self.merge_entries(native::SyncEntries::new(sync), source, skip, count)
            }
            Wire::Memberlist => {
                let entries = memberlist::SyncEntries::new(sync, self.cx.origin(received.peer));
                let count = |counters: &mut Counters, error| counters.count_refused(error);
                self.merge_entries(entries, source, |_, _| false, count)
            }
        }
    }

    /// Merges the valid entries of a list of members, and counts the others. `skip` passes over an entry that equals
    /// the local record, if that is cheap to tell. Returns `false` if no member has a compatible version.
    pub(super) fn merge_entries<'a, E, I: Iterator<Item = Result<SyncEntry<'a>, E>>>(
        &mut self,
        mut entries: I,
        source: Source,
        skip: impl Fn(&mut I, &Record) -> bool,
        count: impl Fn(&mut Counters, E),
    ) -> bool {
        let mut comparison = Comparison::new(source);
        while let Some(news) =
            comparison.next_news(&mut entries, &skip, &count, &mut self.members, &mut self.cx)
        {
            if news.announces(self.events.buffer.has_joined()) {
                self.on_alive_in(news.slot, &news.entry.alive, source);
            }
            if let Some((change, source)) =
                comparison.accuse(&news, &mut self.members, &mut self.cx)
            {
                self.changed(change, source);
            }
            if let Some((slot, intent)) = news.later_intent(&self.members) {
                self.on_exchanged_intent(slot, intent);
            }
        }
        let is_compatible = comparison.is_compatible();
        let mut settlement = comparison.settle(&self.members, &self.cx);
        while let Some((change, source)) =
            settlement.next_change(&mut self.batcher, &mut self.members, &mut self.cx)
        {
            self.changed(change, source);
        }
        is_compatible
    }

    /// Merges the clocks of a push/pull, and the events and intents that a legacy peer lists after them.
    fn merge_state(&mut self, merge: &Merge<'_>) {
        let is_legacy = merge.is_from_legacy_peer(&self.members, &self.cx);
        for entry in merge.state_entries(&mut self.cx) {
            match entry {
                Some(StateEntry::Clocks(clocks)) => self.clocks().merge(&clocks, merge.arrival),
                Some(StateEntry::Event(event)) if is_legacy => {
                    let Self { cx, events, .. } = self;
                    if let Some(large) = merge.on_event(event, events, &self.transport.envelope, cx)
                    {
                        self.spreader().on_user_event(&large);
                    }
                }
                Some(StateEntry::Event(_)) => {}
                Some(StateEntry::Member(member)) => {
                    if let Some((slot, intent)) = self.members.later_intent(&member) {
                        self.on_exchanged_intent(slot, intent);
                    }
                }
                None => self.cx.counters.dropped_malformed += 1,
            }
        }
    }

    /// Handles a peer's message of repair, and merges the delta in it.
    pub(super) fn on_repair(&mut self, message: &RepairMessage<'_>) {
        if let Some(fetched) = self.repair_handler().on_message(message) {
            self.apply_delta(fetched.topic, fetched.delta);
            self.repair_handler().on_applied(&fetched);
            // The answer may have shown that a gap cannot be closed.
            self.spreader().deliver_events();
        }
    }

    fn apply_delta(&mut self, topic: Topic, delta: &[u8]) {
        match topic {
            Topic::Members => {
                let (entries, source) = self.repair_handler().read_members(delta);
                self.merge_entries(
                    entries.into_iter().map(Ok),
                    source,
                    |_, _| false,
                    |_, ()| (),
                );
            }
            Topic::Events => {
                self.events.apply_log(delta, Past::default(), &mut self.cx);
                self.spreader().deliver_events();
            }
            Topic::State => {
                for delta in Items::<StateDelta<'_>>::new(delta).flatten() {
                    self.spreader().on_state(&delta, false);
                }
            }
            Topic::GossipedEvents => self.events.apply_gossiped(delta, &mut self.cx),
            Topic::ClusterKeys => self.spreader().on_cluster_keys(delta, None),
        }
    }
}
