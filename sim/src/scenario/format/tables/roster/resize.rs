//! Makes the roster of a larger or a smaller cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

use super::{Cluster, Member, Roster};

impl Member {
    /// Returns its place, from the tags that commonly state one, such as `eu/b`.
    pub(in crate::scenario) fn zone(&self) -> String {
        let is_place = |key: &str| {
            key.ends_with("zone")
                || key.ends_with("region")
                || ["az", "dc", "datacenter", "site"].contains(&key)
        };
        let places = self.tags.iter().filter(|(key, _)| is_place(key));
        Vec::from_iter(places.map(|(_, value)| value.as_str())).join("/")
    }
}

impl Roster {
    /// Returns a roster of `nodes` members in which each zone has its old share, and at least one member.
    ///
    /// Copies are called `NAME~2` and so on, and the `named` members are the last to go. It returns `None`
    /// if entries have a `count`, because those scale by themselves.
    pub(in crate::scenario) fn scaled(
        &self,
        nodes: usize,
        named: &BTreeSet<String>,
    ) -> Option<Self> {
        let members = &self.0;
        if members.is_empty() || self.singles() < members.len() || nodes > Cluster::MOST {
            return None;
        }
        let mut zones = BTreeMap::<String, Vec<usize>>::new();
        for (index, member) in members.iter().enumerate() {
            zones.entry(member.zone()).or_default().push(index);
        }
        let is_named = |index: usize| named.contains(&members[index].name);
        let least =
            |zone: &Vec<usize>| zone.iter().filter(|&&index| is_named(index)).count().max(1);
        let sizes = Vec::from_iter(zones.values().map(|zone| (zone.len(), least(zone))));
        let mut copies = vec![0; members.len()];
        for (zone, share) in zones.values_mut().zip(apportion(nodes, &sizes)) {
            // Even steps through the sorted members keep the shares of the other tags.
            zone.sort_by_key(|&index| (members[index].tags.get("role"), &members[index].tags));
            let mut left = share;
            if share < zone.len() {
                for index in zone.extract_if(.., |index| is_named(*index)).take(share) {
                    copies[index] = 1;
                    left -= 1;
                }
            }
            for nth in 0..left {
                copies[zone[(nth as u64 * zone.len() as u64 / left as u64) as usize]] += 1;
            }
        }
        let mut scaled = Vec::new();
        for (member, copies) in members.iter().zip(copies) {
            scaled.extend((1..=copies).map(|nth| match nth {
                1 => member.clone(),
                _ => Member {
                    name: format!("{}~{nth}", member.name),
                    ..member.clone()
                },
            }));
        }
        Some(Self(scaled))
    }

    /// Returns the roster of some nodes of a cluster of `count`, which are in ascending order.
    pub(in crate::scenario) fn subset(&self, count: usize, kept: &[usize]) -> Self {
        let list = self.list(count);
        let kept = Vec::from_iter(kept.iter().filter_map(|&node| list[node].member));
        let entries = kept.chunk_by(|one, other| ptr::eq(*one, *other));
        Self(Vec::from_iter(entries.map(|nodes| Member {
            count: nodes[0].count.map(|_| nodes.len()),
            ..nodes[0].clone()
        })))
    }
}

/// Divides nodes among zones, of which each has its size and the least that it should get.
fn apportion(nodes: usize, zones: &[(usize, usize)]) -> Vec<usize> {
    let mut shares = vec![0; zones.len()];
    // The next node goes to the zone that has the least for its size. Positive floats sort like their bits.
    let turn = |zone: usize, share: usize| {
        let (size, least) = zones[zone];
        (
            share >= least,
            ((share as f64 + 0.5) / size as f64).to_bits(),
            zone,
        )
    };
    let mut turns = BTreeSet::from_iter((0..zones.len()).map(|zone| turn(zone, 0)));
    for _ in 0..nodes {
        if let Some((.., zone)) = turns.pop_first() {
            shares[zone] += 1;
            turns.insert(turn(zone, shares[zone]));
        }
    }
    shares
}
