//! Which of the coalesced events of one name is the latest.
//!
//! The result depends on the set of events and not on their order of arrival, so all nodes agree.

use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::clock::LamportTime;
use crate::user_event::UserEvent;

/// Events that are kept for each name, because a send time may still turn up for them.
const MAX_CANDIDATES: usize = 8;

/// The error of a send time that was estimated from the event's age, in microseconds.
const ESTIMATE_ERROR: u64 = 1_000_000;

/// The events of one name that are, or can become, the latest.
///
/// Methods take a `horizon`: later send times are from a clock that has been corrected since.
#[derive(Debug, Clone, Default)]
pub(super) struct Ranking {
    /// By ascending Lamport time.
    candidates: Vec<UserEvent>,
    pub(super) emitted: Option<UserEvent>,
}

impl Ranking {
    pub(super) fn insert(&mut self, event: UserEvent, horizon: u64) {
        let at = self.candidates.partition_point(|it| *it < event);
        self.candidates.reserve_exact(1);
        self.candidates.insert(at, event);
        let last_sent = last_sent(self.candidates.iter(), horizon).cloned();
        let top = self.ltime();
        let mut excess = self.candidates.len() > MAX_CANDIDATES;
        self.candidates.retain(|it| {
            if Some(it) == last_sent.as_ref() {
                return true;
            }
            let can_win = it.sent_micros.is_none() || it.ltime == top;
            if can_win && excess {
                // The earliest entry is evicted to make room.
                excess = false;
                return false;
            }
            can_win
        });
    }

    /// Takes the send time from another copy of a candidate.
    pub(super) fn date(&mut self, copy: &UserEvent) {
        let is_same = |it: &&mut UserEvent| it.ltime == copy.ltime && it.payload == copy.payload;
        if let Some(event) = self.candidates.iter_mut().find(is_same) {
            event.sent_micros = copy.sent_micros;
            event.from = copy.from.clone();
        }
    }

    /// Returns the event with the highest Lamport time if that has no send time, and otherwise the
    /// one that was sent last. `extra` counts as a candidate.
    pub(super) fn latest<'a>(
        &'a self,
        extra: Option<&'a UserEvent>,
        horizon: u64,
    ) -> Option<&'a UserEvent> {
        let all = || self.candidates.iter().chain(extra);
        let top = all().max_by_key(|it| (it.ltime, sent(it, horizon), &it.payload))?;
        match sent(top, horizon) {
            None => Some(top),
            Some(_) => last_sent(all(), horizon),
        }
    }

    pub(super) fn contains(&self, event: &UserEvent) -> bool {
        self.candidates.contains(event)
    }

    /// Returns the highest Lamport time.
    pub(super) fn ltime(&self) -> LamportTime {
        self.candidates
            .last()
            .map(|it| it.ltime)
            .unwrap_or_default()
    }
}

fn sent(event: &UserEvent, horizon: u64) -> Option<u64> {
    event.sent_micros.filter(|it| *it <= horizon)
}

fn last_sent<'a>(all: impl Iterator<Item = &'a UserEvent>, horizon: u64) -> Option<&'a UserEvent> {
    let dated = all.filter_map(|it| Some((sent(it, horizon)?, it)));
    let last = dated.max_by(|(a_sent, a), (b_sent, b)| {
        let is_exact = a.from.is_some() && b.from.is_some();
        match is_exact || a_sent.abs_diff(*b_sent) >= ESTIMATE_ERROR {
            true => a_sent.cmp(b_sent),
            false => Ordering::Equal,
        }
        .then(a.cmp(b))
    });
    last.map(|(_, event)| event)
}
