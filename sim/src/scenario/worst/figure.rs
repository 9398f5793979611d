//! The figures that a search can make worse, and their value in one run.

use std::cmp::Ordering;
use std::time::Duration;

use serde::Serialize;
use serf_core::Instant;

use super::gauge::Gauge;
use crate::node_set::NodeSet;
use crate::scenario::format::fault::{Affected, Fault};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Expect;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;
use crate::scenario::format::work::{Event, Work};
use crate::scenario::judge::convergence::Convergence;

/// A figure of a run. Higher is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    /// The seconds from the end of the last fault that changed a view until the last change of a view.
    Convergence,
    /// The most seconds for which a node listed a crashed member as alive.
    Detection,
    /// The most seconds that an event took from its sender to a node. One that is refused never arrives.
    EventLatency,
    /// How often a node marked a running member as failed.
    FalseFailures,
    /// The mean bytes that a node sent per second.
    Traffic,
}

/// The nodes that a figure covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Among {
    /// Every node.
    All,
    /// The nodes that no fault touches, and only what they see of each other. Convergence covers their whole views.
    Untouched,
}

/// The value of a figure in one run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Reading {
    /// The value, in the unit of its figure.
    pub value: f64,
    /// Whether the run ended first, so that the value is only a lower bound.
    pub is_open: bool,
}

impl Reading {
    /// Orders readings from the best to the worst. An open one is worse than any other.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Ordering {
        let by_value = self.value.total_cmp(&other.value);
        self.is_open.cmp(&other.is_open).then(by_value)
    }

    /// Returns `true` unless the value is known to be within the limit.
    #[must_use]
    pub fn exceeds(&self, limit: f64) -> bool {
        self.is_open || self.value > limit
    }
}

fn stops_nodes(fault: &Fault) -> bool {
    fault.crash.is_some() || fault.power_off.is_some()
}

impl Model {
    /// Runs the scenario with its own seed, and returns the figure. Returns `None` if the run had nothing
    /// to measure, or once `goes_on` returns `false`.
    ///
    /// The checks and expectations are off, because a violation would end the run before the figure is known.
    pub fn measure(
        &self,
        figure: Figure,
        among: Among,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Option<Reading> {
        let observers = self.nodes_among(among, |_| true);
        // Detection is measured on crashed nodes, so a crash does not exclude a node from the subjects.
        let subjects = match figure {
            Figure::Detection => self.nodes_among(among, |fault| !stops_nodes(fault)),
            _ => observers.clone(),
        };
        let gauge = Gauge::new(figure, observers, subjects, !self.expect.allow_refusals);
        let model = Self {
            expect: Expect::default(),
            ..self.clone()
        };
        let mut world = model.world(self.seed, vec![Box::new(gauge)]).ok()?;
        world.go_on_with_only(Gauge::NAME);
        let (report, world) = model.run_world(self.seed, Ok(world), &mut |_| goes_on());
        if report.stopped || !self.has_begun(&report) {
            return None;
        }
        let began = Duration::from_secs_f64(report.began_at);
        let last_fault = Instant::ZERO + began + model.converging_from();
        let calm = Convergence::origin(&world).unwrap_or(last_fault);
        world.find_check::<Gauge>()?.reading(&world, began, calm)
    }

    /// Returns the nodes that a figure covers, if only the faults that `counts` accepts touch a node.
    fn nodes_among(&self, among: Among, counts: fn(&Fault) -> bool) -> NodeSet {
        let count = self.cluster.nodes;
        let mut nodes = NodeSet::from_iter(0..count);
        if among == Among::Untouched {
            let faults = self.faults.iter();
            for fault in faults.filter(|fault| fault.query.is_none() && counts(fault)) {
                for node in fault.touched(count, self.seed) {
                    nodes.remove(node);
                }
            }
        }
        nodes
    }

    /// Returns the scenario with a crash or with events if the figure needs them.
    /// Also returns the node that it has chosen to crash. `window` is the time in which faults are added.
    pub(super) fn prepared_for(&self, figure: Figure, window: Duration) -> (Self, Option<usize>) {
        let mut model = self.clone();
        let mut victim = None;
        if figure == Figure::Detection && !self.faults.iter().any(stops_nodes) {
            let last = self.cluster.nodes - self.cluster.late - 1;
            victim = Some(last);
            model.expect.down_at_end = self.expect.down_at_end.map(|down| down + 1);
            model.faults.push(Fault {
                at: Span(window / 2),
                power_off: Some(Affected {
                    nodes: Nodes::these(&[last]),
                }),
                ..Fault::default()
            });
        }
        if figure == Figure::EventLatency && self.work.iter().all(|work| work.event.is_none()) {
            model.work.push(Work {
                every: Span(Duration::from_secs(1)),
                until: Some(Span(window)),
                event: Some(Event {
                    nodes: Nodes::All,
                    payload: 100,
                }),
                ..Work::default()
            });
        }
        (model, victim)
    }
}
