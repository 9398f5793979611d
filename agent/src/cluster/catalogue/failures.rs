//! Keeps failed members, with their services, across a restart. Otherwise their alerts would resolve.
//!
//! The snapshot has only the name and address of a failed member, and a leave clears it. Peers do not
//! fill the gap: a node ignores the failed members of a push/pull that it does not know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Status;
use serf_tokio::files::{Store, Transaction};

use super::snapshot::Host;

/// Maps a member's name to its [`Failure`] as JSON.
const TABLE: &str = "discovery/failed";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Failure {
    /// The member as it last announced itself.
    host: Arc<Host>,
    /// The Unix time at which this agent saw it fail.
    since: Duration,
    /// Whether the node has forgotten it, so that no event reports its removal.
    unlisted: bool,
}

/// The failed members that this agent has seen.
#[derive(Debug, Default)]
pub(super) struct Failures {
    store: Option<Store>,
    known: BTreeMap<String, Failure>,
    /// The members that were alive when the agent stopped, until the node knows their status.
    last_alive: BTreeMap<String, Arc<Host>>,
}

impl Failures {
    /// Reads the table, which blocks. `node_forgot` is true if the node started without its members.
    pub(super) fn load(
        store: Store,
        node_forgot: bool,
        last_alive: impl Iterator<Item = Arc<Host>>,
    ) -> Self {
        let rows = store.load(TABLE).into_values();
        let failures = rows.filter_map(|json| serde_json::from_slice::<Failure>(&json).ok());
        let mut known: BTreeMap<_, _> = failures.map(|it| (it.host.name.clone(), it)).collect();
        let mut transaction = Transaction::new();
        for failure in known.values_mut().filter(|_| node_forgot) {
            failure.unlisted = true;
            failure.save(&mut transaction);
        }
        store.write(transaction);
        Self {
            store: Some(store),
            known,
            last_alive: last_alive.map(|host| (host.name.clone(), host)).collect(),
        }
    }

    /// Returns the names of the failed members that the node does not know.
    pub(super) fn unlisted(&self) -> impl Iterator<Item = &String> {
        let unlisted = self.known.iter().filter(|(_, it)| it.unlisted);
        unlisted.map(|(name, _)| name)
    }

    /// Completes the node's members, which are and stay ordered by name.
    ///
    /// A member that the node does not know stays for `limit` after its failure, unless it is among
    /// `removed` or another member has taken its address. New failures count only if the node has
    /// `caught_up`, because it lists the members of its snapshot as failed until it meets them.
    pub(super) fn complete(&mut self, hosts: &mut Vec<Arc<Host>>, circumstances: &Circumstances) {
        let Some(store) = self.store.clone() else {
            return;
        };
        let mut transaction = Transaction::new();
        self.expire(hosts, circumstances, &mut transaction);
        for host in hosts.iter_mut() {
            if host.status != Status::Failed {
                self.last_alive.remove(&host.name);
            } else if let Some(failure) = self.known.get(&host.name) {
                *host = Arc::clone(&failure.host);
            } else if circumstances.caught_up {
                // Peers send no service records of a member that failed while this agent was stopped.
                if let Some(before) = self.last_alive.remove(&host.name) {
                    *host = Arc::new(before.failed());
                }
                let failure = Failure {
                    host: Arc::clone(host),
                    since: circumstances.now,
                    unlisted: false,
                };
                failure.save(&mut transaction);
                self.known.insert(host.name.clone(), failure);
            }
        }
        store.write(transaction);
        let missing = self
            .known
            .values()
            .filter(|it| find(hosts, &it.host.name).is_none());
        let missing: Vec<_> = missing.map(|it| Arc::clone(&it.host)).collect();
        if !missing.is_empty() {
            hosts.extend(missing);
            hosts.sort_by(|a, b| a.name.cmp(&b.name));
        }
    }

    fn expire(
        &mut self,
        hosts: &[Arc<Host>],
        circumstances: &Circumstances,
        transaction: &mut Transaction,
    ) {
        if self.known.is_empty() {
            return;
        }
        let alive = hosts.iter().filter(|host| host.status == Status::Alive);
        let taken: BTreeSet<_> = alive.map(|host| host.addr).collect();
        self.known.retain(|name, failure| {
            let stays = match find(hosts, name) {
                Some(host) => host.status == Status::Failed && host.addr == failure.host.addr,
                None => {
                    failure.unlisted
                        && circumstances.now.saturating_sub(failure.since) < circumstances.limit
                        && !circumstances.removed.contains(name)
                        && !taken.contains(&failure.host.addr)
                }
            };
            if !stays {
                transaction.delete(TABLE, name.as_str());
            }
            stays
        });
    }
}

/// What [`Failures::complete`] decides by, besides the members.
#[derive(Debug, Default)]
pub(super) struct Circumstances {
    pub(super) now: Duration,
    pub(super) limit: Duration,
    pub(super) caught_up: bool,
    /// The unlisted members that an operator has forced to leave.
    pub(super) removed: BTreeSet<String>,
}

impl Failure {
    fn save(&self, transaction: &mut Transaction) {
        let json = serde_json::to_vec(self).expect("plain data has a JSON form");
        transaction.put(TABLE, self.host.name.as_str(), json);
    }
}

fn find<'h>(hosts: &'h [Arc<Host>], name: &str) -> Option<&'h Arc<Host>> {
    let found = hosts.binary_search_by(|it| it.name.as_str().cmp(name));
    found.ok().map(|index| &hosts[index])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::catalogue::fixture::host;

    fn db(status: Status, tags: &[(&str, &str)]) -> Host {
        let mut db = host("db", "10.0.0.4", Status::Alive, tags);
        db.status = status;
        db
    }

    fn at(second: u64) -> Circumstances {
        Circumstances {
            now: Duration::from_secs(second),
            limit: Duration::from_secs(100),
            caught_up: true,
            removed: BTreeSet::new(),
        }
    }

    /// Returns the number of `pg` instances after a restart, given the node's members.
    fn instances_after_restart(node_forgot: bool, hosts: &[Host], then: &Circumstances) -> usize {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let load = |forgot| Failures::load(store.clone(), forgot, std::iter::empty());
        let failed = db(Status::Failed, &[("svc:pg", "5432")]);
        load(false).complete(&mut vec![Arc::new(failed)], &at(0));
        load(node_forgot);
        // A second restart finds a snapshot with members, but still without this one.
        let mut hosts = hosts.iter().cloned().map(Arc::new).collect();
        load(false).complete(&mut hosts, then);
        hosts.iter().map(|it| it.instances.len()).sum()
    }

    #[test]
    fn a_failed_member_keeps_its_services_until_the_node_removes_it() {
        let restored = [db(Status::Failed, &[])];
        assert_eq!(instances_after_restart(false, &restored, &at(500)), 1);
        assert_eq!(instances_after_restart(false, &[], &at(1)), 0);
    }

    #[test]
    fn a_member_that_the_node_forgot_stays_until_it_expires_returns_or_is_replaced_or_removed() {
        assert_eq!(instances_after_restart(true, &[], &at(99)), 1);
        assert_eq!(instances_after_restart(true, &[], &at(100)), 0);
        let successor = host("other", "10.0.0.4", Status::Alive, &[]);
        for member in [db(Status::Alive, &[]), successor] {
            assert_eq!(instances_after_restart(true, &[member], &at(1)), 0);
        }
        let mut forced = at(1);
        forced.removed.insert("db".to_owned());
        assert_eq!(instances_after_restart(true, &[], &forced), 0);
    }
}
