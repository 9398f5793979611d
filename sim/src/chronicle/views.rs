//! Tracks which nodes list which members as failed.

use serf_core::Name;

use crate::rows::{Rows, grown};

/// The set of (observer, member) pairs in which the observer lists the member as failed.
#[derive(Debug, Clone, Default)]
pub(super) struct FailureViews {
    /// One bit for each pair, 16 members to a number.
    pub(super) rows: Rows,
    /// For each member, the number of observers that list it as failed.
    about: Vec<u32>,
    /// For each observer, the number of members that it lists as failed.
    of: Vec<u32>,
    /// The peaks of both counts since the last sample.
    most_about: Vec<u32>,
    most_of: Vec<u32>,
    names: Vec<Option<Name>>,
}

impl FailureViews {
    pub(super) fn set(&mut self, observer: usize, member: usize, failed: bool) {
        let word = self.rows.get(observer, member / 16);
        let bit = 1 << (member % 16);
        if (word & bit != 0) == failed {
            return;
        }
        self.rows.replace(observer, member / 16, word ^ bit);
        for (counts, peaks, node) in [
            (&mut self.about, &mut self.most_about, member),
            (&mut self.of, &mut self.most_of, observer),
        ] {
            let count = grown(counts, node);
            let peak = grown(peaks, node);
            *count = if failed { *count + 1 } else { *count - 1 };
            *peak = (*peak).max(*count);
        }
    }

    pub(super) fn has(&self, observer: usize, member: usize) -> bool {
        self.rows.get(observer, member / 16) & (1 << (member % 16)) != 0
    }

    /// Clears the view of a node that has stopped.
    pub(super) fn forget(&mut self, observer: usize) {
        for word in 0..self.about.len().div_ceil(16) {
            if self.of(observer) == 0 {
                return;
            } else if self.rows.get(observer, word) != 0 {
                for bit in 0..16 {
                    self.set(observer, word * 16 + bit, false);
                }
            }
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
        let take = |most: &mut Vec<u32>, now: u32| {
            let most = most.get_mut(node);
            most.map_or(now, |most| std::mem::replace(most, now))
        };
        let about = self.about(node);
        let of = self.of(node);
        (
            take(&mut self.most_about, about),
            take(&mut self.most_of, of),
        )
    }

    pub(super) fn about(&self, member: usize) -> u32 {
        self.about.get(member).copied().unwrap_or(0)
    }

    pub(super) fn of(&self, observer: usize) -> u32 {
        self.of.get(observer).copied().unwrap_or(0)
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
