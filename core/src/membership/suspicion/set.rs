//! The suspicions that this node times, by member and by deadline.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Suspicion;
use super::accuser::Accuser;
use crate::config::Config;
use crate::member::Slot;
use crate::time::Instant;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Suspicions {
    by_member: BTreeMap<Slot, Suspicion>,
    /// The end of each suspicion's current stage.
    by_wake: BTreeSet<(Instant, Slot)>,
    /// When to look for suspects that have no timer, and whose verdicts are overdue.
    pub(super) verdict_due: Option<Instant>,
}

impl Suspicions {
    pub(crate) fn len(&self) -> usize {
        self.by_member.len()
    }

    pub(crate) fn get(&self, member: Slot) -> Option<&Suspicion> {
        self.by_member.get(&member)
    }

    /// Adds the suspicion of a member that has none.
    pub(crate) fn insert(&mut self, member: Slot, suspicion: Suspicion) {
        self.by_wake.insert((suspicion.wake(), member));
        self.by_member.insert(member, suspicion);
    }

    /// Changes the suspicion of a member. Returns `None` if there is none.
    pub(crate) fn update<T>(
        &mut self,
        member: Slot,
        change: impl FnOnce(&mut Suspicion) -> T,
    ) -> Option<T> {
        let suspicion = self.by_member.get_mut(&member)?;
        let before = suspicion.wake();
        let result = change(suspicion);
        if suspicion.wake() != before {
            self.by_wake.remove(&(before, member));
            self.by_wake.insert((suspicion.wake(), member));
        }
        Some(result)
    }

    /// Removes the suspicion of a member, and returns `true` if there was one.
    pub(crate) fn remove(&mut self, member: Slot) -> bool {
        let Some(suspicion) = self.by_member.remove(&member) else {
            return false;
        };
        self.by_wake.remove(&(suspicion.wake(), member))
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = Slot> {
        self.by_member.keys().copied()
    }

    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        let wake = self.by_wake.first().map(|(at, _)| *at);
        wake.into_iter().chain(self.verdict_due).min()
    }

    /// Returns a copy of the first suspicion whose stage has ended.
    pub(crate) fn first_due(&self, now: Instant) -> Option<(Slot, Suspicion)> {
        let &(_, member) = self.by_wake.first().filter(|(at, _)| *at <= now)?;
        Some((member, self.get(member)?.clone()))
    }

    pub(crate) fn postpone(&mut self, by: Duration, config: &Config, now: Instant) {
        self.by_wake.clear();
        for (member, mut suspicion) in core::mem::take(&mut self.by_member) {
            suspicion.postpone(by, config, now);
            self.insert(member, suspicion);
        }
    }

    /// Returns all accusers, so that they can be renumbered.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        let suspicions = self.by_member.values_mut();
        suspicions.flat_map(Suspicion::accusers_mut)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::membership::scaling::Scale;
    use crate::membership::suspicion::Stage;
    use alloc::collections::BTreeMap;

    proptest! {
        /// Compares with a map that is scanned for the earliest deadline.
        #[test]
        fn suspicions_expire_by_deadline_then_by_slot(
            ops in prop::collection::vec((0..8_u8, 0..200_u32, 0..500_u64), 1..900),
        ) {
            let config = Config::lan();
            let mut suspicions = Suspicions::default();
            let mut model = BTreeMap::new();
            let mut now = Instant::ZERO;
            for (op, member, time) in ops {
                match op {
                    0..3 => {
                        // Few distinct times, so that deadlines collide.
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
                        let confirm = |it: &mut Suspicion| it.confirm(accuser, &config, now);
                        let expected = model.get_mut(&member).map(confirm);
                        prop_assert_eq!(suspicions.update(member, confirm), expected);
                    }
                    5 => {
                        suspicions.remove(member);
                        model.remove(&member);
                    }
                    6 => {
                        let by = Duration::from_millis(time);
                        suspicions.postpone(by, &Config::lan(), Instant::FAR_FUTURE);
                        model.values_mut().for_each(|it| it.postpone(by, &Config::lan(), Instant::FAR_FUTURE));
                    }
                    _ => {
                        now = now + Duration::from_millis(time);
                        let first = model.iter().map(|(member, it)| (it.wake(), *member)).min();
                        let due = first.filter(|(at, _)| *at <= now);
                        let ended = suspicions.first_due(now);
                        prop_assert_eq!(ended.map(|(member, it)| (it.wake(), member)), due);
                        if let Some((_, member)) = due {
                            let wait = |it: &mut Suspicion| {
                                it.take_verdict(now);
                                it.enter(Stage::Waiting, it.deadline());
                            };
                            let expected = model.get_mut(&member).map(wait);
                            prop_assert_eq!(suspicions.update(member, wait), expected);
                        }
                    }
                }
                let first = model.values().map(Suspicion::wake).min();
                prop_assert_eq!(suspicions.first_deadline(), first);
                prop_assert_eq!(suspicions.len(), model.len());
            }
        }
    }
}
