//! Self-preservation, as a state machine without clock or I/O.
//!
//! A node that is cut off from gossip sees healthy members fail. So when many fail at once, or its own
//! probes go unanswered, it *doubts* its failure detector: members that fail stay listed, and TCP
//! connections to their services decide instead. An instance that was dropped is listed again only when
//! it accepts a connection or its member returns.
//!
//! A restarted node may at first meet only a part of its cluster. So it treats the members that it knew
//! before as missing, until it meets them again or the cluster has had time to reunite.
//!
//! The caller passes the members to [`Doubt::observe`], connects to [`Doubt::targets`] and passes the
//! results to [`Doubt::record`]. Times count from any epoch that is the same after a restart.

mod dials;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Status;

use super::instance::{Instance, State};
use super::snapshot::{Host, Trust};
pub(super) use dials::Dialled;

/// How long a failure counts towards doubt. An isolated node detects failures one by one, so the window
/// grows with the cluster.
const FAILURE_WINDOW: Duration = Duration::from_secs(300);
const FAILURE_WINDOW_PER_MEMBER: Duration = Duration::from_secs(10);

/// How long doubt outlasts its cause: after a partition, members do not all return at once.
const RECOVERY_GRACE: Duration = Duration::from_secs(30);

/// How long a restarted node withholds its listing if it has met few of the members that it remembers.
/// Their instances that opt out of self-preservation would be missing from it.
const REUNION: Duration = Duration::from_secs(5);

/// The precision of saved times. Evidence is renewed far more often.
const SAVED_SECONDS: u64 = 30;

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
    /// Whether it has restored members from its snapshot.
    pub(crate) restored_peers: bool,
    /// Whether the instances of live members are judged by connecting, too.
    pub(crate) verifies_backends: bool,
}

/// A member that this node saw fail, or has not met since its restart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Missing {
    /// As it was when last alive.
    pub(super) host: Arc<Host>,
    failed_at: Duration,
    last_evidence: Duration,
    /// The ids of the instances that stay listed; `None` if the whole member is dropped.
    kept: Option<BTreeSet<String>>,
    /// It was alive when this node stopped.
    #[serde(default)]
    pub(super) remembered: bool,
    /// None of its instances accepted the last connection, so it is dialled only in its turn.
    #[serde(skip)]
    awaits_retry: bool,
}

impl Missing {
    fn new(host: &Arc<Host>, now: Duration) -> Self {
        Self {
            kept: Some(healthy(host).map(|it| it.id.clone()).collect()),
            host: Arc::clone(host),
            failed_at: now,
            last_evidence: now,
            remembered: false,
            awaits_retry: false,
        }
    }

    fn listed(&self) -> Host {
        let mut host = self.host.absent();
        host.status = Status::Failed;
        host.suspected = false;
        if let Some(kept) = &self.kept {
            host.present = true;
            for (listed, announced) in host.instances.iter_mut().zip(&self.host.instances) {
                if (kept.contains(&announced.id) && announced.preserve) || !is_healthy(announced) {
                    *listed = Arc::clone(announced);
                }
            }
        }
        host
    }
}

pub(super) fn is_healthy(instance: &Instance) -> bool {
    instance.state == State::Up || instance.damped
}

/// Returns the instances that may stay listed.
fn healthy(host: &Host) -> impl Iterator<Item = &Arc<Instance>> {
    host.instances
        .iter()
        .filter(|it| is_healthy(it) && it.preserve)
}

/// Decides which failed members stay listed.
#[derive(Debug)]
pub(super) struct Doubt {
    policy: Policy,
    local: String,
    /// Whether the node has caught up with a peer since it started. The caller sets it.
    pub(super) caught_up: bool,
    /// Whether the listing can be acted on. This never reverts.
    informed: bool,
    /// Set until the node has had time to meet the members that it remembers.
    reunion_ends: Option<Duration>,
    /// The members that were alive at the last observation, this node included, ordered by name.
    alive: Vec<Arc<Host>>,
    missing: BTreeMap<String, Missing>,
    /// Set while this node doubts: when that ends unless its cause persists.
    until: Option<Duration>,
    /// The services that have accepted a connection during this doubt.
    tcp_services: BTreeSet<String>,
    /// The last connection to each instance of a live member during this doubt, with its time.
    control_dials: BTreeMap<SocketAddr, (Dialled, Duration)>,
    /// The name after which the next round's retries begin.
    last_retried: String,
}

impl Doubt {
    /// Starts with what [`save`](Self::save) returned before a restart.
    pub(super) fn new(policy: Policy, local: &str, saved: Vec<Missing>, now: Duration) -> Self {
        let saved = saved.into_iter().filter(|_| policy.below > 0.0);
        Self {
            policy,
            local: local.to_owned(),
            caught_up: true,
            informed: false,
            reunion_ends: Some(now + REUNION),
            alive: Vec::new(),
            missing: saved.map(|it| (it.host.name.clone(), it)).collect(),
            until: Some(now + RECOVERY_GRACE),
            tcp_services: BTreeSet::new(),
            control_dials: BTreeMap::new(),
            last_retried: String::new(),
        }
    }

