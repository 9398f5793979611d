//! Whether this agent has lost half of its cluster or more. Reads no clock.
//!
//! The number of failed members cannot answer that. It includes hosts that were replaced long ago, and
//! omits those that asked to be forgotten. So a failed member counts as *lost* until it returns, is
//! forced to leave, or a new member takes its place.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use serf_core::{Cause, MemberEventKind, Name};

/// The lost members, with the time of their failure, oldest first.
#[derive(Debug)]
pub(in crate::agent) struct LostMembers {
    members: VecDeque<(Name, Instant)>,
    /// How long a member counts as lost at most.
    limit: Duration,
    /// Members that have left while others were lost. A restart or a rollout fills their places first.
    vacancies: usize,
}

impl LostMembers {
    pub(in crate::agent) fn new(limit: Duration) -> Self {
        Self {
            members: VecDeque::new(),
            limit,
            vacancies: 0,
        }
    }

    pub(in crate::agent) fn note(
        &mut self,
        name: &Name,
        kind: MemberEventKind,
        cause: &Cause,
        now: Instant,
    ) {
        match kind {
            MemberEventKind::Update => {}
            MemberEventKind::Reap if matches!(cause, Cause::Expired | Cause::Evicted) => {}
            MemberEventKind::Reap => {
                self.forget(name);
            }
            MemberEventKind::Failed => {
                self.forget(name);
                self.members.push_back((name.clone(), now));
            }
            MemberEventKind::Leave => self.vacancies += usize::from(!self.forget(name)),
            MemberEventKind::Join => {
                if !self.forget(name) {
                    self.fill_place();
                }
            }
        }
        if self.members.is_empty() {
            self.vacancies = 0;
        }
    }

    fn fill_place(&mut self) {
        if self.vacancies > 0 {
            self.vacancies -= 1;
        } else {
            self.members.pop_front();
        }
    }

    /// Returns whether the member was lost.
    pub(in crate::agent) fn forget(&mut self, name: &Name) -> bool {
        let position = self.members.iter().position(|(lost, _)| lost == name);
        position
            .and_then(|index| self.members.remove(index))
            .is_some()
    }

    pub(in crate::agent) fn names(&mut self, now: Instant) -> Vec<Name> {
        self.ages(now).into_keys().collect()
    }

    /// Returns the lost members, with the time since each has failed.
    pub(in crate::agent) fn ages(&mut self, now: Instant) -> BTreeMap<Name, Duration> {
        self.members
            .retain(|(_, failed)| now - *failed < self.limit);
        let members = self.members.iter();
        members
            .map(|(name, failed)| (name.clone(), now - *failed))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serf_core::MemberEventKind::{Failed, Join, Leave, Reap};

    use super::*;

    fn lost_after(events: &[(&str, MemberEventKind)]) -> usize {
        let now = Instant::now();
        let limit = Duration::from_secs(60);
        let mut lost = LostMembers::new(limit);
        for (name, kind) in events {
            lost.note(&Name::new(name).unwrap(), *kind, &Cause::Expired, now);
        }
        let count = lost.names(now).len();
        assert!(lost.names(now + limit).is_empty());
        count
    }

    #[test]
    fn members_that_leave_return_or_are_replaced_are_not_lost() {
        assert_eq!(lost_after(&[("a", Leave), ("a", Reap)]), 0);
        for next in [("a", Join), ("a", Leave), ("new", Join)] {
            assert_eq!(lost_after(&[("a", Failed), ("b", Failed), next]), 1);
        }
    }

    #[test]
    fn neither_reaping_nor_a_restart_on_this_side_ends_a_partition() {
        assert_eq!(
            lost_after(&[("a", Failed), ("a", Reap), ("b", Leave), ("b", Join)]),
            1
        );
    }
}
