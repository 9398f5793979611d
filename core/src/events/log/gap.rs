//! The events that are known to be missing, and when they are given up.
//!
//! That cannot be undone, and silence is no evidence that they are gone: they may be behind a full link. The one member that
//! must have them is their sender, so it has the last word for as long as it lives.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{EventLog, Logged};
use crate::clock::LamportTime;
use crate::member::Name;
use crate::time::Instant;

/// An origin of which events are known to be missing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Gap {
    /// When the gap was found, or repair last made progress on it.
    pub(super) since: Instant,
    /// Later events, by time.
    pub(super) held: BTreeMap<LamportTime, Logged>,
    /// An event that a peer knows of but does not have.
    pub(super) expected: LamportTime,
    /// When that event was first seen, if a peer knows.
    pub(super) expected_seen: Option<Instant>,
}

impl Gap {
    /// Returns the time of the last event in the first missing run.
    pub(super) fn end(&self) -> LamportTime {
        let first = self.held.first_key_value();
        first.map_or(self.expected, |(_, held)| held.previous)
    }

    /// Returns an instant by which the first missing run had been seen.
    pub(super) fn end_seen(&self) -> Option<Instant> {
        let first = self.held.first_key_value();
        first.map_or(self.expected_seen, |(_, held)| held.seen)
    }

    /// Returns the member that has sent the missing events, if a later one names it.
    fn sender(&self) -> Option<&Name> {
        self.held.first_key_value()?.1.event.from.as_ref()
    }
}

impl EventLog {
    /// Gives up the gaps on which repair has made no progress for `timeout`, unless their sender `may_have` the events.
    pub(crate) fn expire(
        &mut self,
        timeout: Duration,
        may_have: impl Fn(&Name) -> bool,
        now: Instant,
    ) {
        for origin in self.gaps.keys().copied().collect::<Vec<_>>() {
            while let Some(gap) = self.gaps.get(&origin)
                && gap.since + timeout <= now
                && !gap.sender().is_some_and(&may_have)
            {
                // Skipping a gap is not progress, so it does not restart the timeout of the next gap.
                let since = gap.since;
                self.skip(origin, gap.end(), gap.end_seen(), since);
            }
        }
        self.enforce_bounds(now);
    }

    /// Returns the senders of the gaps on which repair has made no progress for `timeout`.
    pub(crate) fn overdue_senders(&self, timeout: Duration, now: Instant) -> Vec<&Name> {
        let overdue = self.gaps.values().filter(|gap| gap.since + timeout <= now);
        overdue.filter_map(Gap::sender).collect()
    }
}
