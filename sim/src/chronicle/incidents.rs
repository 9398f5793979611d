//! Records running nodes that were marked as failed, and the likely cause.

use std::collections::BTreeMap;
use std::mem;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serf_core::{Cause, Instant, MemberEvent, Name, Node};

use crate::hosts::{Host, State};
use crate::network::Ratio;
use crate::network::Traffic;
use crate::rows::grown;
use crate::world::{Observation, Operation, World};

/// A period during which a running node was marked as failed.
#[derive(Debug, Clone)]
pub struct Incident {
    /// The name of the node.
    pub member: Name,
    /// Its index.
    pub node: usize,
    /// The likely cause.
    pub excuse: Excuse,
    /// The first eight suspicions at the incarnation that was declared failed.
    pub accusations: Vec<Accusation>,
    /// The total number of suspicions.
    pub accusers: u64,
    /// The suspecting nodes that the declaring node knew of.
    pub heard: Vec<Name>,
    /// When it was first declared failed, in seconds.
    pub declared_at: f64,
    /// The node that declared it failed.
    pub declared_by: usize,
    /// The peak number of other nodes that had it marked as failed.
    pub believers: u64,
    /// When that peak was reached.
    pub believed_at: f64,
    /// When it refuted, if it did.
    pub refuted_at: Option<f64>,
    /// When the last node stopped listing it as failed, which it also does by
    /// [reaping](super::Chronicle::forgotten) it.
    pub over_at: Option<f64>,
}

/// A suspicion that a node raised itself.
#[derive(Debug, Clone)]
pub struct Accusation {
    /// The suspecting node.
    pub by: usize,
    /// The time, in seconds.
    pub at: f64,
    /// The approximate age of the unanswered probe in seconds, or `None` if the suspicion came from
    /// a push/pull.
    pub probe: Option<f64>,
    /// A description of the faults that affected the two nodes or their link.
    pub fault: String,
}

/// The likely cause of an [`Incident`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// No fault explains it.
    None,
    /// The network loses, delays or damages packets.
    Network,
    /// The suspecting node was unhealthy.
    Accuser,
    /// The node itself was paused, slow or had just started.
    Itself,
    /// Messages were forged.
    Forged,
    /// A partition separated it from the suspecting node.
    Cut,
}

impl Excuse {
    /// Returns a short description.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "for no known reason",
            Self::Network => "the network was poor",
            Self::Accuser => "the suspecting node was unhealthy",
            Self::Itself => "it was unhealthy",
            Self::Forged => "messages were forged",
            Self::Cut => "it was partitioned",
        }
    }
}

/// The maximum number of stored incidents per cause.
const KEPT: u64 = 200;

/// The maximum number of stored suspicions per incident.
const ACCUSATIONS: usize = 8;

/// The number of incarnations per member for which suspicions are stored.
const ROUNDS: usize = 16;

/// How many seconds a fault can still affect a node after it ends.
const AFTERMATH_SECS: f64 = 20.0;

#[derive(Debug, Clone, Default)]
pub(super) struct Incidents {
    /// Recent suspicions, by node and incarnation.
    suspected: BTreeMap<usize, BTreeMap<u32, Suspicion>>,
    /// The suspicions that the current node has raised in this drain, with member and incarnation.
    fresh: Vec<(usize, u32, Excuse, Accusation)>,
    /// Unrefuted failures by node, with their index in `all` if they were stored.
    open: HashMap<usize, Option<usize>, FixedState>,
    all: Vec<Incident>,
    counts: BTreeMap<Excuse, u64>,
    /// The last operation on each node that can have an after-effect.
    operations: Vec<Option<(f64, Operation)>>,
    /// When a message was last forged.
    forged: Option<f64>,
}

#[derive(Debug, Clone)]
struct Suspicion {
    excuse: Excuse,
    accusations: Vec<Accusation>,
    accusers: u64,
}

impl Incidents {
    pub(super) fn all(&self) -> Vec<&Incident> {
        let mut all: Vec<&Incident> = self.all.iter().collect();
        all.sort_by_key(|incident| incident.excuse);
        all
    }

    pub(super) fn counts(&self) -> &BTreeMap<Excuse, u64> {
        &self.counts
    }

