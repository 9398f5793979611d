//! Chooses the tag or subnet that explains a fault.
//!
//! In a large cluster, members know only a sample of their paths. A grouping is therefore judged by members
//! and not by paths: it fits if, wherever two groups have a broken path between them, most members of both
//! are involved. If none fits, the groups are the sides of the fault itself.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::evidence::{Evidence, Path, Peer};
use crate::text;

/// The fit, in percent, that a grouping needs.
const MIN_FIT: u64 = 60;

/// A grouping that needs fewer statements wins over one that fits better by up to this many points.
const FIT_TOLERANCE: u64 = 15;

/// The most common tags that are tried.
const MAX_TAGS: usize = 32;

/// A tag whose key contains one of these is preferred to others that fit equally well.
const LOCATIONS: [&str; 8] = [
    "zone",
    "az",
    "region",
    "datacenter",
    "dc",
    "site",
    "rack",
    "subnet",
];

/// The prefix lengths that are tried for IPv4 and IPv6, the most usual first.
const PREFIXES: [(u32, u32); 14] = [
    (24, 64),
    (16, 48),
    (8, 32),
    (20, 56),
    (22, 60),
    (23, 52),
    (21, 44),
    (19, 40),
    (18, 36),
    (17, 80),
    (25, 96),
    (26, 112),
    (27, 116),
    (28, 120),
];

const SUBNET: &str = "subnet";

/// The names in the label of a set of members.
pub(super) const MAX_NAMED: usize = 3;

#[derive(Debug)]
pub(super) struct Group {
    pub(super) label: String,
    pub(super) members: Vec<usize>,
    /// How many of them are reached.
    pub(super) reached: usize,
}

#[derive(Debug)]
pub(super) struct Grouping {
    /// A tag's key, `subnet`, or empty if neither explains the evidence.
    pub(super) key: String,
    pub(super) groups: Vec<Group>,
    /// The group of each member.
    pub(super) group_of: Vec<usize>,
}

/// The broken paths between two groups, or within one.
#[derive(Debug, Default)]
pub(super) struct Block {
    pub(super) paths: Vec<Path>,
    /// The members at either end. Within one group, each path has one end in each.
    pub(super) ends: [BTreeSet<usize>; 2],
}

impl Grouping {
    pub(super) fn explaining(evidence: &Evidence) -> Self {
        let peers = &evidence.peers;
        let candidates = Self::candidates(peers);
        let missing = evidence.select(|peer| !peer.is_reached());
        // Large clusters nearly always list some failed members, which must not decide how a partition is described.
        let chosen = if !evidence.paths.is_empty() {
            best(candidates, |it| it.fit_to_paths(evidence))
        } else if evidence.is_minority() {
            best(candidates, Self::fit_to_missing)
        } else {
            most_filled(candidates, peers, &missing)
        };
        chosen.unwrap_or_else(|| Self::by_side(evidence))
    }

    /// Returns the grouping whose whole groups account for the most of these members.
    pub(super) fn covering(evidence: &Evidence, members: &[usize]) -> Self {
        let peers = &evidence.peers;
        let is_worth_it = members.len() > 1;
        let chosen = is_worth_it.then(|| most_filled(Self::candidates(peers), peers, members));
        let whole = || Self::new("", peers, |_| (), |_, _| String::new());
        chosen.flatten().unwrap_or_else(whole)
    }

    fn candidates(peers: &[Peer]) -> Vec<Self> {
        let mut candidates = Vec::from_iter(tag_keys(peers).map(|key| Self::by_tag(peers, key)));
        candidates.extend(PREFIXES.map(|prefixes| Self::by_subnet(peers, prefixes)));
        // One group explains nothing, and nor does a group for each member.
        candidates.retain(|candidate| (2..peers.len()).contains(&candidate.groups.len()));
        candidates
    }

    /// Puts members with equal values in one group. Groups are in the order of their values.
    fn new<V: Ord>(
        key: &str,
        peers: &[Peer],
        value: impl Fn(usize) -> V,
        label: impl Fn(&V, &[usize]) -> String,
    ) -> Self {
        let mut by_value: BTreeMap<V, Vec<usize>> = BTreeMap::new();
        for member in 0..peers.len() {
            by_value.entry(value(member)).or_default().push(member);
        }
        let mut group_of = vec![0; peers.len()];
        let mut groups = Vec::new();
        for (value, members) in by_value {
            for &member in &members {
                group_of[member] = groups.len();
            }
            groups.push(Group {
                label: text::line(&label(&value, &members)).into_owned(),
                reached: members.iter().filter(|&&it| peers[it].is_reached()).count(),
                members,
            });
        }
        Self {
            key: key.to_owned(),
            groups,
            group_of,
        }
    }

