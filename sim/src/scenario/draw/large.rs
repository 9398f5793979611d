//! Adds to a random scenario what large clusters meet: splits, faults of the root, and mixed settings.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::{Draw, add, fault_at, faults, seconds};
use crate::scenario::format::fault::{Affected, Back, Crash, Partition, Traffic};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::settings::Profile;
use crate::scenario::format::tables::variant::Variant;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Clusters with more nodes than this use batches.
const SMALL_CLUSTER: usize = 32;

impl Draw {
    /// Returns a size just above that of a small cluster, for one seed in four.
    pub(super) fn medium_cluster(&mut self) -> Option<usize> {
        let nodes = SMALL_CLUSTER + 1 + self.below(24) as usize;
        self.one_in(4).then_some(nodes)
    }

    /// Returns a size above the 512 peers to which a node keeps links, for one seed in 280.
    pub(super) fn huge_cluster(&mut self) -> Option<usize> {
        let nodes = 520 + self.below(80) as usize;
        self.one_in(280).then_some(nodes)
    }

    /// Sometimes cuts off or crashes half of the nodes or more, or partitions the cluster for minutes.
    pub(super) fn outage(&mut self, scenario: &mut Model) {
        if self.nodes < 2 || !self.one_in(6) {
            return;
        }
        let half = self.nodes / 2;
        let nodes = match self.below(4) {
            0 => Nodes::range(0, half),
            1 => Nodes::these(&Vec::from_iter((0..self.nodes).step_by(2))),
            2 => Nodes::range(self.below(half as u64) as usize + 1, self.nodes),
            _ => self.some(),
        };
        let mut fault = self.period();
        if self.one_in(3) {
            fault.lasts = Some(self.span(90_000, 900_000));
        }
        if self.one_in(4) {
            let back = self.pick(&[Back::Remembering, Back::Snapshot, Back::Empty]);
            fault.crash = Some(Crash { nodes, back });
        } else {
            fault.partition = Some(Partition {
                side: nodes,
                other: None,
                one_way: false,
                traffic: Traffic::All,
                refuse: false,
            });
        }
        scenario.faults.push(fault);
    }

    /// Sometimes aims a fault at the root and its successors, while the cluster has a failure to spread.
    pub(super) fn root_fault(&mut self, scenario: &mut Model) {
        if self.nodes <= SMALL_CLUSTER || !self.one_in(2) {
            return;
        }
        let kind = self.below(faults::KINDS);
        let count = self.pick(&[1, 1, 2, 4]);
        let fault = self.fault_of(kind, self.roots(count));
        let at = (fault.at.0 + self.span(0, 10_000).0).saturating_sub(Duration::from_secs(5));
        scenario.faults.push(fault);

        let nodes = Nodes::these(&[self.any()]);
        let other = add(&mut scenario.faults, fault_at(Span(at)));
        other.lasts = Some(self.span(1_000, 40_000));
        other.power_off = Some(Affected { nodes });
    }

    /// Returns the first candidates for the root, which have the lowest name hashes.
    fn roots(&self, count: usize) -> Nodes {
        let mut nodes = Vec::from_iter(0..self.nodes);
        nodes.sort_by_cached_key(|node| xxh3_64(format!("node-{node}").as_bytes()));
        nodes.truncate(count);
        nodes.sort_unstable();
        Nodes::these(&nodes)
    }

    /// Sometimes fixes the detection time of all nodes.
    pub(super) fn detection_time(&mut self, scenario: &mut Model) {
        if !self.one_in(10) {
            return;
        }
        // The manual requires round trips of less than a quarter of the probe interval.
        let is_near = scenario.network.regions.is_none() && scenario.config.profile != Profile::Wan;
        let shortest = if is_near { 2 } else { 12 };
        scenario.config.detection_time = Some(seconds(self.pick(&[shortest, 2 * shortest, 20])));
    }

    /// Sometimes gives the root, or a few other nodes, their own settings or an older version.
    pub(super) fn variants(&mut self, scenario: &mut Model) {
        if self.nodes < 2 || !self.one_in(5) {
            return;
        }
        let nodes = match self.below(3) {
            0 => self.roots(1),
            1 => Nodes::these(&[self.any()]),
            _ => self.some(),
        };
        let mut variant = Variant::new(nodes);
        match self.below(7) {
            0 => variant.detection_time = Some(seconds(30)),
            1 => variant.config.suspicion_mult = Some(self.pick(&[2, 12])),
            2 => variant.config.gossip_interval = Some(self.span(50, 2_000)),
            3 => variant.config.refusal_timeout = Some(Span::default()),
            // Gossip cannot carry large events.
            4 if scenario.config.user_event_size_limit.is_none() => {
                variant.config.gossip_burst = Some(0)
            }
            _ => {
                variant.without_batches = true;
                scenario.cluster.joined = Some(false);
            }
        }
        scenario.variants.push(variant);
    }
}
