//! The event log as a data set for repair.
//!
//! There is one entry per origin. Its version is the time of the last event that is accounted for
//! and, in a request for a known gap, the time at which the gap ends.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{EventLog, entry};
use crate::clock::LamportTime;
use crate::reconcile::{Delta, Entry, Request};
use crate::time::Instant;
use crate::wire::message::{ChainedEvent, Sender};

/// One item of a delta.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum LogItem<'a> {
    /// An event, how many milliseconds ago it was first seen, and its sender.
    Event(#[serde(borrow)] ChainedEvent<'a>, Option<u32>, Sender<'a>),
    Omitted(Omitted),
}

/// States that a delta leaves out an origin's events up to and including `last`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Omitted {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) origin: u64,
    pub(crate) last: LamportTime,
    /// True if they have aged out of the sender's history, and so out of every node's. Otherwise
    /// the sender never had them, and another peer may.
    evicted: bool,
    /// How many milliseconds ago the last of them was first seen, if that is known.
    pub(crate) age: Option<u32>,
}

/// Returns the instant that lies `age` milliseconds back; `None` if the clock started later.
pub(crate) fn seen_at(age: Option<u32>, now: Instant) -> Option<Instant> {
    let age = Duration::from_millis(age?.into());
    Some(Instant::ZERO + now.since(Instant::ZERO).checked_sub(age)?)
}

/// The part of one origin's chain that a requester lacks.
struct Wanted {
    after: LamportTime,
    last: LamportTime,
    evicted: LamportTime,
    /// When the newest event that is left out was first seen.
    absent: Option<Instant>,
    /// False if the requester has seen a gap, so that it needs even the newest events.
    settled_only: bool,
}

impl EventLog {
    pub(crate) const fn checksum(&self) -> u64 {
        self.checksum
    }

    /// Returns the time before which this node skips the events that predate its membership.
    pub(crate) const fn floor(&self) -> LamportTime {
        self.floor
    }

    /// Returns the time before which a delta may leave events out. That is the floor, unless a peer has left out some
    /// that were sent after it was set.
    pub(crate) fn needed_since(&self) -> LamportTime {
        self.gaps
            .iter()
            .filter(|(_, gap)| self.is_after_floor(gap.expected_seen))
            .map(|(&origin, _)| self.last(origin))
            .fold(self.floor, Ord::min)
    }

    pub(crate) fn entries(&self) -> Vec<Entry> {
        let cursors = self.cursors.iter();
        cursors
            .map(|(origin, it)| entry(*origin, it.last))
            .collect()
    }

    /// Returns an entry for each gap that has been open for `age`.
    pub(crate) fn gaps(&self, age: Duration, now: Instant) -> Vec<Entry> {
        let gaps = self.gaps.iter().filter(|(_, gap)| gap.since + age <= now);
        let entry = |(&key, gap): (&u64, &super::Gap)| Entry {
            key,
            version: (self.last(key).get(), gap.end().get()),
        };
        gaps.map(entry).collect()
    }

    /// Writes the events that a requester lacks, in the order of their delivery here. Events younger
    /// than `settling` are left out, because the tree is probably still delivering them.
    pub(crate) fn delta(
        &self,
        request: &Request,
        settling: Duration,
        now: Instant,
        out: &mut Delta,
    ) {
        let mut wanted = self.wanted(request);
        let age = |seen| u32::try_from(now.since(seen).as_millis()).unwrap_or(u32::MAX);
        let omitted = |origin, last, chain: &Wanted| {
            LogItem::Omitted(Omitted {
                origin,
                last,
                evicted: last <= chain.evicted,
                age: chain.absent.map(age),
            })
        };
        for logged in &self.history {
            if wanted.is_empty() || out.truncated {
                return;
            }
            let time = logged.event.ltime;
            let Some(chain) = wanted.get_mut(&logged.origin) else {
                continue;
            };
            if time <= chain.after || time > chain.last {
                continue;
            }
            if time.get() < request.since {
                chain.absent = chain.absent.max(logged.seen);
                continue;
            }
            if logged.previous > chain.after {
                out.push(&omitted(logged.origin, logged.previous, chain));
            }
            if chain.settled_only && logged.seen.is_some_and(|seen| seen + settling > now) {
                wanted.remove(&logged.origin);
                continue;
            }
            let sent = logged.event.sent_micros;
            let name = logged.event.from.as_ref().map(Into::into);
            out.push(&LogItem::Event(
                logged.message(),
                logged.seen.map(age),
                Sender { name, sent },
            ));
            chain.after = time;
        }
        for (origin, chain) in wanted {
            if chain.after < chain.last {
                out.push(&omitted(origin, chain.last, &chain));
            }
        }
    }

    fn wanted(&self, request: &Request) -> BTreeMap<u64, Wanted> {
        let wanted = self.cursors.iter().filter_map(|(&origin, cursor)| {
            let (after, gap_end) = request.version(origin)?;
            let last = if gap_end == 0 { u64::MAX } else { gap_end };
            let chain = Wanted {
                after: LamportTime::new(after),
                last: cursor.last.min(LamportTime::new(last)),
                evicted: cursor.evicted,
                absent: cursor.absent,
                settled_only: gap_end == 0,
            };
            (chain.after < chain.last).then_some((origin, chain))
        });
        wanted.collect()
    }

    /// Handles a peer's statement that it cannot supply some events. Those that are younger than `in_transit` stay a gap,
    /// because the links can hold more events than a history.
    pub(crate) fn on_omitted(&mut self, omitted: Omitted, in_transit: Duration, now: Instant) {
        let Omitted {
            origin,
            last,
            evicted,
            age,
        } = omitted;
        if last <= self.last(origin) {
            return;
        }
        // A restarted peer does not know the age of its events. Without an age this stays a gap, so that another
        // peer can tell whether the events predate the floor.
        let seen = seen_at(age, now);
        let predates_floor = last < self.floor && age.is_some() && !self.is_after_floor(seen);
        let may_arrive = seen.is_some_and(|at| now.since(at) < in_transit);
        if (evicted && !may_arrive) || predates_floor {
            self.skip(origin, last, seen, now);
        } else {
            let gap = self.gap(origin, now);
            gap.expected = gap.expected.max(last);
            gap.expected_seen = gap.expected_seen.max(seen);
        }
        self.enforce_bounds(now);
    }
}
