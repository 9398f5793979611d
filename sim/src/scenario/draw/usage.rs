//! What applications and operators do in a random scenario: work, late joins and key rotations.

use std::time::Duration;

use super::{Draw, NEW_KEY, OLD_KEY, add, fault_at, repeated, seconds};
use crate::scenario::format::fault::{Affected, Fault, Join, Namesake, RotateKey};
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::{Share, Span};
use crate::scenario::format::work::query::Query;
use crate::scenario::format::work::{Churn, Event, Work};

impl Draw {
    pub(super) fn work(&mut self) -> Vec<Work> {
        let mut work = Vec::new();
        let until = |end, every| repeated(every, Span::default(), seconds(end));
        if !self.one_in(3) {
            let every = self.span(50, 10_000);
            // These fit in the smallest packet, even with encryption.
            let nodes = Nodes::All;
            let payload = self.pick(&[0, 10, 100, 350]);
            add(&mut work, until(150, every)).event = Some(Event { nodes, payload });
        }
        if self.one_in(3) {
            let every = self.span(100, 10_000);
            add(&mut work, until(150, every)).tags = Some(Affected { nodes: Nodes::All });
        }
        if self.one_in(3) {
            let every = self.span(500, 20_000);
            add(&mut work, until(150, every)).query = Some(self.query());
        }
        if self.one_in(4) {
            let every = self.span(1_000, 20_000);
            let nodes = self.some();
            let away = self.span(12_000, 40_000);
            let crash = self.one_in(2);
            add(&mut work, until(90, every)).churn = Some(Churn { nodes, away, crash });
        }
        if self.one_in(8) {
            let every = self.span(100, 10_000);
            add(&mut work, until(90, every)).leave = Some(Affected { nodes: self.some() });
        }
        work
    }

    fn query(&mut self) -> Query {
        Query {
            nodes: Nodes::All,
            payload: self.pick(&[0, 10, 100]),
            timeout: None,
            relays: self.pick(&[0, 0, 2]),
        }
    }

    /// Starts the nodes from index `first` on, all at once or one after the other.
    pub(super) fn latecomers(
        &mut self,
        first: usize,
        faults: &mut Vec<Fault>,
        work: &mut Vec<Work>,
    ) {
        let nodes = Nodes::range(first, self.nodes);
        if first == self.nodes {
            return;
        }
        if self.one_in(2) {
            let replay = self.one_in(2);
            let at = self.span(0, 90_000);
            add(faults, fault_at(at)).join = Some(Join {
                nodes,
                replay,
                through: None,
            });
        } else {
            let from = self.span(0, 30_000);
            let every = self.span(10, 5_000);
            add(work, repeated(every, from, seconds(90))).join = Some(Affected { nodes });
        }
    }

    /// Starts the last node under the name of another.
    pub(super) fn namesake(&mut self) -> Fault {
        let [of, through] = [(); 2].map(|()| self.below(self.nodes as u64) as usize);
        let mut fault = fault_at(self.span(0, 90_000));
        fault.namesake = Some(Namesake {
            nodes: Nodes::these(&[self.nodes]),
            of: of.into(),
            through: (self.one_in(2) && !self.heals).then(|| through.into()),
        });
        fault
    }

    /// Sometimes has three nodes send a query that all must answer, once the views agree again.
    pub(super) fn last_query(&mut self, scenario: &mut Model, settled: Duration) {
        let network = &scenario.network;
        let lossless = [network.loss, network.flip, network.truncate] == [Share::default(); 3];
        let asked = scenario.work.iter().any(|work| work.query.is_some());
        let apart = scenario.faults.iter().any(|it| it.namesake.is_some());
        if !lossless || asked || apart || !scenario.groups.is_empty() || !self.one_in(4) {
            return;
        }
        let mut query = self.query();
        let within = Some(seconds(20));
        scenario.expect.answered_by_all_within = within;
        let mut any = || self.below(scenario.cluster.nodes as u64) as usize;
        query.nodes = Nodes::these(&[0, any(), any()]);
        query.timeout = within;
        add(&mut scenario.faults, fault_at(Span(settled))).query = Some(query);
    }

    /// Installs, uses and removes a key, ten seconds apart. A node that misses a step is locked out.
    pub(super) fn rotation(&mut self) -> [Fault; 3] {
        let at = self.span(5_000, 90_000).0;
        let by = self.any().into();
        [0, 1, 2].map(|step| Fault {
            rotate: Some(RotateKey {
                by,
                install: (step == 0).then(|| NEW_KEY.to_owned()),
                use_key: (step == 1).then(|| NEW_KEY.to_owned()),
                remove: (step == 2).then(|| OLD_KEY.to_owned()),
            }),
            ..fault_at(Span(at + Duration::from_secs(10 * step)))
        })
    }
}
