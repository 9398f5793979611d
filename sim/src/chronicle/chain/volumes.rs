//! The bytes that nodes send, by kind, link and time.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use serf_core::Instant;
use serf_core::message::Message;

use super::dissect::{self, Content};
use crate::chronicle::seconds;
use crate::rows::grown;
use crate::world::{Check, Observation, Wants, What, World};

/// The most periods of one link. Beyond it, adjacent pairs are merged.
const MAX_PERIODS: usize = 480;

/// The seconds for which a payload on a link is remembered at least, to recognise its retransmission.
const MEMORY: u64 = 10;

/// A kind with a smaller share of the bytes is left out of a summary.
const LEAST_SHARE: f64 = 0.01;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Probes,
    Membership,
    Events,
    Queries,
    Keys,
    Messages,
    Fragments,
    Retransmissions,
    LinkAcks,
    Repair,
    Streams,
    Other,
}

/// The name of each kind, in that order.
const NAMES: [&str; 12] = [
    "probes",
    "membership",
    "events",
    "queries",
    "keys",
    "direct messages",
    "large payloads",
    "retransmissions",
    "acks of links",
    "repair",
    "streams",
    "other",
];

/// Bytes by kind.
type Counts = [f64; NAMES.len()];

/// Counts the bytes of each kind of traffic between groups of nodes, such as sites. It never fails.
#[derive(Debug, Default)]
pub struct Volumes {
    /// The name of each group, and the group of each node. Nodes past the end are in the first.
    names: Vec<String>,
    groups: Vec<usize>,
    /// Nothing is counted before this.
    from: Instant,
    /// How often the length of a period has doubled, from one second.
    doublings: u32,
    /// By the groups of the sender and the receiver, and then by period.
    links: BTreeMap<(usize, usize), Vec<Counts>>,
    /// The recent payloads on links, by sender, receiver and hash, in two generations.
    payloads: [BTreeSet<(usize, usize, u64)>; 2],
    samples: u64,
}

/// The traffic of one link, or of the whole cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Volume {
    /// Its ends, such as `from east to west`.
    pub what: String,
    /// The kinds that matter, the largest first.
    pub kinds: Vec<KindVolume>,
}

/// The traffic of one kind.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct KindVolume {
    /// Its name, such as `retransmissions`.
    pub name: &'static str,
    /// Its share of the bytes.
    pub share: f64,
    /// The end of each period in seconds since the world began, and the bytes per second in it.
    pub rates: Vec<(f64, f64)>,
}

impl Volumes {
    /// Creates the check for named groups of nodes. It counts from this time on.
    pub(crate) fn new(groups: Vec<(String, Vec<usize>)>, from: Instant) -> Self {
        let mut volumes = Self {
            from,
            ..Self::default()
        };
        for (group, (name, nodes)) in groups.into_iter().enumerate() {
            volumes.names.push(name);
            for node in nodes {
                *grown(&mut volumes.groups, node) = group;
            }
        }
        volumes
    }

    /// Returns the traffic of the whole cluster.
    #[must_use]
    pub fn total(&self) -> Volume {
        self.volume("of all nodes".to_owned(), self.links.values())
    }

    /// Returns the traffic from each group to each other, the busiest link first.
    #[must_use]
    pub fn links(&self) -> Vec<Volume> {
        let bytes = |periods: &[Counts]| periods.as_flattened().iter().sum::<f64>();
        let mut links = Vec::from_iter(self.links.iter().filter(|((from, to), _)| from != to));
        links.sort_by(|one, other| bytes(other.1).total_cmp(&bytes(one.1)));
        let describe = |(&(from, to), periods): (&(usize, usize), _)| {
            let what = format!("from {} to {}", self.names[from], self.names[to]);
            self.volume(what, std::iter::once(periods))
        };
        links.into_iter().map(describe).collect()
    }

