//! Network partitions and firewalls.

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
    /// Whether the nodes of `paths.from` can still dial, and open connections carry both directions.
    is_firewall: bool,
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
            is_firewall: false,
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

    /// Creates a firewall that lets only the nodes `inside` dial. A connection then carries both directions,
    /// and so does one that was open before.
    ///
    /// Datagrams are blocked in both directions, unless the cut is [`only`](Self::only) for streams.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(2).build();
    /// world.cut(serf_sim::Cut::firewall([0], [1]));
    /// world.join(0, &[1])?;
    /// world.run_until_converged(Duration::from_secs(1))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn firewall(
        inside: impl IntoIterator<Item = usize>,
        outside: impl IntoIterator<Item = usize>,
    ) -> Self {
        Self {
            is_firewall: true,
            ..Self::between(inside, outside)
        }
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

    /// Returns `true` if it stops datagrams, or the packets of open streams.
    pub(super) fn stops(&self, from: usize, to: usize, traffic: Traffic) -> bool {
        let is_spared = self.is_firewall && traffic == Traffic::Streams;
        !is_spared && self.traffic.includes(traffic) && self.paths.leads(from, to)
    }

    /// Returns `true` if it is a firewall that keeps one node from dialling the other.
    pub(super) fn filters_dial(&self, from: usize, to: usize) -> bool {
        self.is_firewall
            && self.traffic.includes(Traffic::Streams)
            && self.paths.to.contains(from)
            && self.paths.from.contains(to)
    }
}

/// Identifies a [`Cut`] for [`World::heal`](crate::World::heal).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CutId(pub(super) u32);
