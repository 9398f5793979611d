//! Which nodes can exchange anything at all. A link that loses every packet counts like a partition.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serf_core::Params;

use super::{Network, Ratio, Traffic};

impl Network {
    /// Returns the network that the checks judge by, which lacks the negligible cuts and routes.
    pub(crate) fn significant(&self) -> Cow<'_, Self> {
        if self.negligible_cuts.is_empty() && self.negligible_routes.is_empty() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.significant_topology())
    }

    /// Like [`Network::topology`], without the negligible cuts and routes.
    pub(crate) fn significant_topology(&self) -> Self {
        let mut copy = self.topology();
        for &id in &self.negligible_cuts {
            copy.heal(id);
        }
        for &id in &self.negligible_routes {
            copy.remove_route(id);
        }
        copy
    }

    /// Returns `true` if there is a partition, or a link that loses every packet.
    pub(crate) fn has_dead_links(&self) -> bool {
        self.dead_links() > 0
    }

    /// Returns the number of partitions, and of kinds of links that lose every packet.
    pub(crate) fn dead_links(&self) -> usize {
        let dead = self.links.iter().filter(|link| link.loss == Ratio::ALWAYS);
        self.cuts.len() + dead.count()
    }

    /// Returns `true` if all traffic passes both ways without loss, and a round trip takes half of the probe
    /// timeout at most. Other links make no difference.
    pub(crate) fn is_good(&self, one: usize, other: usize, params: &Params) -> bool {
        let is_clean = |from, to, traffic| {
            let link = self.links.of(from, to, traffic);
            link.plain().is_some() && link.sever == Ratio::NEVER && link.is_fair(0, params)
        };
        let leads = |from, to| {
            self.passes(from, to, Traffic::All)
                && !self.filters_dial(from, to)
                && !self.bottlenecks.has_fault_on((from, to))
                && is_clean(from, to, Traffic::Datagrams)
                && is_clean(from, to, Traffic::Streams)
        };
        let longest = params.probe_timeout / 2;
        leads(one, other) && leads(other, one) && self.usual_round_trip(one, other) <= longest
    }

    /// Returns `true` if datagrams or streams can pass in both directions. One of the two must be able to dial.
    pub(crate) fn are_neighbours(&self, one: usize, other: usize) -> bool {
        let both_ways =
            |traffic| self.carries(one, other, traffic) && self.carries(other, one, traffic);
        both_ways(Traffic::Datagrams)
            || both_ways(Traffic::Streams) && self.lets_either_dial(one, other)
    }

    /// Returns `true` if datagrams can get lost between two nodes, in either direction.
    pub(crate) fn loses_datagrams(&self, one: usize, other: usize) -> bool {
        let loses = |from, to| {
            let link = self.links.of(from, to, Traffic::Datagrams);
            link.harm() != Ratio::NEVER || link.burst.is_some()
        };
        loses(one, other) || loses(other, one)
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
        let mut groups = self.groups(nodes);
        if self.links.are_alike() {
            return groups;
        }
        let mut numbers = BTreeMap::new();
        let apart = self.links.ends_of_dead_overrides();
        for (node, group) in groups.iter_mut().enumerate() {
            let next = numbers.len();
            *group = *numbers
                .entry((
                    *group,
                    self.links.ends_at(node),
                    apart.contains(node).then_some(node),
                ))
                .or_insert(next);
        }
        groups
    }
}