    /// Returns what a restarted node needs. The result changes only with the members and their services.
    pub(super) fn save(&self) -> Vec<Missing> {
        let remember = |host: &Arc<Host>| Missing {
            host: Arc::clone(host),
            failed_at: Duration::ZERO,
            last_evidence: Duration::ZERO,
            kept: None,
            remembered: true,
            awaits_retry: false,
        };
        let round = |it: &Missing| Missing {
            last_evidence: Duration::from_secs(
                it.last_evidence.as_secs().next_multiple_of(SAVED_SECONDS),
            ),
            awaits_retry: false,
            ..it.clone()
        };
        let missing = self.missing.values().filter(|_| self.until.is_some());
        let missing = missing.map(|it| {
            if it.remembered {
                remember(&it.host)
            } else {
                round(it)
            }
        });
        let all = self.peers().map(remember).chain(missing);
        all.filter(|_| self.policy.below > 0.0).collect()
    }

    /// Returns whether services are to be probed, and time alone may change the listing.
    pub(super) fn is_active(&self) -> bool {
        self.informed && self.until.is_some()
    }

    /// Returns whether time alone may make the listing available.
    pub(super) fn is_waiting(&self) -> bool {
        !self.informed && self.reunion_ends.is_some()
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
        // The timeouts of remembered members start when this node meets its cluster.
        let unstarted =
            |it: &&mut Missing| it.remembered && (!self.informed || it.failed_at.is_zero());
        for it in self.missing.values_mut().filter(unstarted) {
            *it = Missing {
                remembered: true,
                ..Missing::new(&it.host, now)
            };
        }
        self.expire(now);
        let mut newcomers = BTreeSet::new();
        for host in hosts {
            let was_alive = self
                .alive
                .binary_search_by(|it| it.name.cmp(&host.name))
                .is_ok();
            if host.status != Status::Failed {
                let known = self.missing.remove(&host.name).is_some() || was_alive;
                if !known && host.status == Status::Alive && host.name != self.local {
                    newcomers.insert(host.addr.ip());
                }
            } else if was_alive {
                self.missing
                    .insert(host.name.clone(), Missing::new(host, now));
            }
        }
        let alive = hosts.iter().filter(|host| host.status == Status::Alive);
        self.alive = alive.cloned().collect();
        self.release_addresses(&newcomers);
        let trust = self.decide(score, now);

        let others = hosts
            .iter()
            .filter(|it| !self.informed || !self.missing.contains_key(&it.name));
        let others = others.map(|host| match host.status {
            Status::Alive => Arc::clone(host),
            _ => Arc::new(host.absent()),
        });
        let missing = self.missing.values().filter(|_| self.informed);
        let missing = missing.map(|it| Arc::new(it.listed()));
        (others.chain(missing).collect(), trust)
    }

    /// Gives up what is missing at an address that a live member has taken: a connection there reaches
    /// that member. Members that have shared an IP address before do not replace each other.
    fn release_addresses(&mut self, newcomers: &BTreeSet<IpAddr>) {
        if self.missing.is_empty() {
            return;
        }
        let mut taken = BTreeSet::new();
        for host in &self.alive {
            taken.insert(host.addr);
            taken.extend(host.instances.iter().map(|it| host.addr_of(it)));
        }
        self.missing.retain(|_, Missing { host, .. }| {
            for index in 0..host.instances.len() {
                let instance = &host.instances[index];
                if instance.preserve && taken.contains(&host.addr_of(instance)) {
                    Arc::make_mut(&mut Arc::make_mut(host).instances[index]).preserve = false;
                }
            }
            !taken.contains(&host.addr) && !newcomers.contains(&host.addr.ip())
        });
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

    /// Returns whether a node that has just started knows enough to list its cluster.
    fn knows_enough(&self) -> bool {
        let peers = self.peers().count();
        let unmet = self.missing.values().filter(|it| it.remembered).count();
        let saw_failure = self.missing.len() > unmet;
        if peers == 0 && !saw_failure {
            // A node without services and without members to join is a seed that waits to be joined.
            let has_services = self.alive.iter().any(|host| !host.instances.is_empty());
            return !self.policy.expects_peers && (has_services || self.policy.below == 0.0);
        }
        let awaits_reunion = unmet > peers && self.reunion_ends.is_some();
        (self.caught_up || peers == 0) && !awaits_reunion
    }

    fn decide(&mut self, score: u8, now: Duration) -> Trust {
        let Policy { below, .. } = self.policy;
        let of = self.peers().count() + self.missing.len();
        let answering = self.peers().filter(|host| !host.suspected).count();
        self.reunion_ends.take_if(|end| *end <= now);
        self.informed = self.informed || self.knows_enough();
        let cut_off = (answering as f64) < below * of as f64 || score >= ISOLATED_SCORE;
        if self.missing.is_empty() || below == 0.0 {
            self.until = None;
        } else if cut_off {
            self.until = Some(now + RECOVERY_GRACE);
        }
        self.until.take_if(|until| *until <= now);
        if self.until.is_none() {
            self.missing.values_mut().for_each(|it| it.kept = None);
            self.tcp_services.clear();
            self.control_dials.clear();
        }
        self.missing
            .retain(|_, it| !it.remembered || it.kept.is_some());
        let in_doubt = |it: &Missing| it.kept.is_some() && (cut_off || !it.remembered);
        if !self.informed {
            Trust::Alone
        } else if self.missing.values().any(in_doubt) {
            let missing = of - answering;
            Trust::Doubt { missing, of }
        } else {
            Trust::Sure
        }
    }
}
