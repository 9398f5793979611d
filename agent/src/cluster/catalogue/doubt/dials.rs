//! Which addresses self-preservation dials, and what their answers mean.
//!
//! A round dials the members that have just failed, and those with an instance that accepts. The others
//! take turns, a few per round, so a lasting partition costs the same at any size. When one of them
//! accepts, the network may have changed for all, and the next round dials the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use super::{Doubt, Host, Instance, Missing, healthy};

/// How many of the members that accepted no connection are dialled again in one round.
const RETRIES_PER_ROUND: usize = 4;

/// How many live instances of a service are tried in one round, until one accepts.
const CONTROLS_PER_ROUND: usize = 32;

/// The result of a TCP connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster::catalogue) enum Dialled {
    Accepted,
    Refused,
    /// Timed out or unreachable.
    Silent,
}

/// Returns the instances that may stay listed, and that have not opted out of connections.
fn dialable(host: &Host) -> impl Iterator<Item = &Arc<Instance>> {
    healthy(host).filter(|it| it.verify)
}

impl Doubt {
    /// Returns the members whose turn it is to be dialled again.
    fn retries(&self) -> impl Iterator<Item = &Missing> {
        let last = self.last_retried.as_str();
        let later = self.missing.range::<str, _>((Excluded(last), Unbounded));
        let earlier = self.missing.range::<str, _>((Unbounded, Included(last)));
        let in_turn = later.chain(earlier).map(|(_, it)| it);
        in_turn.filter(|it| it.awaits_retry).take(RETRIES_PER_ROUND)
    }

    /// Returns the addresses to connect to: the gossip port and the instances of each missing member
    /// that is due and, for comparison, instances of their services on live members.
    pub(in crate::cluster::catalogue) fn targets(&self) -> BTreeSet<SocketAddr> {
        let mut targets = BTreeSet::new();
        let mut services = BTreeSet::new();
        let regular = self.missing.values().filter(|it| !it.awaits_retry);
        let due = regular.chain(self.retries());
        for Missing { host, .. } in due.filter(|_| self.is_active()) {
            targets.insert(host.addr);
            targets.extend(dialable(host).map(|it| host.addr_of(it)));
            services.extend(dialable(host).map(|it| &it.service));
        }
        targets.extend(self.controls(&services));
        targets
    }

    /// Returns, for each service, a live instance that has accepted, or else those whose turn it is. In a
    /// minority, most members that still count as alive are beyond the partition too.
    fn controls(&self, services: &BTreeSet<&String>) -> Vec<SocketAddr> {
        let mut candidates: BTreeMap<&str, Vec<SocketAddr>> = BTreeMap::new();
        for host in self.alive.iter().filter(|host| !host.suspected) {
            for instance in dialable(host).filter(|instance| services.contains(&instance.service)) {
                candidates
                    .entry(&instance.service)
                    .or_default()
                    .push(host.addr_of(instance));
            }
        }
        let has_accepted = |addr: &&SocketAddr| {
            matches!(self.control_dials.get(*addr), Some((Dialled::Accepted, _)))
        };
        let mut controls = Vec::new();
        for mut addrs in candidates.into_values() {
            if let Some(accepting) = addrs.iter().find(has_accepted) {
                controls.push(*accepting);
            } else {
                addrs.sort_by_key(|addr| self.control_dials.get(addr).map(|(_, time)| *time));
                controls.extend(addrs.into_iter().take(CONTROLS_PER_ROUND));
            }
        }
        controls
    }

    fn record_controls(&mut self, round: &BTreeMap<SocketAddr, Dialled>, now: Duration) {
        let earlier = std::mem::take(&mut self.control_dials);
        for host in &self.alive {
            for addr in healthy(host).map(|instance| host.addr_of(instance)) {
                let latest = round.get(&addr).map(|result| (*result, now));
                if let Some(dial) = latest.or(earlier.get(&addr).copied()) {
                    self.control_dials.insert(addr, dial);
                }
            }
        }
    }

    /// Takes the results of one round of connections to the [`targets`](Self::targets).
    pub(in crate::cluster::catalogue) fn record(
        &mut self,
        round: &BTreeMap<SocketAddr, Dialled>,
        now: Duration,
    ) {
        self.record_controls(round, now);
        let result = |addr| round.get(&addr).copied();
        let mut reachable = BTreeSet::new();
        for host in self.missing.values().map(|it| &it.host).chain(&self.alive) {
            let accepted =
                |it: &&Arc<Instance>| result(host.addr_of(it)) == Some(Dialled::Accepted);
            reachable.extend(healthy(host).filter(accepted).map(|it| it.service.clone()));
        }
        let has_new_service = !reachable.is_subset(&self.tcp_services);
        self.tcp_services.extend(reachable.iter().cloned());
        self.schedule_retries(round, has_new_service);
        for missing in self.missing.values_mut() {
            let host = &missing.host;
            let agent_gone = result(host.addr) == Some(Dialled::Refused);
            // The member has left or crashed while this node was stopped.
            if agent_gone && missing.remembered {
                missing.kept = None;
                continue;
            }
            let mut any_dead = agent_gone;
            for instance in healthy(host) {
                let dead = match result(host.addr_of(instance)) {
                    Some(Dialled::Accepted) => {
                        missing
                            .kept
                            .get_or_insert_default()
                            .insert(instance.id.clone());
                        // A remembered member may belong to a cluster that this node has left.
                        if !missing.remembered {
                            missing.last_evidence = now;
                        }
                        false
                    }
                    // A healthy UDP service refuses TCP connections, too.
                    Some(Dialled::Refused) => {
                        agent_gone || self.tcp_services.contains(&instance.service)
                    }
                    Some(Dialled::Silent) => reachable.contains(&instance.service),
                    None => false,
                };
                if dead && let Some(kept) = &mut missing.kept {
                    kept.remove(&instance.id);
                    any_dead = true;
                }
            }
            missing.kept.take_if(|kept| any_dead && kept.is_empty());
        }
    }

    /// Decides which members the next round dials. `has_new_service` is true if a service has accepted
    /// its first connection, which changes the meaning of its other instances' answers.
    fn schedule_retries(&mut self, round: &BTreeMap<SocketAddr, Dialled>, has_new_service: bool) {
        if let Some(last) = self.retries().last().map(|it| it.host.name.clone()) {
            self.last_retried = last;
        }
        let accepts = |host: &Host| {
            healthy(host).any(|it| round.get(&host.addr_of(it)) == Some(&Dialled::Accepted))
        };
        let was_dialled = |host: &Host| {
            round.contains_key(&host.addr)
                || healthy(host).any(|it| round.contains_key(&host.addr_of(it)))
        };
        let has_recovered = self
            .missing
            .values()
            .any(|it| it.awaits_retry && accepts(&it.host));
        for missing in self.missing.values_mut() {
            if was_dialled(&missing.host) {
                missing.awaits_retry = !accepts(&missing.host);
            } else if has_recovered || has_new_service {
                missing.awaits_retry = false;
            }
        }
    }
}
