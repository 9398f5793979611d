//! `verify_backends`: judges instances by connecting to them, as a state machine without clock or I/O.
//!
//! A member stays alive while any peer can relay probes to it, but a balancer's traffic takes no relay.
//! An instance is listed once it has accepted a connection, so nothing has to be remembered across a drain or a
//! restart. It is withheld only while another of its service accepts, so a service that uses UDP, or that this
//! agent cannot reach at all, stays listed.
//!
//! When the use of a service begins, its clients may have all of its instances already. So the untried ones stay
//! listed until each has had its first connection, and readers wait for that.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use super::doubt::{Dialled, is_healthy};
use super::instance::State;
use super::snapshot::{Host, Verdicts};

/// The reasons of an instance that is withheld.
const UNREACHABLE: &str = "this agent cannot connect to it";
const UNTRIED: &str = "this agent has yet to connect to it";

/// What the connections to an address have shown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Untried,
    Accepting,
    /// It stays listed: it has failed only once since it accepted, as in a restart, or this host could not
    /// open a connection.
    Doubtful,
    Unreachable,
}

#[derive(Debug, Default)]
pub(super) struct Verification {
    /// The address of each healthy instance of a used service.
    standings: BTreeMap<SocketAddr, Standing>,
    in_flight: BTreeSet<SocketAddr>,
    /// The used services whose instances have all been tried at some time.
    verified: BTreeSet<String>,
    used: BTreeSet<String>,
}

impl Verification {
    /// Returns whether the last listing was for these services.
    pub(super) fn covers(&self, used: &BTreeSet<String>) -> bool {
        self.used == *used
    }

    /// Returns the addresses to connect to now: those that are new, and in a `round` all. Each needs a
    /// [result](Self::record).
    pub(super) fn take_targets(&mut self, round: bool) -> Vec<SocketAddr> {
        let due = self.standings.iter();
        let due = due.filter(|(_, standing)| round || **standing == Standing::Untried);
        let addrs = due.map(|(addr, _)| *addr);
        addrs.filter(|addr| self.in_flight.insert(*addr)).collect()
    }

    /// Takes the result of a connection, which is `None` after a local error. Returns whether the listing may
    /// change.
    pub(super) fn record(&mut self, addr: SocketAddr, result: Option<Dialled>) -> bool {
        self.in_flight.remove(&addr);
        let Some(standing) = self.standings.get_mut(&addr) else {
            return false;
        };
        let next = match (result, *standing) {
            (Some(Dialled::Accepted), _) => Standing::Accepting,
            (Some(_), Standing::Accepting) | (None, Standing::Untried) => Standing::Doubtful,
            (Some(_), _) => Standing::Unreachable,
            (None, same) => same,
        };
        std::mem::replace(standing, next) != next
    }