    pub(super) fn none_is_open(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn done(&mut self, seen: &Observation<'_>, operation: Operation) {
        let at = seen.at;
        let node = seen.node;
        // A node that starts joined at time zero is not a recent starter.
        let known = seen.world.node(node).map_or(0, Node::alive_count);
        let always_there = operation == Operation::Start && at == Instant::ZERO && known > 1;
        if aftermath(operation).is_some() && !always_there {
            *grown(&mut self.operations, node) = Some((super::seconds(at), operation));
        }
        if matches!(operation, Operation::Crash | Operation::Start) {
            self.suspected.remove(&node);
            self.open.remove(&node);
        }
    }

    pub(super) fn forged(&mut self, at: Instant) {
        self.forged = Some(super::seconds(at));
    }

    /// Records a suspicion that a node raised itself.
    pub(super) fn suspected(&mut self, seen: &Observation<'_>, member: usize, incarnation: u32) {
        let world = seen.world;
        if !world.hosts[member].is_up() {
            return;
        }
        let (excuse, fault) = self.fault(world, seen.at, seen.node, member);
        let params = &world.hosts[seen.node].params;
        let accusation = Accusation {
            by: seen.node,
            at: super::seconds(seen.at),
            probe: Some(params.probe_interval.as_secs_f64()),
            fault,
        };
        self.fresh.push((member, incarnation, excuse, accusation));
    }

    /// Called when a node has drained its actions. A suspicion after a tick comes from a failed
    /// probe, and one after an input from a peer's push/pull state.
    pub(super) fn waits(&mut self, ticked: bool) {
        // This runs after every input, and nearly always has nothing to do.
        if self.fresh.is_empty() {
            return;
        }
        for (member, incarnation, excuse, mut accusation) in mem::take(&mut self.fresh) {
            if !ticked {
                accusation.probe = None;
            }
            let rounds = self.suspected.entry(member).or_default();
            let suspicion = rounds.entry(incarnation).or_insert_with(|| Suspicion {
                excuse,
                accusations: Vec::new(),
                accusers: 0,
            });
            suspicion.accusers += 1;
            if suspicion.accusations.len() < ACCUSATIONS {
                suspicion.accusations.push(accusation);
            }
            if rounds.len() > ROUNDS {
                rounds.pop_first();
            }
        }
    }

    /// Records that a node marked a member as failed, which `holders` nodes now do. Returns the
    /// cause if this starts a new incident.
    pub(super) fn failed(
        &mut self,
        seen: &Observation<'_>,
        member: usize,
        change: &MemberEvent,
        holders: u32,
    ) -> Option<Excuse> {
        let world = seen.world;
        if !world.hosts[member].is_up() {
            return None;
        }
        let at = super::seconds(seen.at);
        if let Some(place) = self.open.get(&member) {
            if let Some(incident) = place.and_then(|place| self.all.get_mut(place)) {
                let others = u64::from(holders.saturating_sub(1));
                if others > incident.believers {
                    incident.believers = others;
                    incident.believed_at = at;
                }
            }
            return None;
        }
        // Suspicions at older incarnations were refuted, and newer ones are pending. Keep all,
        // because a node that missed a refutation may still act on them.
        let incarnation = change.member.incarnation();
        let rounds = self.suspected.get(&member);
        let suspicion = rounds.and_then(|rounds| rounds.get(&incarnation)).cloned();
        let excuse = match &suspicion {
            Some(suspicion) => suspicion.excuse,
            // A stale update about a member that has returned.
            None => self.fault(world, seen.at, seen.node, member).0,
        };
        let count = self.counts.entry(excuse).or_default();
        *count += 1;
        let kept = *count <= KEPT;
        self.open.insert(member, kept.then_some(self.all.len()));
        if !kept {
            return Some(excuse);
        }
        let (declared_by, heard) = match &change.cause {
            Cause::Declared { by } => (world.index_of(by).unwrap_or(seen.node), Vec::new()),
            Cause::SuspicionExpired { accusers } => (seen.node, accusers.to_vec()),
            _ => (seen.node, Vec::new()),
        };
        let (accusations, accusers) = suspicion.map_or((Vec::new(), 0), |suspicion| {
            (suspicion.accusations, suspicion.accusers)
        });
        self.all.push(Incident {
            member: world.name(member).clone(),
            node: member,
            excuse,
            accusations,
            accusers,
            heard,
            declared_at: at,
            declared_by,
            believers: 0,
            believed_at: at,
            refuted_at: None,
            over_at: None,
        });
        Some(excuse)
    }

    /// Describes a verdict on a running member, with the first suspicion and the faults at that time.
    pub(super) fn explain(&self, seen: &Observation<'_>, change: &MemberEvent) -> String {
        let world = seen.world;
        let name = change.member.name();
        let verdict = format!("{} marked {name} as failed", world.name(seen.node));
        let Some(member) = world.index_of(name) else {
            return verdict;
        };
        let rounds = self.suspected.get(&member);
        let suspicion = rounds.and_then(|rounds| rounds.get(&change.member.incarnation()));
        match suspicion.and_then(|it| it.accusations.first()) {
            Some(Accusation { by, at, fault, .. }) => format!(
                "{verdict}, after {} had suspected it at {at:.3} s, when {fault}",
                world.name(*by)
            ),
            None => {
                let (_, fault) = self.fault(world, seen.at, seen.node, member);
                format!("{verdict}, when {fault}")
            }
        }
    }

    /// Records that a node refuted a suspicion or failure.
    pub(super) fn refuted(&mut self, at: Instant, node: usize) {
        // Keep the suspicions, because the refutation may not reach their sources.
        let incident = self.open_one(node).filter(|it| it.refuted_at.is_none());
        if let Some(incident) = incident {
            incident.refuted_at = Some(super::seconds(at));
        }
    }

    /// Records that no node lists this one as failed any more.
    pub(super) fn over(&mut self, at: Instant, node: usize) {
        if let Some(incident) = self.open_one(node) {
            incident.over_at = Some(super::seconds(at));
        }
        self.close(node);
    }

    /// Closes the node's incident, so that the next failure starts a new one.
    pub(super) fn close(&mut self, node: usize) {
        self.open.remove(&node);
    }

    fn open_one(&mut self, node: usize) -> Option<&mut Incident> {
        let place = self.open.get(&node).copied().flatten();
        place.and_then(|place| self.all.get_mut(place))
    }

    /// Describes the faults that affect two nodes and the path between them.
    fn fault(
        &self,
        world: &World,
        now: Instant,
        accuser: usize,
        member: usize,
    ) -> (Excuse, String) {
        let network = &world.network;
        let open = |from, to| network.passes(from, to, Traffic::All);
        if network.is_cut() && !(open(accuser, member) && open(member, accuser)) {
            let text = "they were fully or partly partitioned";
            return (Excuse::Cut, text.to_owned());
        }
        if let Some(what) = self.impairment(world, now, member) {
            return (Excuse::Itself, format!("{} {what}", world.name(member)));
        }
        if let Some(what) = self.impairment(world, now, accuser) {
            return (Excuse::Accuser, format!("{} {what}", world.name(accuser)));
        }
        let forged = |at| super::seconds(now) - at <= AFTERMATH_SECS;
        if self.forged.is_some_and(forged) {
            return (Excuse::Forged, "messages were forged".to_owned());
        }
        if !network.is_fair(&world.params) {
            let text = match network.is_cut() {
                true => "other links were partitioned".to_owned(),
                false => format!("the network was poor{}", lossy(world)),
            };
            return (Excuse::Network, text);
        }
        match lossy(world) {
            nothing if nothing.is_empty() => (Excuse::None, "no fault was in effect".to_owned()),
            lossy => (Excuse::Network, format!("the network is usable{lossy}")),
        }
    }

    fn impairment(&self, world: &World, now: Instant, node: usize) -> Option<String> {
        let host = &world.hosts[node];
        if host.state == State::Paused {
            return Some("was paused".to_owned());
        }
        if host.blocked {
            return Some("was blocked".to_owned());
        }
        if let Some(nanos) = host.cpu.filter(|_| host.slowed) {
            let each = std::time::Duration::from_nanos(nanos);
            return Some(format!("was slow, {each:?} for each input"));
        }
        if host.clock.error() > Host::TOLERATED_PPM {
            return Some("had a drifting clock".to_owned());
        }
        let (at, operation) = self.operations.get(node).copied().flatten()?;
        let ago = super::seconds(now) - at;
        let what = aftermath(operation).filter(|_| ago <= AFTERMATH_SECS)?;
        Some(format!("{what} {ago:.1} s before"))
    }
}

/// Describes the after-effect of a recent operation, if it has one.
fn aftermath(operation: Operation) -> Option<&'static str> {
    match operation {
        Operation::Resume => Some("resumed after a pause"),
        Operation::Unblock => Some("had been blocked"),
        Operation::Start => Some("was started"),
        Operation::SetCpu => Some("had been slow"),
        Operation::SetClockRate => Some("had its clock changed"),
        Operation::Leave => Some("started to leave"),
        Operation::SetKeyring => Some("was given other keys"),
        Operation::InstallKey | Operation::UseKey | Operation::RemoveKey => {
            Some("started a key operation")
        }
        _ => None,
    }
}

fn lossy(world: &World) -> String {
    let harm = world.network.default_loss_rate();
    match harm == Ratio::NEVER {
        true => String::new(),
        false => format!(
            ", it loses or damages {:.0} % of packets",
            harm.as_f64() * 100.0
        ),
    }
}
