//! Which nodes were healthy, and which paths were good, judged by the delay and loss that they really had.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind};

use super::keys::Keys;
use super::{Claim, History, Standing, Terms};
use crate::check::{Observation, Settles, What, WorkKind};
use crate::hosts::{Gap, Host};
use crate::network::Network;
use crate::node_set::NodeSet;
use crate::world::{Excuse, World};

/// The least time that a node or a path gets to recover from a fault of its own, and the same in probe intervals.
const SHORTEST_RECOVERY: Duration = Duration::from_secs(60);
const RECOVERY_PROBES: u32 = 60;

/// How far back claims and their recovery can reach.
const HORIZON: Duration = Duration::from_secs(1_800);

/// A healthy node keeps an input waiting for at most this part of a probe timeout.
const PROMPT_PARTS: u32 = 20;

/// Round trips that work may take in a calm cluster: a tree of depth five, and a response.
const ROUND_TRIPS: u32 = 6;

/// Two nodes have a relay if at least one member in this many has a good path to both.
const RELAY_SHARE: usize = 10;

/// Deadlines apply while at most one running member in this many is sick.
const SICK_SHARE: usize = 4;

/// The terms between pairs: work is due as in a calm cluster, unless one of the two or their path is at fault.
#[derive(Debug, Clone)]
pub(super) struct Health {
    except: NodeSet,
    networks: History<Network>,
    keys: Keys,
    /// When each node last had a narrow uplink, a NAT, a drifting clock or a full queue.
    impaired: BTreeMap<usize, Instant>,
    /// When a node has last gained a member, by both of them.
    joins: BTreeMap<(usize, usize), Instant>,
}

/// Returns how long a node or a path may need to recover from a fault of its own.
pub(super) fn recovery(world: &World) -> Duration {
    SHORTEST_RECOVERY.max(RECOVERY_PROBES * world.params.probe_interval)
}

/// Returns `true` if the path between two nodes passes traffic, but is not good.
fn passes_badly(network: &Network, world: &World, one: usize, other: usize) -> bool {
    network.are_neighbours(one, other) && !network.is_good(one, other, &world.params)
}

impl Health {
    pub(super) fn new(except: NodeSet) -> Self {
        Self {
            except,
            networks: History::new(HORIZON),
            keys: Keys::default(),
            impaired: BTreeMap::new(),
            joins: BTreeMap::new(),
        }
    }

    /// Notes the impairments that delay no input. It visits every node.
    pub(super) fn sample(&mut self, world: &World) {
        let is_impaired = |&node: &usize| {
            let host = &world.hosts[node];
            host.translated.is_some()
                || host.is_queue_full()
                || host.clock.error() > Host::TOLERATED_PPM
        };
        let impaired = (0..world.len()).filter(is_impaired);
        for node in impaired.chain(world.network.narrow_nodes()) {
            self.impaired.insert(node, world.now());
        }
        for node in 0..world.len() {
            self.keys.update(world, node);
        }
    }

    /// Returns why a node is not a regular member since shortly before `at`. Its delays and its end do not count.
    pub(super) fn irregularity(&self, world: &World, node: usize, at: Instant) -> Option<Excuse> {
        let host = &world.hosts[node];
        let is_recent = |time: Instant| time + recovery(world) > at;
        Excuse::first([
            (self.is_named(node), Excuse::Named),
            (host.leaving, Excuse::Stopped),
            (
                host.started > Instant::ZERO && is_recent(host.started),
                Excuse::Rejoining,
            ),
            (host.refused || world.is_contested(node), Excuse::NoMember),
            (!world.uses_tree(node), Excuse::Gossip),
            (
                self.impaired.get(&node).copied().is_some_and(is_recent),
                Excuse::Unhealthy,
            ),
        ])
    }

    /// Returns why a node has not been healthy since shortly before `at`. Its end does not count.
    pub(super) fn ailment(&self, world: &World, node: usize, at: Instant) -> Option<Excuse> {
        let prompt = world.params.probe_timeout / PROMPT_PARTS;
        let mut holds = world.hosts[node]
            .holds
            .after(at - recovery(world), world.now());
        let is_slow = holds.any(|gap| gap.length() > prompt);
        self.irregularity(world, node, at)
            .or(is_slow.then_some(Excuse::Unresponsive))
    }

