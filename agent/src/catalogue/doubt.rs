//! Self-preservation, as a state machine without clock or I/O.
//!
//! A node that is cut off from gossip sees healthy members fail. So when many fail at once, or its own
//! probes go unanswered, it *doubts* its failure detector: members that fail stay listed, and TCP
//! connections to their services decide instead. An instance that was dropped is listed again only when
//! it accepts a connection or its member returns.
//!
//! The caller passes the members to [`Doubt::observe`], connects to [`Doubt::targets`] and passes the
//! results to [`Doubt::record`]. Times count from any epoch that is the same after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Status;

use super::instance::{Instance, State};
use super::snapshot::{Host, Trust};

/// How long a failure counts towards doubt. An isolated node detects failures one by one, so the window
/// grows with the cluster.
const FAILURE_WINDOW: Duration = Duration::from_secs(300);
const FAILURE_WINDOW_PER_MEMBER: Duration = Duration::from_secs(10);

/// How long doubt outlasts its cause: after a partition, members do not all return at once.
const RECOVERY_GRACE: Duration = Duration::from_secs(30);

/// The local health score from which this node suspects that it is isolated.
const ISOLATED_SCORE: u8 = 4;

/// When self-preservation begins and ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    /// It begins when less than this share of the other members answers; never if 0.
    pub(crate) below: f64,
    /// How long a failed member is kept without evidence that it is alive.
    pub(crate) timeout: Duration,
    /// How long it is kept with such evidence.
    pub(crate) limit: Duration,
    /// Whether this node has members to join.
    pub(crate) expects_peers: bool,
}

/// The result of a TCP connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialled {
    Accepted,
    Refused,
    /// Timed out or unreachable.
    Silent,
}

/// A member that this node saw fail.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Missing {
    /// As it was when last alive.
    pub(super) host: Arc<Host>,
    failed_at: Duration,
    last_evidence: Duration,
    /// The ids of the instances that stay listed; `None` if the whole member is dropped.
    kept: Option<BTreeSet<String>>,
}

impl Missing {
    fn new(host: &Arc<Host>, now: Duration) -> Self {
        Self {
            kept: Some(healthy(host).map(|it| it.id.clone()).collect()),
            host: Arc::clone(host),
            failed_at: now,
            last_evidence: now,
        }
    }

    fn listed(&self) -> Host {
        let mut host = self.host.absent();
        (host.status, host.suspected) = (Status::Failed, false);
        if let Some(kept) = &self.kept {
            host.present = true;
            for (listed, announced) in host.instances.iter_mut().zip(&self.host.instances) {
                if kept.contains(&announced.id) || !is_healthy(announced) {
                    *listed = Arc::clone(announced);
                }
            }
        }
        host
    }
}

fn is_healthy(instance: &Instance) -> bool {
    instance.state == State::Up || instance.damped
}

fn healthy(host: &Host) -> impl Iterator<Item = &Arc<Instance>> {
    host.instances.iter().filter(|it| is_healthy(it))
}

/// Decides which failed members stay listed.
#[derive(Debug)]
pub(super) struct Doubt {
    policy: Policy,
    local: String,
    informed: bool,
    /// The members that were alive at the last observation, this node included, ordered by name.
    alive: Vec<Arc<Host>>,
    missing: BTreeMap<String, Missing>,
    /// Set while this node doubts: when that ends unless its cause persists.
    until: Option<Duration>,
    /// The services that have accepted a connection during this doubt.
    tcp_services: BTreeSet<String>,
}

impl Doubt {
    /// Starts with what [`save`](Self::save) returned before a restart.
    pub(super) fn new(policy: Policy, local: &str, saved: Vec<Missing>, now: Duration) -> Self {
        let saved = saved.into_iter().filter(|_| policy.below > 0.0);
        Self {
            policy,
            local: local.to_owned(),
            informed: false,
            alive: Vec::new(),
            missing: saved.map(|it| (it.host.name.clone(), it)).collect(),
            until: Some(now + RECOVERY_GRACE),
            tcp_services: BTreeSet::new(),
        }
    }

    /// Returns what a restarted node needs. It will miss the members that are alive now, too.
    pub(super) fn save(&self, now: Duration) -> Vec<Missing> {
        let alive = self.peers().map(|host| Missing::new(host, now));
        alive.chain(self.missing.values().cloned()).collect()
    }

    /// Returns whether services are to be probed, and time alone may change the listing.
    pub(super) fn is_active(&self) -> bool {
        self.until.is_some()
    }

    fn peers(&self) -> impl Iterator<Item = &Arc<Host>> {
        self.alive.iter().filter(|host| host.name != self.local)
    }

