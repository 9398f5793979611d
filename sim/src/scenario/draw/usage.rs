//! What applications and operators do in a random scenario: work, late joins and key rotations.

use std::time::Duration;

use super::Draw;
use crate::scenario::fault::{Fault, Join, Whom};
use crate::scenario::work::{Churn, Event, Work};
use crate::scenario::{Namesake, Nodes, Query, RotateKey, Scenario, Share, Span};

impl Draw {
    pub(super) fn work(&mut self) -> Vec<Work> {
        let mut work = Vec::new();
        let until = Some(Span(Duration::from_secs(150)));
        if !self.one_in(3) {
            work.push(Work {
                until,
                every: self.span(50, 10_000),
                event: Some(Event {
                    nodes: Nodes::All,
                    // These fit in the smallest packet, even with encryption.
                    payload: self.pick(&[0, 10, 100, 350]),
                }),
                ..Work::default()
            });
        }
        if self.one_in(3) {
            work.push(Work {
                until,
                every: self.span(100, 10_000),
                tags: Some(Whom { nodes: Nodes::All }),
                ..Work::default()
            });
        }
        if self.one_in(3) {
            work.push(Work {
                until,
                every: self.span(500, 20_000),
                query: Some(Query {
                    nodes: Nodes::All,
                    payload: self.pick(&[0, 10, 100]),
                    timeout: None,
                    relays: self.pick(&[0, 0, 2]),
                }),
                ..Work::default()
            });
        }
        let until = Some(Span(Duration::from_secs(90)));
        if self.one_in(4) {
            let every = self.span(1_000, 20_000);
            let nodes = self.some();
            work.push(Work {
                until,
                every,
                churn: Some(Churn {
                    nodes,
                    away: self.span(12_000, 40_000),
                    crash: self.one_in(2),
                }),
                ..Work::default()
            });
        }
        if self.one_in(8) {
            let every = self.span(100, 10_000);
            let nodes = self.some();
            work.push(Work {
                until,
                every,
                leave: Some(Whom { nodes }),
                ..Work::default()
            });
        }
        work
    }

    /// Starts the nodes from index `from` on, all at once or one after the other.
    pub(super) fn latecomers(&mut self, from: usize) -> (Option<Fault>, Option<Work>) {
        let nodes = Nodes::range(from, self.nodes);
        if from == self.nodes {
            return (None, None);
        }
        if self.one_in(2) {
            let replay = self.one_in(2);
            let fault = Fault {
                at: self.span(0, 90_000),
                join: Some(Join {
                    nodes,
                    replay,
                    through: None,
                }),
                ..Fault::default()
            };
            return (Some(fault), None);
        }
        let work = Work {
            from: self.span(0, 30_000),
            until: Some(Span(Duration::from_secs(90))),
            every: self.span(10, 5_000),
            join: Some(Whom { nodes }),
            ..Work::default()
        };
        (None, Some(work))
    }

    /// Starts the last node under the name of another.
    pub(super) fn namesake(&mut self) -> Fault {
        let of = self.below(self.nodes as u64) as usize;
        let through = self.below(self.nodes as u64) as usize;
        Fault {
            at: self.span(0, 90_000),
            namesake: Some(Namesake {
                nodes: Nodes::these(&[self.nodes]),
                of: of.into(),
                through: (self.one_in(2) && !self.heals).then(|| through.into()),
            }),
            ..Fault::default()
        }
    }

    /// Sometimes has three nodes send a query that all must answer, once the views agree again.
    pub(super) fn last_query(&mut self, scenario: &mut Scenario, settled: Duration) {
        let network = &scenario.network;
        let lossless = [network.loss, network.flip, network.truncate] == [Share::default(); 3];
        let asked = scenario.work.iter().any(|work| work.query.is_some());
        let apart = scenario.faults.iter().any(|it| it.namesake.is_some());
        if !lossless || asked || apart || !scenario.groups.is_empty() || !self.one_in(4) {
            return;
        }
        let within = Span(Duration::from_secs(20));
        scenario.expect.answered_by_all_within = Some(within);
        let (payload, relays) = (self.pick(&[0, 10, 100]), self.pick(&[0, 0, 2]));
        let mut any = || self.below(scenario.cluster.nodes as u64) as usize;
        let askers = [0, any(), any()];
        scenario.faults.push(Fault {
            at: Span(settled),
            query: Some(Query {
                nodes: Nodes::these(&askers),
                payload,
                timeout: Some(within),
                relays,
            }),
            ..Fault::default()
        });
    }

    /// Installs, uses and removes a key, ten seconds apart. A node that misses a step is locked out.
    pub(super) fn rotation(&mut self) -> [Fault; 3] {
        let (at, by) = (self.span(5_000, 90_000).0, self.any().into());
        [0, 1, 2].map(|step| Fault {
            at: Span(at + Duration::from_secs(10 * step)),
            rotate: Some(RotateKey {
                by,
                install: (step == 0).then(|| super::NEW_KEY.to_owned()),
                use_key: (step == 1).then(|| super::NEW_KEY.to_owned()),
                remove: (step == 2).then(|| super::OLD_KEY.to_owned()),
            }),
            ..Fault::default()
        })
    }
}
