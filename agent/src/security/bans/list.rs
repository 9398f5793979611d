//! The list of bans. Copies can be merged in any order: the latest decision about a name wins.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serf_core::Name;
use serf_tokio::files::Entries;

/// The limit on names in the list. Lifted bans count, and are evicted oldest first.
const MAX_NAMES: usize = 512;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BanList(BTreeMap<Name, Decision>);

/// Ordered by precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Decision {
    /// Milliseconds since 1970, but later than the decision that it replaces, regardless of the clock.
    time: i64,
    lifted: bool,
}

impl BanList {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the banned names, each with the time of its ban.
    pub(super) fn banned(&self) -> impl Iterator<Item = (&Name, i64)> {
        let active = self.0.iter().filter(|(_, decision)| !decision.lifted);
        active.map(|(name, decision)| (name, decision.time))
    }

    pub(super) fn is_banned(&self, name: &Name) -> bool {
        self.0.get(name).is_some_and(|decision| !decision.lifted)
    }

    /// Bans a name or lifts its ban.
    pub(super) fn decide(&mut self, name: Name, lifted: bool, now: i64) -> Result<(), String> {
        if !self.is_banned(&name) {
            if lifted {
                return Err(format!("'{name}' is not banned"));
            }
            if self.banned().count() >= MAX_NAMES {
                return Err(format!(
                    "at most {MAX_NAMES} names can be banned: lift some bans first"
                ));
            }
        }
        let earliest = self
            .0
            .get(&name)
            .map_or(now, |last| last.time.saturating_add(1));
        let time = now.max(earliest);
        let decision = Decision { time, lifted };
        self.merge(Self(BTreeMap::from_iter([(name, decision)])));
        Ok(())
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (name, theirs) in other.0 {
            let ours = self.0.entry(name).or_insert(theirs);
            *ours = theirs.max(*ours);
        }
        if let Some(excess @ 1..) = self.0.len().checked_sub(MAX_NAMES) {
            let mut all: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
            all.sort_by_key(|(_, decision)| (!decision.lifted, decision.time));
            self.0 = all.into_iter().skip(excess).collect();
        }
    }

    /// Returns an entry of the store for each name.
    pub(super) fn to_entries(&self) -> Entries {
        let json = |decision| serde_json::to_vec(decision).expect("plain data has a JSON form");
        let entries = self.0.iter();
        entries
            .map(|(name, decision)| (name.as_str().into(), json(decision)))
            .collect()
    }

    pub(super) fn from_entries(entries: &Entries) -> Self {
        let decisions = entries.iter().filter_map(|(name, decision)| {
            let name = Name::new(str::from_utf8(name).ok()?).ok()?;
            Some((name, serde_json::from_slice(decision).ok()?))
        });
        Self(decisions.collect())
    }

    /// Returns a text that is equal for equal lists.
    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data has a JSON form")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(n: usize) -> Name {
        Name::new(&n.to_string()).unwrap()
    }

    #[test]
    fn a_lift_beats_a_stale_copy_even_with_a_slow_clock() {
        let mut stale = BanList::default();
        stale.decide(name(0), false, 1000).unwrap();
        let mut current = stale.clone();
        current.decide(name(0), true, 5).unwrap();
        current.merge(stale.clone());
        stale.merge(serde_json::from_str(&current.to_json()).unwrap());
        assert!(stale == current && !current.is_banned(&name(0)));
    }

    #[test]
    fn only_lifted_bans_are_evicted() {
        let mut list = BanList::default();
        (0..MAX_NAMES).for_each(|n| list.decide(name(n), false, 1).unwrap());
        assert!(list.decide(name(MAX_NAMES), false, 2).is_err());
        list.decide(name(7), true, 3).unwrap();
        list.decide(name(MAX_NAMES), false, 2).unwrap();
        assert_eq!(
            (list.banned().count(), list.0.len()),
            (MAX_NAMES, MAX_NAMES)
        );
    }
}
