//! Whether this agent's services have proved healthy since some moment, such as the end of a deploy.

use tokio::time::Instant;

use super::Services;
use crate::discovery::service::drains::WHOLE_HOST;
use crate::system::sync::lock;

impl Services {
    /// Returns the reason for which the whole host is drained.
    pub(crate) fn host_drain(&self) -> Option<String> {
        lock(&self.drains).reason(WHOLE_HOST).map(str::to_owned)
    }

    /// Repeats all probes now. It also forgets past falls, because a planned restart is not flapping.
    pub(crate) fn recheck(&self) {
        *lock(&self.recheck) = Some(Instant::now());
        for entry in lock(&self.entries).iter_mut() {
            entry.health.iter_mut().for_each(|it| it.reset_damping());
            entry.heartbeats.send_replace(());
        }
        self.changes.send_replace(());
    }

    /// Returns what keeps the host from being healthy: one of the `expected` services has no instance, or a check
    /// fails or has not passed since `time`. An instance whose drain has a reason that `excuses` it may be down.
    pub(crate) fn unproven_since(
        &self,
        time: Instant,
        expected: &[String],
        excuses: impl Fn(&str) -> bool,
    ) -> Option<String> {
        let entries = lock(&self.entries);
        let drains = lock(&self.drains);
        let is_excused = |id: &str| drains.reason(id).is_some_and(&excuses);
        if is_excused(WHOLE_HOST) {
            return None;
        }
        for service in expected {
            if !entries
                .iter()
                .any(|it| it.service.instance.service == *service)
            {
                return Some(format!("the service '{service}' is not registered"));
            }
        }
        for entry in entries.iter().filter(|entry| !is_excused(entry.id())) {
            let id = entry.id();
            for health in &entry.health {
                if let Some(failure) = &health.failure {
                    return Some(format!("'{id}' is down: {failure}"));
                }
                if health.damped || health.passed < Some(time) {
                    return Some(format!("the check of '{id}' has not passed"));
                }
            }
        }
        None
    }
}
