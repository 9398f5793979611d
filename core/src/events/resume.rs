//! Saves a node's position in the events, and resumes from it after a restart.

use super::Events;
use crate::clock::LamportTime;
use crate::snapshot::EventCursors;
use crate::time::Instant;

impl Events {
    /// Returns the cursors for a snapshot with this event clock; `None` without a history.
    pub(crate) fn save(&self, event_clock: u64) -> Option<EventCursors> {
        let has_history = self.buffer.has_joined() || !self.log.is_empty();
        has_history.then(|| EventCursors {
            event_clock,
            floor: self.log.floor(),
            origins: self.log.save(),
            gossiped: self.gossiped.save(self.log.uncertain),
        })
    }

    /// Resumes at the event clock, as a node that has been in a cluster.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.buffer.restore(self.clock.time());
        self.log.raise_floor(self.buffer.floor(), now);
        self.gossiped.start = self.buffer.floor();
        self.log.uncertain = self.log.uncertain.max(self.buffer.floor());
    }

    /// Resumes at the cursors, unless a later run has moved the clock past them.
    pub(crate) fn restore(&mut self, saved: &EventCursors, now: Instant) {
        let clock = LamportTime::new(saved.event_clock);
        let ends = [saved.floor, saved.gossiped.until].map(|it| it.before(1));
        let times = saved.origins.values().copied().chain(ends);
        let is_current = self.log.is_empty() && self.clock.time() <= clock.after(1);
        if is_current && self.clock.adopt(times.fold(clock, Ord::max)) {
            self.resume(now);
            self.log.restore(saved, now);
            self.gossiped.restore(&saved.gossiped);
        }
    }
}