    /// Returns why a node has not been running and healthy since shortly before `at`.
    pub(super) fn absence(&self, world: &World, node: usize, at: Instant) -> Option<Excuse> {
        if !world.hosts[node].is_up() {
            return Some(Excuse::Stopped);
        }
        self.ailment(world, node, at)
    }

    /// Returns `true` if the path between two nodes has been good since shortly before `at`.
    pub(super) fn is_good(&self, world: &World, one: usize, other: usize, at: Instant) -> bool {
        let is_poor = |network: &Network| !network.is_good(one, other, &world.params);
        let mut gaps = self
            .networks
            .gaps(at - recovery(world), world.now(), is_poor);
        one == other || gaps.next().is_none()
    }

    /// Returns the holds of `node` since shortly before `at`, newest first. An outage continues into the next hold if the
    /// node has had no fair chance to be heard in between.
    pub(super) fn stalls(&self, world: &World, node: usize, at: Instant) -> Vec<Gap> {
        let mut stalls: Vec<Gap> = Vec::new();
        for hold in world.hosts[node].holds.after(at - recovery(world), at) {
            if let Some(next) = stalls.last_mut()
                && hold.length() >= world.params.probe_interval
                && self.was_unheard(world, node, hold.until, next.from)
            {
                next.from = hold.from;
            } else {
                stalls.push(hold);
            }
        }
        stalls
    }

    /// Returns for how long some running member had been unable to reach `node`, or had lost datagrams on the path to it, if
    /// that lasted until less than a probe timeout before `at`.
    pub(super) fn cut_before(&self, world: &World, node: usize, at: Instant) -> Duration {
        let is_cut = |network: &Network| {
            let mut peers = world.running().filter(|&peer| peer != node);
            peers.any(|peer| {
                !network.are_neighbours(node, peer) || network.loses_datagrams(node, peer)
            })
        };
        let since = at - world.params.probe_timeout;
        let cuts = self.networks.gaps(since, world.now(), is_cut);
        at.since(cuts.map(|cut| cut.from).fold(at, Instant::min))
    }

    /// Returns `true` if a time was shorter than a probe timeout, and the paths from `node` to most others were poor or cut in it.
    fn was_unheard(&self, world: &World, node: usize, from: Instant, until: Instant) -> bool {
        let is_poor_peer = |&peer: &usize| {
            let is_poor = |network: &Network| !network.is_good(node, peer, &world.params);
            let mut gaps = self.networks.gaps(from, world.now(), is_poor);
            peer != node && gaps.any(|gap| gap.from <= from && until <= gap.until)
        };
        until.since(from) < world.params.probe_timeout
            && 2 * world.running().filter(is_poor_peer).count() > world.running().count()
    }

    /// Returns `true` if two nodes have had a common key since shortly before `at`.
    pub(super) fn share_key(&self, world: &World, one: usize, other: usize, at: Instant) -> bool {
        !self
            .keys
            .were_apart(world, one, other, at - recovery(world))
    }

    /// Returns why two nodes have not been members of one cluster since shortly before `at`. Other checks judge whether
    /// they may lose each other, and how soon they have to be one cluster again.
    pub(super) fn separation(
        &self,
        world: &World,
        one: usize,
        other: usize,
        at: Instant,
    ) -> Option<Excuse> {
        let is_stranger = |node, peer| {
            let joined = self.joins.get(&(node, peer));
            !world.lists_alive(node, peer)
                || joined.is_some_and(|&time| time + recovery(world) > at)
        };
        Excuse::first([
            (!self.share_key(world, one, other, at), Excuse::NoCommonKey),
            (
                is_stranger(one, other) || is_stranger(other, one),
                Excuse::Rejoining,
            ),
        ])
    }

