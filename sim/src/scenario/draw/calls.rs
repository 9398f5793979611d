//! Draws the faults that strike a service at a call.
//!
//! A damaged file shows only when a process reads it, and a replicated record is lost only if all of its copies are. So
//! a fault that damages files often strikes the whole cluster, and a restart of the same nodes follows it.

use std::ops::Range;
use std::time::Duration;

use super::services::{FaultKind, MOST_NODES};
use super::{Draw, fault_at};
use crate::hosts::traps::Point::{After, Before};
use crate::hosts::traps::{Call, Effect, Point};
use crate::scenario::format::fault::{Affected, AtCall, Back, Crash, Fault, Restart};
use crate::scenario::format::values::nodes::{Nodes, Part};
use crate::scenario::format::values::units::{Share, Span};

/// The points of a fault, with the likeliest repeated: a file has just been emptied, is not synced yet, or
/// a peer has learnt what the disk may not have.
const POINTS: [Point; 14] = [
    Before(Call::Write),
    Before(Call::Write),
    Before(Call::Write),
    After(Call::Write),
    Before(Call::Sync),
    Before(Call::Sync),
    After(Call::Sync),
    Before(Call::Rename),
    After(Call::Rename),
    Before(Call::Send),
    After(Call::Send),
    After(Call::Send),
    After(Call::Send),
    After(Call::Send),
];

/// The most faults of a scenario that stop processes at any of those points.
const MOST_STOPS: u64 = 4;

/// The largest cluster that one fault strikes as a whole, unless whole clusters may lose their power. Overlapping
/// faults stop all nodes of such a cluster anyway.
const SMALL_CLUSTER: usize = 5;

/// The `times` of a fault that strikes every call for as long as it lasts.
const ALWAYS: u32 = 1_000_000;

/// The windows among which a fault that damages files takes the calmest.
const CANDIDATES: usize = 16;

/// About the time that a service takes to make its next call, or to recover from a fault.
const MARGIN: Duration = Duration::from_secs(2);

/// Draws the faults that damage the files of some nodes in one way.
type DrawDamage = fn(&mut Draw, Nodes) -> Vec<AtCall>;

fn span_of(millis: u64) -> Span {
    Span(Duration::from_millis(millis))
}

impl Draw {
    /// Adds the faults of these kinds that strike at a call, begin after `from` and end within `millis`.
    pub(super) fn add_faults_at_calls(
        &mut self,
        faults: &mut Vec<Fault>,
        kinds: &[FaultKind],
        from: u64,
        millis: u64,
    ) {
        let has = |kind| kinds.contains(&kind);
        let stops = [
            (FaultKind::Crash, Effect::Crash),
            (FaultKind::PowerLoss, Effect::PowerOff),
        ];
        let stops = Vec::from_iter(stops.into_iter().filter(|(kind, _)| has(*kind)));
        if !stops.is_empty() {
            for _ in 0..self.below(MOST_STOPS + 1) {
                let (_, effect) = self.pick(&stops);
                let stop = self.stop_at_call(effect, kinds);
                faults.push(self.in_window(stop, from..millis, millis));
            }
        }
        let damages: [(_, DrawDamage); 3] = [
            (FaultKind::PowerLoss, Self::torn_writes),
            (FaultKind::FullDisk, Self::failed_writes),
            (FaultKind::FailedSync, Self::failed_syncs),
        ];
        for (kind, draw) in damages {
            if !has(kind) || self.one_in(2) {
                continue;
            }
            let nodes = if self.one_in(6) {
                self.few()
            } else {
                self.replicas(kinds)
            };
            let mut end = Duration::ZERO;
            for damage in draw(self, nodes.clone()) {
                let damage = self.in_calm_window(damage, faults, from, millis);
                end = end.max(damage.end(self.nodes).unwrap_or_default());
                faults.push(damage);
            }
            faults.extend(self.restart_after(end, nodes, kinds, millis));
        }
    }

    /// Draws errors of one call: a single one, a few, or those of all calls.
    pub(super) fn errors(&mut self, nodes: Nodes, call: Call) -> AtCall {
        AtCall {
            times: self.pick(&[None, Some(3), Some(ALWAYS)]),
            ..AtCall::new(nodes, Before(call), Effect::Error)
        }
    }

    fn stop_at_call(&mut self, effect: Effect, kinds: &[FaultKind]) -> AtCall {
        let nodes = if self.one_in(3) {
            self.replicas(kinds)
        } else {
            self.few()
        };
        let stop = AtCall {
            lasts: Some(self.short_outage()),
            together: nodes.len(self.nodes) > 1 && self.one_in(4),
            ..AtCall::new(nodes, self.pick(&POINTS), effect)
        };
        self.at_any_call(stop)
    }

