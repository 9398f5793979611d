//! The steps in which one member pauses, leaves or joins.

use std::time::Duration;

use serf_core::{Node, Status};

use super::is_accused;
use crate::World;
use crate::scenario::run::fresh_work::{FreshWork, PAUSE, Step, wait};

/// The intent and the departure take one each. Their reports and repairs cost less than one more.
const LEAVE_BROADCASTS: u64 = 3;

impl FreshWork<'_> {
    /// Pauses a member for long enough to miss a probe, but not to concern the cluster.
    pub(super) fn short_pause(&mut self, member: usize) -> Step {
        let params = &self.world.params;
        let pause = params.probe_interval * 2;
        if params.suspicion_mult < 3 || self.is_too_far() {
            return Ok(());
        }
        let before = self.total(|it| it.counters().batches + it.counters().suspicions);
        self.world.pause(member);
        self.world.run_for(pause)?;
        self.world.resume(member);
        self.world.run_for(2 * pause)?;
        let after = self.total(|it| it.counters().batches + it.counters().suspicions);
        self.require("a short pause is not announced", after == before)
    }

    /// Pauses a member until all nodes suspect it, and then has it refute.
    pub(super) fn long_pause(&mut self, member: usize) -> Step {
        let incarnation = self.world.node(member).map_or(0, Node::incarnation);
        self.world.pause(member);
        self.spreads("a suspicion", &[member], self.bypass_time(), is_accused)?;
        self.bypassed_suspect(member)?;
        self.world.resume(member);
        self.spreads("a refutation", &[member], Duration::ZERO, |it| {
            it.incarnation() > incarnation
        })?;
        self.world.run_for(PAUSE)
    }

    pub(super) fn leave_and_join(&mut self, member: usize) -> Step {
        self.nodes.retain(|&it| it != member);
        let copies = self.copies();
        self.leave(member)?;
        if self.unbatched() == 0 {
            self.require_copies("a leave takes few broadcasts", LEAVE_BROADCASTS, copies)?;
        }
        self.join(member)?;
        self.nodes.push(member);
        Ok(())
    }

    fn leave(&mut self, member: usize) -> Step {
        self.submit(member, |world| world.leave(member))?;
        self.spreads("a leave intent", &[member], Duration::ZERO, |it| {
            it.status() != Status::Alive
        })?;
        self.spreads("a departure", &[member], Duration::ZERO, |it| {
            it.status() == Status::Left
        })?;
        let is_down = |world: &World| !world.hosts[member].is_up();
        wait(self.world, self.limit, "a leave ends", is_down)?;
        self.world.run_for(PAUSE)
    }

    fn join(&mut self, member: usize) -> Step {
        let seed = self.any_member_but(member);
        self.start_and_join(member, seed, false);
        self.spreads("a join", &[member], Duration::ZERO, |it| {
            it.status() == Status::Alive
        })?;
        // The join intent follows the announcement, and advances the member clocks.
        self.world.run_for(self.prompt_limit() * 2)?;
        let clock = |node| self.world.node(node).map(Node::member_time);
        let has_spread = self.nodes.iter().all(|&it| clock(it) >= clock(member));
        self.require("a join intent reaches all nodes without repair", has_spread)?;
        self.world.run_until_converged(self.limit).map(drop)
    }
}
