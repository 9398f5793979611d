//! Adds to a random scenario with a heal step: rolling restarts, slow links, admission
//! rules, wrong wall clocks, full queues, overload and large clusters.

use std::time::Duration;

use super::{Draw, add, fault_at, repeated, seconds};
use crate::check::settling_time;
use crate::scenario::format::fault::{
    Affected, Back, Crash, Fault, Join, Links, Restart, WallClock,
};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::admission::Rule;
use crate::scenario::format::tables::deployment::Deployment;
use crate::scenario::format::values::nodes::{Nodes, Part};
use crate::scenario::format::values::units::Span;
use crate::scenario::format::work::{Event, Work};
use crate::scenario::run::phases::TAIL;

/// The most faults in a large cluster, where each costs time quadratic in its size.
const LARGE_CLUSTER_FAULTS: usize = 3;

/// The longest rolling restart.
const RESTART_MILLIS: u64 = 60_000;

impl Draw {
    /// Returns the size of a large cluster, for one seed in a hundred.
    pub(super) fn large_cluster(&mut self) -> Option<usize> {
        // The smaller sizes are likelier.
        let widest = 1 + self.below(200);
        let nodes = 100 + self.below(widest) as usize;
        self.one_in(100).then_some(nodes)
    }

    /// Reduces the faults and work of a large cluster. Key changes and joins depend on each other,
    /// so they stay.
    pub(super) fn thin_out(scenario: &mut Model) {
        let mut count = 0;
        scenario.faults.retain(|fault| {
            let is_kept = matches!(fault.kind(), "rotate" | "join");
            count += usize::from(!is_kept);
            is_kept || count <= LARGE_CLUSTER_FAULTS
        });
        for work in scenario.work.iter_mut().filter(|it| it.join.is_none()) {
            work.every = work.every.max(seconds(3));
        }
    }

    pub(super) fn rolling_restart(&mut self, scenario: &mut Model) {
        if self.nodes < 2 || !self.one_in(8) {
            return;
        }
        let count = self.nodes;
        let groups = 1 + self.below(12);
        let down = self.span(100, RESTART_MILLIS / groups);
        let mut restart = Restart::new(Nodes::range(0, self.nodes), down);
        restart.at_once = Part::Count(count.div_ceil(groups as usize));
        restart.every = self
            .one_in(2)
            .then_some(Span(Duration::from_millis(RESTART_MILLIS / groups)));
        match self.below(5) {
            0 => restart.leave = true,
            1 => restart.back = Back::Empty,
            2 => restart.back = Back::Snapshot,
            3 => (restart.back, restart.shutdown) = (Back::Snapshot, true),
            _ => {}
        }
        if self.one_in(2) {
            restart.tags = Some([("version".to_owned(), "2".to_owned())].into());
        }
        add(&mut scenario.faults, fault_at(self.span(0, 80_000))).restart = Some(restart);
    }

    pub(super) fn slow_links(&mut self, scenario: &mut Model) {
        if self.nodes < 2 || !self.one_in(8) {
            return;
        }
        let latency = self.latency(5, [3_000, 3_000, 500]);
        let burst = self.burst_loss();
        let links = Links {
            one_way: self.one_in(3),
            latency: Some(latency),
            burst,
            ..Links::new(self.some())
        };
        add(&mut scenario.faults, self.period()).link = Some(links);
    }

    /// Gives some or all nodes an admission rule, and adds nodes that it refuses. Those try to join,
    /// and stop before the end, because the checks make no promises about them.
    pub(super) fn admission(&mut self, scenario: &mut Model) -> Option<Rule> {
        if self.nodes < 2 || !self.one_in(8) {
            return None;
        }
        let nodes = self.pick(&[true, false]).then(|| self.some());
        let first = scenario.cluster.nodes;
        let count = 1 + self.below(2) as usize;
        let refused = Nodes::range(first, first + count);
        scenario.cluster.nodes += count;
        scenario.cluster.late += count;
        let at = self.span(0, 60_000);
        let duration = self.span(1_000, 80_000);
        add(&mut scenario.faults, fault_at(at)).join = Some(Join {
            nodes: refused.clone(),
            replay: self.one_in(2),
            through: None,
        });
        let stop = add(&mut scenario.faults, fault_at(Span(at.0 + duration.0)));
        let back = Back::default();
        let leaves = self.one_in(2);
        match refused.clone() {
            nodes if leaves => stop.leave = Some(Affected { nodes }),
            nodes => stop.crash = Some(Crash { nodes, back }),
        }
        Some(Rule {
            nodes: nodes.unwrap_or(Nodes::All),
            refuse: Some(refused),
        })
    }

    /// Draws one to three seeds among the first nodes, and snapshots for all nodes or none.
    pub(super) fn deployment(&mut self) -> Deployment {
        let count = 1 + self.below(self.nodes.min(3) as u64) as usize;
        Deployment {
            seeds: Some(Nodes::range(0, count)),
            by_name: self.one_in(2),
            snapshots: self.one_in(2).then_some(Nodes::All),
        }
    }

    /// Draws faults that overlap with the work that they affect.
    pub(super) fn host_faults(&mut self, workloads: &[Work]) -> Vec<Fault> {
        let mut faults = Vec::new();
        for work in workloads {
            let mut fault = Fault::default();
            if self.nodes < 2 || !self.one_in(2) {
                continue;
            } else if work.message.is_some() {
                fault.full_queue = Some(Affected { nodes: self.some() });
            } else if work.state.is_some() {
                let offset = seconds(self.pick(&[5, 70, 3_600, 30 * 86_400]));
                let ahead = !self.one_in(3);
                fault.wall_clock = Some(WallClock {
                    nodes: self.some(),
                    ahead: ahead.then_some(offset),
                    behind: (!ahead).then_some(offset),
                });
            } else {
                continue;
            }
            let delay = self.span(0, 5_000);
            fault.lasts = self.period().lasts;
            fault.at = Span(work.from.0 + delay.0);
            faults.push(fault);
        }
        if self.nodes > 1 && self.one_in(6) {
            add(&mut faults, self.period()).full_disk = Some(Affected { nodes: Nodes::All });
        }
        faults
    }

    /// Has one node of a small cluster send more at once than its broadcast queues accept.
    pub(super) fn overload(&mut self, scenario: &mut Model) -> Option<Work> {
        // Nodes on the memberlist wire format cannot send events larger than a packet.
        if !(2..=8).contains(&self.nodes) || !scenario.groups.is_empty() || !self.one_in(8) {
            return None;
        }
        scenario.config.user_event_size_limit = Some(9_216);
        let from = self.span(0, 90_000);
        let every = seconds(1);
        let nodes = Nodes::All;
        let payload = 9_000;
        let mut load = repeated(every, from, Span(from.0 + every.0));
        load.event = Some(Event { nodes, payload });
        load.burst = Some(150);
        Some(load)
    }
}

impl Model {
    /// Ends the run soon after the settling time, which depends on the final size and settings.
    pub(super) fn fit_duration(&mut self) {
        let params = self.params().expect("drawn within bounds");
        let settling = settling_time(&params, self.cluster.nodes);
        let settling = settling.expect("drawn with both intervals");
        self.lasts = Span(self.calm_from().max(self.busy_until()) + settling + TAIL);
        self.expect.converged_within = Some(Span(settling));
    }
}
