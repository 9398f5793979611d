//! No node takes another's word for a failure.

use serf_core::{Event, MemberEventKind};

use super::lone_failure::LoneFailure;
use crate::check::{Check, Observation, Operation, Tally, Verdict, What};
use crate::node_set::NodeSet;
use crate::world::World;

/// Checks that each node sends a datagram to the victim of a lone failure before it marks it as failed.
///
/// A member that has really stopped fails with or without that ping, so no view shows its absence.
#[derive(Debug, Clone, Default)]
pub(crate) struct Verification {
    lone: LoneFailure,
    victim: Option<usize>,
    /// The nodes that have sent a datagram to the victim since it stopped.
    senders: NodeSet,
    judged: u64,
}

impl Check for Verification {
    describe! { "each node pings a member before it marks it as failed", MEMBER_EVENTS | DATAGRAMS | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        self.lone.observe(seen);
        match (seen.what, self.victim) {
            (What::Done(Operation::Crash), _) => {
                self.victim = self.lone.applies(world).then_some(node);
                self.senders = NodeSet::default();
            }
            (What::Datagram { to, .. }, Some(victim)) if to == world.address_of(victim) => {
                self.senders.insert(node);
            }
            (What::Event(Event::Member(change)), Some(victim))
                if change.kind == MemberEventKind::Failed
                    && seen.index_of(&change.member) == Some(victim)
                    && world.hosts[node].params.lifeguard.suspicion
                    && self.lone.applies(world) =>
            {
                self.judged += 1;
                if !self.senders.contains(node) {
                    bail!("node {node} has sent nothing to node {victim} since that stopped");
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.lone.sample(world);
    }

    fn tally(&self) -> Tally {
        vec![("verified failures", self.judged)]
    }
}
