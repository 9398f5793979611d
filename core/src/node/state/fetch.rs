//! Getting what this node has missed.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{StateNews, States};
use crate::message::{StateDelta, StateDigest, StateVersion};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::transport::streams::Streams;
use crate::serf::clock::LamportTime;
use crate::state::{Merged, is_plausible};
use crate::swim::table::Slot;
use crate::time::Instant;
use crate::wire::native::{Items, append_item};

/// How many gossip intervals a change is on its way.
const SETTLING: u32 = 2;

/// Where something changes all the time, this node looks for what it has missed every so many probe
/// intervals.
const RESTLESS: u32 = 5;

/// The longest pause after a difference that remains, in probe intervals.
const LONGEST_PAUSE: u32 = 64;

/// What a message on a stream has besides its list, at the most.
const FRAME_ROOM: usize = 512;

/// The most that is sent at once. The rest follows with the next probe.
const MAX_ANSWER: usize = 4 << 20;

/// The members whose state a peer lacks, each with the last version that it has.
type Missing = Box<[(Slot, LamportTime)]>;

/// When this node fetches what it misses. Some never agree, as one that has no room. So nobody asks twice
/// for the same difference, nor for a further one before a pause that doubles until there is something
/// new.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Repair {
    /// When something was new for the last time.
    changed: Instant,
    /// What this node and a peer held when it asked last.
    difference: Option<(u32, u32)>,
    not_before: Instant,
    pause: Duration,
    /// From then on it also asks while things change.
    overdue: Instant,
    /// Of whom a change was too large for a packet: to be passed on when it is here.
    awaited: Option<Slot>,
}

impl Repair {
    pub(super) fn changed(&mut self, cx: &Cx) {
        self.changed = cx.now;
        self.pause = Duration::ZERO;
        self.not_before = cx.now;
    }

    /// Whether to ask a peer that holds something else.
    fn asks(&mut self, own: u32, theirs: u32, cx: &Cx) -> bool {
        let interval = cx.params.probe_interval;
        let restless = cx.now.since(self.changed) < cx.params.gossip_interval * SETTLING;
        if own == theirs {
            self.overdue = cx.now + interval * RESTLESS;
            return false;
        }
        let known = self.difference == Some((own, theirs));
        if known || cx.now < self.not_before || (restless && cx.now < self.overdue) {
            return false;
        }
        self.difference = Some((own, theirs));
        self.pause = (self.pause * 2).clamp(interval, interval * LONGEST_PAUSE);
        self.not_before = cx.now + self.pause;
        self.overdue = cx.now + interval * RESTLESS;
        true
    }
}

impl States {
    /// What this node holds of the state of all live members, in one number; zero if that is nothing.
    #[inline]
    pub(in crate::node) fn state_digest(&mut self, members: &Members) -> u32 {
        self.store.as_mut().map_or(0, |it| it.digest(members))
    }

