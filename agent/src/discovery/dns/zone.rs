//! An index of the names in a catalogue snapshot.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serf_core::Status;

use super::message::encode_name;
use crate::cluster::catalogue::{Directory, Endpoint, Snapshot, State, is_name};
use crate::cluster::distance::Distances;

/// Instances whose round-trip times differ by less than this take turns.
const SAME_DISTANCE: Duration = Duration::from_millis(1);

/// The length limit of the domain, which leaves room for the names below it.
const MAX_DOMAIN: usize = 100;

/// The serial, refresh, retry, expiry and negative TTL of the SOA record.
const SOA_FIELDS: [u32; 5] = [1, 3600, 600, 86_400, 0];

/// Where the target starts in the data of an SRV record: after priority, weight and port.
pub(super) const SRV_TARGET_OFFSET: usize = 6;

pub(super) struct Zone {
    domain: String,
    directory: Arc<Directory>,
    distances: Arc<Distances>,
    /// Relative to the domain, in lower case.
    names: HashMap<String, Entry>,
    /// The encoded domain.
    pub(super) apex: Vec<u8>,
    /// The data of the SOA record.
    pub(super) soa: Vec<u8>,
    /// The encoded name of this server.
    pub(super) server_name: Vec<u8>,
    pub(super) server_ip: IpAddr,
}

enum Entry {
    /// Exists only because there are names below it. NXDOMAIN would deny those too (RFC 8020).
    Empty,
    Address(IpAddr),
    /// The records are built by the first query.
    Service(Vec<Endpoint>, OnceLock<Box<Records>>),
}

/// What a name stands for.
#[derive(Clone, Copy)]
pub(super) enum Found<'a> {
    Apex,
    Empty,
    Address(IpAddr),
    Service(&'a Records),
}

/// The records of a set of instances, without duplicates (RFC 2181, section 5).
pub(super) struct Records {
    pub(super) v4: Tiers<IpAddr>,
    pub(super) v6: Tiers<IpAddr>,
    pub(super) srv: Tiers<Srv>,
}

pub(super) struct Srv {
    pub(super) data: Vec<u8>,
    /// The address of the target.
    pub(super) ip: IpAddr,
}

/// Groups of equally distant records, nearest first.
pub(super) struct Tiers<T>(Vec<Vec<T>>);

impl<T> Tiers<T> {
    fn new(sorted: impl Iterator<Item = (Duration, T)>) -> Self {
        let mut tiers: Vec<Vec<T>> = Vec::new();
        let mut nearest = Duration::ZERO;
        for (distance, record) in sorted {
            match tiers.last_mut() {
                Some(tier) if distance - nearest < SAME_DISTANCE => tier.push(record),
                _ => {
                    nearest = distance;
                    tiers.push(vec![record]);
                }
            }
        }
        Self(tiers)
    }

    /// Returns all records, each tier from a random start. A counter would give clients that query
    /// in lockstep the same first record every time.
    pub(super) fn rotated(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flat_map(|tier| {
            let (before, after) = tier.split_at(fastrand::usize(..tier.len()));
            after.iter().chain(before)
        })
    }
}

impl Zone {
    /// Indexes `snapshot` for a server that listens on `bound`. `domain` must pass [`is_domain`].
    pub(super) fn new(
        domain: &str,
        bound: IpAddr,
        snapshot: &Snapshot,
        distances: Arc<Distances>,
    ) -> Self {
        let directory = &snapshot.directory;
        let own = |prefix| encode_name(&format!("{prefix}{domain}")).expect("the domain is valid");
        let local = directory
            .host(&snapshot.local)
            .filter(|_| bound.is_unspecified());
        let mut zone = Self {
            domain: domain.to_owned(),
            directory: Arc::clone(directory),
            distances,
            names: HashMap::with_capacity(directory.hosts.len()),
            apex: own(""),
            soa: [
                own("ns."),
                own(""),
                SOA_FIELDS.map(u32::to_be_bytes).concat(),
            ]
            .concat(),
            server_name: own("ns."),
            server_ip: local.map_or(bound, |host| host.addr.ip()),
        };
        for name in ["node", "addr", "_tcp.service"] {
            zone.insert(name.to_owned(), Entry::Empty);
        }
        zone.insert("ns".to_owned(), Entry::Address(zone.server_ip));
        let mut offered: BTreeMap<(String, Option<String>), Vec<Endpoint>> = BTreeMap::new();
        for host in directory.hosts.iter().filter(|host| host.present) {
            zone.insert(node_name(&host.name), Entry::Address(host.addr.ip()));
        }
        let instances = directory
            .hosts
            .iter()
            .flat_map(|host| host.instances.iter().map(move |it| (host, it)));
        for (host, instance) in
            instances.filter(|(host, it)| host.present && !it.service.contains('.'))
        {
            let name = instance.service.to_ascii_lowercase();
            // An id selects instances only if no instance has it as a tag.
            let id = instance.id.to_ascii_lowercase();
            let is_tag = directory.services[&instance.service].tags.contains(&id);
            let tags = instance.tags.iter().map(|it| it.to_ascii_lowercase());
            let labels: HashSet<_> = tags.chain((id != name && !is_tag).then_some(id)).collect();
            for label in labels.into_iter().map(Some).chain([None]) {
                let endpoints = offered.entry((name.clone(), label)).or_default();
                endpoints.extend((instance.state == State::Up).then(|| Endpoint {
                    host: Arc::clone(host),
                    instance: Arc::clone(instance),
                }));
            }
        }
        for ((name, label), endpoints) in offered {
            let entry = || Entry::Service(endpoints.clone(), OnceLock::new());
            let prefix = label
                .as_ref()
                .map(|it| format!("{it}."))
                .unwrap_or_default();
            zone.insert(format!("{prefix}{name}.service"), entry());
            // HAProxy cannot tell an empty answer from SERVFAIL, and must keep its backends on that.
            if !endpoints.is_empty() {
                let protocol = label.as_deref().unwrap_or("tcp");
                zone.insert(format!("_{name}._{protocol}.service"), entry());
            }
        }
        zone
    }

