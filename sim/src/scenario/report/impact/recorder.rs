//! Records what each node sees and sends in the periods around network faults.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEvent, MemberEventKind};

use super::culprit::{Culprit, Subject};
use super::episode::Episode;
use super::figures::{Figures, Latencies, Side, share};
use crate::check::{
    Arrivals, Check, Graph, Journey, Observation, Operation, Tally, What, WorkKind, describe,
};
use crate::rows::{Rows, grown};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::sides::Period;
use crate::world::{Symptom, World};

/// Measures the impact of network faults on each side. It never fails.
///
/// A run with such faults has this check. The default one knows no fault, so all is [`Period::Before`].
#[derive(Debug, Clone, Default)]
pub struct Impact {
    /// The origin of the scenario's times.
    start: Instant,
    episodes: Vec<Episode>,
    /// The start and the end of each episode. They divide the run into numbered intervals.
    borders: Vec<Duration>,
    /// The current graph and when it was taken, unless the world has changed since.
    graph: Option<(Graph, Instant)>,
    arrivals: Arrivals,
    /// For each observer and running member that it lists as failed: the stamp of the interval that began in.
    failed: Rows,
    /// By interval and observer.
    seen: Vec<Vec<Seen>>,
}

/// What one node saw in one interval.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    flaps: usize,
    failures: usize,
    /// The time and the member of the first of those.
    first_failure: Option<(Instant, usize)>,
    /// The state at the end of the last split.
    unreachable: Unreachable,
    /// When it last marked a member without a path as failed.
    last_noticed: Duration,
}

/// The running members to which a node has no path.
#[derive(Debug, Clone, Copy, Default)]
struct Unreachable {
    all: usize,
    noticed: usize,
}

impl Impact {
    pub(crate) const FLAPS: &str = "flaps";

    /// Creates the check for a run whose faults count from now.
    pub(in crate::scenario) fn new(model: &Model, world: &World) -> Self {
        let episodes = Episode::all(model, world.seed());
        let mut borders = Vec::from_iter(
            episodes
                .iter()
                .flat_map(|episode| [episode.from, episode.until]),
        );
        if model.expect.recovers {
            // The last period ends here, because the steps that `recovers` adds have faults of their own.
            borders.push(borders.iter().copied().fold(model.lasts.0, Ord::max));
        }
        Self {
            start: world.now(),
            episodes,
            borders,
            arrivals: Arrivals::new(!model.expect.allow_refusals, true),
            ..Self::default()
        }
    }

    /// Returns the names and the nodes of the sides of a scenario's first network fault.
    pub(in crate::scenario) fn first_sides(model: &Model, seed: u64) -> Vec<(String, Vec<usize>)> {
        let first = Episode::all(model, seed).into_iter().next();
        first.map(|episode| episode.sides).unwrap_or_default()
    }

    /// Returns the figures of each fault, side and period of a run. It is empty without network faults.
    #[must_use]
    pub fn sides(world: &World) -> Vec<Side> {
        Self::sides_among(world, &|_| true)
    }

    /// Like [`Impact::sides`], but counts only the selected nodes of each side.
    pub(in crate::scenario) fn sides_among(
        world: &World,
        is_selected: &dyn Fn(usize) -> bool,
    ) -> Vec<Side> {
        let Some(impact) = world.find_check::<Self>() else {
            return Vec::new();
        };
        let mut sides = Vec::new();
        for (nth, episode) in impact.episodes.iter().enumerate() {
            for (side, nodes) in &episode.sides {
                let nodes = Vec::from_iter(nodes.iter().copied().filter(|&node| is_selected(node)));
                for when in [Period::Before, Period::During, Period::After] {
                    sides.extend(
                        impact
                            .figures(world, nth, when, &nodes)
                            .map(|figures| Side {
                                fault_at: episode.from.as_secs_f64(),
                                when,
                                side: side.clone(),
                                nodes: nodes.len(),
                                figures,
                            }),
                    );
                }
            }
        }
        sides
    }

