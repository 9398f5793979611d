//! The latest packets of the services' own sockets, and the chain of them that leads from a node to an obstacle.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use serf_runtime::Name;

use super::timeline::Line;

/// The packets of a node that a failure shows.
const SHOWN: usize = 12;

/// The most packets of a chain. In a busy cluster, a longer one would lead to any obstacle at all.
const LONGEST: usize = 5;

/// One packet.
#[derive(Debug)]
#[cfg_attr(
    not(feature = "tokio"),
    allow(dead_code, reason = "only tokio services have sockets")
)]
pub(crate) struct Hop {
    /// Its place among the lines of the run.
    pub(super) number: u64,
    pub(super) line: Rc<Line>,
    pub(super) to: Option<Name>,
    /// Whether something is in its way, or it refuses or resets a connection.
    pub(super) is_hindered: bool,
}

/// What each node has last sent or was sent. In a large cluster this reaches much further back than the lines of the run.
#[derive(Debug, Default)]
pub(crate) struct Traffic(BTreeMap<Name, VecDeque<Rc<Hop>>>);

impl Traffic {
    #[cfg(feature = "tokio")]
    pub(super) fn add(&mut self, hop: Hop) {
        const KEPT: usize = 4 * SHOWN;
        let hop = Rc::new(hop);
        for name in hop.line.place.node.iter().chain(&hop.to) {
            let hops = self.0.entry(name.clone()).or_default();
            if hops.len() == KEPT {
                hops.pop_front();
            }
            hops.push_back(Rc::clone(&hop));
        }
    }

    /// Returns the titles and lines of what explains a failure of this node. There are none if it has had no traffic.
    pub(crate) fn behind(&self, name: &Name) -> Vec<(String, Vec<String>)> {
        let all = Vec::from_iter(self.of(name));
        let last = &all[all.len().saturating_sub(SHOWN)..];
        let chain = self.chain(name, last).unwrap_or_default();
        let lists = [
            (format!("Last traffic of {name}"), last),
            (format!("From {name} to the nearest obstacle"), &chain[..]),
        ];
        let lines = |hops: &[&Hop]| hops.iter().map(|hop| hop.line.to_string()).collect();
        lists
            .into_iter()
            .filter(|(_, hops)| !hops.is_empty())
            .map(|(title, hops)| (title, lines(hops)))
            .collect()
    }

    fn of(&self, name: &Name) -> impl Iterator<Item = &Hop> + use<'_> {
        self.0.get(name).into_iter().flatten().map(|hop| &**hop)
    }

    /// Follows a node's `last` packets to what their receivers sent afterwards, up to the first one that was hindered.
    /// Returns `None` if there is none, or if `last` already has one.
    fn chain<'a>(&'a self, name: &Name, last: &[&'a Hop]) -> Option<Vec<&'a Hop>> {
        if last.iter().any(|hop| hop.is_hindered) {
            return None;
        }
        let is_from = |hop: &Hop, sender: &Name| hop.line.place.node.as_ref() == Some(sender);
        // With the newest first, each packet continues the chain of the last one that preceded it.
        let own = last.iter().rev().filter(|hop| is_from(hop, name));
        let mut chains = VecDeque::from_iter(own.map(|&hop| vec![hop]));
        let mut seen = BTreeSet::new();
        while let Some(chain) = chains.pop_front() {
            let end = *chain.last()?;
            if end.is_hindered {
                return Some(chain);
            }
            let Some(peer) = end
                .to
                .as_ref()
                .filter(|&it| it != name && chain.len() < LONGEST)
            else {
                continue;
            };
            for hop in self.of(peer) {
                if is_from(hop, peer) && hop.number > end.number && seen.insert(hop.number) {
                    chains.push_back([&chain[..], &[hop]].concat());
                }
            }
        }
        None
    }
}
