//! Two healthy nodes with a good path owe each other the deadlines of a calm cluster, during any fault elsewhere.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use serf_core::{Cause, Event, Instant, MemberEvent, MemberEventKind, Name, Node, Params};

use super::health::{Health, recovery};
use super::{Book, Books};
use crate::check::liveness::lone_failure::timeout;
use crate::check::{
    Account, Check, Observation, Operation, Verdict, What, WorkKind, longest_suspicion,
};
use crate::hosts::Gap;
use crate::node_set::NodeSet;
use crate::world::{Duty, Excuse, Symptom, World};

/// Probe intervals for work, besides its round trips. They cover a forwarder that has just stopped.
const WORK_PROBES: u32 = 2;

/// Probe intervals until some node has missed an ack of a member. One in 100,000 failures needs more.
const FIRST_PROBE_PROBES: u32 = 12;

/// The surviving members that are needed to tell a crash from a firewall: one that is refused, and two that confirm it.
/// Legacy members take no part in that.
const WITNESSES: usize = 3;

/// Checks what two [healthy](Health) nodes owe each other:
///
/// - Accepted work arrives within two probe intervals and six round trips. If only relays connect the two, it has ten
///   intervals.
/// - If one stops, the other notices that as soon as in a calm cluster.
/// - Neither marks the other as failed, unless that was unresponsive for its own shortest suspicion. Two pauses are one if it
///   ran for less than a probe timeout in between, with poor paths to most others. If some member had a cut or lossy path to it just before a
///   pause, that time counts too, up to a probe interval and a third of the suspicion.
#[derive(Debug, Clone)]
pub(crate) struct Pairs {
    work: Books<Health>,
    crashes: Vec<Crash>,
    /// Until then, nodes may list a process that has stopped, and whose host runs under another name or address by now.
    replaced_until: Instant,
    /// The observers, each with a member that it lists as left.
    left: BTreeSet<(usize, usize)>,
    /// The obligations about detection.
    account: Account,
}

#[derive(Debug, Clone)]
struct Crash {
    node: usize,
    identity: (Name, SocketAddr),
    at: Instant,
    /// Whether its host refuses connections, enough members survive to see that, and no other has stopped with it.
    is_evident: bool,
    /// The nodes whose deadline has not come yet.
    observers: NodeSet,
}

impl Crash {
    /// Returns the time that a calm cluster with these settings needs to notice it.
    fn bound(&self, params: &Params, nodes: usize) -> Duration {
        // A refused connection counts only if the node dials, and asks two others to do so.
        let notices_refusals =
            !params.refusal_timeout.is_zero() && params.stream_ping && params.indirect_checks > 1;
        let suspicion = if self.is_evident && notices_refusals {
            params.refusal_timeout
        } else {
            longest_suspicion(params, nodes)
        };
        FIRST_PROBE_PROBES * params.probe_interval + suspicion
    }
}

fn identity(world: &World, node: usize) -> (Name, SocketAddr) {
    (world.name(node).clone(), world.address_of(node))
}

impl Pairs {
    pub(crate) const NAME: &str = "healthy pairs keep the deadlines of a calm cluster";

    /// `within` replaces the two probe intervals for work.
    pub(crate) fn new(params: &Params, within: Option<Duration>, except: NodeSet) -> Self {
        let bound = within.unwrap_or(WORK_PROBES * params.probe_interval);
        let kinds = [
            WorkKind::Event,
            WorkKind::Response,
            WorkKind::Write,
            WorkKind::Message,
        ];
        Self {
            work: Books {
                terms: Health::new(except),
                books: kinds
                    .map(|kind| Book::new(kind, bound, Some(Duty::PairWork)))
                    .into(),
            },
            crashes: Vec::new(),
            replaced_until: Instant::ZERO,
            left: BTreeSet::new(),
            account: Account::default(),
        }
    }

    /// Returns the account of a run that has ended. Call it once.
    pub(crate) fn close(&self, world: &World) -> Account {
        let mut account = self.account.clone();
        for book in self.work.close(world) {
            account.merge(book.account);
        }
        // The bounds are not the scenario's, so it need not last until they have passed.
        account.open = None;
        // Not to mark a peer as failed too early is one obligation for the whole run.
        account.met += 1;
        account
    }

    fn on_crash(&mut self, seen: &Observation<'_>) {
        let world = seen.world;
        for other in &mut self.crashes {
            other.is_evident = false;
        }
        let observers = world.nodes().map(|(node, _)| node);
        let is_observer = |&node: &usize| node != seen.node && world.lists_alive(node, seen.node);
        let observers: NodeSet = observers.filter(is_observer).collect();
        let is_refusing = !world.hosts[seen.node].off;
        let is_witness = |&node: &usize| world.uses_native_wire(node);
        let witnesses = observers.iter().filter(is_witness).count();
        let is_single = self.crashes.is_empty() && self.replaced_until <= seen.at;
        self.crashes.push(Crash {
            node: seen.node,
            identity: identity(world, seen.node),
            at: seen.at,
            is_evident: is_refusing && witnesses >= WITNESSES && is_single,
            observers,
        });
    }