    fn by_tag(peers: &[Peer], key: &str) -> Self {
        let label = |value: &Option<&String>, _: &[usize]| match value {
            Some(value) => format!("{key}={value}"),
            None => format!("members without {key}"),
        };
        Self::new(key, peers, |member| peers[member].tags.get(key), label)
    }

    fn by_subnet(peers: &[Peer], prefixes: (u32, u32)) -> Self {
        let value = |member: usize| peers[member].ip.map(|ip| subnet(ip, prefixes));
        let label = |value: &Option<(IpAddr, u32)>, _: &[usize]| match value {
            Some((network, length)) => format!("{network}/{length}"),
            None => "reaped members".to_owned(),
        };
        Self::new(SUBNET, peers, value, label)
    }

    fn by_side(evidence: &Evidence) -> Self {
        let peers = &evidence.peers;
        let sides = sides(evidence);
        let value = |member: usize| {
            let side = sides[member];
            (side.is_none(), !peers[member].is_reached(), side)
        };
        Self::new("", peers, value, |_, members| {
            if members.len() == peers.len() {
                "all members".to_owned()
            } else {
                names(peers, members)
            }
        })
    }

    /// Returns the broken paths by their pair of groups, with the lower group first.
    pub(super) fn blocks(&self, evidence: &Evidence) -> BTreeMap<[usize; 2], Block> {
        let mut blocks: BTreeMap<[usize; 2], Block> = BTreeMap::new();
        for path in &evidence.paths {
            let mut ends = [path.from, path.to];
            ends.sort_by_key(|&member| (self.group_of[member], member));
            let groups = ends.map(|member| self.group_of[member]);
            let block = blocks.entry(groups).or_default();
            block.paths.push(*path);
            block.ends[0].insert(ends[0]);
            block.ends[1].insert(ends[1]);
        }
        blocks
    }

    /// Returns the share, in percent, of the pairs of members in affected groups that are affected themselves, and
    /// how many statements about groups that takes. Each pair of groups weighs as much as it has broken paths, so a
    /// stray one changes little.
    fn fit_to_paths(&self, evidence: &Evidence) -> Fit {
        let blocks = self.blocks(evidence);
        let mut sum = 0;
        // A grouping does not explain a broken path within one group, so such a path counts twice against it.
        let within = blocks.iter().filter(|(it, _)| it[0] == it[1]);
        let within: usize = within.map(|(_, block)| block.paths.len()).sum();
        for (&[one, other], block) in blocks.iter().filter(|(it, _)| it[0] != it[1]) {
            let affected = pairs(block.ends[0].len(), block.ends[1].len());
            let spanned = pairs(self.groups[one].reached, self.groups[other].reached);
            sum += 100 * block.paths.len() as u64 * affected / spanned.max(1);
        }
        (
            sum / (evidence.paths.len() + within).max(1) as u64,
            blocks.len(),
        )
    }

    /// The same for the pairs of a member that is reached and one that is not.
    fn fit_to_missing(&self) -> Fit {
        let mut affected = 0;
        let mut spanned = 0;
        let mut statements = 0;
        let reached = self.groups.iter().map(|group| group.reached).sum();
        // A group that is mostly lost does not explain why some of its members are reached. Otherwise every
        // grouping would fit the view of a small minority.
        let mostly_reached = |group: &&Group| 2 * group.reached >= group.members.len();
        let intact = self.groups.iter().filter(mostly_reached);
        let explained = intact.map(|group| group.reached).sum();
        for group in &self.groups {
            if group.reached < group.members.len() {
                affected += pairs(explained, group.members.len() - group.reached);
                spanned += pairs(reached, group.members.len());
                statements += 1;
            }
        }
        (100 * affected / spanned.max(1), statements)
    }
}

/// How well a grouping fits, in percent, and the number of statements that it takes.
type Fit = (u64, usize);

const fn pairs(one: usize, other: usize) -> u64 {
    one as u64 * other as u64
}

