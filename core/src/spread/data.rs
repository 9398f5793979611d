//! Passes events, queries, tags and key-value state on, down the tree or by gossip.

use alloc::vec::Vec;

use super::{Spreader, sends_by_tree};
use crate::action::CommandId;
use crate::clock::LamportTime;
use crate::context::query::QueuedQuery;
use crate::error::CommandError;
use crate::kv::StateUpdate;
use crate::kv::data::{StateScope, StateWrites};
use crate::legacy::Gateway;
use crate::limits::user_event_fits;
use crate::wire::message::{
    self, ChainedEvent, Message, Payload, RawName, Sender, SerfMessage, StateDelta,
};

impl Spreader<'_> {
    /// Delivers an event of this node's application, and broadcasts it.
    pub(crate) fn spread_own_event(&mut self, event: message::UserEvent<'_>) {
        let coalesce = event.coalesce;
        let by_tree = sends_by_tree(self.members, self.cx);
        if !by_tree {
            self.on_user_event(&event);
        }
        // Peers beyond a partition need the send time, which only the log keeps.
        if by_tree || coalesce && self.cx.tree && self.cx.params.gossip_burst > 0 {
            let chained = self.events.chain(event, self.rng, self.cx);
            let own = self.cx.name.clone();
            let sender = Sender {
                name: Some((&own).into()),
                sent: self.events.send_clock.next(self.cx).filter(|_| coalesce),
            };
            self.events
                .on_chained_event(&chained, sender, Some(0), self.cx);
            if by_tree {
                self.send_to_all(&Payload::Event(chained, sender));
                self.deliver_events();
            } else {
                self.events.deliver_events(&self.members.bans, self.cx);
            }
        }
    }

    /// Delivers an event without an origin, and gossips it on.
    pub(crate) fn on_user_event(&mut self, message: &message::UserEvent<'_>) {
        let Some(event) = self.events.on_gossiped_event(message, self.cx) else {
            return;
        };
        if user_event_fits(message, self.envelope.room(self.cx.params.packet_budget)) {
            // Gossip would send a dozen copies over a full link, and repair sends about one.
            let has_repair = sends_by_tree(self.members, self.cx)
                && !self.cx.params.push_pull_interval.is_zero();
            if !(has_repair && (self.cx.has_full_link() || self.cx.is_in_outage())) {
                self.gossip.queue_event(event, self.cx);
            }
            return;
        }
        self.cx.counters.skipped_too_large += 1;
        self.send_to_all(&Payload::GossipedEvent(*message));
        Gateway::schedule_sync(self.cx);
    }

    /// Logs an event from the tree, and delivers those that are now in order.
    pub(crate) fn on_tree_event(&mut self, chained: &ChainedEvent<'_>, sender: Sender<'_>) {
        self.events
            .on_chained_event(chained, sender, Some(0), self.cx);
        self.deliver_events();
    }

    /// Delivers an event without an origin that has come down the tree, because it was too large for gossip.
    pub(crate) fn on_large_event(&mut self, event: message::UserEvent<'_>) {
        if self.events.on_gossiped_event(&event, self.cx).is_some() {
            self.forward_to_legacy(&Message::Serf(SerfMessage::UserEvent(event)));
        }
    }

    /// Delivers the events that the log has released.
    pub(crate) fn deliver_events(&mut self) {
        for event in self.events.deliver_events(&self.members.bans, self.cx) {
            self.forward_to_legacy(&Message::Serf(SerfMessage::UserEvent(event.message())));
        }
    }

    /// Broadcasts a query of this node's application.
    pub(crate) fn spread_own_query(&mut self, to_gossip: Option<QueuedQuery>) {
        match to_gossip
            .as_ref()
            .filter(|it| !it.is_about_keys())
            .map(|it| it.message())
        {
            Some(message @ SerfMessage::Query(query))
                if sends_by_tree(self.members, self.cx) && self.members.table().live() > 1 =>
            {
                self.send_to_all(&Payload::Query(query));
                self.forward_to_legacy(&Message::Serf(message));
            }
            _ => self.spread_query(to_gossip),
        }
    }

    /// Queues a query for gossip. Without peers it would wait, and reach them long after its timeout.
    pub(crate) fn spread_query(&mut self, to_gossip: Option<QueuedQuery>) {
        if let Some(to_gossip) = to_gossip.filter(|_| self.members.table().live() > 1) {
            self.gossip.queue_query(to_gossip, self.cx);
        }
    }

    /// Sends this node's tags down the tree, and completes the command `id` once they have spread.
    pub(crate) fn spread_own_tags(&mut self, id: CommandId) {
        let own = self.members.own(self.cx).alive();
        self.broadcast
            .send_to_all(&Payload::Tags(own), Some(id), self.members, self.cx);
        self.forward_to_legacy(&Message::Alive(own));
    }

    /// Applies writes of this node's application, and broadcasts them. Returns the new version.
    pub(crate) fn commit_state(
        &mut self,
        scope: StateScope,
        writes: &StateWrites,
    ) -> Result<LamportTime, CommandError> {
        let (version, changes) = self.states.write(scope, writes, self.members, self.cx)?;
        if !changes.is_empty() {
            let name = self.cx.name.clone();
            self.send_to_all(&Payload::ClusterKeys {
                from: (&name).into(),
                changes: &changes,
            });
        }
        self.flush_state();
        Ok(version)
    }

    /// Applies changes of a member's state. `from_legacy` is true unless they came over a link.
    pub(crate) fn on_state(&mut self, delta: &StateDelta<'_>, from_legacy: bool) {
        if let Some(update) = self.states.apply(delta, self.members, self.cx) {
            let legacy_owner = self
                .members
                .get(update.slot)
                .is_some_and(|it| !it.profile.tree);
            self.spread_state(
                update,
                update.slot == self.cx.me || from_legacy && legacy_owner,
            );
        }
    }

    /// Applies writes to the cluster's keys, unless their sender still needs admission.
    pub(crate) fn on_cluster_keys(&mut self, changes: &[u8], from: Option<RawName<'_>>) {
        if from.is_none_or(|from| self.members.is_admitted(from)) {
            self.states
                .apply_cluster(changes, from, self.members, self.cx);
            self.flush_state();
        }
    }

    /// Broadcasts this node's unsent changes of state, unless the links are congested.
    pub(crate) fn flush_state(&mut self) {
        if self.states.has_unsent()
            && !self.broadcast.is_congested(self.members, self.cx)
            && let Some(update) = self.states.take_unsent(self.cx)
        {
            if update.since == LamportTime::ZERO
                && self.cx.is_running()
                && self.events.has_just_joined(self.cx)
                && sends_by_tree(self.members, self.cx)
            {
                // The state would overtake the gossip that introduces its owner. Later on, this announcement could only
                // revive a node that is cut off, at the peers that have forgotten it.
                let own = self.members.own(self.cx);
                self.send_to_all(&Payload::Tags(own.alive()));
            }
            self.spread_state(update, true);
        }
    }

    /// Passes a change of state on to legacy followers, and to the tree if it `enters` the tree here.
    fn spread_state(&mut self, update: StateUpdate, enters: bool) {
        let Self {
            cx,
            members,
            broadcast,
            ..
        } = self;
        let mut buffer = Vec::new();
        if (enters || members.table().legacy() > 0)
            && let Some(delta) = self.states.encode(update, &mut buffer, members, cx.now)
        {
            if enters {
                broadcast.send_to_all(&Payload::State(delta), None, members, cx);
            }
            self.legacy
                .gateway
                .forward(&Message::State(delta), broadcast, members, cx);
        }
    }
}
