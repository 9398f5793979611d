//! A registered instance and the state of its checks.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::check::{Check, Kind};
use super::definition::Service;
use super::health::Health;
use crate::cluster::catalogue::{Instance, State};
use crate::monitoring::telemetry::ProbeStats;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) service: Arc<Service>,
    /// One for each check.
    pub(super) health: Vec<Health>,
    pub(super) probes: ProbeStats,
    /// The address, which changes if it is given as a host name.
    address: Option<IpAddr>,
    /// Restarts the timers of TTL checks. Dropping it ends the tasks of all checks.
    pub(super) heartbeats: watch::Sender<()>,
}

impl Entry {
    /// Creates an entry. At the same address it inherits the health of the one it replaces, so
    /// that editing a definition interrupts no traffic.
    pub(super) fn new(service: Service, replaced: Option<&Self>) -> Self {
        let same = replaced.filter(|old| {
            let (old, new) = (&old.service.instance, &service.instance);
            (old.address, &old.hostname, old.port) == (new.address, &new.hostname, new.port)
        });
        let passing = same.is_some_and(|old| old.health.iter().all(|it| it.failure.is_none()));
        let initial =
            |check: &Check| Health::new(check, passing || check.initially_passing, Instant::now());
        Self {
            health: match same {
                Some(old) if old.service.checks == service.checks => old.health.clone(),
                _ => service.checks.iter().map(initial).collect(),
            },
            probes: replaced.map(|old| old.probes).unwrap_or_default(),
            address: same.map_or(service.instance.address, |old| old.address),
            service: Arc::new(service),
            heartbeats: watch::Sender::new(()),
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.service.instance.id
    }

    /// Returns the instance in the state that its checks give it.
    pub(super) fn instance(&self) -> Instance {
        let mut instance = self.service.instance.clone();
        instance.address = self.address;
        if let Some(reason) = self.health.iter().find_map(|it| it.failure.as_ref()) {
            instance.with_state(State::Down, reason)
        } else if let Some(Health { hold, .. }) = self.health.iter().find(|it| it.damped) {
            instance.withheld(&format!("flapping: its check must pass for {hold:?}"))
        } else {
            instance
        }
    }

    /// Returns whether a probe has no result yet.
    pub(super) fn is_pending(&self) -> bool {
        let mut checks = self.service.checks.iter().zip(&self.health);
        checks.any(|(check, health)| health.pending && !matches!(check.kind, Kind::Ttl(_)))
    }

    /// Records a result of the check at `index`. Returns whether it was the first, or changed the instance.
    pub(super) fn record(&mut self, index: usize, failure: Option<&str>) -> bool {
        self.update(index, |health, check| {
            health.record(check, failure, Instant::now())
        })
    }

    /// As [`record`](Self::record), for a lookup of the host name. An address is kept while it is valid,
    /// and while lookups fail.
    pub(super) fn record_lookup(
        &mut self,
        index: usize,
        found: Result<Vec<IpAddr>, String>,
    ) -> bool {
        let before = self.address;
        if let Ok(found) = &found {
            self.address = before
                .filter(|ip| found.contains(ip))
                .or(found.first().copied());
        }
        let failure = found.err().filter(|_| self.health[index].failure.is_some());
        self.record(index, failure.as_deref()) || self.address != before
    }

    /// As [`record`](Self::record), for any change to the state of a check.
    pub(super) fn update(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut Health, &Check),
    ) -> bool {
        let before = self.instance();
        let pending = self.health[index].pending;
        change(&mut self.health[index], &self.service.checks[index]);
        let after = self.instance();
        let first = pending && !self.health[index].pending;
        let Instance { id, reason, .. } = &after;
        if after.state != before.state || (first && self.health[index].failure.is_some()) {
            match (after.state, self.health[index].hold) {
                (State::Up, _) => tracing::info!(target: "agent", "Service '{id}' is up"),
                (State::Down, Duration::ZERO) => {
                    tracing::warn!(target: "agent", "Service '{id}' is down: {reason}")
                }
                (State::Down, hold) => tracing::warn!(
                    target: "agent",
                    "Service '{id}' is down again: {reason}. Its check must pass for {hold:?}"
                ),
                _ => {}
            }
        }
        first || after != before
    }

    /// Returns whether the check at `index` has failed for its `deregister_after`.
    pub(super) fn is_abandoned(&self, index: usize) -> bool {
        let health = &self.health[index];
        let limit = self.service.checks[index].deregister_after;
        health.failure.is_some() && limit.is_some_and(|limit| health.since.elapsed() >= limit)
    }
}