    fn volume<'a>(&self, what: String, links: impl Iterator<Item = &'a Vec<Counts>>) -> Volume {
        let mut periods =
            vec![Counts::default(); self.links.values().map(Vec::len).max().unwrap_or(0)];
        for link in links {
            for (sum, counts) in periods.iter_mut().zip(link) {
                *sum = added(sum, counts);
            }
        }
        let total: f64 = periods.as_flattened().iter().sum();
        let length = f64::from(1 << self.doublings);
        let kinds = NAMES.into_iter().enumerate().map(|(kind, name)| {
            let bytes = periods.iter().map(move |counts| counts[kind]);
            let ends = (1..).map(|nth| seconds(self.from) + f64::from(nth) * length);
            KindVolume {
                name,
                share: bytes.clone().sum::<f64>() / total,
                rates: ends.zip(bytes.map(|bytes| bytes / length)).collect(),
            }
        });
        let mut kinds = Vec::from_iter(kinds.filter(|kind| kind.share >= LEAST_SHARE));
        kinds.sort_by(|one, other| other.share.total_cmp(&one.share));
        Volume { what, kinds }
    }

    fn counts(&mut self, seen: &Observation<'_>, to: usize) -> &mut Counts {
        let second = seen.at.since(self.from).as_secs() as usize;
        while second >> self.doublings >= MAX_PERIODS {
            self.doublings += 1;
            for periods in self.links.values_mut() {
                let sum = |pair: &[Counts]| {
                    pair.iter()
                        .fold(Counts::default(), |sum, it| added(&sum, it))
                };
                *periods = periods.chunks(2).map(sum).collect();
            }
        }
        let group = |node: usize| self.groups.get(node).copied().unwrap_or(0);
        let periods = self.links.entry((group(seen.node), group(to))).or_default();
        grown(periods, second >> self.doublings)
    }

    /// Divides a datagram's bytes, with its headers, among its contents by their sizes.
    fn on_datagram(&mut self, seen: &Observation<'_>, to: usize, bytes: &[u8]) {
        let mut sizes = Counts::default();
        dissect::datagram(seen.world, seen.node, bytes, &mut |content, route| {
            let mut kind = kind_of(content);
            if route.link.is_some() {
                let payload = (seen.node, to, route.hash);
                let [current, former] = &mut self.payloads;
                let is_repeated = !current.insert(payload) || former.contains(&payload);
                // A repair can ask the same question again.
                if is_repeated && !matches!(kind, Kind::Repair) {
                    kind = Kind::Retransmissions;
                }
            }
            sizes[kind as usize] += route.size as f64;
        });
        let total: f64 = sizes.iter().sum();
        let counts = self.counts(seen, to);
        if total == 0.0 {
            counts[Kind::Other as usize] += bytes.len() as f64;
        } else {
            *counts = added(counts, &sizes.map(|size| size / total * bytes.len() as f64));
        }
    }
}

impl Volume {
    /// Describes it, as in `of all nodes: 60 % events, 40 % probes`.
    #[must_use]
    pub fn summary(&self) -> String {
        let shares = self
            .kinds
            .iter()
            .map(|kind| format!("{:.0} % {}", kind.share * 100.0, kind.name));
        format!("{}: {}", self.what, Vec::from_iter(shares).join(", "))
    }
}

fn added(one: &Counts, other: &Counts) -> Counts {
    std::array::from_fn(|kind| one[kind] + other[kind])
}

fn kind_of(content: Content<'_>) -> Kind {
    match content {
        Content::Message(
            Message::Ping(_)
            | Message::IndirectPing(_)
            | Message::IndirectDial(_)
            | Message::Ack(_)
            | Message::Nack(_)
            | Message::Refused(_)
            | Message::Checksums(_)
            | Message::Digest(_)
            | Message::Recipient(_)
            | Message::Path(_),
        ) => Kind::Probes,
        Content::Message(
            Message::Suspect(_)
            | Message::Alive(_)
            | Message::Dead(_)
            | Message::BatchOffer(_)
            | Message::Serf(_),
        )
        | Content::Batch => Kind::Membership,
        Content::Event(..) => Kind::Events,
        Content::Query(_) | Content::Response(_) => Kind::Queries,
        Content::Message(Message::State(_) | Message::StateDigest(_)) | Content::Keys => Kind::Keys,
        Content::Message(Message::Direct(_) | Message::DirectAck(_)) | Content::Direct => {
            Kind::Messages
        }
        Content::Fragment(..) => Kind::Fragments,
        Content::Message(Message::HopAck(_)) => Kind::LinkAcks,
        Content::Repair(_) => Kind::Repair,
        Content::Tags => Kind::Membership,
        Content::Message(_) | Content::Opaque(_) => Kind::Other,
    }
}

impl Check for Volumes {
    fn name(&self) -> &'static str {
        "traffic is counted by kind"
    }

    fn wants(&self) -> Wants {
        Wants::DATAGRAMS | Wants::STREAMS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            _ if seen.at < self.from => {}
            What::Datagram { to, bytes } => {
                self.on_datagram(seen, seen.world.node_at(to).unwrap_or(seen.node), bytes);
            }
            What::Streamed { to, bytes } => {
                self.counts(seen, to)[Kind::Streams as usize] += bytes.len() as f64;
            }
            _ => {}
        }
        Ok(())
    }

    fn sample(&mut self, _world: &World) {
        self.samples += 1;
        if self.samples.is_multiple_of(MEMORY) {
            self.payloads[1] = mem::take(&mut self.payloads[0]);
        }
    }
}
