//! An immutable, indexed picture of the cluster.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serf_core::{Name, NodeState, Status, Tags};

use super::{Instance, LastEvent, State, Trust};

/// The key-value state of every member that has one, by member name.
pub(crate) type AllStates = Arc<BTreeMap<Name, Arc<NodeState>>>;

/// The cluster at one moment. Parts that did not change are shared with the previous snapshot, so
/// [`Arc::ptr_eq`] tells a reader whether what it derived from them is still valid.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// The name of this node.
    pub(crate) local: String,
    pub(crate) directory: Arc<Directory>,
    /// The last user event of each name.
    pub(crate) events: Arc<BTreeMap<String, LastEvent>>,
    pub(crate) states: AllStates,
    pub(crate) trust: Trust,
}

/// A member and its service instances.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Host {
    pub(crate) name: String,
    /// Its gossip address.
    pub(crate) addr: SocketAddr,
    pub(crate) status: Status,
    /// Whether discovery lists it: it is alive and stable, or self-preservation keeps it.
    pub(crate) present: bool,
    /// Its tags, without those that announce services.
    pub(crate) tags: Tags,
    /// Its instances, ordered by service and id.
    pub(crate) instances: Vec<Arc<Instance>>,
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
        self.instance.address.unwrap_or(self.host.addr.ip())
    }

    /// Returns the address that clients connect to.
    pub(crate) fn addr(&self) -> SocketAddr {
        SocketAddr::new(self.ip(), self.instance.port)
    }
}

/// The instances of one service that may receive traffic, ordered by host name and id.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Service {
    pub(crate) usable: Vec<Endpoint>,
    /// The same by instance tag, in lower case. A tag of unusable instances only has an empty list.
    pub(crate) by_tag: BTreeMap<String, Vec<Endpoint>>,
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
                for tag in &instance.tags {
                    let tagged = service.by_tag.entry(tag.to_ascii_lowercase()).or_default();
                    // Two tags of an instance may differ in case only.
                    if tagged.last() != usable.as_ref() {
                        tagged.extend(usable.clone());
                    }
                }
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
