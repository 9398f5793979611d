//! Which nodes can exchange anything at all. A link that loses every packet counts like a partition.

use std::collections::BTreeMap;

use super::{Network, Ratio, Traffic};

impl Network {
    /// Returns `true` if datagrams or streams can pass in both directions.
    pub(crate) fn are_neighbours(&self, one: usize, other: usize) -> bool {
        [Traffic::Datagrams, Traffic::Streams]
            .into_iter()
            .any(|traffic| self.carries(one, other, traffic) && self.carries(other, one, traffic))
    }

    /// Returns `true` if one node can tell another anything. A stream needs both directions for that.
    pub(crate) fn can_tell(&self, from: usize, to: usize) -> bool {
        self.carries(from, to, Traffic::Datagrams) || self.are_neighbours(from, to)
    }

    fn carries(&self, from: usize, to: usize, traffic: Traffic) -> bool {
        self.passes(from, to, traffic) && self.links.of(from, to, traffic).loss != Ratio::ALWAYS
    }

    /// Like [`Network::groups`], but nodes that a route distinguishes are in different groups too.
    pub(crate) fn neighbourhoods(&self, nodes: usize) -> Vec<usize> {
        let mut numbers = BTreeMap::new();
        let mut groups = self.groups(nodes);
        for (node, group) in groups.iter_mut().enumerate() {
            let next = numbers.len();
            *group = *numbers
                .entry((*group, self.links.ends_at(node)))
                .or_insert(next);
        }
        groups
    }
}
