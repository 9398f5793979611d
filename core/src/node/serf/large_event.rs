//! User events that no packet can take.
//!
//! Gossip only says who has them. Whoever lacks one fetches it over a stream, once, and says then in
//! turn that it has it: so the load spreads like the news. Members that know nothing of this, such as
//! HashiCorp's, hear of events when state is exchanged, and each has somebody who sees to that at once.

use alloc::boxed::Box;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::Serf;
use crate::action::StreamId;
use crate::message::{EventId, EventOffer};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::transport::outbox::Output;
use crate::node::transport::streams::{Purpose, Streams};
use crate::swim::record::{Record, State};

/// With how many members a node exchanges state for a large event. Others hear of it with their next
/// exchange, as from their own kind.
const MAX_TOLD: usize = 8;

impl Serf {
    /// Somebody has an event that no packet can take.
    pub(in crate::node) fn on_event_offer(
        &mut self,
        offer: &EventOffer<'_>,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        if !self.lacks(offer.event) {
            cx.counters.duplicate_events += 1;
            return;
        }
        let table = members.table();
        let holder = table.find(offer.from).and_then(|slot| table.get(slot));
        if let Some(holder) = holder {
            self.fetches.offered(offer.event, holder.profile.addr);
            self.fetch_events(streams, cx);
        }
    }

    fn lacks(&self, event: EventId) -> bool {
        self.clocks.event.believes(event.ltime) && self.events.lacks(event)
    }

    fn fetch_events(&mut self, streams: &mut Streams, cx: &mut Cx) {
        while let Some((event, holder)) = self.fetches.next() {
            match self.lacks(event) {
                true => streams.fetch(event, holder, cx),
                false => self.fetches.ended(event, false),
            }
        }
    }

    /// Whoever was asked for an event has given it, or does not.
    pub(in crate::node) fn on_fetch_ended(
        &mut self,
        event: EventId,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let lacks = self.lacks(event);
        self.fetches.ended(event, lacks);
        self.fetch_events(streams, cx);
    }

    /// Somebody asks for an event. If it has been forgotten, the stream ends without an answer.
    pub(in crate::node) fn on_event_request(
        &self,
        id: StreamId,
        event: EventId,
        key: u8,
        cx: &mut Cx,
    ) {
        if let Some(event) = self.events.find(event) {
            let event = Box::new(event.clone());

            cx.push(Output::WriteEvent { id, event, key });
        }
    }

    /// Exchanges state with the members that cannot fetch events and follow this one in a ring, up to
    /// the next one that can. So each of them is told once.
    pub(in crate::node) fn tell_who_cannot_fetch(
        &self,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let Some(me) = members.get(cx.me) else {
            return;
        };
        let own = place(me);
        let distance = |record: &Record| place(record).wrapping_sub(own);
        let others = || {
            let members = members.table().iter();
            members.filter(|(slot, it)| *slot != cx.me && it.state() == State::Alive)
        };
        let able = others().filter(|(_, it)| it.profile.extended);
        let next = able.map(|(_, it)| distance(it)).min().unwrap_or(u64::MAX);
        // One that cannot offer events itself leaves the rest to the next that can.
        let last = match me.profile.extended {
            true => next.saturating_sub(1),
            false => next,
        };
        let told = others().filter(|(_, it)| distance(it) <= last);
        let told = told.map(|(_, it)| (it.profile.addr, cx.dial_wire(it)));
        let told: Vec<_> = told.take(MAX_TOLD).collect();
        if cx.is_running() {
            told.into_iter()
                .for_each(|(to, wire)| streams.exchange(Purpose::LargeEvent, to, wire, cx));
        }
    }
}

/// Where a member stands in the ring: at the same place for all others.
fn place(member: &Record) -> u64 {
    xxh3_64(member.profile.name.as_bytes())
}
