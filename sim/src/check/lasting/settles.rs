//! While a network fault stays as it is, views settle and work arrives.

use std::collections::BTreeSet;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEvent, MemberEventKind, Side};

use super::arrivals::{Arrivals, Journey};
use super::graph::{Graph, Relation};
use super::steady::Steady;
use crate::check::{Check, Observation, Operation, Tally, Verdict, Violation, What, WorkKind};
use crate::world::{Duty, Excuse, Symptom, World};

/// The probe intervals within which work must arrive.
const WORK_PROBES: u32 = 10;

/// Checks a cluster whose network has had the same fault, and whose nodes have had none, for some time.
///
/// | Two running nodes | Required |
/// |---|---|
/// | [are close](Relation::Close) | They list each other as alive. |
/// | have no path | They do not. A node without any neighbour may take longer, if it reports that it is cut off. |
/// | any | Their status does not change. If it is alive, all work arrives within ten probe intervals. |
#[derive(Debug, Clone, Default)]
pub(crate) struct Settles {
    within: Duration,
    /// The graph, once the time to settle is over.
    settled: Option<Graph>,
    arrivals: Arrivals,
    /// The number of journeys that have been judged since the cluster settled.
    position: usize,
    /// Whether a scenario states it. The run then goes on after a violation, and a fault that delays a node
    /// or cuts a link counts only if it causes an outage.
    is_stated: bool,
    /// The time of the last change, or the end of the last such outage.
    changed: Instant,
    /// For a stated time, the network since that change. It is filled in when it is first needed.
    steady: Option<Steady>,
    counts_refusals: bool,
    violation: Option<Violation>,
    seconds: u64,
    judged: u64,
}

impl Settles {
    pub(crate) const NAME: &str = "the cluster works while a fault lasts";
    pub(crate) const SECONDS: &str = "seconds judged during lasting faults";
    pub(crate) const JUDGED: &str = "operations judged during lasting faults";

    pub(crate) fn within(within: Duration) -> Self {
        Self {
            within,
            ..Self::default()
        }
    }

    /// Like [`Settles::within`], but for a time that a scenario states.
    pub(crate) fn expected(within: Duration, counts_refusals: bool) -> Self {
        Self {
            is_stated: true,
            counts_refusals,
            ..Self::within(within)
        }
    }

    /// Returns how long work may take.
    pub(crate) fn deadline(world: &World) -> Duration {
        WORK_PROBES * world.params.probe_interval
    }

    /// Returns `true` if the time to settle is over, so that the cluster is being judged.
    pub(crate) fn is_judging(&self) -> bool {
        self.settled.is_some()
    }

    /// Returns the first violation. Work is judged at its deadline, or when the fault changes.
    pub(crate) fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Describes the first work whose deadline has not come, and that has yet to arrive.
    pub(crate) fn open(&self) -> Option<String> {
        self.settled.as_ref()?;
        let mut journeys = self.arrivals.journeys.iter();
        let Journey { sender, sent, .. } = journeys.find(|journey| journey.is_open())?;
        Some(format!(
            "work of node {sender} at {sent:?} has yet to arrive"
        ))
    }

    /// Keeps the first violation.
    fn note(&mut self, world: &World, verdict: Verdict) {
        if let Err(found) = verdict {
            let symptom = world.symptom();
            world.set_symptom(None);
            self.violation = Some(Violation {
                at: world.now(),
                found,
                symptom,
            });
        }
    }

    /// Returns the violation, if it ends the run.
    fn verdict(&self, world: &World) -> Verdict {
        let Some(violation) = self.violation.as_ref().filter(|_| !self.is_stated) else {
            return Ok(());
        };
        world.set_symptom(violation.symptom);
        Err(violation.found.clone())
    }

    /// Returns `true` if the time to settle begins again.
    fn is_change(&mut self, seen: &Observation<'_>) -> bool {
        match seen.what {
            What::Network(_) | What::Started { .. } if seen.world.is_negligible => false,
            What::Network(_) => !self
                .steady
                .as_mut()
                .is_some_and(|it| it.tolerates(seen.world)),
            What::Started { .. } => true,
            What::Done(operation) if self.is_stated && !changes_cluster(operation) => false,
            What::Done(_) => seen.world.hosts[seen.node].disturbed == seen.at,
            _ => false,
        }
    }

