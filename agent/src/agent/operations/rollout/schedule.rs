//! Decides which hosts go next, and when a roll-out ends. Reads no clock, and performs no I/O.
//!
//! Times count from any fixed instant.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::messages::{Purpose, Reply, Stage, Status};
use super::plan::Options;
use super::view::{Rank, Sight, View};
use crate::text;
use crate::text::list;

#[derive(Debug, Clone)]
pub(super) struct Host {
    pub(super) name: String,
    /// Its value of the tag by which the roll-out proceeds.
    pub(super) zone: String,
    pub(super) status: Status,
    /// Its enrolment has failed.
    pub(super) is_unable: bool,
    /// Since when it has not answered during its turn.
    silent_since: Option<Duration>,
}

impl Host {
    pub(super) const fn new(name: String, zone: String, status: Status) -> Self {
        Self {
            name,
            zone,
            status,
            is_unable: false,
            silent_since: None,
        }
    }

    /// Records that its enrolment has failed. In a resumed roll-out it may have run the step, so it is a failure.
    pub(super) fn set_aside(&mut self, purpose: Purpose) {
        self.is_unable = true;
        self.status.stage = match (purpose, self.status.stage) {
            (Purpose::Resume, Stage::Restarted) => Stage::Restarted,
            (Purpose::Resume, _) => Stage::Unreachable,
            (Purpose::Start | Purpose::Check, _) => Stage::Excluded,
        };
    }
}

/// What the coordinator does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Next {
    /// It waits, for this reason if that is not a host's turn.
    Wait(Option<String>),
    /// The hosts with these indices take their turn.
    Start(Vec<usize>),
    End(Ending),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ending {
    /// Every host has had its turn, and too few have failed to stop the roll-out.
    Finished,
    Failures,
    /// No host could go, for this reason.
    Blocked(String),
    /// Another coordinator has resumed the roll-out.
    Superseded,
}

#[derive(Debug)]
pub(super) struct Schedule {
    /// In the order of their turns.
    pub(super) hosts: Vec<Host>,
    options: Options,
    is_superseded: bool,
    /// When the last batch ended. `None` during a batch, and before the first.
    idle_since: Option<Duration>,
    has_started: bool,
    blocked_since: Option<Duration>,
}

impl Schedule {
    pub(super) fn new(hosts: Vec<Host>, options: Options) -> Self {
        Self {
            has_started: hosts.iter().any(|host| host.status.stage.is_active()),
            hosts,
            options,
            is_superseded: false,
            idle_since: None,
            blocked_since: None,
        }
    }

    pub(super) fn count(&self, test: impl Fn(Stage) -> bool) -> usize {
        let hosts = self.hosts.iter();
        hosts.filter(|host| test(host.status.stage)).count()
    }

    /// Returns whether no further turn may begin, not even one of the current batch.
    pub(super) fn is_stopping(&self) -> bool {
        self.count(Stage::is_failure) >= self.options.stop_after
    }

    /// Takes the reply of a host whose turn it is.
    pub(super) fn on_reply(&mut self, index: usize, reply: Reply) {
        let host = &mut self.hosts[index];
        host.silent_since = None;
        match reply {
            Reply::Status(status) => host.status = status,
            Reply::Forgotten => host.status = Status::forgotten(),
            Reply::Refused(why) => host.status = Status::new(Stage::Skipped, why),
            Reply::Superseded | Reply::Coordinates(_) => self.is_superseded = true,
        }
    }

    /// Records that a host whose turn it is has not answered, and why.
    pub(super) fn on_silence(&mut self, index: usize, why: &str, now: Duration) {
        let host = &mut self.hosts[index];
        let since = *host.silent_since.get_or_insert(now);
        if now - since < self.options.turn.wait {
            host.status.detail = format!("no answer: {why}");
            return;
        }
        let known = match host.status.stage {
            Stage::Checking => "the step has succeeded, but its health is not known",
            Stage::Running => "the step has started, and its result is not known",
            _ => "it is not known whether the step has started",
        };
        host.status.stage = Stage::Unreachable;
        host.status.detail = format!("{why}; {known}");
    }

