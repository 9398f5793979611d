//! A queue of requests that stays useful under overload.
//!
//! If requests arrive faster than they are taken, the oldest is always about to expire, and work on it is wasted. So
//! they are taken in order only until the oldest has used half of its time. While it has, the newest goes first.

use std::collections::{BTreeMap, BTreeSet};

use serf_core::Instant;

/// An item that waits.
#[derive(Debug)]
pub(crate) struct Entry<T> {
    /// Its place in the order of arrival, which no other entry has.
    pub(crate) arrival: u64,
    pub(crate) since: Instant,
    /// The far future for an item that never expires.
    pub(crate) deadline: Instant,
    pub(crate) item: T,
}

#[derive(Debug)]
pub(crate) struct Backlog<T> {
    by_arrival: BTreeMap<u64, Entry<T>>,
    deadlines: BTreeSet<(Instant, u64)>,
}

impl<T> Default for Backlog<T> {
    fn default() -> Self {
        Self {
            by_arrival: BTreeMap::new(),
            deadlines: BTreeSet::new(),
        }
    }
}

impl<T> Backlog<T> {
    pub(crate) fn len(&self) -> usize {
        self.by_arrival.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_arrival.is_empty()
    }

    pub(crate) fn insert(&mut self, entry: Entry<T>) {
        if entry.deadline != Instant::FAR_FUTURE {
            self.deadlines.insert((entry.deadline, entry.arrival));
        }
        self.by_arrival.insert(entry.arrival, entry);
    }

    pub(crate) fn first_arrival(&self) -> Option<u64> {
        self.by_arrival.keys().next().copied()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Takes the entry whose turn it is.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<Entry<T>> {
        let (&oldest, entry) = self.by_arrival.first_key_value()?;
        let (&newest, _) = self.by_arrival.last_key_value()?;
        let is_late = now.since(entry.since) > entry.deadline.since(now);
        self.remove(if is_late { newest } else { oldest })
    }

    /// Takes an entry whose deadline has passed.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<Entry<T>> {
        let &(_, arrival) = self.deadlines.first().filter(|(at, _)| *at <= now)?;
        self.remove(arrival)
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.by_arrival.retain(|_, entry| keep(&entry.item));
        self.deadlines
            .retain(|(_, arrival)| self.by_arrival.contains_key(arrival));
    }

    /// Returns all entries, in order of arrival.
    pub(crate) fn into_entries(self) -> impl Iterator<Item = Entry<T>> {
        self.by_arrival.into_values()
    }

    fn remove(&mut self, arrival: u64) -> Option<Entry<T>> {
        let entry = self.by_arrival.remove(&arrival)?;
        self.deadlines.remove(&(entry.deadline, arrival));
        Some(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_goes_first_only_while_the_oldest_is_late() {
        let mut backlog = Backlog::default();
        for arrival in 0..5 {
            backlog.insert(Entry {
                arrival,
                since: Instant::from_millis(arrival * 20),
                deadline: Instant::from_millis(arrival * 20 + 200),
                item: (),
            });
        }
        let mut pop = |millis| backlog.pop(Instant::from_millis(millis)).unwrap().arrival;
        assert_eq!([pop(100), pop(121), pop(121)], [0, 4, 3]);

        let now = Instant::from_millis(220);
        assert_eq!(backlog.pop_expired(now).unwrap().arrival, 1);
        assert!(backlog.pop_expired(now).is_none());
        assert_eq!(backlog.next_deadline(), Some(Instant::from_millis(240)));
    }
}
