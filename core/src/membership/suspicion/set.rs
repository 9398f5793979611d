//! Whom a node suspects, and whose time is up.

use alloc::vec::Vec;
use core::time::Duration;
use core::{hint, ops};

use serde::{Deserialize, Serialize};

use super::Suspicion;
use super::accuser::Accuser;
use super::tournament::Tournament;
use crate::config::Config;
use crate::member::Slot;
use crate::membership::table::index::Index;
use crate::time::Instant;

/// All running suspicions, of one member each.
///
/// After a partition a node has one for every other member, and most of them are confirmed
/// several times before they end: each of that touches one page of them, and little else.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(Slot, Suspicion)>", into = "Vec<(Slot, Suspicion)>")]
pub(crate) struct Suspicions {
    /// In no order.
    all: Pages,
    /// Which ends first on each page of `all`.
    firsts: Tournament<End>,
    /// Places in `all`.
    by_member: Index,
}

/// A row that never moves: as it grew it would leave holes in memory that are too small for what comes
/// after. All pages but the last are full.
#[derive(Debug, Clone, Default)]
struct Pages(Vec<Vec<Entry>>);

/// As long as a page of updates: the memory of the one serves the other afterwards.
const PAGE: usize = 21;

#[derive(Debug, Clone)]
struct Entry {
    suspicion: Suspicion,
    member: Slot,
}

/// When the stage of a suspicion ends, and whose it is.
type End = (Instant, Slot);

impl Entry {
    const fn end(&self) -> End {
        (self.suspicion.wake(), self.member)
    }
}

const _: () = assert!(
    size_of::<Entry>() <= 48,
    "one for each pair of members after a partition"
);

impl Pages {
    fn len(&self) -> usize {
        let last = self.0.last().map_or(PAGE, Vec::len);
        self.0.len() * PAGE - (PAGE - last)
    }

    fn push(&mut self, entry: Entry) {
        if self.0.last().is_none_or(|page| page.len() == PAGE) {
            self.0.push(Vec::with_capacity(PAGE));
        }
        if let Some(page) = self.0.last_mut() {
            page.push(entry);
        }
    }

    /// Takes out the entry at a place, and puts the last one there.
    fn swap_remove(&mut self, place: usize) -> Option<Entry> {
        let last = self.0.last_mut()?.pop()?;
        self.0.pop_if(|page| page.is_empty());
        match self.get_mut(place) {
            Some(entry) => Some(core::mem::replace(entry, last)),
            None => Some(last),
        }
    }

    fn get(&self, place: usize) -> Option<&Entry> {
        self.0.get(place / PAGE)?.get(place % PAGE)
    }

    fn get_mut(&mut self, place: usize) -> Option<&mut Entry> {
        self.0.get_mut(place / PAGE)?.get_mut(place % PAGE)
    }

    fn iter_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.0.iter_mut().flatten()
    }
}

impl ops::Index<u32> for Pages {
    type Output = Entry;

    fn index(&self, place: u32) -> &Entry {
        &self.0[place as usize / PAGE][place as usize % PAGE]
    }
}

impl ops::IndexMut<u32> for Pages {
    fn index_mut(&mut self, place: u32) -> &mut Entry {
        &mut self.0[place as usize / PAGE][place as usize % PAGE]
    }
}

impl Suspicions {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.0.is_empty()
    }

    /// Begins to suspect a member that is not suspected.
    pub(crate) fn insert(&mut self, member: Slot, suspicion: Suspicion) {
        let place = self.all.len() as u32;
        self.all.push(Entry { suspicion, member });
        self.enter(place);
        let rehash = |place| hash(self.all[place].member);
        self.by_member.insert(hash(member), place, rehash);
    }

    /// Takes note that `accuser` suspects a member, too. If that is news that others should hear,
    /// answers whether it was the last confirmation that makes a difference.
    pub(crate) fn confirm(
        &mut self,
        member: Slot,
        accuser: Accuser,
        config: &Config,
        now: Instant,
    ) -> Option<bool> {
        self.update(member, |it| {
            it.confirm(accuser, config, now).then(|| it.is_confirmed())
        })?
    }

    /// Changes the suspicion of a member. Returns `None` if there is none.
    pub(crate) fn update<T>(
        &mut self,
        member: Slot,
        change: impl FnOnce(&mut Suspicion) -> T,
    ) -> Option<T> {
        let place = self.find(member)?;
        let before = self.all[place].end();
        let result = change(&mut self.all[place].suspicion);
        if self.all[place].end() > before {
            self.strike(place, before);
        } else {
            self.enter(place);
        }
        Some(result)
    }

    /// Returns the suspects, in no particular order.
    pub(crate) fn members(&self) -> impl Iterator<Item = Slot> {
        self.all.0.iter().flatten().map(|entry| entry.member)
    }

    /// Ends the suspicion of a member.
    pub(crate) fn remove(&mut self, member: Slot) -> Option<Suspicion> {
        let place = self.find(member)?;
        self.by_member.remove(hash(member), place);
        let removed = self.all.swap_remove(place as usize)?;
        self.strike(place, removed.end());
        if let Some(moved) = self.all.get(place as usize) {
            let before = self.all.len() as u32;
            self.by_member.renumber(hash(moved.member), before, place);
            self.strike(before, moved.end());
            self.enter(place);
        }
        if self.is_empty() {
            *self = Self::default();
        }
        Some(removed.suspicion)
    }

    /// When the first one is due.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.firsts.least().map(|(deadline, _)| deadline)
    }

    /// Returns a copy of the first one whose stage has ended.
    pub(crate) fn first_due(&self, now: Instant) -> Option<(Slot, Suspicion)> {
        let (_, member) = self.firsts.least().filter(|(at, _)| *at <= now)?;
        Some((member, self.get(member)?.clone()))
    }

    /// Gives all of them so much longer.
    pub(crate) fn postpone(&mut self, by: Duration, config: &Config, now: Instant) {
        self.firsts = Tournament::default();
        for place in 0..self.all.len() as u32 {
            self.all[place].suspicion.postpone(by, config, now);
            self.enter(place);
        }
    }

    /// Has the processor fetch the suspicions of these members, all at once. Changes nothing.
    pub(crate) fn prefetch(&self, members: &[Slot]) {
        let keys = || members.iter().map(|member| hash(*member));
        keys().for_each(|key| self.by_member.prefetch(key));
        let places = keys().filter_map(|key| self.by_member.find(key, |_| true));
        for place in places.collect::<Vec<_>>() {
            hint::black_box(self.all[place].end());
        }
    }

    /// All accusers, to know them by other numbers.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        let suspicions = self.all.iter_mut().map(|entry| &mut entry.suspicion);
        suspicions.flat_map(Suspicion::accusers_mut)
    }

    /// Returns the suspicion of a member.
    pub(crate) fn get(&self, member: Slot) -> Option<&Suspicion> {
        Some(&self.all[self.find(member)?].suspicion)
    }

    fn find(&self, member: Slot) -> Option<u32> {
        let is = |place| self.all[place].member == member;
        self.by_member.find(hash(member), is)
    }

    /// A suspicion is at this place now, or ends earlier than it did.
    fn enter(&mut self, place: u32) {
        self.firsts
            .lower(place as usize / PAGE, self.all[place].end());
    }

    /// A suspicion with this end is not at this place any more.
    fn strike(&mut self, place: u32, end: End) {
        let page = place as usize / PAGE;
        if self.firsts.get(page) == Some(end) {
            let entries = self.all.0.get(page).into_iter().flatten();
            self.firsts.set(page, entries.map(Entry::end).min());
        }
    }
}