    /// Ends the obligations about a host's earlier process. If that was another member, its failure has yet to be noticed.
    fn on_start(&mut self, seen: &Observation<'_>) {
        let world = seen.world;
        for crash in self.crashes.extract_if(.., |crash| crash.node == seen.node) {
            if crash.identity != identity(world, seen.node) {
                let end = crash.at + crash.bound(&world.params, world.len());
                self.replaced_until = self.replaced_until.max(end);
            }
        }
        self.left.retain(|&(observer, _)| observer != seen.node);
    }

    /// Judges each observer of a crash that has noticed it, or is overdue.
    fn judge_crash(&mut self, world: &World, crash: &mut Crash) {
        let Crash { node, at, .. } = *crash;
        let health = &self.work.terms;
        for observer in crash.observers.clone().iter() {
            // Other nodes probe and time the suspicion, so shorter settings of one node promise nothing.
            let own = crash.bound(&world.hosts[observer].params, world.len());
            let bound = own.max(crash.bound(&world.params, world.len()));
            let is_unaware = world.lists_alive(observer, node);
            if is_unaware && world.now() <= at + bound {
                continue;
            }
            crash.observers.remove(observer);
            let excuse = || {
                let has_peers = health.is_good(world, observer, node, at)
                    && 2 * health.peers_of(world, &[observer, node], at) >= world.len();
                health
                    .absence(world, observer, at)
                    .or_else(|| health.ailment(world, node, at))
                    .or((!has_peers).then_some(Excuse::PoorPath))
                    .or_else(|| health.epidemic(world, observer, at))
                    .or((world.params.retransmit_mult < 2).then_some(Excuse::Gossip))
            };
            if world.excuses(Duty::PairDetection, is_unaware.then(excuse).flatten()) {
                continue;
            }
            if is_unaware {
                let found = format!(
                    "node {node} went down at {at:?}, and node {observer} still listed it as alive after {bound:?}"
                );
                self.account.add_unmet(at + bound, world.now(), found, None);
            } else {
                self.account.met += 1;
            }
        }
    }

    fn on_change(&mut self, seen: &Observation<'_>, change: &MemberEvent) {
        // Most events are joins of members that no node lists as left.
        let is_join = change.kind == MemberEventKind::Join;
        if is_join && self.left.is_empty() {
            return;
        }
        let Some(member) = seen.world.host_of(&change.member) else {
            return;
        };
        let had_left = match change.kind {
            MemberEventKind::Leave => !self.left.insert((seen.node, member)),
            _ => self.left.remove(&(seen.node, member)),
        };
        // A change from left to failed is no verdict: the member was already down at this node.
        let was_down = had_left || change.cause == Cause::LeaveWithdrawn;
        if change.kind == MemberEventKind::Failed && !was_down {
            self.on_verdict(seen, change);
        }
    }

    fn on_verdict(&mut self, seen: &Observation<'_>, change: &MemberEvent) {
        let (world, observer, at) = (seen.world, seen.node, seen.at);
        let member = world.host_of(&change.member);
        let Some(member) = member.filter(|&member| world.hosts[member].is_up()) else {
            return;
        };
        // A suspicion has the timeout of the cluster in which it began. An unresponsive member still lists that
        // cluster, without the members that have joined since.
        let listed = |node| world.node(node).map_or(0, Node::alive_count);
        let members = (listed(observer) + 1).min(listed(member));
        let shortest = timeout(&world.hosts[observer].params, members, members);
        let holds = world.hosts[member].holds.after(at - recovery(world), at);
        let silence = holds.map(Gap::length).max().unwrap_or_default();
        let health = &self.work.terms;
        let excuse = health
            .absence(world, observer, at)
            .or_else(|| health.irregularity(world, member, at))
            .or_else(|| {
                Excuse::first([
                    (
                        !health.is_good(world, observer, member, at),
                        Excuse::PoorPath,
                    ),
                    (silence >= shortest, Excuse::Unresponsive),
                    (
                        !health.share_key(world, observer, member, at),
                        Excuse::NoCommonKey,
                    ),
                ])
            })
            // This visits every node, so it comes last.
            .or_else(|| {
                // A prober that was cut off from the member may have begun to wait before the pause.
                let head_start = world.params.probe_interval + shortest / 3;
                let silence = |stall: Gap| {
                    stall.length() + health.cut_before(world, member, stall.from).min(head_start)
                };
                let mut silences = health.stalls(world, member, at).into_iter().map(silence);
                (silences.any(|it| it >= shortest)).then_some(Excuse::Unresponsive)
            });
        if !world.excuses(Duty::PairPatience, excuse) {
            let found = format!(
                "node {observer} marked node {member} as failed, which had been unresponsive for {silence:?}; \
                 its own settings tolerate {shortest:?}"
            );
            let symptom = Symptom::FalseFailure {
                observer,
                at,
                member,
            };
            self.account.add_unmet(at, at, found, Some(symptom));
        }
    }
}

impl Check for Pairs {
    describe! { Self::NAME, WORK | MEMBER_EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.work.observe(seen);
        match seen.what {
            What::Done(Operation::Crash) => self.on_crash(seen),
            What::Done(Operation::Start) => self.on_start(seen),
            What::Event(Event::Member(change)) => self.on_change(seen, change),
            _ => {}
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.work.terms.sample(world);
        self.work.sample(world);
        for mut crash in std::mem::take(&mut self.crashes) {
            self.judge_crash(world, &mut crash);
            if crash.observers.len() > 0 {
                self.crashes.push(crash);
            }
        }
    }
}