fn best(candidates: Vec<Grouping>, fit: impl Fn(&Grouping) -> Fit) -> Option<Grouping> {
    let fits: Vec<_> = candidates.iter().map(fit).collect();
    let best_fit = fits.iter().map(|(fit, _)| *fit).max()?;
    let needed = MIN_FIT.max(best_fit.saturating_sub(FIT_TOLERANCE));
    let fitting = fits.into_iter().zip(candidates);
    fitting
        .filter(|((fit, _), _)| *fit >= needed)
        .min_by_key(|((fit, statements), _)| (*statements, Reverse(*fit)))
        .map(|(_, grouping)| grouping)
}

/// Returns the grouping that saves the most names when groups stand for those `members` that fill them. If none saves
/// any, it returns one by location.
fn most_filled(candidates: Vec<Grouping>, peers: &[Peer], members: &[usize]) -> Option<Grouping> {
    let saved = |grouping: &Grouping| {
        let mut counts = vec![0; grouping.groups.len()];
        for &member in members.iter().filter(|&&it| peers[it].ip.is_some()) {
            counts[grouping.group_of[member]] += 1;
        }
        let groups = grouping.groups.iter().zip(counts);
        let filled = groups.filter(|(group, count)| 4 * count > 3 * group.members.len());
        filled.map(|(_, count)| count - 1).sum::<usize>()
    };
    let scored = candidates.into_iter().map(|it| (saved(&it), it));
    scored
        .filter(|(saved, it)| *saved > 0 || is_location(&it.key))
        .min_by_key(|(saved, _)| Reverse(*saved))
        .map(|(_, grouping)| grouping)
}

fn is_location(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let mut words = key.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| LOCATIONS.contains(&word))
}

/// Returns the keys to try, locations first. Those that announce services are none.
fn tag_keys(peers: &[Peer]) -> impl Iterator<Item = &str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for key in peers.iter().flat_map(|peer| peer.tags.keys()) {
        if !key.starts_with("svc:") {
            *counts.entry(key).or_default() += 1;
        }
    }
    let mut keys = Vec::from_iter(counts);
    keys.sort_by_key(|(_, count)| Reverse(*count));
    keys.truncate(MAX_TAGS);
    keys.sort_by_key(|(key, _)| !is_location(key));
    keys.into_iter().map(|(key, _)| key)
}

fn subnet(ip: IpAddr, (v4_length, v6_length): (u32, u32)) -> (IpAddr, u32) {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let network = ip.to_bits() & !(u32::MAX >> v4_length);
            (Ipv4Addr::from_bits(network).into(), v4_length)
        }
        IpAddr::V6(ip) => {
            let network = ip.to_bits() & !(u128::MAX >> v6_length);
            (Ipv6Addr::from_bits(network).into(), v6_length)
        }
    }
}

/// Splits each connected set of broken paths into the two sides that they run between. A set that has no
/// two such sides stays whole. Returns, for each member with a broken path, its set and its side.
fn sides(evidence: &Evidence) -> Vec<Option<(usize, bool)>> {
    let mut neighbours = vec![Vec::new(); evidence.peers.len()];
    for path in &evidence.paths {
        neighbours[path.from].push(path.to);
        neighbours[path.to].push(path.from);
    }
    let mut sides = vec![None; neighbours.len()];
    let mut without_sides = BTreeSet::new();
    for first in 0..neighbours.len() {
        if sides[first].is_some() || neighbours[first].is_empty() {
            continue;
        }
        sides[first] = Some((first, false));
        let mut waiting = vec![(first, false)];
        while let Some((member, side)) = waiting.pop() {
            for &neighbour in &neighbours[member] {
                if sides[neighbour].is_none() {
                    sides[neighbour] = Some((first, !side));
                    waiting.push((neighbour, !side));
                } else if sides[neighbour] == Some((first, side)) {
                    without_sides.insert(first);
                }
            }
        }
    }
    for (set, side) in sides.iter_mut().flatten() {
        *side &= !without_sides.contains(set);
    }
    sides
}

/// Names the first few members, and counts the rest.
pub(super) fn names(peers: &[Peer], members: &[usize]) -> String {
    let names = members.iter().map(|&it| text::line(&peers[it].name).into());
    enumerate(names.collect())
}

/// Joins the first few items as in "a, b and c", and counts the rest.
pub(super) fn enumerate(mut items: Vec<String>) -> String {
    if items.len() > MAX_NAMED + 1 {
        let more = items.drain(MAX_NAMED..).len();
        items.push(format!("{more} more"));
    }
    let last = items.pop().unwrap_or_default();
    if items.is_empty() {
        last
    } else {
        format!("{} and {last}", items.join(", "))
    }
}
