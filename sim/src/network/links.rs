//! Selects the link between two nodes.

use std::collections::BTreeMap;

use super::flow::MAX_PAYLOAD;
use super::packet::{DATAGRAM_HEADERS, SEGMENT_HEADERS};
use super::{Link, Ratio, Traffic};
use crate::node_set::NodeSet;

/// The paths from one set of nodes to another, optionally in both directions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Paths {
    pub(crate) from: NodeSet,
    pub(crate) to: NodeSet,
    pub(crate) both_ways: bool,
}

impl Paths {
    pub(crate) fn leads(&self, from: usize, to: usize) -> bool {
        let connects = |from, to| self.from.contains(from) && self.to.contains(to);
        connects(from, to) || (self.both_ways && connects(to, from))
    }
}

/// Link properties between two sets of nodes, for [`World::add_route`](crate::World::add_route).
#[derive(Debug, Clone, PartialEq)]
pub struct Route {
    paths: Paths,
    traffic: Traffic,
    link: Link,
}

impl Route {
    /// Creates a route for both directions.
    pub fn between(
        one: impl IntoIterator<Item = usize>,
        other: impl IntoIterator<Item = usize>,
        link: Link,
    ) -> Self {
        let paths = Paths {
            from: one.into_iter().collect(),
            to: other.into_iter().collect(),
            both_ways: true,
        };
        Self {
            paths,
            traffic: Traffic::All,
            link,
        }
    }

    /// Creates a route for one direction only.
    pub fn one_way(
        from: impl IntoIterator<Item = usize>,
        to: impl IntoIterator<Item = usize>,
        link: Link,
    ) -> Self {
        let mut route = Self::between(from, to, link);
        route.paths.both_ways = false;
        route
    }

    /// Restricts the route to one kind of traffic. The other kind keeps its link.
    ///
    /// Streams normally adapt to [`Link::mtu`]. A route for streams only drops their larger packets
    /// instead, like a path on which MTU discovery is broken.
    #[must_use]
    pub fn only(mut self, traffic: Traffic) -> Self {
        self.traffic = traffic;
        self
    }

    fn max_stream_payload(&self) -> usize {
        if self.traffic == Traffic::Streams {
            self.link
                .mtu
                .saturating_sub(SEGMENT_HEADERS - DATAGRAM_HEADERS)
        } else {
            MAX_PAYLOAD
        }
    }
}

/// Identifies a [`Route`] for [`World::remove_route`](crate::World::remove_route).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteId(u32);

/// The links of a network.
#[derive(Debug, Clone)]
pub(crate) struct Links {
    /// The link for pairs without an override or a route.
    pub(crate) default: Link,
    routes: Vec<(RouteId, Route)>,
    next_route: u32,
    single: BTreeMap<(usize, usize), Link>,
}

impl Links {
    pub(crate) fn new(default: Link) -> Self {
        Self {
            default,
            routes: Vec::new(),
            next_route: 0,
            single: BTreeMap::new(),
        }
    }

    /// Overrides one link. It takes precedence over routes.
    pub(crate) fn set(&mut self, from: usize, to: usize, link: Link) {
        self.single.insert((from, to), link);
    }

    pub(crate) fn add(&mut self, route: Route) -> RouteId {
        let id = RouteId(self.next_route);
        self.next_route += 1;
        self.routes.push((id, route));
        id
    }

    pub(crate) fn remove(&mut self, id: RouteId) {
        self.routes.retain(|(other, _)| *other != id);
    }

    /// Returns whether each route begins at a node, and whether it ends there.
    pub(super) fn ends_at(&self, node: usize) -> Vec<(bool, bool)> {
        let paths = self.routes.iter().map(|(_, route)| &route.paths);
        paths
            .map(|paths| (paths.from.contains(node), paths.to.contains(node)))
            .collect()
    }

    /// Returns the nodes at either end of an overridden link that loses every packet.
    pub(super) fn ends_of_dead_overrides(&self) -> NodeSet {
        let overrides = self.single.iter();
        let dead = overrides.filter(|(_, link)| link.loss == Ratio::ALWAYS);
        dead.flat_map(|(&(from, to), _)| [from, to]).collect()
    }

    pub(crate) fn are_alike(&self) -> bool {
        self.single.is_empty() && self.routes.is_empty()
    }

    /// Returns the link for datagrams or for streams from one node to another.
    #[inline]
    pub(crate) fn of(&self, from: usize, to: usize, traffic: Traffic) -> &Link {
        if self.are_alike() {
            return &self.default;
        }
        let route = || self.route(from, to, traffic).map(|route| &route.link);
        let single = self.single.get(&(from, to));
        single.or_else(route).unwrap_or(&self.default)
    }

    /// Returns the last matching route.
    fn route(&self, from: usize, to: usize, traffic: Traffic) -> Option<&Route> {
        let mut routes = self.routes.iter().rev().map(|(_, route)| route);
        routes.find(|route| route.traffic.includes(traffic) && route.paths.leads(from, to))
    }

    /// Returns the most bytes of a stream that pass in one packet.
    pub(super) fn max_stream_payload(&self, from: usize, to: usize) -> usize {
        self.route(from, to, Traffic::Streams)
            .filter(|_| !self.single.contains_key(&(from, to)))
            .map_or(MAX_PAYLOAD, Route::max_stream_payload)
    }

    /// Returns `true` if any route drops the full packets of streams.
    pub(super) fn have_black_hole(&self) -> bool {
        let mut routes = self.routes.iter();
        routes.any(|(_, route)| route.max_stream_payload() < MAX_PAYLOAD)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Link> {
        let routes = self.routes.iter().map(|(_, route)| &route.link);
        std::iter::once(&self.default)
            .chain(routes)
            .chain(self.single.values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(mtu: usize) -> Link {
        Link { mtu, ..Link::lan() }
    }

    #[test]
    fn an_override_beats_routes_and_the_last_route_wins() {
        let mut links = Links::new(link(1));
        let both = links.add(Route::between(0..4, 4..8, link(2)));
        let there = links.add(Route::one_way([0], [4], link(3)));
        links.set(1, 4, link(4));
        let mtu = |links: &Links, from, to| links.of(from, to, Traffic::Datagrams).mtu;
        assert_eq!(
            [(0, 4), (4, 0), (1, 4), (0, 1)].map(|it| mtu(&links, it.0, it.1)),
            [3, 2, 4, 1]
        );
        links.remove(there);
        assert_eq!(mtu(&links, 0, 4), 2);
        links.remove(both);
        assert_eq!(mtu(&links, 0, 4), 1);
    }
}