    /// Begins the time to settle again if a cut is no longer brief, or a node has kept its inputs waiting for a probe interval.
    fn notice_outages(&mut self, world: &World) {
        if !self.is_stated {
            return;
        }
        if let Some(cut_at) = self.steady.as_ref().and_then(|it| it.outage(world)) {
            self.changed = self.changed.max(cut_at);
            self.settled = None;
            self.steady = None;
        }
        if self.steady.is_none() {
            self.changed = self.changed.max(world.network.disturbed);
            self.steady = Some(Steady::of(world));
        }
        let since = self.changed;
        let hosts = world.hosts.iter().filter(|host| host.is_up());
        let holds = hosts.flat_map(|host| host.holds.after(since, world.now()));
        let outages = holds.filter(|gap| gap.length() >= world.params.probe_interval);
        if let Some(end) = outages.map(|gap| gap.until).max() {
            self.changed = end;
            self.settled = None;
        }
    }

    /// Returns when the world last changed, if the network has a fault and no running node rules out a verdict.
    fn unchanged_since(&self, world: &World) -> Option<Instant> {
        let (mut since, has_fault) = match &self.steady {
            Some(steady) => (self.changed, steady.has_fault),
            None => (
                world.network.disturbed,
                !world.network.significant().is_usable(&world.params),
            ),
        };
        for host in world.hosts.iter() {
            let (is_regular, changed) = if self.is_stated {
                (!host.leaving && !host.refused, self.changed)
            } else {
                (host.is_healthy(), host.disturbed)
            };
            if host.is_up() && !is_regular {
                return None;
            }
            since = since.max(changed).max(host.ended);
        }
        has_fault.then_some(since)
    }

    fn judge_observation(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let is_change = self.is_change(seen);
        let is_member_event = matches!(seen.what, What::Event(Event::Member(_)));
        if self.is_judging() && (is_change || is_member_event) {
            self.notice_outages(world);
        }
        if is_change {
            self.changed = seen.at;
            // A brief cut can follow before the next sample.
            let is_network = self.is_stated && matches!(seen.what, What::Network(_));
            self.steady = is_network.then(|| Steady::of(world));
        }
        let Some(graph) = &self.settled else {
            return Ok(());
        };
        if let What::Event(Event::Member(change)) = seen.what {
            return judge_change(seen, change, graph);
        }
        if is_change {
            self.judge_work(world)?;
            self.settled = None;
        } else if !self.is_query_during_cut(seen) {
            let is_due =
                |node| graph.has_path(seen.node, node) && world.lists_alive(seen.node, node);
            self.arrivals.observe(seen, &is_due);
        }
        Ok(())
    }

    /// Returns `true` for the start of a query that may time out before a brief cut has healed and it is sent again.
    fn is_query_during_cut(&self, seen: &Observation<'_>) -> bool {
        let What::Addressed { params, .. } = seen.what else {
            return false;
        };
        let cut_and_retry = 2 * seen.world.params.probe_interval;
        params
            .timeout
            .is_some_and(|timeout| timeout < cut_and_retry)
            && self.steady.as_ref().is_some_and(Steady::is_cut)
    }

    fn judge_second(&mut self, world: &World) -> Verdict {
        self.notice_outages(world);
        if self.settled.is_none() {
            if let Some(steady) = &mut self.steady {
                steady.refresh(world);
            }
            let since = self.unchanged_since(world);
            if since.is_none_or(|since| world.now() < since + self.within) {
                return Ok(());
            }
            self.arrivals = Arrivals::new(self.counts_refusals, self.is_stated);
            self.position = 0;
            let steady = self.steady.as_ref().map(|it| it.graph.clone());
            let graph = self
                .settled
                .insert(steady.unwrap_or_else(|| Graph::of(world)));
            judge_views(world, graph)
                .map_err(|found| format!("after {:?}, {found}", self.within))?;
        }
        self.seconds += 1;
        self.arrivals.sample(world);
        self.judge_work(world)
    }

