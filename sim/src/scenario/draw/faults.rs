//! The faults of a random scenario.

use super::{Draw, add, fault_at};
use crate::scenario::format::fault::{
    Affected, Back, Crash, Drift, Fault, Flap, ForceLeave, Links, Narrow, Partition, Poison,
    ReuseAddress, Slander, Slow, Stutter, Traffic,
};
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::{Node, Nodes};
use crate::scenario::format::values::units::Share;

/// Kinds of faults that can be drawn.
pub(super) const KINDS: u64 = 17;

impl Draw {
    pub(super) fn fault(&mut self, kind: u64) -> Fault {
        let fault = self.period();
        let nodes = self.some();
        self.complete(fault, kind, nodes)
    }

    /// Draws a fault of these nodes.
    pub(super) fn fault_of(&mut self, kind: u64, nodes: Nodes) -> Fault {
        let fault = self.period();
        self.complete(fault, kind, nodes)
    }

    fn complete(&mut self, mut fault: Fault, kind: u64, nodes: Nodes) -> Fault {
        match kind {
            0 => {
                let back = self.pick(&[Back::Remembering, Back::Snapshot, Back::Empty]);
                fault.crash = Some(Crash { nodes, back });
            }
            1 => fault.pause = Some(Affected { nodes }),
            2 => {
                let stops = self.span(50, 10_000);
                let runs = self.span(10, 2_000);
                fault.stutter = Some(Stutter { nodes, stops, runs });
            }
            3 => {
                let per_input = self.span(1, 500);
                fault.slow = Some(Slow { nodes, per_input });
            }
            4 => {
                let ppm = self.pick(&[-500_000, -10_000, 10_000, 200_000, 1_000_000]);
                fault.drift = Some(Drift { nodes, ppm });
            }
            5 => {
                fault.narrow = Some(Narrow {
                    nodes,
                    bytes_per_second: 100 + self.below(10_000),
                    queue: 1_000 + self.below(100_000),
                });
            }
            14 if self.nodes > 2 => {
                let by = self.any();
                let of = (0..).map(|_| self.any()).find(|&it| it != by).unwrap_or(0);
                let by = by.into();
                let of = of.into();
                fault.reuse_address = Some(ReuseAddress { by, of });
            }
            6 | 7 | 14 => fault.partition = Some(self.partition(nodes)),
            8 => fault.network = Some(self.network()),
            9 => fault.relocate = Some(Affected { nodes }),
            10 => fault.rename = Some(Affected { nodes }),
            11 => {
                fault.leave = Some(Affected { nodes });
                fault.lasts = Some(self.span(10_000, 60_000));
            }
            12 => fault.block = Some(Affected { nodes }),
            13 => self.forgery(&mut fault, nodes),
            15 => {
                let back = Back::Snapshot;
                fault.crash = Some(Crash { nodes, back });
                fault.lasts = Some(self.span(100, 20_000));
            }
            _ => {
                let by = Node(0);
                let prune = self.one_in(2);
                fault.force_leave = Some(ForceLeave { by, nodes, prune });
                fault.lasts = None;
            }
        }
        fault
    }

    /// Returns a fault that has a start and a duration, but no kind yet.
    pub(super) fn period(&mut self) -> Fault {
        let mut fault = fault_at(self.span(0, 90_000));
        fault.lasts = Some(self.span(500, 60_000));
        fault
    }

    /// Sometimes puts nodes behind NATs for a while.
    pub(super) fn translators(mut self, scenario: &mut Model) {
        self.nodes = scenario.cluster.nodes;
        if self.one_in(8) {
            let nodes = self.some();
            add(&mut scenario.faults, self.period()).translate = Some(Affected { nodes });
        }
    }

    /// Adds to some worlds a fault that makes nodes accuse healthy members: a firewall that rejects
    /// briefly, a long partition, loss of outgoing packets, or a flapping link.
    pub(super) fn gray_failure(mut self, scenario: &mut Model) {
        self.nodes = scenario.cluster.nodes;
        if !self.one_in(4) {
            return;
        }
        let side = self.some();
        let fault = add(&mut scenario.faults, fault_at(self.span(0, 60_000)));
        fault.lasts = Some(self.span(40_000, 90_000));
        if self.one_in(2) {
            let refuse = self.one_in(2);
            if refuse {
                fault.lasts = Some(self.span(3_000, 8_000));
            }
            fault.partition = Some(Partition {
                side,
                other: None,
                one_way: false,
                traffic: Traffic::All,
                refuse,
            });
        } else {
            let flap = self.one_in(2).then(|| Flap {
                down: self.span(1_000, 30_000),
                up: self.span(1_000, 30_000),
            });
            fault.link = Some(Links {
                one_way: flap.is_none(),
                loss: Some(Share(self.pick(&[0.5, 0.8, 1.0]))),
                flap,
                ..Links::new(side)
            });
        }
    }

    fn partition(&mut self, side: Nodes) -> Partition {
        let other = self.one_in(3).then(|| self.some());
        let one_way = self.one_in(3);
        let partial = self.maybe(2, &[Traffic::Datagrams, Traffic::Streams]);
        let traffic = partial.unwrap_or(Traffic::All);
        Partition {
            other: other.and_then(|other| without(other, &side)),
            side,
            one_way,
            traffic,
            refuse: self.one_in(3) && traffic != Traffic::Datagrams,
        }
    }

    /// Forges messages. The Lamport times are implausible, because a plausible one is rightly accepted.
    fn forgery(&mut self, fault: &mut Fault, nodes: Nodes) {
        let by = (self.below(self.nodes as u64) as usize).into();
        if self.one_in(2) {
            let time = self.pick(&[None, Some(1 << 33), Some(1 << 62)]);
            fault.poison = Some(Poison { by, nodes, time });
            fault.lasts = None;
        } else {
            fault.slander = Some(Slander {
                by,
                nodes,
                about: self.some(),
                suspect: self.one_in(2),
                every: self.span(100, 5_000),
            });
        }
    }
}

/// Returns the nodes that are not in `others`, if there are any.
fn without(nodes: Nodes, others: &Nodes) -> Option<Nodes> {
    let (Nodes::These(mut nodes), Nodes::These(others)) = (nodes, others) else {
        return None;
    };
    nodes.retain(|node| !others.contains(node));
    (!nodes.is_empty()).then_some(Nodes::These(nodes))
}
