//! Which services this agent uses. `verify_backends` connects to those only, because some servers, such as
//! MariaDB, count a connection that says nothing as an error, and block its host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::timeout;

use super::Snapshots;
use super::inbox::Inbox;
use super::snapshot::Snapshot;
use super::update::DIAL_TIMEOUT;

/// How long a lookup makes a service count as used, after its answer has expired.
const LEASE: Duration = Duration::from_secs(300);

/// How long a lookup waits for the verification of a service: longer than a connection to a silent instance takes.
const LOOKUP_WAIT: Duration = DIAL_TIMEOUT.saturating_add(Duration::from_secs(1));

/// The services that a template reads. They count as used until this is dropped.
pub(crate) type Held = Arc<BTreeSet<String>>;

/// The services that are used.
#[derive(Debug, Default)]
pub(super) struct Uses {
    /// When each lookup ends. Only names in the catalogue are entered, which bounds them.
    leases: BTreeMap<String, Duration>,
    held: Vec<Weak<BTreeSet<String>>>,
}

impl Uses {
    pub(super) fn current(&mut self, now: Duration) -> BTreeSet<String> {
        self.leases.retain(|_, end| *end > now);
        self.held.retain(|held| held.strong_count() > 0);
        let mut names: BTreeSet<_> = self.leases.keys().cloned().collect();
        for held in self.held.iter().filter_map(Weak::upgrade) {
            names.extend(held.iter().cloned());
        }
        names
    }

    /// Returns whether the service had no lease.
    fn lease(&mut self, name: &str, end: Duration) -> bool {
        let Some(known) = self.leases.get_mut(name) else {
            self.leases.insert(name.to_owned(), end);
            return true;
        };
        *known = end.max(*known);
        false
    }
}

/// Records the use of services. Without `verify_backends` it does nothing.
#[derive(Debug, Clone)]
pub(crate) struct Usage(pub(super) Option<Arc<Inbox>>);

impl Usage {
    pub(crate) const fn is_tracked(&self) -> bool {
        self.0.is_some()
    }

    /// Records the services that a template reads.
    pub(crate) fn hold(&self, names: BTreeSet<String>) -> Held {
        let held = Arc::new(names);
        if let Some(inbox) = &self.0 {
            inbox.lock().uses.held.push(Arc::downgrade(&held));
            inbox.refresh();
        }
        held
    }

    /// Records a client's lookup of services in the catalogue, whose answer it keeps for `ttl`.
    pub(crate) fn look_up(&self, names: &[String], ttl: Duration) {
        if let Some(inbox) = &self.0 {
            let end = inbox.now() + ttl + LEASE;
            let new = names
                .iter()
                .filter(|name| inbox.lock().uses.lease(name, end));
            if new.count() > 0 {
                inbox.refresh();
            }
        }
    }
}

/// Returns the snapshot that answers a [lookup](Usage::look_up). If the services are not verified in time, it also
/// lists their untried instances.
pub(crate) async fn verified(snapshots: &Snapshots, names: &[String]) -> Arc<Snapshot> {
    let mut snapshots = snapshots.clone();
    let verified = snapshots.wait_for(|it| !it.is_verifying(names));
    let _ = timeout(LOOKUP_WAIT, verified).await;
    Arc::clone(&snapshots.borrow())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_used_while_it_is_held_or_its_longest_lease_lasts() {
        let mut uses = Uses::default();
        let held: Held = Arc::new(["web".to_owned()].into());
        uses.held.push(Arc::downgrade(&held));
        assert!(uses.lease("db", 2 * LEASE) && !uses.lease("db", LEASE));
        assert_eq!(Vec::from_iter(uses.current(LEASE)), ["db", "web"]);
        drop(held);
        assert!(uses.current(2 * LEASE).is_empty());
    }
}
