//! The steps that require each kind of membership change to cross a large cluster promptly.
//!
//! Repair would hide a broken report or batch, but it follows the probes, and so takes several probe
//! intervals to reach all nodes. From the first node to the last, these steps allow two gossip
//! intervals, and the timeouts that their fault explains.
//!
//! - `lone`: changes of one member
//! - `mass`: many joins and failures at once, and the end of a partition
//! - `root`: changes that the root does not pass on
//! - `tree`: the cost of a broadcast

mod lone;
mod mass;
mod root;
mod tree;

use std::time::Duration;

use serf_core::{Member, Name, Node, Status};

use super::{FreshWork, Step};
use crate::world::{POLL_INTERVAL, World};

/// The cluster stays above 32 members although these steps stop one.
const LARGE_CLUSTER: usize = 34;

/// The largest cluster in which many members change at once. The cost of that is quadratic.
const MAX_MASS_CLUSTER: usize = 500;

/// The members without batches that the smallest such cluster still serves through gateways.
const FEW_UNBATCHED: usize = 2;

/// The one-way trips of an update: to the root, and down a tree of depth five.
const HOPS: u32 = 6;

/// How long a link may hold a payload back in order to fill a packet.
const LINK_DELAY: Duration = Duration::from_millis(2);

/// What the manual lets the timeout of a link add to its round trips.
const RETRY_MARGIN: Duration = Duration::from_millis(205);

/// On longer links, a first guess of the round-trip time can cause a retransmission.
const SHORT_LATENCY: Duration = Duration::from_millis(5);

/// Returns `true` if a member is a suspect, or has been one.
fn is_accused(member: &Member) -> bool {
    member.suspected() || member.status() == Status::Failed
}

impl FreshWork<'_> {
    /// Returns `true` if the manual promises batches, and the same timing, to all nodes.
    pub(super) fn is_uniform_and_large(&self) -> bool {
        let mut hosts = self.world.hosts.iter();
        self.nodes.len() >= LARGE_CLUSTER
            && self.world.is_tree_only()
            && self.world.running().count() == self.nodes.len()
            && self.world.params.lifeguard.suspicion
            && self.world.settling_time().is_some()
            && self.unbatched() <= FEW_UNBATCHED
            && hosts.all(|it| *it.params == *self.world.params)
    }

    pub(super) fn main_path(&mut self) -> Step {
        let root = self.common_root()?;
        let member = self.any_member_but(root);
        // An older version gossips what it learns, and suspects a member at its first missed probe.
        if self.unbatched() > 0 {
            return self.leave_and_join(member);
        }
        self.short_pause(member)?;
        self.long_pause(member)?;
        self.single_copy()?;
        self.leave_and_join(member)?;
        // These would dominate the statistics of a scenario that is about something else.
        if self.is_audit && self.nodes.len() <= MAX_MASS_CLUSTER && self.pick(&[false, true]) {
            self.scale_up()?;
            self.lost_zone()?;
        }
        self.lost_root(member)?;
        self.refusing_root()
    }

    /// Returns the number of nodes that have the tree, but no batches.
    fn unbatched(&self) -> usize {
        let hosts = self.world.hosts.iter();
        hosts.filter(|it| it.predates_batches).count()
    }

    /// Returns a node that has batches, other than `node`.
    fn any_member_but(&mut self, node: usize) -> usize {
        let mut others = self.nodes.clone();
        others.retain(|&it| it != node && !self.world.hosts[it].predates_batches);
        self.pick(&others)
    }

    /// Runs until all other nodes have a change of each of `members`. Once one of them has it, the rest must
    /// follow promptly. `allowance` adds to that time.
    fn spreads(
        &mut self,
        change: &str,
        members: &[usize],
        allowance: Duration,
        has_change: impl Fn(&Member) -> bool,
    ) -> Step {
        let mut peers = self.nodes.clone();
        peers.retain(|it| !members.contains(it));
        let has = |world: &World, node: usize, name: &Name| {
            let member = world.node(node).and_then(|it| it.member(name));
            member.is_some_and(|it| has_change(&it))
        };
        let lacking =
            |world: &World, name: &Name| peers.iter().filter(|&&it| !has(world, it, name)).count();
        let limit = self.prompt_limit() + allowance;
        let began = self.world.now();
        let names = members.iter().map(|&it| self.world.name(it).clone());
        let mut unknown = Vec::from_iter(names);
        // The changes that some nodes have, each with its deadline. The earliest comes first.
        let mut spreading = Vec::new();
        loop {
            let now = self.world.now();
            let is_known = |name: &mut Name| lacking(self.world, name) < peers.len();
            let known = unknown.extract_if(.., is_known);
            spreading.extend(known.map(|name| (name, now + limit)));
            spreading.retain(|(name, _)| lacking(self.world, name) > 0);
            let pause = match (spreading.first(), unknown.first()) {
                (None, None) => return Ok(()),
                (Some((name, deadline)), _) if *deadline <= now => {
                    let count = lacking(self.world, name);
                    let what = format!("{change} reaches all nodes without repair");
                    let found = format!("{count} lack that of {name} after {limit:?}");
                    return Err(self.world.failure(&what, found));
                }
                (_, Some(name)) if now.since(began) >= self.limit => {
                    let what = format!("{change} reaches a first node");
                    let found = format!("none has that of {name} after {:?}", self.limit);
                    return Err(self.world.failure(&what, found));
                }
                (Some((_, deadline)), _) => deadline.since(now).min(POLL_INTERVAL),
                (None, Some(_)) => POLL_INTERVAL,
            };
            self.world.run_for(pause)?;
        }
    }

    /// Returns how long an update may take. A report and a batch may each be held for a gossip interval.
    fn prompt_limit(&self) -> Duration {
        let travel = HOPS * (self.world.network.longest_latency() + LINK_DELAY);
        2 * self.world.params.gossip_interval + travel
    }

    /// Returns how long a link may wait before its peer is bypassed: for the ack of a packet, and then of a poll.
    fn bypass_time(&self) -> Duration {
        2 * (self.world.network.longest_latency() * 4 + RETRY_MARGIN)
    }

    /// Returns `true` if no link retransmits without cause, so that packets can be counted.
    fn has_short_links(&self) -> bool {
        self.world.network.longest_latency() <= SHORT_LATENCY
    }

    fn total(&self, count: impl Fn(&Node) -> u64) -> u64 {
        let nodes = self.nodes.iter().filter_map(|&it| self.world.node(it));
        nodes.map(count).sum()
    }
}