    /// Returns an excuse if many members have been sick since shortly before `at`, as `origin` sees them. Work depends on
    /// others to forward it, and a failure on others to confirm it.
    ///
    /// A member counts if it is unhealthy, if it has a poor path although it is in the same region, or if it shares no key
    /// with `origin`. One that is cut off does not.
    pub(super) fn epidemic(&self, world: &World, origin: usize, at: Instant) -> Option<Excuse> {
        let region = |node| world.node(node)?.local().tags().remove("region");
        let lacks_key = |node: usize| {
            !self.share_key(world, origin, node, at) && world.network.are_neighbours(origin, node)
        };
        let is_sick = |&node: &usize| {
            let ailment = self.ailment(world, node, at);
            matches!(ailment, Some(Excuse::Unhealthy | Excuse::Unresponsive))
                || self.was_poor(world, origin, node, at) && region(origin) == region(node)
                || lacks_key(node)
        };
        let sick = world.running().filter(is_sick).count();
        (sick * SICK_SHARE > world.running().count()).then_some(Excuse::ManySick)
    }

    /// Returns `true` if the path between two nodes has passed traffic, but badly, since shortly before `at`.
    fn was_poor(&self, world: &World, one: usize, other: usize, at: Instant) -> bool {
        let is_poor = |network: &Network| passes_badly(network, world, one, other);
        let mut gaps = self
            .networks
            .gaps(at - recovery(world), world.now(), is_poor);
        one != other && gaps.next().is_some()
    }

    /// Returns the number of healthy nodes that have had a good path to all of `ends`.
    pub(super) fn peers_of(&self, world: &World, ends: &[usize], at: Instant) -> usize {
        let is_peer = |&node: &usize| {
            self.absence(world, node, at).is_none()
                && ends.iter().all(|&end| self.is_good(world, end, node, at))
        };
        (0..world.len()).filter(is_peer).count()
    }

    /// Returns `true` if two nodes have had good relays, and their own path has not changed lately.
    fn have_relays(&self, world: &World, one: usize, other: usize, at: Instant) -> bool {
        let is_connected = |network: &Network| network.are_neighbours(one, other);
        let mut connected = self
            .networks
            .gaps(at - recovery(world), world.now(), is_connected);
        connected.next().is_none()
            && self.peers_of(world, &[one, other], at) * RELAY_SHARE >= world.len()
    }
}

impl Terms for Health {
    fn observe(&mut self, seen: &Observation<'_>) {
        match seen.what {
            What::Network(_) => {
                let network = seen.world.network.significant_topology();
                self.networks.record(seen.at, Some(network));
            }
            What::Event(Event::KeyringChanged) => self.keys.update(seen.world, seen.node),
            What::Event(Event::Member(change))
                if change.kind == MemberEventKind::Join && seen.at > Instant::ZERO =>
            {
                if let Some(member) = seen.world.host_of(&change.member) {
                    self.joins.insert((seen.node, member), seen.at);
                }
            }
            _ => {}
        }
    }

    fn refresh(&mut self, world: &World) {
        if self.networks.is_empty() {
            let network = world.network.significant_topology();
            self.networks.record(Instant::ZERO, Some(network));
        }
    }

    fn is_named(&self, node: usize) -> bool {
        self.except.contains(node)
    }

    fn standing(&self, world: &World, claim: Claim) -> Standing {
        let Claim {
            kind,
            origin,
            node,
            since,
            bound,
        } = claim;
        let absence = |node| self.absence(world, node, since);
        if let Some(excuse) = absence(node).or_else(|| absence(origin)) {
            return Standing::Excused(excuse);
        }
        let due = if self.is_good(world, origin, node, since) {
            since + bound + ROUND_TRIPS * world.network.usual_round_trip(origin, node)
        } else if self.have_relays(world, origin, node, since) {
            since + Settles::deadline(world)
        } else {
            return Standing::Excused(Excuse::PoorPath);
        };
        // A direct message has no forwarder. At most it needs a relay, and good ones exist.
        let has_forwarders = kind != WorkKind::Message;
        self.separation(world, origin, node, since)
            .or_else(|| has_forwarders.then(|| self.epidemic(world, origin, since))?)
            .map_or(Standing::Due(due), Standing::Excused)
    }
}
