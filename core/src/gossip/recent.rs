//! The news of members that a node has heard in the last seconds, in the order in which it came.
//!
//! Each piece has a hash that is the same at all nodes, so that one can tell another what it need not
//! hear again. Like an [update](super::updates) it has no content of its own: that is in the member table.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bloom::Bloom;
use crate::time::Instant;

/// Pieces of news on a page, at the most.
const PAGE: usize = 512;

/// Pages that are kept, at the most; one more displaces the oldest.
const MAX_PAGES: usize = 256;

/// What came at about the same time. Hashes lie apart, as they are gone through again and again.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Page<T> {
    begun: Instant,
    hashes: Vec<u32>,
    topics: Vec<T>,
}

/// Recent news, each piece with its topic. Its age is known to a `step`, as given to [`push`](Self::push).
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Recent<T> {
    pages: VecDeque<Page<T>>,
    pushed: u64,
}

impl<T: Copy> Recent<T> {
    pub(crate) fn push(&mut self, hash: u32, topic: T, step: Duration, now: Instant) {
        let full = |page: &Page<T>| page.hashes.len() == PAGE || now >= page.begun + step;
        if self.pages.back().is_none_or(full) {
            self.turn_page(now);
        }
        if let Some(page) = self.pages.back_mut() {
            page.hashes.push(hash);
            page.topics.push(topic);
        }
        self.pushed += 1;
    }

    fn turn_page(&mut self, begun: Instant) {
        if self.pages.len() == MAX_PAGES {
            self.pages.pop_front();
        }
        // Most likely as much will come as has.
        let room = self.pages.back().map_or(0, |page| page.hashes.len());
        self.pages.push_back(Page {
            begun,
            hashes: Vec::with_capacity(room.next_power_of_two()),
            topics: Vec::with_capacity(room.next_power_of_two()),
        });
    }

    /// How many pieces there have ever been.
    pub(crate) const fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Forgets what is older than `age`.
    pub(crate) fn expire(&mut self, age: Duration, now: Instant) {
        let old = self.pages.iter().take_while(|it| it.begun + age < now);
        self.pages.drain(..old.count());
        if self.pages.is_empty() {
            self.pages = VecDeque::new();
        }
    }

    /// How many pieces are no older than `age`.
    pub(crate) fn count(&self, age: Duration, now: Instant) -> usize {
        self.young(age, now).map(|page| page.hashes.len()).sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.pages.iter().map(|page| page.hashes.len()).sum()
    }

    /// All hashes, page by page.
    pub(crate) fn hashes(&self) -> impl Iterator<Item = &[u32]> {
        self.pages.iter().map(|page| &page.hashes[..])
    }

    /// The pieces that are no older than `age` and not `known`, the oldest first.
    pub(crate) fn besides(&self, known: Bloom<'_>, age: Duration, now: Instant) -> Vec<(u32, T)> {
        let mut unknown = Vec::new();
        let mut places = [0; PAGE];
        for page in self.young(age, now) {
            // Without a branch, which no processor could foresee.
            let mut found = 0;
            for (place, hash) in (0_u16..).zip(&page.hashes).take(PAGE) {
                places[found] = place;
                found += usize::from(!known.contains(*hash));
            }
            let places = places[..found].iter().map(|place| usize::from(*place));
            unknown.extend(places.map(|place| (page.hashes[place], page.topics[place])));
        }
        unknown
    }

    fn young(&self, age: Duration, now: Instant) -> impl Iterator<Item = &Page<T>> {
        self.pages.iter().skip_while(move |it| it.begun + age < now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn what_is_old_is_forgotten() {
        let mut recent = Recent::default();
        let at = |seconds: u32| Instant::ZERO + seconds * SECOND;
        (0..10).for_each(|nth| recent.push(nth, (), SECOND, at(nth)));
        assert_eq!(recent.count(2 * SECOND, at(9)), 3);
        recent.expire(4 * SECOND, at(9));
        assert!(recent.hashes().flatten().copied().eq(5..10));
    }

    #[test]
    fn a_flood_displaces_the_oldest() {
        let (mut recent, now) = (Recent::default(), Instant::ZERO);
        let most = (PAGE * MAX_PAGES) as u32;
        (0..2 * most).for_each(|nth| recent.push(nth, (), SECOND, now));
        assert!(recent.hashes().flatten().copied().eq(most..2 * most));
    }
}
