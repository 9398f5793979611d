//! A registered instance and the state of its checks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::check::{Check, Kind};
use super::definition::Service;
use super::health::Health;
use crate::catalogue::{Instance, State};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) service: Arc<Service>,
    /// One for each check.
    pub(super) health: Vec<Health>,
    pub(super) out: bool,
    /// Restarts the timers of TTL checks. Dropping it ends the tasks of all checks.
    pub(super) heartbeats: watch::Sender<()>,
}

impl Entry {
    /// Creates an entry. It inherits the drain of the one it replaces and, at the same address, its
    /// health, so that editing a definition interrupts no traffic.
    pub(super) fn new(service: Service, replaced: Option<&Self>) -> Self {
        let address = |it: &Service| (it.instance.address, it.instance.port);
        let same = replaced.filter(|old| address(&old.service) == address(&service));
        let passing = same.is_some_and(|old| old.health.iter().all(|it| it.failure.is_none()));
        let initial =
            |check: &Check| Health::new(check, passing || check.initially_passing, Instant::now());
        Self {
            health: match same {
                Some(old) if old.service.checks == service.checks => old.health.clone(),
                _ => service.checks.iter().map(initial).collect(),
            },
            service: Arc::new(service),
            out: replaced.is_some_and(|old| old.out),
            heartbeats: watch::Sender::new(()),
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.service.instance.id
    }

    /// Returns the instance in its current state.
    pub(super) fn instance(&self) -> Instance {
        let instance = &self.service.instance;
        if self.out {
            instance.with_state(State::Out, "")
        } else if let Some(reason) = self.health.iter().find_map(|it| it.failure.as_ref()) {
            instance.with_state(State::Down, reason)
        } else if let Some(Health { hold, .. }) = self.health.iter().find(|it| it.damped) {
            instance.withheld(&format!("flapping: its check must pass for {hold:?}"))
        } else {
            instance.clone()
        }
    }

    /// Returns whether a probe has no result yet.
    pub(super) fn is_pending(&self) -> bool {
        let mut checks = self.service.checks.iter().zip(&self.health);
        checks.any(|(check, health)| health.pending && matches!(check.kind, Kind::Probe(_)))
    }

    /// Records a result of the check at `index`. Returns whether it was the first, or changed the instance.
    pub(super) fn record(&mut self, index: usize, failure: Option<&str>) -> bool {
        let (before, first) = (self.instance(), self.health[index].pending);
        self.health[index].record(&self.service.checks[index], failure, Instant::now());
        let after = self.instance();
        let Instance { id, reason, .. } = &after;
        if after.state != before.state || (first && failure.is_some()) {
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
        let (health, limit) = (
            &self.health[index],
            self.service.checks[index].deregister_after,
        );
        health.failure.is_some() && limit.is_some_and(|limit| health.since.elapsed() >= limit)
    }
}
