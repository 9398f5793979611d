//! Chooses the next batch.
//!
//! A canary has to be able to show a failure. So batches grow only after enough hosts have passed a check, and a
//! service is put at risk on few hosts until it has itself been proven on enough.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Batch, Host, Schedule};
use crate::agent::operations::rollout::messages::Stage;
use crate::agent::operations::rollout::view::{Rank, Sight, View};
use crate::text;
use crate::text::list;

/// A host that waits for its turn.
struct Candidate<'a> {
    index: usize,
    host: &'a Host,
    sight: &'a Sight,
    /// The number of services that it could prove, and that still lack canaries.
    proves: usize,
    /// The fewest canaries that one of its working services still lacks, if any does.
    lacks: Option<usize>,
}

impl Schedule {
    /// Returns the next batch, or why the minimums allow none.
    pub(super) fn choose(&self, view: &View) -> Result<Batch, String> {
        let absent = Sight::default();
        let mut candidates = self.candidates(view, &absent);
        let zone = self.next_zone(&candidates);
        candidates.retain(|it| it.host.zone == *zone);
        candidates.sort_by_key(|it| (!it.host.repairs, Reverse(it.proves), it.sight.rank));

        let lacking = candidates.iter().filter_map(|it| it.lacks);
        let canaries = lacking.chain(self.missing_canaries()).min();
        let members = self.count(|stage| stage != Stage::Excluded);
        let size = canaries.unwrap_or(self.options.batch.of(members));
        let mut usable = self.usable(view);
        let mut hosts = Vec::new();
        let mut shortage = None;
        for candidate in &candidates {
            if hosts.len() == size {
                break;
            }
            match self.take(candidate.sight, &mut usable) {
                Ok(()) => hosts.push(candidate.index),
                Err(why) => shortage = shortage.or(Some(why)),
            }
        }
        match shortage {
            Some(why) if hosts.is_empty() => {
                let names = Vec::from_iter(candidates.iter().map(|it| &it.host.name));
                Err(format!("{why}, so none of these can go: {}", list(&names)))
            }
            _ => Ok(Batch {
                hosts,
                is_canary: canaries.is_some(),
            }),
        }
    }

    fn at(&self, stage: Stage) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(move |it| it.status.stage == stage)
    }

    fn candidates<'a>(&'a self, view: &'a View, absent: &'a Sight) -> Vec<Candidate<'a>> {
        let mut proofs: BTreeMap<&String, usize> = BTreeMap::new();
        for service in self.at(Stage::Succeeded).flat_map(|it| &it.status.proven) {
            *proofs.entry(service).or_default() += 1;
        }
        let missing = |service: &String| {
            let proofs = proofs.get(service).copied().unwrap_or_default();
            self.options.canary.saturating_sub(proofs)
        };
        let candidate = |(index, host): (usize, &'a Host)| {
            let sight = view.get(&host.name).unwrap_or(absent);
            let unproven = || host.checked.iter().filter(|service| missing(service) > 0);
            let is_serving = |service: &&String| sight.serving.contains_key(*service);
            // A service that is down already has nothing to lose.
            let works = |service: &&String| {
                is_serving(service)
                    || sight.absence.is_some()
                    || sight.down.iter().all(|it| it.service != **service)
            };
            Candidate {
                index,
                host,
                sight,
                proves: unproven().filter(is_serving).count(),
                lacks: unproven().filter(works).map(missing).min(),
            }
        };
        let hosts = self.hosts.iter().enumerate();
        let waiting = hosts.filter(|(_, host)| host.status.stage == Stage::Waiting);
        let mut candidates = Vec::from_iter(waiting.map(candidate));
        // The coordinator's own restart interrupts the roll-out, so no other turn may be left by then.
        if self.terms.restart && candidates.len() > 1 {
            candidates.retain(|it| it.host.name != self.coordinator);
        }
        candidates
    }

    /// Returns the zone of the next batch: one that has begun, else the first with a host to repair, with a canary, or
    /// with a broken host, else the first.
    fn next_zone<'a>(&self, candidates: &[Candidate<'a>]) -> &'a String {
        let has_begun =
            |host: &&Host| !matches!(host.status.stage, Stage::Waiting | Stage::Excluded);
        let begun = BTreeSet::from_iter(self.hosts.iter().filter(has_begun).map(|host| &host.zone));
        let first = candidates.iter().min_by_key(|it| {
            let is_broken = it.sight.rank == Rank::Broken;
            (
                !begun.contains(&it.host.zone),
                !it.host.repairs,
                it.proves == 0,
                !is_broken,
            )
        });
        let first = first.expect("a batch is chosen only while a host waits");
        &first.host.zone
    }

    /// Returns how many more hosts must succeed before batches grow, if any. While a host with a check waits, only
    /// hosts that have passed a check count.
    fn missing_canaries(&self) -> Option<usize> {
        let needs_check = self.at(Stage::Waiting).any(|it| !it.checked.is_empty());
        let counts = |host: &&Host| match needs_check {
            true => !host.status.proven.is_empty(),
            false => !host.status.excused,
        };
        let canaries = self.at(Stage::Succeeded).filter(counts).count();
        Some(self.options.canary.saturating_sub(canaries)).filter(|missing| *missing > 0)
    }

    /// Counts the instances that can be relied on. The checks of a host whose turn went wrong may not have
    /// noticed yet.
    fn usable<'v>(&self, view: &'v View) -> BTreeMap<&'v str, usize> {
        let hosts = self.hosts.iter();
        let unsure = hosts.filter(|host| host.status.stage.is_failure());
        let unsure = BTreeSet::from_iter(unsure.map(|host| &host.name));
        let mut usable = BTreeMap::new();
        for (name, sight) in view {
            if sight.is_reliable && !unsure.contains(name) {
                for (service, count) in &sight.serving {
                    *usable.entry(service.as_str()).or_default() += count;
                }
            }
        }
        usable
    }

    /// Subtracts a host's instances from `usable`, unless that leaves a service below its minimum.
    fn take(&self, sight: &Sight, usable: &mut BTreeMap<&str, usize>) -> Result<(), String> {
        let counted = |count: usize| if sight.is_reliable { count } else { 0 };
        for (service, &count) in &sight.serving {
            let minimum = self.options.turn.minimums.get(service).copied();
            let minimum = minimum.unwrap_or_default();
            let now = usable.get(service.as_str()).copied().unwrap_or_default();
            if now.saturating_sub(counted(count)) < minimum {
                return Err(format!(
                    "'{service}' has {} and must keep {minimum}",
                    text::count(now, "usable instance")
                ));
            }
        }
        for (service, &count) in &sight.serving {
            if let Some(left) = usable.get_mut(service.as_str()) {
                *left = left.saturating_sub(counted(count));
            }
        }
        Ok(())
    }
}
