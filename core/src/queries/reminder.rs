//! Resends a query directly to members that the broadcast has missed.
//!
//! A forwarder can acknowledge a query and then fail to pass it on, and repair does not cover queries. A member that
//! stays silent while others answer, or while a link fails, has probably not received it.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{MAX_OPEN, QueryHandler};
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::budget::{PACKET_COST, Priority, Site};
use crate::context::delay::Place;
use crate::context::dest::{Dest, KeyChoice};
use crate::context::outbox::Output;
use crate::context::peer::{Peer, PeerId};
use crate::context::query::QueuedQuery;
use crate::context::timers::Timer;
use crate::member::Profile;
use crate::membership::table::record::State;
use crate::time::Instant;
use crate::wire::message::Payload;

/// The gossip intervals after which a query should have reached all members.
const REMINDER_ROUNDS: u32 = 3;

/// The most members to which one query is resent at once. The others follow in later rounds.
const MAX_REMINDED: usize = 64;

/// A query that may have to be resent.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Reminder {
    query: QueuedQuery,
    /// The members to which it has been resent. Further copies would only wait in their links, and take the budget of others.
    sent_to: BTreeSet<PeerId>,
}

/// The queries to resend, with their deadlines.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Reminders(VecDeque<(Instant, Reminder)>);

impl Reminders {
    /// Schedules a resend to silent members.
    pub(super) fn plan(&mut self, query: QueuedQuery, cx: &mut Cx) {
        let sent_to = BTreeSet::new();
        self.push(Reminder { query, sent_to }, cx);
    }

    fn push(&mut self, reminder: Reminder, cx: &mut Cx) {
        if self.0.len() < MAX_OPEN {
            // This stands in for repair, which follows the probes.
            let spreading = cx.params.gossip_interval * REMINDER_ROUNDS;
            let at = cx.now + spreading.min(cx.params.probe_interval);
            self.0.push_back((at, reminder));
            self.watch(cx);
        }
    }

    fn take_due(&mut self, cx: &mut Cx) -> Option<Reminder> {
        let due = self.0.pop_front_if(|(at, _)| *at <= cx.now);
        self.watch(cx);
        due.map(|(_, reminder)| reminder)
    }

    fn watch(&self, cx: &mut Cx) {
        let first = self.0.front().map(|(at, _)| *at);
        cx.timers.set_first(Timer::Reminder, first);
    }
}

impl QueryHandler<'_> {
    /// Returns the live targets that have neither acknowledged a local query, nor been reminded of it.
    ///
    /// If there are too many, those come first whose silence has no other explanation.
    fn unacknowledged(&self, reminder: &Reminder) -> Vec<Arc<Profile>> {
        let key = reminder.query.key();
        // A query is either a key operation or has targets, so one of the two is empty.
        let silent = self
            .state
            .key_tasks
            .silent(key)
            .chain(self.state.collectors.unacknowledged(key));
        let records = silent.filter_map(|name| self.members.named(name.into()));
        let mut live = Vec::from_iter(records.filter(|record| record.state().is_live()));
        live.retain(|it| !reminder.sent_to.contains(&it.profile.id));
        live.sort_by_key(|it| {
            it.state() != State::Alive || self.broadcast.is_silent(it.profile.id)
        });
        live.truncate(MAX_REMINDED);
        live.iter().map(|it| Arc::clone(&it.profile)).collect()
    }

    /// Resends a request for the key list under the other installed keys. The member may have missed a
    /// rotation, and its response shows which key it has. Requests that carry a key are never sent so.
    fn remind_in_other_keys(&mut self, to: Dest, query: &Arc<QueuedQuery>) {
        let Some(ring) = self.envelope.keys().filter(|_| query.lists_keys()) else {
            return;
        };
        let usual = self.envelope.key_for(to.addr);
        let count = ring.keys().len() as u8;
        for index in (0..count).filter(|index| *index != usual) {
            let key = KeyChoice::at(index);
            self.cx.push(Output::Question {
                to: Dest { key, ..to },
                query: Arc::clone(query),
            });
        }
    }

    /// Resends the queries that are due.
    pub(crate) fn remind(&mut self) {
        while let Some(mut reminder) = self.state.reminders.take_due(self.cx) {
            let silent = self.unacknowledged(&reminder);
            let mut is_done = silent.len() < MAX_REMINDED;
            // If most members are cut off, few can respond. A link that keeps timing out then shows that the broadcast is
            // stuck. That justifies one round. Hundreds of reminders would take the budget that a search needs.
            let has_link = |is_in_state: fn(&Broadcast, PeerId) -> bool| {
                is_done && silent.iter().any(|it| is_in_state(self.broadcast, it.id))
            };
            let is_telling = self
                .state
                .collectors
                .is_silence_telling(reminder.query.key());
            if !is_telling && !has_link(Broadcast::is_failing) {
                if has_link(Broadcast::is_silent) {
                    self.state.reminders.push(reminder, self.cx);
                }
                continue;
            }
            let query = Arc::new(reminder.query.clone());
            for member in silent {
                if self.remind_member(&member, &query) {
                    reminder.sent_to.insert(member.id);
                } else {
                    is_done = false;
                }
            }
            // Nothing else would bring the query to a member that has had no turn, or has only seemed to be behind a queue.
            if !is_done {
                self.state.reminders.push(reminder, self.cx);
            }
        }
    }

    /// Resends a query to one member. The answers may only be waiting in a queue, which reminders would lengthen, so each
    /// is a guess. Returns `false` if it has to wait until a queue has drained.
    fn remind_member(&mut self, member: &Profile, query: &Arc<QueuedQuery>) -> bool {
        let site = Site::at(member.position);
        // A link waits for the budget, and is refunded when the member acknowledges. So the reminders of many healthy
        // members all arrive, even if a few sick ones have used up the budget.
        if member.tree && self.cx.tree && !query.is_about_keys() {
            // The silence of a site is no reason to wait, nor are its losses. They may only be those of its forwarders.
            if self.cx.answers_late(Place::of_member(member)) {
                return false;
            }
            self.cx.counters.reminders += 1;
            let peer = Peer::member(member, self.cx);
            let payload = Payload::Query(query.query());
            self.broadcast.send_on_a_guess(&peer, &payload, self.cx);
            return true;
        }
        let cost = PACKET_COST + query.payload_len();
        if self.cx.try_spend(site, Priority::Evidence, cost) {
            let to = self.cx.dest(member);
            self.remind_in_other_keys(to, query);
            let query = Arc::clone(query);
            self.cx.counters.reminders += 1;
            self.cx.push(Output::Question { to, query });
        }
        true
    }
}
