//! An index of the names in a catalogue snapshot.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serf_core::Status;

use super::Settings;
use super::message::encode_name;
use super::region::{self, UNMEASURED};
use crate::cluster::catalogue::{Directory, Endpoint, Host, Snapshot, State, is_name};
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
    region_tag: String,
    local: Option<Arc<Host>>,
    directory: Arc<Directory>,
    distances: Arc<Distances>,
    /// Relative to the domain, in lower case.
    names: HashMap<String, Entry>,
    /// The names of services, by their lower case.
    spellings: HashMap<String, Vec<String>>,
    /// The encoded names of the listed members at each member's address. The first reverse lookup builds it.
    reverse: OnceLock<HashMap<IpAddr, Vec<Vec<u8>>>>,
    /// In seconds.
    pub(super) ttl: u32,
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
    Service(Offer),
}

/// The usable instances behind a name. Their records are built by the first query.
#[derive(Default)]
struct Offer {
    endpoints: Vec<Endpoint>,
    all: OnceLock<Box<Records>>,
    nearest: OnceLock<Box<Records>>,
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
    /// Indexes `snapshot` for a server that listens on `bound`. The domain must pass [`is_domain`].
    pub(super) fn new(
        settings: &Settings,
        bound: IpAddr,
        snapshot: &Snapshot,
        distances: Arc<Distances>,
    ) -> Self {
        let domain = &settings.domain;
        let directory = &snapshot.directory;
        let own = |prefix| encode_name(&format!("{prefix}{domain}")).expect("the domain is valid");
        let local = directory
            .host(&snapshot.local)
            .filter(|_| bound.is_unspecified());
        let mut zone = Self {
            domain: domain.clone(),
            region_tag: settings.region_tag.clone(),
            local: directory.host(&snapshot.local).cloned(),
            spellings: HashMap::new(),
            reverse: OnceLock::new(),
            ttl: settings.ttl.as_secs() as u32,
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
        for name in directory.services.keys() {
            let spellings = zone.spellings.entry(name.to_ascii_lowercase());
            spellings.or_default().push(name.clone());
        }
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
            let entry = || {
                Entry::Service(Offer {
                    endpoints: endpoints.clone(),
                    ..Offer::default()
                })
            };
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
        let (entry, is_regional) = self.entry(name);
        Some(match entry {
            None if name.is_empty() => Found::Apex,
            None => Found::Address(parse_address_name(name)?),
            Some(Entry::Empty) => Found::Empty,
            Some(Entry::Address(ip)) => Found::Address(*ip),
            Some(Entry::Service(offer)) if is_regional => {
                Found::Service(offer.nearest.get_or_init(|| {
                    let local = self.local.as_deref();
                    let distance = |endpoint: &Endpoint| self.distance(endpoint);
                    let chosen =
                        region::nearest(&offer.endpoints, local, &self.region_tag, distance);
                    Box::new(self.records(&chosen))
                }))
            }
            Some(Entry::Service(offer)) => Found::Service(
                offer
                    .all
                    .get_or_init(|| Box::new(self.records(&offer.endpoints))),
            ),
        })
    }

    /// Returns the entry of a relative name, and whether that is below `nearest`, which mirrors `service`.
    fn entry(&self, name: &str) -> (Option<&Entry>, bool) {
        match name.strip_suffix("nearest") {
            Some(below) if below.is_empty() || below.ends_with('.') => {
                (self.names.get(&format!("{below}service")), true)
            }
            _ => (self.names.get(name), false),
        }
    }

    /// Returns the services that a relative name asks for, as the catalogue spells them.
    pub(super) fn services(&self, name: &str) -> Vec<String> {
        let Some(Entry::Service(_)) = self.entry(name).0 else {
            return Vec::new();
        };
        // The service is the first label of `_web._tcp.service`, and otherwise the last but one.
        let label = match name.strip_prefix('_') {
            Some(labels) => labels.split('.').next(),
            None => name.rsplit('.').nth(1),
        };
        let spellings = self.spellings.get(label.unwrap_or_default());
        spellings.cloned().unwrap_or_default()
    }

    /// Returns the encoded names of the listed members at an address; `None` if no known member has it.
    pub(super) fn names_of(&self, ip: IpAddr) -> Option<&[Vec<u8>]> {
        let index = || {
            let mut reverse: HashMap<_, Vec<_>> = HashMap::new();
            for host in &self.directory.hosts {
                let names = reverse.entry(host.addr.ip()).or_default();
                if host.present {
                    let by_node = self.name_of(host, host.addr.ip());
                    names.push(by_node.unwrap_or_else(|| self.name_of_address(host.addr)));
                }
            }
            reverse
        };
        self.reverse.get_or_init(index).get(&ip).map(Vec::as_slice)
    }

    /// Unmeasured members come after measured ones, and those kept by self-preservation last.
    fn distance(&self, endpoint: &Endpoint) -> Duration {
        match self.distances.get(&endpoint.host.name) {
            _ if endpoint.host.status != Status::Alive => Duration::MAX,
            None => UNMEASURED,
            Some(distance) => *distance,
        }
    }

    fn records(&self, endpoints: &[Endpoint]) -> Records {
        let mut sorted: Vec<_> = endpoints.iter().map(|it| (self.distance(it), it)).collect();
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
        let by_node = self
            .name_of(host, ip)
            .filter(|_| instance.id == instance.service);
        let target = by_node.unwrap_or_else(|| self.name_of_address(endpoint.addr()));
        let fields = [1, instance.weight, instance.port].map(u16::to_be_bytes);
        let data = [fields.as_flattened(), &target].concat();
        Srv { data, ip }
    }

    /// Returns the encoded name of a member, if that is valid and resolves to `ip`.
    fn name_of(&self, host: &Host, ip: IpAddr) -> Option<Vec<u8>> {
        let node = self.names.get(&node_name(&host.name));
        let resolves = matches!(node, Some(Entry::Address(it)) if *it == ip);
        encode_name(&format!("{}.node.{}", host.name, self.domain)).filter(|_| resolves)
    }

    fn name_of_address(&self, addr: SocketAddr) -> Vec<u8> {
        let name = format!("{}.{}", address_name(addr), self.domain);
        encode_name(&name).expect("the domain leaves room for an address name")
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
