//! `verify_backends`: judges instances by connecting to them, as a state machine without clock or I/O.
//!
//! A member stays alive while any peer can relay probes to it, but a balancer's traffic takes no relay.
//! An instance is withheld only while another of its service accepts, so a service that uses UDP, or that
//! this agent cannot reach at all, stays listed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use super::doubt::{Dialled, is_healthy};
use super::instance::State;
use super::snapshot::Host;

/// The reason of an instance that is withheld.
const UNREACHABLE: &str = "this agent cannot connect to it";

/// The consecutive failures that withhold an instance. One may be a restart.
const FAILURES: u8 = 2;

/// The consecutive failures at the address of each healthy instance; `None` before its first connection.
#[derive(Debug, Default)]
pub(super) struct Verification(BTreeMap<SocketAddr, Option<u8>>);

impl Verification {
    /// Returns the addresses to connect to.
    pub(super) fn targets(&self) -> BTreeSet<SocketAddr> {
        self.0.keys().copied().collect()
    }

    /// Takes the results of a round of connections. Returns whether the listing may change.
    pub(super) fn record(&mut self, round: &BTreeMap<SocketAddr, Dialled>) -> bool {
        let mut has_changed = false;
        for (addr, failures) in &mut self.0 {
            let count = match round.get(addr) {
                Some(Dialled::Accepted) => 0,
                Some(_) => FAILURES.min(failures.unwrap_or(0) + 1),
                None => continue,
            };
            has_changed |= failures.replace(count) != Some(count);
        }
        has_changed
    }

    /// Marks unreachable instances as down, and returns the names of their members.
    pub(super) fn apply(&mut self, hosts: &mut [Arc<Host>]) -> BTreeSet<String> {
        let earlier = std::mem::take(&mut self.0);
        let mut accepting = BTreeSet::new();
        let mut failing = Vec::new();
        for (host_index, host) in hosts.iter().enumerate() {
            let instances = host.instances.iter().enumerate();
            for (index, instance) in instances.filter(|(_, instance)| is_healthy(instance)) {
                let addr = host.addr_of(instance);
                let failures = earlier.get(&addr).copied().flatten();
                self.0.insert(addr, failures);
                if failures == Some(0) {
                    accepting.insert(&instance.service);
                } else if failures == Some(FAILURES) {
                    failing.push((host_index, index));
                }
            }
        }
        failing.retain(|&(host, index)| accepting.contains(&hosts[host].instances[index].service));
        let mut members = BTreeSet::new();
        for (host, index) in failing {
            let host = Arc::make_mut(&mut hosts[host]);
            host.instances[index] =
                Arc::new(host.instances[index].with_state(State::Down, UNREACHABLE));
            members.insert(host.name.clone());
        }
        members
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Status;

    use super::Dialled::{Accepted, Refused, Silent};
    use super::*;
    use crate::cluster::catalogue::fixture::host;

    #[test]
    fn an_instance_is_withheld_while_it_keeps_failing_and_another_accepts() {
        let hosts = [("a", "10.0.0.1"), ("b", "10.0.0.2")]
            .map(|(name, ip)| Arc::new(host(name, ip, Status::Alive, &[("svc:web", "80")])));
        let mut verification = Verification::default();
        assert!(verification.apply(&mut hosts.clone()).is_empty());
        for (results, withheld) in [
            ([Accepted, Silent], ""),
            ([Accepted, Refused], "b"),
            ([Silent, Silent], ""),
            ([Silent, Accepted], "a"),
            ([Accepted, Accepted], ""),
        ] {
            assert!(
                verification.record(&verification.targets().into_iter().zip(results).collect())
            );
            assert_eq!(
                String::from_iter(verification.apply(&mut hosts.clone())),
                withheld
            );
        }
    }
}
