//! The generator's profile for services: the faults that a deployment meets, with default settings and no work.

use std::time::Duration;

use super::{Draw, fault_at};
use crate::hosts::traps::Call;
use crate::scenario::format::fault::{
    Affected, Back, Crash, Drift, Fault, Join, Links, Partition, Restart, Traffic, WallClock,
};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::network::Network;
use crate::scenario::format::values::nodes::{Nodes, Part};
use crate::scenario::format::values::units::{Share, Span};

/// The time without faults that follows them.
const SETTLE: Duration = Duration::from_secs(60);

/// The mean time between the starts of two faults, in milliseconds.
const INTERVAL: u64 = 8_000;

/// The bounds of a fault's duration, in milliseconds. Most are short, so that some go undetected.
const SHORTEST: u64 = 500;
const LONGEST: u64 = 40_000;

/// The most nodes that one fault stops, starts or pauses.
pub(super) const MOST_NODES: usize = 50;

/// The purpose of this profile's random numbers.
const PURPOSE: u64 = 100;

/// A kind of fault that a service can meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum FaultKind {
    /// Some nodes are cut off from all others, in both directions or in one.
    Partition,
    /// Two groups cannot reach each other, while the remaining nodes reach both.
    PartialPartition,
    /// All links lose up to a tenth of their packets.
    Loss,
    /// The links of some nodes have a latency of up to a few seconds.
    SlowLink,
    /// Processes are suspended.
    Pause,
    /// Processes are killed, also just before or after a write, a sync, a rename or a send, and restart with their disks.
    Crash,
    /// Hosts lose power, also at such a call or in the middle of a write, and restart with their disks.
    PowerLoss,
    /// Processes are killed, and restart with empty disks.
    LostDisk,
    /// Services are asked to stop, group by group, and restart with their disks.
    GracefulRestart,
    /// Services are asked to stop, their nodes leave, and they return with empty disks.
    Leave,
    /// Wall clocks are ahead or behind, by 100 ms to an hour.
    WrongClock,
    /// Clocks and timers run 1 % fast or slow.
    ClockDrift,
    /// All nodes start at once, and have yet to find each other. Only clusters of up to 200 nodes do.
    ColdStart,
    /// Some of the last nodes start and join later.
    NewMembers,
    /// Disks are full, also from such a call on, so that writes to them fail.
    FullDisk,
    /// Processes are killed, and restart with their disks at new addresses.
    NewAddress,
    /// All services are asked to stop, at once or group by group, and restart with their disks. Only in clusters of up
    /// to 1,000 nodes.
    ClusterRestart,
    /// All hosts lose power at once, and restart with their disks. Only in clusters of up to 1,000 nodes.
    ClusterPowerLoss,
    /// Lookups of names fail for a service's own sockets.
    FailedLookup,
    /// A service's listeners fail to accept a connection.
    FailedAccept,
    /// Syncs of a service's own files fail. What they should have made durable is lost, even if a later one succeeds.
    FailedSync,
    /// The links of some nodes deliver up to a third of their datagrams twice.
    Duplicate,
    /// The connections of some nodes are reset in the middle of a write, while both processes run.
    Reset,
}

/// The largest cluster that one fault stops as a whole. Its return takes quadratic time.
pub const MOST_STOPPED: usize = 1_000;

impl FaultKind {
    /// The largest cluster that starts cold. The joins take quadratic time.
    pub const MOST_COLD: usize = 200;

    /// All kinds.
    pub const ALL: &[Self] = &[
        Self::Partition,
        Self::PartialPartition,
        Self::Loss,
        Self::SlowLink,
        Self::Pause,
        Self::Crash,
        Self::PowerLoss,
        Self::LostDisk,
        Self::GracefulRestart,
        Self::Leave,
        Self::WrongClock,
        Self::ClockDrift,
        Self::ColdStart,
        Self::NewMembers,
        Self::FullDisk,
        Self::NewAddress,
        Self::ClusterRestart,
        Self::ClusterPowerLoss,
        Self::FailedLookup,
        Self::FailedAccept,
        Self::FailedSync,
        Self::Duplicate,
        Self::Reset,
    ];
}

