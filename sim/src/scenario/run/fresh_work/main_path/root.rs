//! The steps in which the root stops, or refuses a member. Neither may keep a change from the other nodes.

use serf_core::{Dissemination, Node, Status};

use super::{LARGE_CLUSTER, is_accused};
use crate::Failure;
use crate::scenario::run::fresh_work::{FreshWork, Step};

/// Probe intervals after which a member that has joined can be the root.
const ROOT_PROBES: u32 = 12;

/// Probe intervals for which nodes may disagree about the root, because only some have heard that a member is ailing.
const AILING_PROBES: u32 = 300;

/// A failure takes a suspicion and a verdict. Two roots may each announce them.
const BATCHES_PER_FAILURE: u64 = 4;

impl FreshWork<'_> {
    /// Requires that all nodes with batches name the same root, and returns it.
    pub(super) fn common_root(&mut self) -> Result<usize, Failure> {
        let interval = self.world.params.probe_interval;
        self.world.run_for(ROOT_PROBES * interval)?;
        let deadline = self.world.now() + AILING_PROBES * interval;
        loop {
            match self.roots()[..] {
                [Some(root)] => return Ok(root),
                ref roots if self.world.now() >= deadline => {
                    let found = format!("{roots:?}");
                    return Err(self.world.failure("all nodes have the same root", found));
                }
                _ => self.world.run_for(ROOT_PROBES * interval)?,
            }
        }
    }

    /// Returns the roots that the nodes with batches name, without repetitions in a row.
    fn roots(&self) -> Vec<Option<usize>> {
        let root_of = |node: &Node| match node.dissemination() {
            Dissemination::Batches { root } => self.world.index_of(&root),
            _ => None,
        };
        let has_batches = |node: usize| !self.world.hosts[node].predates_batches;
        let nodes = self.world.nodes().filter(|it| has_batches(it.0));
        let mut roots = Vec::from_iter(nodes.map(|(_, node)| root_of(node)));
        roots.dedup();
        roots
    }

    /// Takes the root away just before a member has a refutation to report.
    pub(super) fn lost_root(&mut self, member: usize) -> Step {
        let root = self.common_root()?;
        if root == member {
            return Ok(());
        }
        let incarnation = self.world.node(member).map_or(0, Node::incarnation);
        self.world.pause(member);
        self.spreads("a suspicion", &[member], self.bypass_time(), is_accused)?;
        self.nodes.retain(|&it| it != root);
        self.world.power_off(root);
        self.world.resume(member);
        // The reporter gives up on the root, and so does the root's parent in the tree.
        let timeouts = 2 * self.bypass_time();
        self.spreads("a refutation without the root", &[member], timeouts, |it| {
            it.incarnation() > incarnation
        })?;
        let before = self.total(|it| it.counters().batches);
        // Each node has its own last round of pings, and they all end together.
        self.spreads("a failure", &[root], timeouts, |it| {
            it.status() == Status::Failed
        })?;
        let batches = self.total(|it| it.counters().batches) - before;
        let limit = BATCHES_PER_FAILURE * self.nodes.len() as u64;
        if self.has_short_links() && batches > limit {
            let found = format!("{batches} batches for {} nodes", self.nodes.len());
            return Err(self.world.failure("a failure takes few batches", found));
        }
        Ok(())
    }

    /// Switches off a member that the root alone has banned. That root acknowledges reports, and drops them.
    pub(super) fn refusing_root(&mut self) -> Step {
        // The suspicion must outlast the wait for the root.
        if self.nodes.len() < LARGE_CLUSTER || self.world.params.suspicion_mult < 3 {
            return Ok(());
        }
        let root = self.common_root()?;
        let member = self.any_member_but(root);
        let names = [self.world.name(member).clone()];
        self.world.power_off(member);
        self.set_bans(root, &names);
        self.nodes.retain(|&it| it != root && it != member);
        // The reporter waits for the root. So may the next root, if it has probed the member itself by then.
        let params = &self.world.params;
        let timeouts = 2 * (params.gossip_interval + params.probe_timeout) + self.bypass_time();
        let change = "a suspicion that the root refuses";
        self.spreads(change, &[member], timeouts, is_accused)?;
        let change = "a failure that the root refuses";
        self.spreads(change, &[member], timeouts, |it| {
            it.status() == Status::Failed
        })
    }
}