    fn judge_work(&mut self, world: &World) -> Verdict {
        let deadline = Self::deadline(world);
        while let Some(journey) = self.arrivals.journeys.get(self.position)
            && (!journey.is_open() || journey.sent + deadline < world.now())
        {
            if journey.is_open() || journey.longest > deadline {
                if let Some(symptom) = journey.symptom(world) {
                    world.note_symptom(symptom);
                }
                return Err(describe_late(world, journey, deadline));
            }
            self.position += 1;
            self.judged += 1;
        }
        Ok(())
    }
}

/// Returns `true` if an operation changes who is a member, or who can talk to whom.
const fn changes_cluster(operation: Operation) -> bool {
    matches!(
        operation,
        Operation::Start
            | Operation::Crash
            | Operation::Join
            | Operation::JoinReplaying
            | Operation::Leave
            | Operation::ForceLeave
            | Operation::SetKeyring
            | Operation::InstallKey
            | Operation::UseKey
            | Operation::RemoveKey
            | Operation::SetBans
    )
}

fn judge_views(world: &World, graph: &Graph) -> Verdict {
    let mut judged = BTreeSet::new();
    for (observer, node) in world.nodes() {
        let is_cut_off = graph.is_alone(observer) && node.reachability().side == Side::CutOff;
        let is_excused = world.excuses(Duty::View, is_cut_off.then_some(Excuse::ReportsCutOff));
        if is_excused || !judged.insert((graph.class(observer), node.view_digest())) {
            continue;
        }
        for member in 0..world.len() {
            match (
                graph.relation(observer, member),
                world.lists_alive(observer, member),
            ) {
                (Relation::Close, false) => {
                    bail!("node {observer} can reach node {member}, but does not list it as alive")
                }
                // Another node may have taken over the name and address of one that is down.
                (Relation::Separated, true)
                    if world.index_of(world.name(member)) == Some(member) =>
                {
                    bail!("node {observer} has no path to node {member}, but lists it as alive")
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn judge_change(seen: &Observation<'_>, change: &MemberEvent, graph: &Graph) -> Verdict {
    let observer = seen.node;
    let status = match change.kind {
        MemberEventKind::Join => "alive",
        MemberEventKind::Failed if !graph.is_alone(observer) => "failed",
        _ => return Ok(()),
    };
    if let (MemberEventKind::Failed, Some(member)) = (change.kind, seen.index_of(&change.member)) {
        seen.world.note_symptom(Symptom::FalseFailure {
            observer,
            at: seen.at,
            member,
        });
    }
    let name = change.member.name();
    bail!("views still change: node {observer} marks {name} as {status}")
}

fn describe_late(world: &World, journey: &Journey, deadline: Duration) -> String {
    let (work, lack) = match journey.kind {
        WorkKind::Event => ("an event", "has not reached"),
        WorkKind::Query => ("a query", "has not reached"),
        WorkKind::Response => ("a query", "has no response from"),
        WorkKind::Write => ("a write", "has not reached"),
        WorkKind::Message => ("a direct message", "has no acknowledgement from"),
    };
    let Journey {
        sender, longest, ..
    } = journey;
    match journey.waiting.iter().next() {
        _ if world.record[journey.id].was_refused() => {
            format!("node {sender} refused {work}. `expect.allow_refusals = true` accepts that")
        }
        Some(node) => format!(
            "after {deadline:?}, {work} of node {sender} {lack} {} of the members that it lists as alive, \
             such as node {node}",
            journey.waiting.len()
        ),
        None => format!("{work} of node {sender} took {longest:?}, expected {deadline:?} at most"),
    }
}

impl Check for Settles {
    describe! { Self::NAME, WORK | MEMBER_EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        if self.violation.is_some() {
            return Ok(());
        }
        let verdict = self.judge_observation(seen);
        self.note(seen.world, verdict);
        self.verdict(seen.world)
    }

    fn sample(&mut self, world: &World) {
        if self.violation.is_none() {
            let verdict = self.judge_second(world);
            self.note(world, verdict);
        }
    }

    fn verify(&mut self, world: &World) -> Verdict {
        self.verdict(world)
    }

    fn tally(&self) -> Tally {
        vec![(Self::SECONDS, self.seconds), (Self::JUDGED, self.judged)]
    }
}