impl From<Vec<(Slot, Suspicion)>> for Suspicions {
    fn from(saved: Vec<(Slot, Suspicion)>) -> Self {
        let mut suspicions = Self::default();
        for (member, suspicion) in saved {
            suspicions.insert(member, suspicion);
        }
        suspicions
    }
}

impl From<Suspicions> for Vec<(Slot, Suspicion)> {
    fn from(suspicions: Suspicions) -> Self {
        let all = suspicions.all.0.into_iter().flatten();
        all.map(|entry| (entry.member, entry.suspicion)).collect()
    }
}

/// Slots count up; the index wants them spread.
fn hash(member: Slot) -> u64 {
    u64::from(member).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::membership::scaling::Scale;
    use crate::membership::suspicion::Stage;

    proptest! {
        /// Against a map, of which the first to end is searched each time.
        #[test]
        fn they_end_in_order_of_time_then_of_members(
            ops in prop::collection::vec((0..8_u8, 0..200_u32, 0..500_u64), 1..900),
        ) {
            let config = Config::lan();
            let (mut suspicions, mut model) = (Suspicions::default(), BTreeMap::new());
            let mut now = Instant::ZERO;
            for (op, member, time) in ops {
                match op {
                    0..3 => {
                        // Few times, so that some are the same.
                        let now = now + Duration::from_secs(time % 3);
                        let new = || {
                            let scale = Scale::of(100);
                            Suspicion::new(Accuser::member(1), 3, scale, &config, now)
                        };
                        model.entry(member).or_insert_with(|| {
                            suspicions.insert(member, new());
                            new()
                        });
                    }
                    3..5 => {
                        let accuser = Accuser::member(time as u32 % 4);
                        let expected = model.get_mut(&member).and_then(|it| {
                            it.confirm(accuser, &config, now).then(|| it.is_confirmed())
                        });
                        prop_assert_eq!(suspicions.confirm(member, accuser, &config, now), expected);
                    }
                    5 => {
                        let removed = suspicions.remove(member).map(|it| it.deadline());
                        prop_assert_eq!(removed, model.remove(&member).map(|it| it.deadline()));
                    }
                    6 => {
                        let by = Duration::from_millis(time);
                        suspicions.postpone(by, &Config::lan(), Instant::FAR_FUTURE);
                        model.values_mut().for_each(|it| it.postpone(by, &Config::lan(), Instant::FAR_FUTURE));
                    }
                    _ => {
                        now = now + Duration::from_millis(time);
                        let saved: Vec<(Slot, Suspicion)> = suspicions.into();
                        suspicions = saved.into();
                        let first = model.iter().map(|(member, it)| (it.wake(), *member)).min();
                        let due = first.filter(|(at, _)| *at <= now);
                        let ended = suspicions.first_due(now);
                        prop_assert_eq!(ended.map(|(member, it)| (it.wake(), member)), due);
                        if let Some((_, member)) = due {
                            let wait = |it: &mut Suspicion| it.enter(Stage::Waiting, it.deadline());
                            let expected = model.get_mut(&member).map(wait);
                            prop_assert_eq!(suspicions.update(member, wait), expected);
                        }
                    }
                }
                let first = model.values().map(Suspicion::wake).min();
                prop_assert_eq!(suspicions.first_deadline(), first);
                prop_assert_eq!(suspicions.is_empty(), model.is_empty());
            }
        }
    }
}
