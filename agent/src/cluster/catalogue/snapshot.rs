//! An immutable, indexed picture of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serf_core::{Member, NodeState, Status, Tags};

use super::events::LastEvent;
use super::instance::{Instance, State, take_instances};

/// The key-value state of the members and of the cluster.
pub(crate) type AllStates = Arc<serf_tokio::StateSnapshot>;

/// The cluster at one moment. Parts that did not change are shared with the previous snapshot, so
/// [`Arc::ptr_eq`] tells a reader whether what it derived from them is still valid.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// Increases with each snapshot that is published.
    pub(crate) version: u64,
    /// The name of this node.
    pub(crate) local: String,
    pub(crate) directory: Arc<Directory>,
    /// The last user event of each name.
    pub(crate) events: Arc<BTreeMap<String, LastEvent>>,
    pub(crate) states: AllStates,
    pub(crate) trust: Trust,
    /// The members with an instance that `verify_backends` withholds.
    pub(crate) unreachable: Arc<BTreeSet<String>>,
    pub(crate) verdicts: Arc<Verdicts>,
}

/// How far `verify_backends` has got. It is empty if that is off.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Verdicts {
    /// The services whose instances are listed without having been tried, because they are not used or only
    /// since a moment.
    pub(super) unverified: BTreeSet<String>,
    /// Whether the first connection to some instance is in flight.
    pub(super) is_pending: bool,
}

impl Snapshot {
    /// Returns false while `verify_backends` has yet to try the instances of one of these services.
    pub(crate) fn has_verified(&self, services: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
        let unverified = &self.verdicts.unverified;
        !services
            .into_iter()
            .any(|name| unverified.contains(name.as_ref()))
    }

    /// Returns whether a lookup of these services should wait for `verify_backends`.
    pub(crate) fn is_verifying(&self, services: &[String]) -> bool {
        self.trust != Trust::Alone && !self.has_verified(services)
    }

    /// Returns whether this node has met a peer, and will soon know enough to be trusted.
    pub(crate) fn is_catching_up(&self) -> bool {
        let is_peer = |host: &Arc<Host>| host.status == Status::Alive && host.name != self.local;
        self.trust == Trust::Alone && self.directory.hosts.iter().any(is_peer)
    }
}

/// How far a snapshot can be trusted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Trust {
    /// This node has not caught up with its cluster yet. Readers must not act on the snapshot.
    #[default]
    Alone,
    Sure,
    /// Self-preservation keeps failed members listed: `missing` `of` the others do not answer.
    Doubt {
        missing: usize,
        of: usize,
    },
}

impl Trust {
    /// Returns the reason that `/healthz` reports during self-preservation.
    pub(crate) fn reason(self) -> Option<String> {
        let Self::Doubt { missing, of } = self else {
            return None;
        };
        Some(format!(
            "doubt: {missing} of {of} other members failed or fell silent at once, so this node may \
             be cut off; their services stay listed unless they prove dead"
        ))
    }
}

/// A member and its service instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Host {
    pub(crate) name: String,
    /// Its gossip address.
    pub(crate) addr: SocketAddr,
    pub(crate) status: Status,
    /// The release that it runs; see [`Member::release`].
    #[serde(default)]
    pub(crate) version: String,
    /// Whether discovery lists it: it is alive and stable, or self-preservation keeps it.
    pub(crate) present: bool,
    pub(crate) suspected: bool,
    /// Whether it failed again shortly after it had returned.
    pub(crate) flapping: bool,
    /// Its tags, without those that announce services.
    pub(crate) tags: Tags,
    /// Its instances, ordered by service and id.
    pub(crate) instances: Vec<Arc<Instance>>,
    /// Its instances as it last announced them; empty while it is alive.
    #[serde(skip)]
    pub(crate) last_announced: Vec<Arc<Instance>>,
}

impl Host {
    /// Returns the member as it announces itself, before self-preservation and flap damping.
    pub(super) fn new(member: &Member, state: Option<&NodeState>) -> Self {
        let mut tags = member.tags();
        let entries = state.into_iter().flat_map(NodeState::iter);
        let instances = take_instances(&mut tags, entries.map(|(key, it)| (key, it.text())));
        Self {
            name: member.name().to_string(),
            addr: member.addr(),
            status: member.status(),
            version: member.release(),
            present: member.status() == Status::Alive,
            suspected: member.suspected(),
            flapping: false,
            last_announced: Vec::new(),
            tags,
            instances: instances.into_iter().map(Arc::new).collect(),
        }
    }

    /// Returns the member as the node would list it after its failure.
    pub(super) fn failed(&self) -> Self {
        Self {
            status: Status::Failed,
            present: false,
            suspected: false,
            ..self.clone()
        }
    }

    /// Returns a copy that is not listed, and whose instances have failed.
    pub(super) fn absent(&self) -> Self {
        let failed = |it: &Arc<Instance>| Arc::new(it.with_state(State::Failed, ""));
        Self {
            present: false,
            last_announced: self.instances.clone(),
            instances: self.instances.iter().map(failed).collect(),
            ..self.clone()
        }
    }

    /// Returns whether it has failed, and is listed by self-preservation.
    pub(crate) fn is_preserved(&self) -> bool {
        self.present && self.status == Status::Failed
    }

    /// Returns the address at which clients reach one of its instances.
    pub(crate) fn addr_of(&self, instance: &Instance) -> SocketAddr {
        SocketAddr::new(instance.address.unwrap_or(self.addr.ip()), instance.port)
    }
}

/// An instance together with its host.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Endpoint {
    pub(crate) host: Arc<Host>,
    pub(crate) instance: Arc<Instance>,
}

impl Endpoint {
    /// Returns the instance's own IP address, or else that of its host.
    pub(crate) fn ip(&self) -> IpAddr {
        self.addr().ip()
    }

    /// Returns the address that clients connect to.
    pub(crate) fn addr(&self) -> SocketAddr {
        self.host.addr_of(&self.instance)
    }
}

/// The instances of one service that may receive traffic, ordered by host name and id.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Service {
    pub(crate) usable: Vec<Endpoint>,
    /// The tags of all its instances, in lower case.
    pub(crate) tags: BTreeSet<String>,
}

/// Members and services.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Directory {
    /// All known members, ordered by name.
    pub(crate) hosts: Vec<Arc<Host>>,
    /// Every service of a known member, even if none of its instances is usable.
    pub(crate) services: BTreeMap<String, Service>,
}

impl Directory {
    /// Indexes `hosts`.
    pub(crate) fn new(mut hosts: Vec<Arc<Host>>) -> Self {
        hosts.sort_by(|a, b| a.name.cmp(&b.name));
        let mut services: BTreeMap<&str, Service> = BTreeMap::new();
        for host in &hosts {
            for instance in &host.instances {
                let service = services.entry(&instance.service).or_default();
                let usable = (instance.state == State::Up).then(|| Endpoint {
                    host: Arc::clone(host),
                    instance: Arc::clone(instance),
                });
                service
                    .tags
                    .extend(instance.tags.iter().map(|it| it.to_ascii_lowercase()));
                service.usable.extend(usable);
            }
        }
        let services = services.into_iter();
        let services = services.map(|(name, it)| (name.to_owned(), it)).collect();
        Self { hosts, services }
    }

    /// Returns the member with exactly this name.
    pub(crate) fn host(&self, name: &str) -> Option<&Arc<Host>> {
        let found = self.hosts.binary_search_by(|it| it.name.as_str().cmp(name));
        found.ok().map(|index| &self.hosts[index])
    }
}
