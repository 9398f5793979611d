//! Network partitions.

use super::links::Paths;

/// The kind of traffic that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Traffic {
    /// Datagrams and streams.
    All,
    /// Datagrams only: UDP is filtered, TCP is not.
    Datagrams,
    /// Streams only.
    Streams,
}

impl Traffic {
    pub(super) fn includes(self, kind: Self) -> bool {
        self == Self::All || self == kind
    }
}

/// A network partition between two sets of nodes, for [`World::cut`](crate::World::cut).
///
/// Packets in flight still arrive. Open streams stall until the partition heals or they time out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    pub(super) paths: Paths,
    pub(super) traffic: Traffic,
    pub(super) refuse: bool,
}

impl Cut {
    /// Blocks both directions. A node in both sets is isolated from both.
    pub fn between(
        one: impl IntoIterator<Item = usize>,
        other: impl IntoIterator<Item = usize>,
    ) -> Self {
        Self {
            paths: Paths {
                from: one.into_iter().collect(),
                to: other.into_iter().collect(),
                both_ways: true,
            },
            traffic: Traffic::All,
            refuse: false,
        }
    }

    /// Blocks only the direction from `from` to `to`.
    pub fn one_way(
        from: impl IntoIterator<Item = usize>,
        to: impl IntoIterator<Item = usize>,
    ) -> Self {
        let mut cut = Self::between(from, to);
        cut.paths.both_ways = false;
        cut
    }

    /// Restricts the partition to one kind of traffic.
    #[must_use]
    pub fn only(mut self, traffic: Traffic) -> Self {
        self.traffic = traffic;
        self
    }

    /// Refuses new connections immediately, like a firewall's REJECT rule.
    #[must_use]
    pub fn refusing(mut self) -> Self {
        self.refuse = true;
        self
    }

    pub(super) fn stops(&self, from: usize, to: usize, traffic: Traffic) -> bool {
        self.traffic.includes(traffic) && self.paths.leads(from, to)
    }
}

/// Identifies a [`Cut`] for [`World::heal`](crate::World::heal).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CutId(pub(super) u32);