    /// A member has said what it holds.
    pub(in crate::node) fn on_state_digest(
        &mut self,
        theirs: &StateDigest<'_>,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let Some(slot) = members.table().find(theirs.from) else {
            return;
        };
        if slot == cx.me || !may_fetch(streams, cx) {
            return;
        }
        let own = self.state_digest(members);
        let repair = &mut self.store.get_or_insert_default().repair;
        if repair.asks(own, theirs.digest, cx)
            && let Some(record) = members.get(slot)
        {
            let to = record.profile.addr;
            streams.fetch_state(to, cx);
        }
    }

    /// Somebody tells of a change that is too large for a packet, or of a new generation.
    #[must_use]
    pub(super) fn on_state_to_fetch(
        &mut self,
        from: SocketAddr,
        delta: &StateDelta<'_>,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) -> Option<StateNews> {
        let Some(slot) = members.table().find(delta.node) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        if slot == cx.me {
            return self.on_remembered(delta.generation, delta.upto, members, cx);
        }
        let known = self.state_of(slot);
        if known.is_some_and(|it| it.knows(delta.generation, delta.upto)) || !may_fetch(streams, cx)
        {
            return None;
        }
        let mut records = members.table().iter();
        let is_member = records.any(|(_, record)| record.profile.addr == from);
        let owner = members.get(slot).map(|record| record.profile.addr);
        if let Some(to) = owner.map(|owner| if is_member { from } else { owner }) {
            self.store.get_or_insert_default().repair.awaited = Some(slot);
            streams.fetch_state(to, cx);
        }
        None
    }

    /// What this node knows, for a peer that is to send the rest.
    pub(in crate::node) fn write_state_versions(&self, members: &Members, cx: &Cx) -> Vec<u8> {
        let (mut list, limit) = (Vec::new(), list_limit(cx));
        let states = self.store.iter().flat_map(|states| &states.of);
        for (slot, state) in states {
            if let Some(record) = members.get(*slot) {
                // Of whom there is no room for, all is sent again.
                let _ = append_item(
                    &mut list,
                    limit,
                    &StateVersion {
                        node: (&record.profile.name).into(),
                        generation: state.generation(),
                        upto: state.upto(),
                    },
                );
            }
        }
        list
    }

    /// What a peer misses that knows these versions: of whom, and after which.
    /// Also returns the message to broadcast if this node begins a new generation.
    pub(in crate::node) fn missing_states(
        &mut self,
        versions: &[u8],
        members: &Members,
        cx: &mut Cx,
    ) -> (Missing, Option<StateNews>) {
        let mut known = BTreeMap::new();
        for version in Items::<StateVersion<'_>>::new(versions) {
            let Ok(StateVersion {
                node,
                generation,
                upto,
            }) = version
            else {
                cx.counters.dropped_malformed += 1;
                continue;
            };
            if let Some(slot) = members.table().find(node) {
                known.insert(slot, (generation, upto));
            }
        }
        let own = known.get(&cx.me);
        let news =
            own.and_then(|&(generation, upto)| self.on_remembered(generation, upto, members, cx));
        let states = self.store.iter().flat_map(|states| &states.of);
        let missing = states.filter_map(|(slot, state)| {
            let record = members.get(*slot)?;
            let (generation, upto) = known.get(slot).copied().unwrap_or_default();
            let since = state.missing(generation, upto)?;
            record.state().is_live().then_some((*slot, since))
        });
        (missing.collect(), news)
    }

    /// The changes that a peer misses.
    pub(in crate::node) fn write_states(
        &self,
        missing: &[(Slot, LamportTime)],
        members: &Members,
        cx: &Cx,
    ) -> Vec<u8> {
        let limit = list_limit(cx).min(MAX_ANSWER);
        let (mut list, mut changes) = (Vec::new(), Vec::new());
        for (slot, since) in missing {
            let Some((state, record)) = self.state_of(*slot).zip(members.get(*slot)) else {
                continue;
            };
            changes.clear();
            for change in state.changes(*since, cx.now) {
                let _ = append_item(&mut changes, usize::MAX, &change);
            }
            let delta = StateDelta {
                node: (&record.profile.name).into(),
                generation: state.generation(),
                since: *since,
                upto: state.upto(),
                changes: &changes,
            };
            if !append_item(&mut list, limit, &delta) {
                break;
            }
        }
        list
    }

    /// A peer has sent what this node was missing.
    /// Returns the messages to broadcast.
    #[must_use]
    pub(in crate::node) fn on_fetched_states(
        &mut self,
        deltas: &[u8],
        packet_room: usize,
        members: &Members,
        cx: &mut Cx,
    ) -> Vec<StateNews> {
        let mut news = Vec::new();
        for delta in Items::<StateDelta<'_>>::new(deltas) {
            match delta {
                Ok(delta) => {
                    news.extend(self.merge_node_state(&delta, true, packet_room, members, cx))
                }
                Err(_) => cx.counters.dropped_malformed += 1,
            }
        }
        let states = self.store.get_or_insert_default();
        let awaited = states.repair.awaited.take();
        if let Some(slot) = awaited.filter(|_| states.repair.changed == cx.now) {
            news.extend(self.fetch_news(slot, members));
        }
        news
    }

    /// Nothing has come.
    pub(in crate::node) fn on_states_not_fetched(&mut self) {
        if let Some(states) = &mut self.store {
            (states.repair.difference, states.repair.awaited) = (None, None);
        }
    }

    /// Takes over what has changed in the state of a member. Returns the message to broadcast.
    #[must_use]
    pub(super) fn merge_node_state(
        &mut self,
        delta: &StateDelta<'_>,
        fetched: bool,
        packet_room: usize,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<StateNews> {
        if cx.params.state_size_limit == 0 {
            return None;
        }
        let Some(slot) = members.table().find(delta.node) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        if slot == cx.me {
            return self.on_remembered(delta.generation, delta.upto, members, cx);
        }
        let states = self.store.get_or_insert_default();
        if !states.clock.witness(delta.upto) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        let room = states.room(slot, cx);
        let merged = states.get(slot).merge(delta, fetched, room, cx.now);
        match merged {
            Merged::Changed(state) => {
                cx.counters.state_changes += 1;
                self.put_state(slot, state, members, cx);
                if !fetched {
                    return self.change_news(slot, delta.since, delta.upto, packet_room, members);
                }
            }
            Merged::Unused => {}
            Merged::TooLarge => cx.counters.dropped_state += 1,
            Merged::Invalid => cx.counters.dropped_malformed += 1,
        }
        None
    }

    /// Others remember this of the state of this node. If that is from before it was restarted, it begins
    /// a generation above.
    fn on_remembered(
        &mut self,
        generation: u64,
        upto: LamportTime,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<StateNews> {
        let me = cx.me;
        let states = self.store.get_or_insert_default();
        let own = states.get(me);
        if own.knows(generation, upto) {
            return None;
        }
        if !is_plausible(own.generation(), generation) || !states.clock.witness(upto) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        let upto = states.clock.tick();
        let state = own.begin(generation, cx.take_seq(), upto);
        self.put_state(me, state, members, cx);
        self.fetch_news(me, members)
    }
}

fn list_limit(cx: &Cx) -> usize {
    cx.params.max_stream_message.saturating_sub(FRAME_ROOM)
}

fn may_fetch(streams: &Streams, cx: &Cx) -> bool {
    cx.params.state_size_limit > 0 && cx.is_running() && !streams.fetches_state()
}