    /// Adds a name and its ancestors. Of two entries for one name, the first wins.
    fn insert(&mut self, name: String, entry: Entry) {
        let mut child = name.as_str();
        while let Some((_, parent)) = child.split_once('.')
            && !self.names.contains_key(parent)
        {
            self.names.insert(parent.to_owned(), Entry::Empty);
            child = parent;
        }
        if let slot @ Entry::Empty = self.names.entry(name).or_insert(Entry::Empty) {
            *slot = entry;
        }
    }

    /// Returns whether the zone was built from the same members, services and distances.
    pub(super) fn is_current(&self, snapshot: &Snapshot, distances: &Arc<Distances>) -> bool {
        Arc::ptr_eq(&self.directory, &snapshot.directory) && Arc::ptr_eq(&self.distances, distances)
    }

    /// Returns `name` without the domain, or `None` if it is outside the zone.
    pub(super) fn relative<'a>(&self, name: &'a str) -> Option<&'a str> {
        match name.strip_suffix(&self.domain)? {
            "" => Some(""),
            below => below.strip_suffix('.'),
        }
    }

    /// Looks up a relative name in lower case.
    pub(super) fn find(&self, name: &str) -> Option<Found<'_>> {
        Some(match self.names.get(name) {
            None if name.is_empty() => Found::Apex,
            None => Found::Address(parse_address_name(name)?),
            Some(Entry::Empty) => Found::Empty,
            Some(Entry::Address(ip)) => Found::Address(*ip),
            Some(Entry::Service(endpoints, records)) => {
                Found::Service(records.get_or_init(|| Box::new(self.records(endpoints))))
            }
        })
    }

    fn records(&self, endpoints: &[Endpoint]) -> Records {
        // Unmeasured members come after measured ones, and those kept by self-preservation last.
        let distance = |endpoint: &Endpoint| match self.distances.get(&endpoint.host.name) {
            _ if endpoint.host.status != Status::Alive => Duration::MAX,
            None => Duration::MAX / 2,
            Some(distance) => *distance,
        };
        let mut sorted: Vec<_> = endpoints.iter().map(|it| (distance(it), it)).collect();
        sorted.sort_by_key(|(distance, _)| *distance);
        let addresses = |family: fn(&IpAddr) -> bool| {
            let mut seen = HashSet::new();
            let all = sorted.iter().map(|(distance, it)| (*distance, it.ip()));
            Tiers::new(all.filter(|(_, ip)| family(ip) && seen.insert(*ip)))
        };
        let mut seen = HashSet::new();
        let distinct = sorted.iter().filter(|(_, it)| seen.insert(it.addr()));
        Records {
            v4: addresses(IpAddr::is_ipv4),
            v6: addresses(IpAddr::is_ipv6),
            srv: Tiers::new(distinct.map(|(distance, it)| (*distance, self.srv(it)))),
        }
    }

    /// Each instance gets a target of its own, because HAProxy applies an additional record to only
    /// one SRV record. The member's name goes to the instance with the default id.
    fn srv(&self, endpoint: &Endpoint) -> Srv {
        let Endpoint { host, instance } = endpoint;
        let ip = endpoint.ip();
        let domain = &self.domain;
        let node = self.names.get(&node_name(&host.name));
        let resolves = matches!(node, Some(Entry::Address(it)) if *it == ip);
        let by_node = if resolves && instance.id == instance.service {
            encode_name(&format!("{}.node.{domain}", host.name))
        } else {
            None
        };
        let target = by_node
            .or_else(|| encode_name(&format!("{}.{domain}", address_name(endpoint.addr()))))
            .expect("the domain leaves room for an address name");
        let fields = [1, instance.weight, instance.port].map(u16::to_be_bytes);
        let data = [fields.as_flattened(), &target].concat();
        Srv { data, ip }
    }
}

fn node_name(member: &str) -> String {
    member.to_ascii_lowercase() + ".node"
}

/// Returns a name that spells out `addr`, such as `0a000002-8080.addr`.
fn address_name(addr: SocketAddr) -> String {
    match addr.ip() {
        IpAddr::V4(ip) => format!("{:08x}-{}.addr", ip.to_bits(), addr.port()),
        IpAddr::V6(ip) => format!("{:032x}-{}.addr", ip.to_bits(), addr.port()),
    }
}

fn parse_address_name(name: &str) -> Option<IpAddr> {
    let (hex, port) = name.strip_suffix(".addr")?.split_once('-')?;
    port.parse::<u16>().ok()?;
    match hex.len() {
        8 => Some(u32::from_str_radix(hex, 16).ok()?.to_be_bytes().into()),
        32 => Some(u128::from_str_radix(hex, 16).ok()?.to_be_bytes().into()),
        _ => None,
    }
}

/// Returns whether `text` can be the domain: labels of lower-case letters, digits and dashes.
pub(crate) fn is_domain(text: &str) -> bool {
    let plain = !text.contains(|c: char| c == '_' || c.is_ascii_uppercase());
    plain && text.len() <= MAX_DOMAIN && text.split('.').all(is_name)
}