impl Model {
    /// Draws faults of these kinds for `duration`, which is at least a second, and then a minute without.
    #[must_use]
    pub fn draw_for_service(
        seed: u64,
        nodes: usize,
        duration: Duration,
        kinds: &[FaultKind],
    ) -> Self {
        let millis = duration.as_millis() as u64;
        let mut draw = Draw::apart(seed, PURPOSE);
        let mut model = Self::new(nodes, Duration::from_millis(millis) + SETTLE);
        model.about = "Random faults".to_owned();
        // TOML's integers are signed.
        model.seed = seed & i64::MAX as u64;

        model.cluster.cold = kinds.contains(&FaultKind::ColdStart)
            && nodes <= FaultKind::MOST_COLD
            && draw.one_in(4);
        model.cluster.joined = Some(!model.cluster.cold);
        draw.nodes = nodes;
        if kinds.contains(&FaultKind::NewMembers) && nodes > 1 && draw.one_in(4) {
            model.cluster.late = draw.few().len(nodes);
            draw.nodes -= model.cluster.late;
            let mut fault = fault_at(draw.span(1, millis));
            fault.join = Some(Join {
                nodes: Nodes::range(draw.nodes, nodes),
                replay: false,
                through: None,
            });
            model.faults.push(fault);
        }

        // Half of the seeds favour a few kinds, so that faults of one kind also meet each other.
        let is_mixed = draw.one_in(2);
        let mut weighted = Vec::new();
        for &kind in kinds {
            let weight = if is_mixed || draw.one_in(4) { 10 } else { 1 };
            weighted.extend(std::iter::repeat_n(kind, weight));
        }
        let count = 1 + draw.below(2 * millis.div_ceil(INTERVAL)) as usize;
        // A fault may not fit, such as a partition of one node, or a pause of a node that is down.
        for _ in 0..16 {
            for _ in model.faults.len()..count {
                let kind = draw.pick(&weighted);
                model.faults.extend(draw.service_fault(kind, millis, nodes));
            }
            model.faults.sort_by_key(|fault| fault.at);
            model.remove_ineffective();
            if model.faults.len() >= count {
                break;
            }
        }
        // Late nodes hold copies of records too, so the faults at calls wait for them if that leaves enough time.
        let join = model.faults.iter().find(|fault| fault.join.is_some());
        let joined_at = join.map(|fault| fault.at.0.as_millis() as u64 + 1);
        let from = joined_at.filter(|at| *at < millis / 2);
        if from.is_some() {
            draw.nodes = nodes;
        }
        draw.add_faults_at_calls(&mut model.faults, kinds, from.unwrap_or(0), millis);
        model.faults.sort_by_key(|fault| fault.at);
        model.remove_ineffective();
        model
    }
}