    pub(super) fn advance(&mut self, view: &View, now: Duration) -> Next {
        if self.is_superseded {
            return Next::End(Ending::Superseded);
        }
        if self.count(Stage::is_active) > 0 {
            return Next::Wait(None);
        }
        if self.is_stopping() {
            return Next::End(Ending::Failures);
        }
        let relapsed = self.relapsed(view);
        if let Some((index, trouble)) = relapsed.first() {
            if !self.has_waited(now) {
                let name = &self.hosts[*index].name;
                return Next::Wait(Some(format!("{name} to recover: {trouble}")));
            }
            for (index, trouble) in relapsed {
                let status = &mut self.hosts[index].status;
                status.stage = Stage::Unhealthy;
                status.detail = format!("after its turn, {trouble}");
            }
            self.blocked_since = None;
            return self.advance(view, now);
        }
        if self.count(|stage| stage == Stage::Waiting) == 0 {
            return Next::End(Ending::Finished);
        }
        if self.has_started && now - *self.idle_since.get_or_insert(now) < self.options.pause {
            self.blocked_since = None;
            return Next::Wait(Some("the pause between batches to end".to_owned()));
        }
        match self.choose(view) {
            Ok(batch) => {
                for &index in &batch {
                    self.hosts[index].status = Status::new(Stage::Preparing, "");
                }
                self.has_started = true;
                self.idle_since = None;
                self.blocked_since = None;
                Next::Start(batch)
            }
            Err(why) if self.has_waited(now) => Next::End(Ending::Blocked(why)),
            Err(why) => Next::Wait(Some(format!("more usable instances: {why}"))),
        }
    }

    fn has_waited(&mut self, now: Duration) -> bool {
        now - *self.blocked_since.get_or_insert(now) >= self.options.turn.wait
    }

    /// Returns the hosts that have succeeded and are no longer well.
    fn relapsed(&self, view: &View) -> Vec<(usize, String)> {
        let trouble = |host: &Host| match view.get(&host.name) {
            Some(sight) => sight.trouble.clone(),
            None => Some("it has left".to_owned()),
        };
        let hosts = self.hosts.iter().enumerate();
        hosts
            .filter(|(_, host)| host.status.stage == Stage::Succeeded)
            .filter_map(|(index, host)| Some((index, trouble(host)?)))
            .collect()
    }

    /// Returns the next batch, or why the minimums allow none.
    fn choose(&self, view: &View) -> Result<Vec<usize>, String> {
        let absent = Sight::default();
        let sight = |index: usize| view.get(&self.hosts[index].name).unwrap_or(&absent);
        let mut waiting = Vec::from_iter(0..self.hosts.len());
        waiting.retain(|&index| self.hosts[index].status.stage == Stage::Waiting);
        let zone = self.next_zone(&waiting, view);
        waiting.retain(|&index| self.hosts[index].zone == *zone);
        // Services in tags have no reason for their drain, so only the host knows that a roll-out has made it.
        waiting.sort_by_key(|&index| (!self.hosts[index].status.drained, sight(index).rank));

        let size = self.batch_size();
        let mut usable = self.usable(view);
        let mut batch = Vec::new();
        let mut shortage = None;
        for &index in &waiting {
            if batch.len() == size {
                break;
            }
            match self.take(sight(index), &mut usable) {
                Ok(()) => batch.push(index),
                Err(why) => shortage = shortage.or(Some(why)),
            }
        }
        match shortage {
            Some(why) if batch.is_empty() => {
                let names = Vec::from_iter(waiting.iter().map(|&it| &self.hosts[it].name));
                Err(format!("{why}, so none of these can go: {}", list(&names)))
            }
            _ => Ok(batch),
        }
    }

    /// Returns the zone of the next batch: one that has begun, else the first with a broken host, else the first.
    fn next_zone(&self, waiting: &[usize], view: &View) -> &String {
        let has_begun =
            |host: &&Host| !matches!(host.status.stage, Stage::Waiting | Stage::Excluded);
        let begun = BTreeSet::from_iter(self.hosts.iter().filter(has_begun).map(|host| &host.zone));
        let is_broken = |host: &Host| {
            host.status.drained
                || view
                    .get(&host.name)
                    .is_some_and(|it| it.rank == Rank::Broken)
        };
        let hosts = waiting.iter().map(|&index| &self.hosts[index]);
        let first = hosts.min_by_key(|host| (!begun.contains(&host.zone), !is_broken(host)));
        &first
            .expect("a batch is chosen only while a host waits")
            .zone
    }

    /// Returns how many more hosts must succeed, with checks that were not excused, before batches grow.
    pub(super) fn missing_canaries(&self) -> usize {
        let statuses = self.hosts.iter().map(|host| &host.status);
        let proven = statuses.filter(|it| it.stage == Stage::Succeeded && !it.excused);
        self.options.canary.saturating_sub(proven.count())
    }

    fn batch_size(&self) -> usize {
        match self.missing_canaries() {
            0 => {
                let members = self.count(|stage| stage != Stage::Excluded);
                self.options.batch.of(members)
            }
            missing => missing,
        }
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

#[cfg(test)]
mod tests;
