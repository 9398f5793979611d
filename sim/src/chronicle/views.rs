//! Tracks which nodes list which members as failed.

use serf_core::Name;

use crate::rows::{Rows, grown};

/// The set of (observer, member) pairs in which the observer lists the member as failed.
#[derive(Debug, Clone, Default)]
pub(super) struct FailureViews {
    /// One bit for each pair, 16 members to a number.
    pub(super) rows: Rows,
    /// By member: the place of its bit in a row. Members that fail together get adjacent ones.
    places: Vec<Option<usize>>,
    /// By place.
    members: Vec<usize>,
    /// For each member, the number of observers that list it as failed.
    about: Vec<Count>,
    /// For each observer, the number of members that it lists as failed.
    of: Vec<Count>,
    names: Vec<Option<Name>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Count {
    current: u32,
    /// The peak since the last sample.
    most: u32,
}

impl Count {
    fn change(&mut self, is_increase: bool) {
        match is_increase {
            true => self.current += 1,
            false => self.current -= 1,
        }
        self.most = self.most.max(self.current);
    }

    fn take_most(&mut self) -> u32 {
        std::mem::replace(&mut self.most, self.current)
    }
}

impl FailureViews {
    pub(super) fn set(&mut self, observer: usize, member: usize, failed: bool) {
        let place = match self.place(member) {
            Some(place) => place,
            None if failed => self.add_place(member),
            None => return,
        };
        let word = self.rows.get(observer, place / 16);
        let bit = 1 << (place % 16);
        if (word & bit != 0) == failed {
            return;
        }
        self.rows.replace(observer, place / 16, word ^ bit);
        grown(&mut self.about, member).change(failed);
        grown(&mut self.of, observer).change(failed);
    }

    pub(super) fn has(&self, observer: usize, member: usize) -> bool {
        let is_set = |place: usize| self.rows.get(observer, place / 16) >> (place % 16) & 1 == 1;
        self.place(member).is_some_and(is_set)
    }

    fn place(&self, member: usize) -> Option<usize> {
        *self.places.get(member)?
    }

    fn add_place(&mut self, member: usize) -> usize {
        let place = self.members.len();
        self.members.push(member);
        *grown(&mut self.places, member) = Some(place);
        place
    }

    /// Clears the view of a node that has stopped.
    pub(super) fn forget(&mut self, observer: usize) {
        for place in 0..self.members.len() {
            if self.of(observer) == 0 {
                return;
            }
            self.set(observer, self.members[place], false);
        }
    }

    /// Clears the view of a node that has started and, if its name changed, all views of it.
    pub(super) fn start(&mut self, node: usize, name: &Name) {
        self.forget(node);
        let before = grown(&mut self.names, node).replace(name.clone());
        if before.is_some_and(|before| before != *name) {
            for observer in 0..self.of.len() {
                self.set(observer, node, false);
            }
        }
    }

    /// Returns and resets the node's peak counts as a member and as an observer. Peaks catch
    /// failures that end between two samples.
    pub(super) fn take_most(&mut self, node: usize) -> (u32, u32) {
        let take = |counts: &mut [Count]| counts.get_mut(node).map_or(0, Count::take_most);
        (take(&mut self.about), take(&mut self.of))
    }

    pub(super) fn about(&self, member: usize) -> u32 {
        self.about.get(member).map_or(0, |it| it.current)
    }

    pub(super) fn of(&self, observer: usize) -> u32 {
        self.of.get(observer).map_or(0, |it| it.current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_follow_the_pairs_and_end_with_the_observer() {
        let mut views = FailureViews::default();
        views.set(1, 70, true);
        views.set(1, 70, true);
        views.set(2, 70, true);
        views.set(2, 3, true);
        assert_eq!((views.about(70), views.of(2)), (2, 2));
        views.set(2, 70, false);
        assert_eq!((views.about(70), views.of(2)), (1, 1));
        views.forget(1);
        views.forget(9);
        assert_eq!((views.about(70), views.of(1)), (0, 0));
        assert_eq!(views.about(3), 1);
    }

    #[test]
    fn a_sample_includes_failures_that_have_ended() {
        let mut views = FailureViews::default();
        views.set(1, 3, true);
        views.set(2, 3, true);
        views.set(1, 3, false);
        assert_eq!(views.take_most(3), (2, 0));
        assert_eq!(views.take_most(1), (0, 1));
        assert_eq!(views.take_most(3), (1, 0));
        assert_eq!(views.take_most(1), (0, 0));
    }

    #[test]
    fn a_new_name_starts_without_failures() {
        let name = |text| Name::new(text).expect("short enough");
        let mut views = FailureViews::default();
        views.start(3, &name("a"));
        views.set(2, 3, true);
        views.start(3, &name("a"));
        assert_eq!(views.about(3), 1);
        views.start(3, &name("b"));
        assert_eq!(views.about(3), 0);
    }
}