    /// Takes all known members, ordered by name, and the local health score. Returns the members as
    /// discovery lists them.
    pub(super) fn observe(
        &mut self,
        hosts: &[Arc<Host>],
        score: u8,
        now: Duration,
    ) -> (Vec<Arc<Host>>, Trust) {
        self.expire(now);
        for host in hosts {
            if host.status != Status::Failed {
                self.missing.remove(&host.name);
            } else if self
                .alive
                .binary_search_by(|it| it.name.cmp(&host.name))
                .is_ok()
            {
                self.missing
                    .insert(host.name.clone(), Missing::new(host, now));
            }
        }
        let alive = hosts.iter().filter(|host| host.status == Status::Alive);
        self.alive = alive.cloned().collect();
        let trust = self.decide(score, now);

        let others = hosts
            .iter()
            .filter(|it| !self.missing.contains_key(&it.name));
        let others = others.map(|host| match host.status {
            Status::Alive => Arc::clone(host),
            _ => Arc::new(host.absent()),
        });
        let missing = self.missing.values().map(|it| Arc::new(it.listed()));
        (others.chain(missing).collect(), trust)
    }

    /// Forgets a member that the node has removed.
    pub(super) fn forget(&mut self, name: &str) {
        self.missing.remove(name);
    }

    fn expire(&mut self, now: Duration) {
        let members = u32::try_from(self.alive.len()).unwrap_or(u32::MAX);
        let timeout = match self.until {
            Some(_) => self.policy.timeout,
            None => FAILURE_WINDOW + FAILURE_WINDOW_PER_MEMBER * members,
        };
        self.missing.retain(|_, it| {
            now.saturating_sub(it.last_evidence) < timeout
                && now.saturating_sub(it.failed_at) < self.policy.limit
        });
    }

    fn decide(&mut self, score: u8, now: Duration) -> Trust {
        let Policy { below, .. } = self.policy;
        let of = self.peers().count() + self.missing.len();
        let answering = self.peers().filter(|host| !host.suspected).count();
        if self.missing.is_empty() || below == 0.0 {
            self.until = None;
        } else if (answering as f64) < below * of as f64 || score >= ISOLATED_SCORE {
            self.until = Some(now + RECOVERY_GRACE);
        }
        self.until.take_if(|until| *until <= now);
        if self.until.is_none() {
            self.missing.values_mut().for_each(|it| it.kept = None);
            self.tcp_services.clear();
        }
        // A node without services and without members to join is a seed that waits to be joined.
        let has_services = self.alive.iter().any(|host| !host.instances.is_empty());
        let standalone = !self.policy.expects_peers && (has_services || below == 0.0);
        self.informed |= of > 0 || standalone;
        if self.missing.values().any(|it| it.kept.is_some()) {
            let missing = of - answering;
            Trust::Doubt { missing, of }
        } else if self.informed {
            Trust::Sure
        } else {
            Trust::Alone
        }
    }

    /// Returns the addresses to connect to: the gossip port and the instances of each missing member
    /// and, for comparison, one instance of each of their services on a live member.
    pub(super) fn targets(&self) -> BTreeSet<SocketAddr> {
        let (mut targets, mut services) = (BTreeSet::new(), BTreeSet::new());
        for Missing { host, .. } in self.missing.values().filter(|_| self.is_active()) {
            targets.insert(host.addr);
            targets.extend(healthy(host).map(|it| host.addr_of(it)));
            services.extend(healthy(host).map(|it| &it.service));
        }
        for host in self.alive.iter().filter(|host| !host.suspected) {
            let controls = healthy(host).filter(|it| services.remove(&it.service));
            targets.extend(controls.map(|it| host.addr_of(it)));
        }
        targets
    }

    /// Takes the results of one round of connections to the [`targets`](Self::targets).
    pub(super) fn record(&mut self, round: &BTreeMap<SocketAddr, Dialled>, now: Duration) {
        let result = |addr| round.get(&addr).copied();
        let mut reachable = BTreeSet::new();
        for host in self.missing.values().map(|it| &it.host).chain(&self.alive) {
            let accepted =
                |it: &&Arc<Instance>| result(host.addr_of(it)) == Some(Dialled::Accepted);
            reachable.extend(healthy(host).filter(accepted).map(|it| it.service.clone()));
        }
        self.tcp_services.extend(reachable.iter().cloned());
        for missing in self.missing.values_mut() {
            let host = &missing.host;
            let agent_gone = result(host.addr) == Some(Dialled::Refused);
            let mut any_dead = agent_gone;
            for instance in healthy(host) {
                let dead = match result(host.addr_of(instance)) {
                    Some(Dialled::Accepted) => {
                        missing
                            .kept
                            .get_or_insert_default()
                            .insert(instance.id.clone());
                        missing.last_evidence = now;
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
}
