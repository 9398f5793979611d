//! What a roll-out needs of this agent's services: the results of their checks, and their drains.

use std::time::Duration;

use tokio::time::Instant;

use super::Services;
use crate::discovery::service::check::{Check, Kind};
use crate::discovery::service::entry::Entry;
use crate::discovery::service::health::{self, Health};
use crate::system::sync::lock;

/// What the checks of one instance show, whether or not it is drained.
///
/// Times count from the instant that was given to [`Services::evidence`]. An earlier result is `None`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Evidence {
    pub(crate) id: String,
    pub(crate) service: String,
    /// The longest interval or TTL of its checks. `None` if it has no check.
    pub(crate) period: Option<Duration>,
    /// Why it is down. A probe that has no result yet is no failure.
    pub(crate) failure: Option<String>,
    /// Set if the latest result of each check is a success: when the oldest of those probes began.
    pub(crate) passed: Option<Duration>,
    /// When a check last had a bad result, even if that did not take the instance down.
    pub(crate) failed: Option<Duration>,
    /// When it last went down.
    pub(crate) fell: Option<Duration>,
    /// Whether each probe has had a result that needs no confirmation.
    pub(crate) is_current: bool,
}

/// A drain of an instance, or of the whole host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Drained {
    pub(crate) id: String,
    pub(crate) service: String,
    pub(crate) reason: String,
}

impl Services {
    /// Returns the drains.
    pub(crate) fn drained(&self) -> Vec<Drained> {
        lock(&self.drains).list()
    }

    /// Sets or ends the drain with this id, unless its reason is no longer `seen`. An operator may have changed it
    /// since the caller looked.
    pub(crate) fn replace_drain(
        &self,
        (id, service): (&str, &str),
        seen: Option<&str>,
        reason: Option<&str>,
    ) -> bool {
        let entries = lock(&self.entries);
        let mut drains = lock(&self.drains);
        if drains.reason(id) != seen {
            return false;
        }
        let registered = |id: &str| entries.iter().any(|it| it.id() == id);
        match reason {
            Some(text) => drains.insert(id, service, &health::reason("", text), registered),
            None => drop(drains.remove(id, false)),
        }
        self.changes.send_replace(());
        true
    }

    /// Repeats the probes of the `selected` services now.
    pub(crate) fn recheck(&self, selected: impl Fn(&str) -> bool) {
        *lock(&self.recheck) = Some(Instant::now());
        for entry in lock(&self.entries).iter() {
            if selected(&entry.service.instance.service) {
                entry.heartbeats.send_replace(());
            }
        }
    }

    /// Forgets the past falls of the `selected` services, because a planned restart is not flapping.
    pub(crate) fn reset_damping(&self, selected: impl Fn(&str) -> bool) {
        for entry in lock(&self.entries).iter_mut() {
            if selected(&entry.service.instance.service) {
                entry.health.iter_mut().for_each(Health::reset_damping);
            }
        }
        self.changes.send_replace(());
    }

    /// Returns what the checks of each instance have shown since `epoch`.
    pub(crate) fn evidence(&self, epoch: Instant) -> Vec<Evidence> {
        let entries = lock(&self.entries);
        entries.iter().map(|it| evidence(it, epoch)).collect()
    }
}

fn evidence(entry: &Entry, epoch: Instant) -> Evidence {
    let since = |time: Option<Instant>| time?.checked_duration_since(epoch);
    let period = |check: &Check| match check.kind {
        Kind::Ttl(ttl) => ttl,
        _ => check.interval,
    };
    let is_probe = |check: &Check| !matches!(check.kind, Kind::Ttl(_));
    let checks = || entry.service.checks.iter().zip(&entry.health);
    let health = || entry.health.iter();
    Evidence {
        id: entry.id().to_owned(),
        service: entry.service.instance.service.clone(),
        period: entry.service.checks.iter().map(period).max(),
        failure: checks()
            .filter(|(check, health)| !(is_probe(check) && health.pending))
            .find_map(|(_, health)| health.failure.clone()),
        // A check that has yet to reach its `rise` has passed, but its instance is still down.
        passed: health()
            .map(|it| since(it.passed).filter(|_| it.failure.is_none()))
            .min()
            .flatten(),
        failed: health().filter_map(|it| since(it.failed)).max(),
        fell: health().filter_map(|it| since(it.fell)).max(),
        is_current: checks().all(|(check, it)| !is_probe(check) || it.is_settled_since(epoch)),
    }
}
