//! Two connected nodes do not know different things for long, whatever was lost.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Instant, Node, Status};

use super::ledger::uses_native_wire;
use super::{Check, Tally, Wants};
use crate::world::World;

/// The probe intervals for which two connected nodes may hold different things of members: those of a
/// small cluster have asked everybody by then.
const MOST: u32 = 10;

/// So many nodes are compared at each glance, those that have held the same for the longest: each comparison goes
/// through all members.
const COMPARED: usize = 8;

/// Checks that anti-entropy repairs what gossip missed.
///
/// While the world is [quiet](World::quiet_since), two nodes that list each other as alive must not
/// disagree about a member for more than ten probe intervals without receiving an update.
///
/// It skips worlds that use the memberlist wire format or a `retransmit_mult` of 1. It also ignores
/// whether a member has failed, which each node verifies itself.
#[derive(Debug, Clone, Default)]
pub struct Differences {
    /// What each node holds, and since when.
    held: Vec<Option<(u64, Instant)>>,
    wrong: Option<String>,
    comparisons: u64,
    longest: Duration,
}

impl Differences {
    fn judge(&mut self, world: &World, quiet: Instant) {
        // Of each cluster, by what they hold, the node that has held it for the longest.
        let mut clusters = BTreeMap::<_, BTreeMap<u64, (Duration, usize)>>::new();
        for node in world.running() {
            if let Some((digest, since)) = self.held[node] {
                let lasts = world.now().since(since.max(quiet));
                let cluster = (world.cluster_of(node), world.hosts[node].apart);
                let held = clusters.entry(cluster).or_default().entry(digest);
                let longest = held.or_default();
                *longest = (*longest).max((lasts, node));
            }
        }
        for held in clusters.values() {
            self.comparisons += 1;
            let mut held: Vec<_> = held.values().copied().collect();
            held.sort_unstable_by(|one, other| other.cmp(one));
            held.truncate(COMPARED);
            for (nth, (one_lasts, one)) in held.iter().enumerate() {
                for (other_lasts, other) in &held[..nth] {
                    let lasts = *one_lasts.min(other_lasts);
                    if lasts > self.longest
                        && connected(world, *one, *other)
                        && let Some(what) = difference(world, *one, *other)
                    {
                        self.longest = lasts;
                        if lasts > world.params.probe_interval * MOST {
                            self.wrong = Some(format!("for {lasts:?} now, {what}"));
                        }
                    }
                }
            }
        }
    }
}

/// Returns true if each lists the other as alive at its current address, to which repair is sent,
/// and has the other's primary key.
fn connected(world: &World, one: usize, other: usize) -> bool {
    let holds = |one, other: usize| {
        let member = world.node(one).and_then(|it| it.member(world.name(other)));
        let addr = world.hosts[other].identity.addr;
        member.is_some_and(|it| it.status() == Status::Alive && it.addr() == addr)
    };
    let keyring = |node| world.node(node)?.keyring();
    let decrypts = |one, other| match (keyring(one), keyring(other)) {
        (Some(own), Some(theirs)) => own.keys().contains(theirs.primary()),
        _ => true,
    };
    holds(one, other) && holds(other, one) && decrypts(one, other) && decrypts(other, one)
}

/// What one node knows of a member and the other one has missed. Whom either suspects, or holds at another
/// address, it has to find gone before it believes what the other says.
fn difference(world: &World, one: usize, other: usize) -> Option<String> {
    for (one, other) in [(one, other), (other, one)] {
        let (knows, misses) = (world.node(one)?, world.node(other)?);
        for member in knows
            .members()
            .filter(|it| it.status() == Status::Alive && !it.suspected())
        {
            // Other nodes cannot supply an update from a member's former address.
            let subject = world.index_of(member.name());
            let moved = subject.is_some_and(|it| world.hosts[it].identity.addr != member.addr());
            if moved || world.refuses(other, member.name()) {
                continue;
            }
            let held = misses.member(member.name());
            let news = held.as_ref().is_none_or(|held| {
                let newer = held.incarnation() < member.incarnation();
                newer && held.addr() == member.addr() && !held.suspected()
            });
            if news {
                let (name, incarnation) = (member.name(), member.incarnation());
                let held = held.map(|it| (it.status(), it.incarnation()));
                return Some(format!(
                    "node {one} knows {name} at incarnation {incarnation}, and node {other} {held:?}"
                ));
            }
        }
    }
    None
}

impl Check for Differences {
    fn name(&self) -> &'static str {
        "connected nodes do not differ for long"
    }

    fn wants(&self) -> Wants {
        Wants::NOTHING
    }

    fn is_local(&self) -> bool {
        true
    }

    fn glance(&mut self, world: &World) {
        self.held.resize(world.len(), None);
        for (node, held) in self.held.iter_mut().enumerate() {
            let digest = world.node(node).map(Node::members_digest);
            *held = digest.map(|digest| match *held {
                Some((before, since)) if before == digest => (digest, since),
                _ => (digest, world.now()),
            });
        }
        if world.params.retransmit_mult > 1
            && let Some(quiet) = world.quiet_since()
            && world.running().all(|node| uses_native_wire(world, node))
        {
            self.judge(world, quiet);
        }
    }

    fn look(&mut self, _world: &World) -> Result<(), String> {
        self.wrong.take().map_or(Ok(()), Err)
    }

    fn tally(&self) -> Tally {
        vec![
            ("comparisons", self.comparisons),
            (
                "milliseconds that a difference lasted",
                self.longest.as_millis() as u64,
            ),
        ]
    }
}