    /// Returns the figures of sorted `nodes` around the `nth` fault, or `None` without nodes or time.
    #[must_use]
    pub fn figures(
        &self,
        world: &World,
        nth: usize,
        when: Period,
        nodes: &[usize],
    ) -> Option<Figures> {
        let interval = 2 * nth + when as usize;
        let now = world.now().since(self.start);
        let border = |index: usize| self.borders.get(index).map_or(now, |&at| at.min(now));
        let from = interval.checked_sub(1).map_or(Duration::ZERO, border);
        let seconds = (border(interval) - from).as_secs_f64();
        if nodes.is_empty() || seconds == 0.0 {
            return None;
        }

        let mut seen = self.seen.get(interval).cloned().unwrap_or_default();
        seen.resize(world.len(), Seen::default());
        if let Some((graph, since)) = &self.graph
            && self.interval(*since) == interval
        {
            count_unreachable(world, graph, &mut seen);
        }
        let seen = || nodes.iter().map(|&node| seen[node]);
        let sum = |count: fn(Seen) -> usize| seen().map(count).sum::<usize>();
        let noticed = share(
            sum(|seen| seen.unreachable.noticed),
            sum(|seen| seen.unreachable.all),
        );
        let last_noticed = seen().map(|seen| seen.last_noticed).fold(from, Ord::max);

        let journeys = |kind| self.journeys(kind, interval, nodes);
        let reach = |kind| {
            let reached = journeys(kind).map(|journey| journey.reached).sum();
            let waiting: usize = journeys(kind).map(|journey| journey.waiting.len()).sum();
            share(reached, reached + waiting)
        };
        let latencies = |kind| {
            let (open, closed): (Vec<_>, Vec<_>) = journeys(kind).partition(|it| it.is_open());
            let waits = open
                .iter()
                .map(|journey| world.now().since(journey.sent).as_secs_f64());
            Latencies {
                complete: closed
                    .iter()
                    .map(|journey| journey.longest.as_secs_f64())
                    .collect(),
                incomplete: waits.collect(),
            }
        };
        Some(Figures {
            seconds,
            flaps: sum(|seen| seen.flaps) as f64 / nodes.len() as f64 / seconds * 60.0,
            failures: sum(|seen| seen.failures) as f64 / nodes.len() as f64,
            noticed,
            noticed_after: (noticed == Some(1.0)).then(|| (last_noticed - from).as_secs_f64()),
            asked: reach(WorkKind::Query),
            replied: reach(WorkKind::Response),
            events: latencies(WorkKind::Event),
            writes: latencies(WorkKind::Write),
            messages: latencies(WorkKind::Message),
        })
    }

    /// Returns the work that sorted `nodes` have sent in an interval.
    fn journeys(
        &self,
        kind: WorkKind,
        interval: usize,
        nodes: &[usize],
    ) -> impl Iterator<Item = &Journey> {
        self.arrivals.journeys.iter().filter(move |journey| {
            journey.kind == kind
                && self.interval(journey.sent) == interval
                && nodes.binary_search(&journey.sender).is_ok()
        })
    }

    /// Returns the first case that has made a figure of a side bad. Only its selected nodes count.
    pub(in crate::scenario) fn culprit(
        world: &World,
        side: &Side,
        is_selected: &dyn Fn(usize) -> bool,
        subject: Subject,
        deadline: Option<Duration>,
    ) -> Option<Culprit> {
        let impact = world.find_check::<Self>()?;
        let mut episodes = impact.episodes.iter().enumerate();
        let (nth, episode) = episodes.find(|(_, it)| it.from.as_secs_f64() == side.fault_at)?;
        let (_, nodes) = episode.sides.iter().find(|(name, _)| *name == side.side)?;
        let nodes = Vec::from_iter(nodes.iter().copied().filter(|&node| is_selected(node)));
        let interval = 2 * nth + side.when as usize;
        match subject {
            Subject::Work(kind) => {
                let journeys = impact.journeys(kind, interval, &nodes);
                Culprit::among(journeys, deadline, world)
            }
            Subject::FalseFailures => {
                let seen = impact.seen.get(interval)?;
                let first_of = |&node: &usize| Some((seen.get(node)?.first_failure?, node));
                let ((at, member), observer) = nodes.iter().filter_map(first_of).min()?;
                let symptom = Some(Symptom::FalseFailure {
                    observer,
                    at,
                    member,
                });
                Some(Culprit { at, symptom })
            }
            Subject::Other => deadline.map(|most| Culprit {
                at: world.now().min(impact.start + episode.from + most),
                symptom: None,
            }),
        }
    }