    /// If each replica is struck at its next call, that is usually for the same record. But a primary that writes first
    /// passes nothing on once it is down, so the second fault strikes it after its replicas.
    fn torn_writes(&mut self, nodes: Nodes) -> Vec<AtCall> {
        let point = self.pick(&[After(Call::Write), Before(Call::Sync)]);
        let at_once = AtCall {
            lasts: Some(self.short_outage()),
            torn: true,
            ..AtCall::new(nodes, point, Effect::PowerOff)
        };
        let second = if self.one_in(4) {
            self.at_any_call(at_once.clone())
        } else {
            AtCall {
                skip: 1,
                ..at_once.clone()
            }
        };
        vec![at_once, second]
    }

    fn failed_writes(&mut self, nodes: Nodes) -> Vec<AtCall> {
        let at_once = AtCall {
            lasts: Some(self.short_outage()),
            ..AtCall::new(nodes.clone(), Before(Call::Write), Effect::FullDisk)
        };
        let anywhere = AtCall {
            lasts: Some(self.short_outage()),
            ..AtCall::new(nodes, self.pick(&POINTS), Effect::FullDisk)
        };
        vec![at_once, self.at_any_call(anywhere)]
    }

    fn failed_syncs(&mut self, nodes: Nodes) -> Vec<AtCall> {
        let at_once = AtCall::new(nodes, Before(Call::Sync), Effect::Error);
        vec![at_once.clone(), self.at_any_call(at_once)]
    }

    /// Calls come in bursts, and a fault hardly ever begins within one. So only chance reaches the later calls.
    fn at_any_call(&mut self, fault: AtCall) -> AtCall {
        AtCall {
            chance: self
                .pick(&[None, Some(0.5), Some(0.2), Some(0.05)])
                .map(Share),
            times: self.pick(&[None, Some(3), Some(8)]),
            ..fault
        }
    }

    /// Many outages are so short that peers still wait for the node, or are in the same election.
    fn short_outage(&mut self) -> Span {
        span_of(self.pick(&[10, 50, 200, 1_000]))
    }

    /// Returns nodes that have all copies of some record, if the cluster is small enough for that.
    fn replicas(&mut self, kinds: &[FaultKind]) -> Nodes {
        let most = if kinds.contains(&FaultKind::ClusterPowerLoss) {
            MOST_NODES
        } else {
            SMALL_CLUSTER
        };
        if self.nodes <= most {
            Nodes::range(0, self.nodes)
        } else {
            self.few()
        }
    }

    /// Returns a fault `within` these milliseconds that waits for several seconds, but a quarter of `millis` at most.
    fn in_window(&mut self, at_call: AtCall, within: Range<u64>, millis: u64) -> Fault {
        let lasts = (3_000 + self.below(7_000)).min(millis / 4);
        let latest = within.end - lasts;
        let at = within.start + self.below(latest.saturating_sub(within.start));
        Fault {
            lasts: Some(span_of(lasts)),
            at_call: Some(at_call),
            ..fault_at(span_of(at))
        }
    }

    /// Returns a fault in the first three quarters of `millis`, at whose start few `others` are in effect. A record that
    /// another fault keeps from being confirmed would be no loss.
    fn in_calm_window(
        &mut self,
        at_call: AtCall,
        others: &[Fault],
        from: u64,
        millis: u64,
    ) -> Fault {
        let nodes = self.nodes;
        let overlaps = |fault: &Fault| {
            let start = fault.at.0;
            let overlapping = others.iter().filter(|other| {
                other.at.0 < start + MARGIN
                    && other.end(nodes).is_none_or(|end| start < end + MARGIN)
            });
            overlapping.count()
        };
        let candidates =
            (0..CANDIDATES).map(|_| self.in_window(at_call.clone(), from..millis * 3 / 4, millis));
        candidates
            .min_by_key(overlaps)
            .expect("there are candidates")
    }

    /// Draws a restart of `nodes` with their disks, in the quarter of `millis` after `end`, if `kinds` has one.
    fn restart_after(
        &mut self,
        end: Duration,
        nodes: Nodes,
        kinds: &[FaultKind],
        millis: u64,
    ) -> Option<Fault> {
        let restarts = [
            FaultKind::Crash,
            FaultKind::PowerLoss,
            FaultKind::GracefulRestart,
        ];
        let kind = restarts.into_iter().find(|kind| kinds.contains(kind))?;
        let delay = span_of((1_000 + self.below(4_000)).min(millis / 8));
        let down = self.short_outage().min(span_of(millis / 8));
        let mut fault = fault_at(Span(end + delay.0));
        let back = Back::Snapshot;
        match kind {
            FaultKind::Crash => fault.crash = Some(Crash { nodes, back }),
            FaultKind::PowerLoss => fault.power_off = Some(Affected { nodes }),
            _ => {
                fault.restart = Some(Restart {
                    at_once: Part::Count(nodes.len(self.nodes)),
                    shutdown: true,
                    back,
                    ..Restart::new(nodes, down)
                });
            }
        }
        fault.lasts = fault.restart.is_none().then_some(down);
        Some(fault)
    }
}
