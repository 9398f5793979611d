//! Healthy, reachable members are not declared failed, and do not stay failed after a fault.

use std::collections::BTreeMap;
use std::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use serf_core::{Cause, Event, Instant, MemberEventKind, Status};

use super::node_set::NodeSet;
use super::reachability::Reachability;
use super::{Check, Observation, Tally, Wants, What, settling_time};
use crate::chronicle::{Excuse, Verdicts, cause};
use crate::hosts::State;
use crate::world::World;

/// Checks for false positives of the failure detector.
///
/// - A healthy node never declares a member failed that was running, and reachable by datagrams from
///   it and from most of the cluster, throughout. With the `lan` settings that means the last three
///   seconds on lossless links, and the longest suspicion timeout on links that lose up to a tenth.
///   Nodes with [`Lifeguard::suspicion`](serf_core::Lifeguard::suspicion) off are exempt.
/// - Any other failure between two healthy, connected nodes is reversed within the
///   [settling time](super::settling_time) of the last fault that affected them or the network.
///   Nodes that share a name are exempt.
///
/// The tally counts every running node that is declared failed. It is a false failure if it breaks
/// the first rule, or if no fault of the last minute explains it, other than packet loss.
/// [`FalseFailures::none`] accepts no false failure of either kind.
#[derive(Debug, Clone, Default)]
pub struct FalseFailures {
    strict: bool,
    /// Since when, by observer and member.
    held: Vec<BTreeMap<u32, Instant>>,
    /// How many pairs that is.
    followed: usize,
    verdicts: Verdicts,
    reachability: Reachability,
    /// Those that are taken for failed and count as false failures already.
    counted: HashSet<usize, FixedState>,
    /// The members that each observer lists as left.
    left: BTreeMap<usize, NodeSet>,
    total: u64,
}

/// Pairs that are followed at once; a storm makes more of them than are worth their memory.
const FOLLOWED: usize = 1 << 20;

/// A node to which something was done so recently may still be suspected for it, whoever says so.
const GRACE: Duration = Duration::from_secs(60);

impl FalseFailures {
    /// Accepts no false failure.
    #[must_use]
    pub fn none() -> Self {
        Self {
            strict: true,
            ..Self::default()
        }
    }

    /// A running node is taken for failed, perhaps by one more: is that a false failure?
    fn is_false(seen: &Observation<'_>, member: usize, excuse: Option<Excuse>) -> bool {
        let world = seen.world;
        let (observer, subject) = (&world.hosts[seen.node], &world.hosts[member]);
        if !subject.is_healthy()
            || !observer.is_healthy()
            || !world.network().connects(seen.node, member)
        {
            return false;
        }
        let rested = |since| seen.at.since(since) > GRACE;
        matches!(excuse, Some(Excuse::None | Excuse::Network))
            || rested(subject.disturbed)
                && rested(observer.disturbed)
                && rested(world.network.disturbed)
    }
}

/// The member may have taken another name since, which it is known by.
fn takes_for_failed(world: &World, observer: usize, member: usize) -> bool {
    let known = world.node(observer);
    let known = known.and_then(|it| it.member(world.name(member)));
    known.is_some_and(|it| it.status() == Status::Failed)
}

impl Check for FalseFailures {
    fn name(&self) -> &'static str {
        if self.strict {
            "no healthy, reachable member is taken for failed"
        } else {
            "no healthy, reachable member stays failed"
        }
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::WAITS | Wants::DEEDS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        self.reachability.observe(seen);
        let excuse = self.verdicts.observe(seen);
        if matches!(seen.what, What::Started { .. }) {
            self.left.remove(&seen.node);
        }
        let What::Event(Event::Member(change)) = seen.what else {
            return Ok(());
        };
        let failed = change.kind == MemberEventKind::Failed;
        let leaves = change.kind == MemberEventKind::Leave;
        if !failed && !leaves && self.followed == 0 && !self.left.contains_key(&seen.node) {
            return Ok(());
        }
        let world = seen.world;
        let Some(member) = world.index_of(change.member.name()) else {
            return Ok(());
        };
        let left = self.left.entry(seen.node).or_default();
        let had_left = left.contains(member);
        match leaves {
            true => left.insert(member),
            false => left.remove(member),
        }
        if self.held.len() <= seen.node {
            self.held.resize_with(seen.node + 1, BTreeMap::new);
        }
        let held = &mut self.held[seen.node];
        if !failed {
            self.followed -= usize::from(held.remove(&(member as u32)).is_some());
            return Ok(());
        }
        if !matches!(world.state(member), State::Running | State::Paused) {
            return Ok(());
        }
        // A change from left to failed is no verdict: the member was already down at this node.
        if !had_left
            && change.cause != Cause::LeaveWithdrawn
            && let Some(window) =
                self.reachability
                    .throughout(world, seen.node, member, &change.member)
        {
            self.total += 1;
            return Err(format!(
                "node {} declared {} failed, which it and most of the cluster could reach for the \
                 last {window:?}: {}",
                seen.node,
                change.member.name(),
                cause(&change.cause)
            ));
        }
        // It may have an excuse, and has to be alive again some time after that is gone.
        if self.followed < FOLLOWED {
            self.followed += usize::from(held.insert(member as u32, seen.at).is_none());
        }
        if excuse.is_some() {
            self.counted.remove(&member);
        }
        if !self.counted.contains(&member) && Self::is_false(seen, member, excuse) {
            self.counted.insert(member);
            self.total += 1;
            if self.strict {
                let why = excuse.unwrap_or(Excuse::None).as_str();
                return Err(format!(
                    "node {} takes {} for failed, {why}: {}",
                    seen.node,
                    change.member.name(),
                    cause(&change.cause)
                ));
            }
        }
        Ok(())
    }

    fn glance(&mut self, world: &World) {
        self.reachability.glance(world);
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        if self.followed == 0 || !world.network().is_fair(&world.params) {
            return Ok(());
        }
        let Some(bound) = settling_time(&world.params, world.len()) else {
            return Ok(());
        };
        if world.now().since(world.network.disturbed) <= bound {
            return Ok(());
        }
        let pairs = self.held.iter().enumerate().flat_map(|(observer, held)| {
            held.iter()
                .map(move |(member, since)| (observer, *member as usize, *since))
        });
        for (observer, member, since) in pairs {
            let (one, other) = (&world.hosts[observer], &world.hosts[member]);
            let disturbed = one.disturbed.max(other.disturbed);
            let since = since.max(disturbed);
            if world.now().since(since) > bound
                && one.is_healthy()
                && other.is_healthy()
                && !world.is_contested(observer)
                && !world.is_contested(member)
                && world.cluster_of(observer) == world.cluster_of(member)
                && takes_for_failed(world, observer, member)
            {
                let name = world.name(member);
                return Err(format!(
                    "node {observer} has taken {name} for failed for more than {bound:?}"
                ));
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let (all, unexplained) = self.verdicts.counts();
        vec![
            ("running nodes taken for failed", all),
            ("false failures", self.total),
            ("taken for failed for no known reason", unexplained),
        ]
    }
}