    fn interval(&self, at: Instant) -> usize {
        let passed = at.since(self.start);
        self.borders.partition_point(|&border| border <= passed)
    }

    /// Discards the graph, and keeps how much of it the nodes had noticed.
    fn on_change(&mut self, world: &World) {
        if let Some((graph, since)) = self.graph.take()
            && since < world.now()
        {
            let interval = self.interval(since);
            count_unreachable(world, &graph, grown(&mut self.seen, interval));
        }
    }

    fn on_member_event(&mut self, seen: &Observation<'_>, change: &MemberEvent) {
        let Some(member) = seen.index_of(&change.member) else {
            return;
        };
        let interval = self.interval(seen.at);
        // Zero means that the member is not listed as failed.
        let stamp = (interval % usize::from(u16::MAX)) as u16 + 1;
        let graph = current(&mut self.graph, seen.world);
        let own = grown(grown(&mut self.seen, interval), seen.node);
        match change.kind {
            MemberEventKind::Failed if graph.class(member).is_some() => {
                self.failed.replace(seen.node, member, stamp);
                if graph.has_path(seen.node, member) {
                    own.failures += 1;
                    own.first_failure.get_or_insert((seen.at, member));
                } else {
                    own.last_noticed = seen.at.since(self.start);
                }
            }
            MemberEventKind::Join => {
                own.flaps += usize::from(self.failed.replace(seen.node, member, 0) == stamp);
            }
            _ => {}
        }
    }
}

fn current<'a>(graph: &'a mut Option<(Graph, Instant)>, world: &World) -> &'a Graph {
    &graph
        .get_or_insert_with(|| (Graph::of(world), world.now()))
        .0
}

/// Records how many of the members without a path each node has noticed, if the graph is split.
fn count_unreachable(world: &World, graph: &Graph, seen: &mut Vec<Seen>) {
    if !graph.is_split() {
        return;
    }
    // Nodes with equal views share the result, which avoids quadratic time.
    let mut results = BTreeMap::new();
    for (observer, node) in world.nodes() {
        let Some(class) = graph.class(observer) else {
            continue;
        };
        let count = || {
            let members = (0..world.len()).filter(|&member| {
                graph.class(member).is_some()
                    && !graph.has_path(observer, member)
                    && world.is_together(observer, member)
            });
            Unreachable {
                all: members.clone().count(),
                noticed: members
                    .filter(|&member| !world.lists_alive(observer, member))
                    .count(),
            }
        };
        grown(seen, observer).unreachable = *results
            .entry((class, node.view_digest()))
            .or_insert_with(count);
    }
}

impl Check for Impact {
    describe! { "the impact of network faults", WORK | MEMBER_EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Started { .. } => {
                self.failed.start(seen.node, seen.world.name(seen.node));
                self.on_change(seen.world);
            }
            What::Network(_) | What::Done(Operation::Crash) => self.on_change(seen.world),
            What::Done(_) => {}
            What::Event(Event::Member(change)) => self.on_member_event(seen, change),
            _ => {
                let graph = current(&mut self.graph, seen.world);
                self.arrivals
                    .observe(seen, &|node| graph.has_path(seen.node, node));
            }
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        // A node that leaves stops without an operation.
        let graph = current(&mut self.graph, world);
        if (0..world.len()).any(|node| graph.class(node).is_some() != world.hosts[node].is_up()) {
            self.on_change(world);
        }
        self.arrivals.sample(world);
    }

    fn verify(&mut self, _world: &World) -> Result<(), String> {
        self.failed.share();
        Ok(())
    }

    fn tally(&self) -> Tally {
        let flaps = self.seen.iter().flatten().map(|seen| seen.flaps as u64);
        vec![(Self::FLAPS, flaps.sum())]
    }
}
