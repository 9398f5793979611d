//! The faults and work that a user adds to a live run. Each is scheduled and recorded.

use std::time::Duration;

use super::{Live, SOON};
use crate::Op;
use crate::hosts::State;
use crate::scenario::format::fault::{Back, Crash, Fault, Join, Partition, Traffic};
use crate::scenario::format::plan::{Plan, draws};
use crate::scenario::format::tables::network::Network;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::{Share, Span};
use crate::scenario::format::work::{Event, Work};

impl Live {
    /// Crashes those of the nodes that are running.
    pub fn crash(&mut self, nodes: &[usize]) {
        let nodes = self.those(nodes, |state| state == State::Running);
        self.fault(nodes, |nodes| Fault {
            crash: Some(Crash {
                nodes,
                back: Back::default(),
            }),
            ..Fault::default()
        });
    }

    /// Restarts nodes that are down, and joins them through a running node.
    pub fn start_again(&mut self, nodes: &[usize]) {
        let nodes = self.those(nodes, |state| matches!(state, State::Down | State::Left));
        self.fault(nodes, |nodes| Fault {
            join: Some(Join {
                nodes,
                replay: false,
                through: None,
            }),
            ..Fault::default()
        });
    }

    /// Partitions these nodes from all others, until [`Live::heal`].
    pub fn cut(&mut self, side: &[usize]) {
        let side = self.those(side, |_| true);
        if side.len() < self.world.len() {
            self.fault(side, |side| Fault {
                partition: Some(Partition {
                    side,
                    other: None,
                    one_way: false,
                    traffic: Traffic::All,
                    refuse: false,
                }),
                ..Fault::default()
            });
        }
    }

    /// Heals all partitions.
    pub fn heal(&mut self) {
        let at = self.next();
        if self.end(at, |fault| fault.partition.is_some()) {
            self.world.schedule(at - self.ran, Op::HealAll);
        }
    }

    /// Returns the typical link latency, excluding regions, and the packet loss.
    #[must_use]
    pub fn network(&self) -> (Duration, f64) {
        let network = self.network_now();
        (network.link().latency.usual(), network.loss.0)
    }

    fn network_now(&self) -> &Network {
        let lasting = self
            .scenario
            .faults
            .iter()
            .rev()
            .filter(|it| it.lasts.is_none());
        let mut lasting = lasting.filter(|it| it.at.0 <= self.ran.max(self.done));
        let network = lasting.find_map(|it| it.network.as_ref());
        network.unwrap_or(&self.scenario.network)
    }

    /// Changes the latency and the packet loss. `None` keeps the current value.
    pub fn set_network(&mut self, latency: Option<Duration>, loss: Option<f64>) {
        let now = self.network_now();
        let mut network = Network {
            latency: latency.map(|it| Times::Constant(Span(it))).or(now.latency),
            loss: loss.map_or(now.loss, |it| Share(it.clamp(0.0, 1.0))),
            ..now.clone()
        };
        if let Some(regions) = &mut network.regions {
            // A fault cannot name regions.
            regions.names.clear();
        }
        let at = self.next();
        self.end(at, |fault| fault.network.is_some());
        self.world
            .schedule(at - self.ran, Op::SetLinks(network.link()));
        if network.link() != self.scenario.network.link() {
            self.scenario.faults.push(Fault {
                at: Span(at),
                network: Some(network),
                ..Fault::default()
            });
        }
    }

    /// Sends a user event from a node, if it is running.
    pub fn event(&mut self, node: usize) {
        let nodes = self.those(&[node], |state| state == State::Running);
        if nodes.is_empty() {
            return;
        }
        let at = self.next();
        let work = Work {
            every: Span(Duration::from_secs(1)),
            from: Span(at),
            until: Some(Span(at + SOON)),
            event: Some(Event {
                nodes: Nodes::these(&nodes),
                payload: 64,
            }),
            ..Work::default()
        };
        let now = Work {
            from: Span(at - self.ran),
            until: Some(Span(at - self.ran + SOON)),
            ..work.clone()
        };
        now.plan(
            &mut self.world,
            self.scenario.lasts.0,
            &mut draws(self.seed, &work),
        );
        self.scenario.work.push(work);
    }

    /// Returns those of `nodes` that exist and whose state matches.
    fn those(&self, nodes: &[usize], is: impl Fn(State) -> bool) -> Vec<usize> {
        let there = nodes
            .iter()
            .copied()
            .filter(|node| *node < self.world.len());
        there.filter(|node| is(self.world.state(*node))).collect()
    }

    /// Schedules and records a fault of these nodes.
    fn fault(&mut self, nodes: Vec<usize>, of: impl FnOnce(Nodes) -> Fault) {
        if nodes.is_empty() {
            return;
        }
        let at = self.next();
        let fault = Fault {
            at: Span(at),
            ..of(Nodes::these(&nodes))
        };
        let now = Fault {
            at: Span(at - self.ran),
            ..fault.clone()
        };
        let rng = &mut draws(self.seed, &fault);
        let network = &self.scenario.network;
        now.plan(&mut Plan::of(&now, &mut self.world, network, rng));
        self.scenario.faults.push(fault);
    }

    /// Returns the time of the next intervention.
    fn next(&mut self) -> Duration {
        self.done = self.ran.max(self.done) + SOON;
        self.done
    }

    /// Records the end of the matching open faults. Returns `true` if there were any.
    fn end(&mut self, at: Duration, is: impl Fn(&Fault) -> bool) -> bool {
        let faults = self.scenario.faults.iter_mut();
        let lasting = faults.filter(|it| is(it) && it.lasts.is_none() && it.at.0 <= at);
        let ended = lasting.map(|it| it.lasts = Some(Span(at.saturating_sub(it.at.0).max(SOON))));
        ended.count() > 0
    }
}
