//! `expect.missing_at_once`: a limit on the members that a view lacks at one moment.

use std::collections::BTreeMap;

use serf_core::{Event, MemberEventKind};

use super::evidence::listed;
use crate::check::{Account, Check, Observation, Tally, Verdict, What, describe};
use crate::node_set::NodeSet;
use crate::rows::grown;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::Part;
use crate::world::{WARM_UP, World};

/// Makes up for a share that a float holds as slightly less.
const ROUNDING: f64 = 1e-9;

/// Counts the members that each running node does not list as alive, whether they run or not.
///
/// A node counts as a member, and its view is judged, once it has had the time to join.
#[derive(Debug, Default)]
pub(super) struct Missing {
    most: usize,
    except: NodeSet,
    members: NodeSet,
    /// By node: at least the number of members that it lacks. Only a new maximum needs an exact count.
    estimates: Vec<usize>,
    peak: usize,
    account: Account,
}

impl Model {
    /// Returns the limit as a count. A share is rounded down, because one more member would exceed it.
    pub(in crate::scenario) fn most_missing(&self) -> Option<usize> {
        Some(match self.expect.missing_at_once? {
            Part::Count(most) => most,
            Part::Percent(percent) => {
                (self.cluster.nodes as f64 * percent / 100.0 + ROUNDING) as usize
            }
        })
    }
}

impl Missing {
    pub(super) const PEAK: &str = "most members missing from a view";

    pub(super) fn at_most(most: usize, except: NodeSet) -> Self {
        Self {
            most,
            except,
            ..Self::default()
        }
    }

    pub(super) fn requirement(most: usize) -> String {
        format!("at most {most} members are missing from a view at once")
    }

    pub(super) fn account(&self) -> Account {
        let mut account = self.account.clone();
        if let Some(violation) = &mut account.violation {
            violation.found += &format!("; {} at most in the whole run", self.peak);
        }
        account
    }

    fn has_joined(&self, world: &World, node: usize) -> bool {
        let host = &world.hosts[node];
        let had_time = host.is_founder || host.started + WARM_UP <= world.now();
        host.is_up() && had_time && !host.leaving && !host.refused && !self.except.contains(node)
    }

    /// Counts the members that a view lacks.
    fn judge(&mut self, world: &World, node: usize) -> usize {
        let is_missing =
            |&member: &usize| world.is_together(node, member) && !world.lists_alive(node, member);
        let missing = Vec::from_iter(self.members.iter().filter(is_missing));
        let count = missing.len();
        self.peak = self.peak.max(count);
        if count <= self.most {
            self.account.met += 1;
        } else if self.account.violation.is_none() {
            let names = listed(missing.into_iter().map(|member| world.name(member)));
            let found = format!("node {node} lacks {count}: {names}");
            self.account
                .add_unmet(world.now(), world.now(), found, None);
        }
        count
    }
}

impl Check for Missing {
    describe!(
        "few members are missing at once",
        MEMBER_EVENTS | OPERATIONS
    );

    /// Finds a peak between two samples.
    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        // A node can stop before the first sample.
        if matches!(seen.what, What::Done(_))
            && seen.world.hosts[seen.node].is_founder
            && !self.except.contains(seen.node)
        {
            self.members.insert(seen.node);
        }
        if let What::Event(Event::Member(change)) = seen.what
            && matches!(
                change.kind,
                MemberEventKind::Failed | MemberEventKind::Leave
            )
            && self.has_joined(seen.world, seen.node)
        {
            let estimate = *grown(&mut self.estimates, seen.node) + 1;
            self.estimates[seen.node] = if estimate > self.peak {
                self.judge(seen.world, seen.node)
            } else {
                estimate
            };
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        let joined = Vec::from_iter((0..world.len()).filter(|&node| self.has_joined(world, node)));
        for &node in &joined {
            self.members.insert(node);
        }
        // Equal views share one count.
        let mut counts = BTreeMap::new();
        for node in joined {
            let view = world.node(node).map(|own| own.view_digest());
            let count = *counts
                .entry(view)
                .or_insert_with(|| self.judge(world, node));
            *grown(&mut self.estimates, node) = count;
        }
    }

    fn tally(&self) -> Tally {
        vec![(Self::PEAK, self.peak as u64)]
    }
}
