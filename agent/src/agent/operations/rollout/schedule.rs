//! Decides which hosts go next, which have not stayed healthy, and when a roll-out ends. Reads no clock, and performs
//! no I/O.
//!
//! - `host`: what is known about one host, and the verdicts that only a coordinator can reach
//! - `batch`: the choice of canaries and batches
//!
//! Times count from any fixed instant.

mod batch;
mod host;

use std::time::Duration;

use super::host::STOP_TIME;
use super::messages::{Call, Reply, Stage, Status, Terms};
use super::plan::Options;
use super::view::View;
pub(super) use host::Host;

/// What the coordinator does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Next {
    /// It waits, for this reason if that is not a host's turn.
    Wait(Option<String>),
    /// These hosts take their turn.
    Start(Batch),
    End(Ending),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Batch {
    /// The indices of its hosts.
    pub(super) hosts: Vec<usize>,
    pub(super) is_canary: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ending {
    /// Every host has had its turn, and too few have failed to stop the roll-out.
    Finished,
    Failures,
    /// No host could go, for this reason.
    Blocked(String),
    /// This member has stopped it.
    Stopped(String),
    /// Another coordinator has resumed the roll-out.
    Superseded,
}

#[derive(Debug)]
pub(super) struct Schedule {
    /// In the order of their turns.
    pub(super) hosts: Vec<Host>,
    options: Options,
    terms: Terms,
    coordinator: String,
    is_superseded: bool,
    /// The member that has stopped the roll-out, and when.
    stopped: Option<(String, Duration)>,
    blocked_since: Option<Duration>,
}

impl Schedule {
    /// Begins an attempt at time zero, with the statuses from the enrolment.
    pub(super) fn new(
        mut hosts: Vec<Host>,
        options: Options,
        terms: Terms,
        coordinator: &str,
    ) -> Self {
        hosts.iter_mut().for_each(|host| host.begin(&terms));
        Self {
            hosts,
            options,
            terms,
            coordinator: coordinator.to_owned(),
            is_superseded: false,
            stopped: None,
            blocked_since: None,
        }
    }

    pub(super) fn count(&self, test: impl Fn(Stage) -> bool) -> usize {
        let hosts = self.hosts.iter();
        hosts.filter(|host| test(host.status.stage)).count()
    }

    /// Returns whether no further turn may begin, not even one of the current batch.
    fn is_stopping(&self) -> bool {
        self.stopped.is_some() || self.count(Stage::is_failure) >= self.options.stop_after
    }

    /// Returns the next request to a host, if it is in its turn or in its watch.
    pub(super) fn request(&self, index: usize, id: &str, attempt: u64) -> Option<Call> {
        let status = &self.hosts[index].status;
        let (id, seen) = (id.to_owned(), status.stage);
        // Only a host that is still preparing may not have received its start.
        status
            .is_open()
            .then(|| match seen == Stage::Preparing && self.is_stopping() {
                true => Call::Release { id, attempt, seen },
                false => Call::Start {
                    id,
                    attempt,
                    options: self.options.turn.clone(),
                    seen,
                    terms: self.terms.clone(),
                },
            })
    }

    /// Takes the reply to a [`request`](Self::request).
    pub(super) fn on_reply(&mut self, index: usize, reply: Reply, now: Duration) {
        let status = match reply {
            Reply::Status(status) => status,
            Reply::Forgotten => Status::forgotten(),
            Reply::Refused(why) => Status::new(Stage::Skipped, why),
            Reply::Superseded | Reply::Coordinates(_) => return self.supersede(),
        };
        self.hosts[index].on_status(status, &self.terms, now);
    }

    /// Records that a [`request`](Self::request) has had no reply, and why.
    pub(super) fn on_silence(&mut self, index: usize, why: &str, now: Duration) {
        self.hosts[index].on_silence(why, self.options.turn.wait, now);
    }

    pub(super) const fn supersede(&mut self) {
        self.is_superseded = true;
    }

    pub(super) fn stop(&mut self, member: String, now: Duration) {
        self.stopped.get_or_insert((member, now));
    }

    pub(super) fn advance(&mut self, view: &View, now: Duration) -> Next {
        if self.is_superseded {
            return Next::End(Ending::Superseded);
        }
        let mut holds = Vec::new();
        for host in &mut self.hosts {
            let sight = view.get(&host.name);
            holds.extend(host.observe(sight, &self.options, &self.terms, now));
        }
        let is_busy = self.count(Stage::is_active) > 0;
        // The hosts have been told too, so their turns are about to end.
        if let Some((member, time)) = &self.stopped
            && (!is_busy || now >= *time + STOP_TIME)
        {
            return Next::End(Ending::Stopped(member.clone()));
        }
        if is_busy {
            return Next::Wait(None);
        }
        if self.is_stopping() {
            return Next::End(Ending::Failures);
        }
        if let Some(reason) = holds.into_iter().next() {
            self.blocked_since = None;
            return Next::Wait(Some(reason));
        }
        if self.count(|stage| stage == Stage::Waiting) == 0 {
            return Next::End(Ending::Finished);
        }
        match self.choose(view) {
            Ok(batch) => {
                for &index in &batch.hosts {
                    self.hosts[index].status = Status::new(Stage::Preparing, "");
                }
                self.blocked_since = None;
                Next::Start(batch)
            }
            Err(why) if now - *self.blocked_since.get_or_insert(now) >= self.options.turn.wait => {
                Next::End(Ending::Blocked(why))
            }
            Err(why) => Next::Wait(Some(format!("more usable instances: {why}"))),
        }
    }
}

#[cfg(test)]
mod tests;