impl Draw {
    /// Draws a fault that ends within `millis`, unless this kind does not fit the cluster or concerns its start.
    /// `size` includes the nodes that start late.
    fn service_fault(&mut self, kind: FaultKind, millis: u64, size: usize) -> Option<Fault> {
        let at = self.below(millis - SHORTEST);
        let lasts = self
            .span(SHORTEST, LONGEST)
            .0
            .min(Duration::from_millis(millis - at));
        let mut fault = fault_at(Span(Duration::from_millis(at)));
        let nodes = self.few();
        match kind {
            FaultKind::Partition => fault.partition = Some(self.cut(false)?),
            FaultKind::PartialPartition => fault.partition = Some(self.cut(true)?),
            FaultKind::Loss => {
                fault.network = Some(Network {
                    loss: Share(self.pick(&[0.02, 0.05, 0.1])),
                    ..Network::default()
                });
            }
            FaultKind::Duplicate => {
                fault.link = Some(Links {
                    duplicate: Some(Share(self.pick(&[0.1, 0.3]))),
                    ..Links::new(nodes)
                });
            }
            FaultKind::Reset => {
                fault.link = Some(Links {
                    sever: Some(Share(self.pick(&[0.02, 0.1]))),
                    ..Links::new(nodes)
                });
            }
            FaultKind::FailedLookup => fault.at_call = Some(self.errors(nodes, Call::Lookup)),
            FaultKind::FailedAccept => fault.at_call = Some(self.errors(nodes, Call::Accept)),
            FaultKind::FailedSync => fault.at_call = Some(self.errors(nodes, Call::Sync)),
            FaultKind::SlowLink => {
                fault.link = Some(Links {
                    one_way: self.one_in(3),
                    latency: Some(self.latency(5, [3_000, 3_000, 500])),
                    ..Links::new(nodes)
                });
            }
            FaultKind::Pause => fault.pause = Some(Affected { nodes }),
            FaultKind::PowerLoss => fault.power_off = Some(Affected { nodes }),
            FaultKind::Crash | FaultKind::LostDisk => {
                let back = if kind == FaultKind::Crash {
                    self.pick(&[Back::Remembering, Back::Snapshot])
                } else {
                    Back::Empty
                };
                if self.one_in(3) {
                    fault.restart = Some(Restart {
                        back,
                        ..self.in_groups(nodes, lasts)
                    });
                } else {
                    fault.crash = Some(Crash { nodes, back });
                }
            }
            FaultKind::GracefulRestart => {
                fault.restart = Some(Restart {
                    shutdown: true,
                    back: self.pick(&[Back::Remembering, Back::Snapshot]),
                    ..self.in_groups(nodes, lasts)
                });
            }
            FaultKind::Leave if self.one_in(2) => fault.leave = Some(Affected { nodes }),
            FaultKind::Leave => {
                fault.restart = Some(Restart {
                    leave: true,
                    ..self.in_groups(nodes, lasts)
                });
            }
            FaultKind::WrongClock => {
                let offset = Span(Duration::from_millis(
                    self.pick(&[100, 5_000, 70_000, 3_600_000]),
                ));
                let is_ahead = self.one_in(2);
                fault.wall_clock = Some(WallClock {
                    nodes,
                    ahead: is_ahead.then_some(offset),
                    behind: (!is_ahead).then_some(offset),
                });
            }
            FaultKind::ClockDrift => {
                let ppm = self.pick(&[-10_000, 10_000]);
                fault.drift = Some(Drift { nodes, ppm });
            }
            FaultKind::FullDisk => fault.full_disk = Some(Affected { nodes }),
            FaultKind::NewAddress => fault.relocate = Some(Affected { nodes }),
            FaultKind::ClusterRestart => {
                let nodes = self.founders(size)?;
                fault.restart = Some(Restart {
                    shutdown: true,
                    back: Back::Snapshot,
                    ..self.in_groups(nodes, lasts)
                });
            }
            FaultKind::ClusterPowerLoss => {
                let nodes = self.founders(size)?;
                fault.power_off = Some(Affected { nodes });
            }
            FaultKind::ColdStart | FaultKind::NewMembers => return None,
        }
        fault.lasts = fault.restart.is_none().then_some(Span(lasts));
        Some(fault)
    }

    /// Moves from 1 to `most` nodes out of `pool`. Small numbers are likelier.
    fn take_from(&mut self, pool: &mut Vec<usize>, most: usize) -> Nodes {
        let widest = 1 + self.below(most as u64);
        let count = 1 + self.below(widest);
        let taken = (0..count).map(|_| pool.swap_remove(self.below(pool.len() as u64) as usize));
        let mut nodes = Vec::from_iter(taken);
        nodes.sort_unstable();
        Nodes::these(&nodes)
    }

    /// Returns up to a third of the nodes, and at least one.
    pub(super) fn few(&mut self) -> Nodes {
        let mut pool = Vec::from_iter(0..self.nodes);
        self.take_from(&mut pool, self.nodes.div_ceil(3).min(MOST_NODES))
    }

    /// Returns all nodes but those that start late, unless they are too many to stop.
    fn founders(&self, size: usize) -> Option<Nodes> {
        let nodes = if self.nodes == size {
            Nodes::All
        } else {
            Nodes::range(0, self.nodes)
        };
        (size <= MOST_STOPPED).then_some(nodes)
    }

    /// Draws a partition. A partial one leaves at least one node that reaches both sides.
    fn cut(&mut self, is_partial: bool) -> Option<Partition> {
        if self.nodes < 2 + usize::from(is_partial) {
            return None;
        }
        let mut pool = Vec::from_iter(0..self.nodes);
        let side = self.take_from(&mut pool, self.nodes / 2);
        let most = pool.len() - 1;
        Some(Partition {
            side,
            other: is_partial.then(|| self.take_from(&mut pool, most)),
            one_way: self.one_in(4),
            traffic: Traffic::All,
            refuse: false,
        })
    }

    /// Draws a rolling restart that takes up to `time`.
    fn in_groups(&mut self, nodes: Nodes, time: Duration) -> Restart {
        let count = nodes.len(self.nodes);
        let at_once = count.div_ceil(1 + self.below(8) as usize);
        let down = time.as_millis() as u64 / count.div_ceil(at_once) as u64;
        Restart {
            at_once: Part::Count(at_once),
            ..Restart::new(nodes, Span(Duration::from_millis(down)))
        }
    }
}
