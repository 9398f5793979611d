//! What applications may ask a node.

use alloc::sync::Arc;
use core::time::Duration;

use super::Node;
use super::cx::Phase;
use crate::config::Params;
use crate::member::{Member, Name};
use crate::message::Payload;
use crate::serf::clock::LamportTime;
use crate::serf::coordinate::Coordinate;
use crate::serf::keyring::Keyring;
use crate::serf::snapshot::EventCursors;
use crate::state::NodeState;
use crate::stats::{Counters, QueueReport};
use crate::swim::record::Record;

impl Node {
    /// Every known member of any status, this node included. The order means nothing, but is the
    /// same for the same history.
    pub fn members(&self) -> impl Iterator<Item = Member> + '_ {
        let wires = self.cx.params.wires;
        let records = self.members.table().iter();
        records.map(move |(_, record)| record.to_member(wires))
    }

    /// The member called `name`.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<Member> {
        let slot = self.members.table().find(name.into())?;
        let record = self.members.table().get(slot)?;
        Some(record.to_member(self.cx.params.wires))
    }

    /// This node as a member.
    #[must_use]
    pub fn local(&self) -> Member {
        self.own_record().to_member(self.cx.params.wires)
    }

    /// The incarnation of this node.
    #[must_use]
    pub fn incarnation(&self) -> u32 {
        self.own_record().incarnation
    }

    /// How many members take part (suspected ones included), this node included.
    #[must_use]
    pub fn alive_count(&self) -> usize {
        self.members.table().live()
    }

    /// How many members are known, of any status, this node included.
    #[must_use]
    pub fn member_count(&self) -> usize {
        self.members.table().len()
    }

    /// A number that is the same at all nodes which hold the same members, at the same addresses, for
    /// alive; at others it is another one but for a chance of 2^-64. It is always at hand: to compare
    /// views is to compare two numbers.
    #[must_use]
    pub fn view_digest(&self) -> u64 {
        self.members.table().digest()
    }

    /// Like [`view_digest`](Self::view_digest), and of more: it is the same at all nodes which hold the same
    /// live members under the same incarnations, and for the same of them that they are about to leave. So
    /// tags are the same, too.
    #[must_use]
    pub fn members_digest(&self) -> u64 {
        self.members.table().live_digest()
    }

    /// Lifeguard's local health score: 0 is healthy, up to `awareness_max - 1`.
    #[must_use]
    pub fn health_score(&self) -> u8 {
        self.detector.health()
    }

    /// What the node did, and what it dropped and why.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.cx.counters
    }

    /// The settings it runs on.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.cx.params
    }

    /// How many updates about members wait to be spread; never more than members are known.
    #[must_use]
    pub fn queued_broadcasts(&self) -> usize {
        self.news.updates()
    }

    /// How many intents, queries and user events wait to be spread; at most 4,096 of each.
    #[must_use]
    pub fn queued_messages(&self) -> [usize; 3] {
        self.news.messages()
    }

    /// The time of the oldest user event that waits to be spread. Looks at every event that does.
    ///
    /// Others refuse an event once [`event_buffer`](crate::Config::event_buffer) later times have
    /// passed. Who sends many can wait for this one to go out before it comes so far.
    #[must_use]
    pub fn oldest_queued_event(&self) -> Option<LamportTime> {
        self.news.oldest_event()
    }

    /// How the queues of what is to be spread are doing. Looks at every message in them.
    #[must_use]
    pub fn queues(&self) -> QueueReport {
        let mut report = self.news.report(self.cx.now);
        let queue = |select: fn(Payload<'_>) -> bool| self.broadcast.queue(select, &self.cx);
        report.events = report
            .events
            .and(queue(|it| matches!(it, Payload::Event(_))));
        report.queries = report
            .queries
            .and(queue(|it| matches!(it, Payload::Query(_))));
        report
    }

    /// Returns true if the application should wait before it broadcasts more.
    ///
    /// Check again after the next input. If the application keeps sending, the node eventually refuses
    /// with [`CommandError::Overloaded`](crate::CommandError::Overloaded).
    #[must_use]
    pub fn is_congested(&self) -> bool {
        // A gossiped event is lost if it is still queued when it leaves the receivers' buffers.
        let lags = |oldest: LamportTime| {
            oldest.after(self.cx.params.event_buffer.div_ceil(2)) <= self.event_time()
        };
        self.broadcast.is_congested(&self.cx)
            || !self.sends_by_tree()
                && self.alive_count() > 1
                && self.news.oldest_event().is_some_and(lags)
    }

    /// True once the node has left and waits for nothing any more.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.cx.phase == Phase::Stopped
    }

    /// True if this node is encrypted and whatever came in lately could not be decrypted: it is
    /// alone although there are others.
    #[must_use]
    pub fn cannot_decrypt(&self) -> bool {
        self.transport.envelope.is_deaf()
    }

    pub(crate) fn event_cursors(&self, event_clock: u64) -> EventCursors {
        let mut cursors = self.serf.log.save(event_clock);
        cursors.floor = cursors.floor.max(self.serf.gossiped.unclaimed_until());
        cursors
    }

    pub(super) fn own_record(&self) -> &Record {
        self.members.own(&self.cx)
    }

    /// How many bytes the messages of a packet may take.
    pub(super) fn packet_room(&self) -> usize {
        self.transport.envelope.room(self.cx.params.packet_budget)
    }

    /// The time that the next join or leave will have.
    #[must_use]
    pub fn member_time(&self) -> LamportTime {
        self.serf.clocks.member.time()
    }

    /// The time that the next user event will have.
    #[must_use]
    pub fn event_time(&self) -> LamportTime {
        self.serf.clocks.event.time()
    }

    /// The time that the next query will have.
    #[must_use]
    pub fn query_time(&self) -> LamportTime {
        self.serf.clocks.query.time()
    }

    /// Where a member is, this node included; `None` if it is not known, has not been heard of
    /// yet or for long, or if coordinates are off.
    #[must_use]
    pub fn coordinate(&self, name: &str) -> Option<Coordinate> {
        self.serf.coordinate_of(name, &self.members, &self.cx)
    }

    /// The estimated round trip between two members. `None` if the coordinate of either is not
    /// known.
    #[must_use]
    pub fn rtt(&self, one: &str, other: &str) -> Option<Duration> {
        Some(self.coordinate(one)?.distance_to(&self.coordinate(other)?))
    }

    /// How often this node's own coordinate became invalid and started over from the origin.
    #[must_use]
    pub fn coordinate_resets(&self) -> u32 {
        self.serf.coordinate_resets()
    }

    /// The keys, if the cluster is encrypted. Whenever
    /// [`Event::KeyringChanged`](crate::Event::KeyringChanged) comes, they are to be saved.
    #[must_use]
    pub fn keyring(&self) -> Option<&Keyring> {
        self.transport.envelope.keys()
    }

    /// How often there were keys to save. Zero without
    /// [`with_saved_keyring`](Self::with_saved_keyring).
    #[must_use]
    pub fn keyring_changes(&self) -> u64 {
        self.serf.keyring_changes()
    }

    /// The state of a member, this node included, as it is known here; `None` if nothing is. What is
    /// returned does not change, and is cheap to take.
    #[must_use]
    pub fn state(&self, member: &str) -> Option<Arc<NodeState>> {
        let slot = self.members.table().find(member.into())?;
        self.states.state_of(slot).cloned()
    }

    /// The state of this node itself.
    #[must_use]
    pub fn own_state(&self) -> Option<Arc<NodeState>> {
        self.states.state_of(self.cx.me).cloned()
    }

    /// The states of all members that have one, whatever their status.
    pub fn states(&self) -> impl Iterator<Item = (Name, Arc<NodeState>)> + '_ {
        let states = self.states.iter();
        states.filter_map(|(slot, state)| {
            let record = self.members.get(*slot)?;
            Some((record.profile.name.clone(), Arc::clone(state)))
        })
    }
}