    /// Marks the instances of `used` services as down that are not known to accept. Returns the names of the
    /// members with an unreachable one. No service is verified unless the hosts `are_complete`.
    pub(super) fn apply(
        &mut self,
        hosts: &mut [Arc<Host>],
        used: BTreeSet<String>,
        are_complete: bool,
    ) -> (BTreeSet<String>, Verdicts) {
        let earlier = std::mem::take(&mut self.standings);
        let mut verdicts = Verdicts::default();
        let mut untried = BTreeSet::new();
        let mut accepting = BTreeSet::new();
        let mut withheld = Vec::new();
        for (host_index, host) in hosts.iter().enumerate() {
            let instances = host.instances.iter().enumerate();
            for (index, instance) in instances.filter(|(_, it)| is_healthy(it) && it.verify) {
                let service = &instance.service;
                if !used.contains(service) {
                    untried.insert(service);
                    continue;
                }
                let addr = host.addr_of(instance);
                let standing = earlier.get(&addr).copied().unwrap_or_default();
                self.standings.insert(addr, standing);
                match standing {
                    Standing::Accepting => accepting.extend([service]),
                    Standing::Doubtful => {}
                    Standing::Unreachable => withheld.push((host_index, index, UNREACHABLE)),
                    Standing::Untried => {
                        verdicts.is_pending = true;
                        untried.insert(service);
                        if self.verified.contains(service) {
                            withheld.push((host_index, index, UNTRIED));
                        }
                    }
                }
            }
        }
        let is_verified = |name: &&String| {
            self.verified.contains(*name) || are_complete && !untried.contains(name)
        };
        self.verified = used.iter().filter(is_verified).cloned().collect();
        let unverified = untried
            .into_iter()
            .filter(|name| !self.verified.contains(*name));
        verdicts.unverified = unverified.cloned().collect();
        self.used = used;

        withheld
            .retain(|&(host, index, _)| accepting.contains(&hosts[host].instances[index].service));
        let mut members = BTreeSet::new();
        for (host, index, reason) in withheld {
            let host = Arc::make_mut(&mut hosts[host]);
            host.instances[index] = Arc::new(host.instances[index].with_state(State::Down, reason));
            if reason == UNREACHABLE {
                members.insert(host.name.clone());
            }
        }
        (members, verdicts)
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Status;

    use super::Dialled::{Accepted, Refused, Silent};
    use super::*;
    use crate::cluster::catalogue::fixture::host;

    /// Returns `a` and `b`, which offer `web` and the unused `db`. `of_b` is the tag of `b`'s instance.
    fn hosts(of_b: &str) -> [Arc<Host>; 2] {
        [("a", "10.0.0.1", "80"), ("b", "10.0.0.2", of_b)].map(|(name, ip, web)| {
            let tags = [("svc:db", "3306"), ("svc:web", web)];
            Arc::new(host(name, ip, Status::Alive, &tags))
        })
    }

    /// Returns the members whose `web` is listed, and whether that service is verified.
    fn listed(verification: &mut Verification, mut hosts: [Arc<Host>; 2]) -> (String, bool) {
        let (_, verdicts) = verification.apply(&mut hosts, ["web".to_owned()].into(), true);
        let up = hosts.iter().filter(|it| it.instances[1].state == State::Up);
        let names = up.map(|host| host.name.as_str()).collect();
        (names, !verdicts.unverified.contains("web"))
    }

    fn dial(verification: &mut Verification, round: bool, results: &[Dialled]) {
        let targets = verification.take_targets(round);
        assert_eq!(targets.len(), results.len(), "{targets:?}");
        for (addr, result) in targets.into_iter().zip(results) {
            verification.record(addr, Some(*result));
        }
    }

    #[test]
    fn an_instance_is_withheld_while_it_keeps_failing_and_another_accepts() {
        let mut verification = Verification::default();
        assert_eq!(
            listed(&mut verification, hosts("80")),
            ("ab".to_owned(), false)
        );
        for (results, up) in [
            ([Accepted, Accepted], "ab"),
            ([Accepted, Silent], "ab"),
            ([Accepted, Refused], "a"),
            ([Silent, Silent], "ab"),
            ([Silent, Accepted], "b"),
            ([Accepted, Accepted], "ab"),
        ] {
            dial(&mut verification, true, &results);
            assert_eq!(
                listed(&mut verification, hosts("80")),
                (up.to_owned(), true)
            );
        }
    }

    #[test]
    fn after_a_start_or_a_drain_an_instance_stays_out_until_it_accepts() {
        let only_a = ("a".to_owned(), true);
        let mut verification = Verification::default();
        listed(&mut verification, hosts("80"));
        dial(&mut verification, false, &[Accepted, Silent]);
        for tag in ["80", "80 out", "80"] {
            assert_eq!(listed(&mut verification, hosts(tag)), only_a);
        }
        dial(&mut verification, false, &[Silent]);
        assert_eq!(listed(&mut verification, hosts("80")), only_a);
        dial(&mut verification, true, &[Accepted, Accepted]);
        assert_eq!(listed(&mut verification, hosts("80")).0, "ab");
    }

    #[test]
    fn the_first_connections_of_a_service_withhold_no_instance_that_awaits_its_own() {
        let mut verification = Verification::default();
        // A client has asked while the agent was catching up, and knew no instance.
        verification.apply(&mut [], ["web".to_owned()].into(), false);
        listed(&mut verification, hosts("80"));
        let targets = verification.take_targets(false);
        for (addr, is_last) in targets.into_iter().zip([false, true]) {
            verification.record(addr, Some(Accepted));
            let expected = ("ab".to_owned(), is_last);
            assert_eq!(listed(&mut verification, hosts("80")), expected);
        }
    }

    #[test]
    fn an_instance_that_opts_out_is_listed_and_never_dialled() {
        let mut hosts = hosts("80");
        Arc::make_mut(&mut Arc::make_mut(&mut hosts[1]).instances[1]).verify = false;
        let mut verification = Verification::default();
        listed(&mut verification, hosts.clone());
        dial(&mut verification, true, &[Accepted]);
        assert_eq!(listed(&mut verification, hosts).0, "ab");
    }
}
