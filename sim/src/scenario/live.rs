//! An interactive run of a scenario.

use std::time::Duration;

use serde::Serialize;
use serf_core::Params;

use super::model::{Fault, Model, Network, Work};
use super::plan::draws;
use super::run::joining_time;
use super::{
    Crash, Event, Join, Nodes, Partition, Scenario, Share, Span, Standard, Times, Traffic, Trial,
};
use crate::Failure;
use crate::Op;
use crate::chronicle::{Hop, Ripples, UpdateKind};
use crate::hosts::State;
use crate::world::{Truth, World};

/// The delay of an intervention after the current time or the previous intervention. It gives each
/// one a distinct time that a scenario can express.
const SOON: Duration = Duration::from_millis(1);

/// An interactive, open-ended run. Every intervention is recorded, so [`Live::trial`] reproduces
/// it exactly.
pub struct Live {
    scenario: Model,
    /// The scenario without the interventions.
    original: Model,
    seed: u64,
    world: World,
    /// The elapsed time since all nodes joined.
    ran: Duration,
    /// The time of the latest intervention.
    done: Duration,
    hops: u64,
    sent: u64,
}

/// The visible state of a [`Live`] run.
#[derive(Debug, Clone, Serialize)]
pub struct Frame {
    /// When, in seconds since the start of the scenario.
    pub at: f64,
    /// One letter per node: `r` running, `p` paused, `d` down, `l` left.
    pub states: String,
    /// For each node, how many running nodes list it as failed.
    pub doubters: Vec<usize>,
    /// The number of running nodes.
    pub running: usize,
    /// The number of running nodes with the correct count of live members.
    pub agreeing: usize,
    /// Bytes per second that a node has sent since the last frame, on average.
    pub bytes: f64,
    /// The updates received since the last frame, in order.
    pub hops: Vec<Hop>,
}

impl Live {
    /// Starts the scenario's nodes and joins them.
    ///
    /// # Errors
    /// Fails if they do not converge within a minute plus the settling time.
    #[deprecated(note = "use `Live::start_trial`: this function sees only a part of a `Trial`")]
    pub fn start(scenario: &Scenario, seed: u64) -> Result<Self, Failure> {
        Self::start_trial(&scenario.clone().into(), seed)
    }

    /// Starts the scenario's nodes and joins them.
    ///
    /// # Errors
    /// Fails if the nodes do not converge after joining.
    pub fn start_trial(trial: &Trial, seed: u64) -> Result<Self, Failure> {
        let mut trial = trial.model();
        // The run has no end, so its work must not depend on `lasts`.
        for work in &mut trial.work {
            work.until = Some(Span(work.end(trial.lasts.0)));
        }
        let original = trial.clone();
        // An interactive run has no pass or fail.
        trial.expect.unchecked = Standard::ALL.to_vec();
        let mut world = trial.world(seed, vec![Box::new(Ripples::default())])?;
        trial.join(&mut world);
        if !trial.cluster.cold && trial.cluster.nodes > 1 {
            let limit = joining_time(&world);
            if world.try_to_converge(limit)?.is_none() {
                return Err(world.failure("all nodes join", world.views().to_string()));
            }
        }
        trial.plan(&mut world, seed);
        world.run_for(Duration::ZERO)?;
        let hops = world.find_check::<Ripples>().map_or(0, Ripples::count);
        Ok(Self {
            scenario: trial,
            original,
            seed,
            world,
            ran: Duration::ZERO,
            done: Duration::ZERO,
            hops,
            sent: 0,
        })
    }

    /// Returns the world.
    #[must_use]
    pub fn world(&self) -> &World {
        &self.world
    }

    /// Advances time and returns the new frame.
    ///
    /// # Errors
    /// Fails if a check that the scenario's expectations enable fails.
    pub fn run(&mut self, time: Duration) -> Result<Frame, Failure> {
        self.world.run_for(time)?;
        self.ran += time;
        let usage = self.world.total_usage();
        let sent = usage.datagram_bytes_sent + usage.stream_bytes_sent;
        let new = sent - std::mem::replace(&mut self.sent, sent);
        let world = &self.world;
        let count = self.world.len();
        let (running, agreeing) = Truth::of(world).matching(world);
        let began = self.began();
        let mut doubters = vec![0; count];
        let mut hops = Vec::new();
        if let Some(ripples) = world.find_check::<Ripples>() {
            doubters = (0..count).map(|node| ripples.doubters(node)).collect();
            let new = ripples.since(self.hops);
            hops = new
                .map(|hop| Hop {
                    at: hop.at - began,
                    ..*hop
                })
                .collect();
            self.hops = ripples.count();
        }
        Ok(Frame {
            at: self.ran.as_secs_f64(),
            states: (0..count).map(|node| letter(world.state(node))).collect(),
            doubters,
            running,
            agreeing,
            bytes: new as f64 / time.as_secs_f64().max(1e-9) / count.max(1) as f64,
            hops,
        })
    }

    /// Crashes those of the nodes that are running.
    pub fn crash(&mut self, nodes: &[usize]) {
        let nodes = self.those(nodes, |state| state == State::Running);
        self.fault(nodes, |nodes| Fault {
            crash: Some(Crash {
                nodes,
                back: super::Back::default(),
            }),
            ..Fault::default()
        });
    }

    /// Restarts nodes that are down, and joins them through a running node.
    pub fn start_again(&mut self, nodes: &[usize]) {
        let nodes = self.those(nodes, |state| matches!(state, State::Down | State::Left));
        self.fault(nodes, |nodes| Fault {
            join: Some(Join {
                nodes,
                replay: false,
                through: None,
            }),
            ..Fault::default()
        });
    }

    /// Partitions these nodes from all others, until [`Live::heal`].
    pub fn cut(&mut self, side: &[usize]) {
        let side = self.those(side, |_| true);
        if side.len() < self.world.len() {
            self.fault(side, |side| Fault {
                partition: Some(Partition {
                    side,
                    other: None,
                    one_way: false,
                    traffic: Traffic::All,
                    refuse: false,
                }),
                ..Fault::default()
            });
        }
    }

    /// Heals all partitions.
    pub fn heal(&mut self) {
        let at = self.next();
        if self.end(at, |fault| fault.partition.is_some()) {
            self.world.schedule(at - self.ran, Op::HealAll);
        }
    }

    /// Returns the typical link latency, excluding regions, and the packet loss.
    #[must_use]
    pub fn network(&self) -> (Duration, f64) {
        let network = self.network_now();
        (network.link().latency.usual(), network.loss.0)
    }

    /// Returns the node settings.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.world.params
    }

    fn network_now(&self) -> &Network {
        let lasting = self
            .scenario
            .faults
            .iter()
            .rev()
            .filter(|it| it.lasts.is_none());
        let mut lasting = lasting.filter(|it| it.at.0 <= self.ran.max(self.done));
        let network = lasting.find_map(|it| it.network.as_ref());
        network.unwrap_or(&self.scenario.network)
    }

    /// Changes the latency and the packet loss. `None` keeps the current value.
    pub fn set_network(&mut self, latency: Option<Duration>, loss: Option<f64>) {
        let now = self.network_now();
        let mut network = Network {
            latency: latency.map(|it| Times::Constant(Span(it))).or(now.latency),
            loss: loss.map_or(now.loss, |it| Share(it.clamp(0.0, 1.0))),
            ..now.clone()
        };
        if let Some(regions) = &mut network.regions {
            // A fault cannot name regions.
            regions.names.clear();
        }
        let at = self.next();
        self.end(at, |fault| fault.network.is_some());
        self.world
            .schedule(at - self.ran, Op::SetLinks(network.link()));
        if network.link() != self.scenario.network.link() {
            self.scenario.faults.push(Fault {
                at: Span(at),
                network: Some(network),
                ..Fault::default()
            });
        }
    }

    /// Sends a user event from a node, if it is running.
    pub fn event(&mut self, node: usize) {
        let nodes = self.those(&[node], |state| state == State::Running);
        if nodes.is_empty() {
            return;
        }
        let at = self.next();
        let work = Work {
            every: Span(Duration::from_secs(1)),
            from: Span(at),
            until: Some(Span(at + SOON)),
            event: Some(Event {
                nodes: Nodes::these(&nodes),
                payload: 64,
            }),
            ..Work::default()
        };
        let now = Work {
            from: Span(at - self.ran),
            until: Some(Span(at - self.ran + SOON)),
            ..work.clone()
        };
        now.plan(
            &mut self.world,
            self.scenario.lasts.0,
            &mut draws(self.seed, &work),
        );
        self.scenario.work.push(work);
    }

    /// Returns a scenario that reproduces the run so far.
    #[must_use]
    pub fn trial(&self) -> Trial {
        self.recorded().into()
    }

    /// Returns the part of [`Live::trial`] that fits in a [`Scenario`].
    #[deprecated(note = "use `Live::trial`, which keeps every key")]
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        self.trial().scenario
    }

    fn recorded(&self) -> Model {
        let mut scenario = self.scenario.clone();
        scenario.expect = self.original.expect.clone();
        let last = scenario.faults.iter().map(|fault| fault.at.0 + SOON);
        let work = scenario.work.iter().filter_map(|work| work.until);
        let last = last.chain(work.map(|until| until.0)).max();
        scenario.lasts = Span(last.unwrap_or_default().max(self.ran).max(SOON));
        // Its own faults and work need their time, and so do the expectations about them.
        if !self.original.faults.is_empty() || !self.original.work.is_empty() {
            scenario.lasts = scenario.lasts.max(self.original.lasts);
        }
        scenario
    }

    /// Returns the interventions as overrides for [`Trial::parse_with`]. `faults` and `work` are
    /// the lengths of those lists in the original scenario.
    #[must_use]
    pub fn additions(&self, faults: usize, work: usize) -> Vec<(String, String)> {
        let inline = |text: Result<String, _>| {
            let text: String = text.expect("every scenario is representable in TOML");
            toml::Value::Table(text.parse().expect("it was just written")).to_string()
        };
        let scenario = self.recorded();
        let trial = self.trial();
        let faults = faults + trial.host_faults.len();
        let work = work + trial.workloads.len();
        let mut all = vec![("lasts".to_owned(), scenario.lasts.to_string())];
        for (nth, (fault, original)) in scenario
            .faults
            .iter()
            .zip(&self.original.faults)
            .enumerate()
        {
            // The end of a recurring fault would otherwise follow `lasts`.
            let lasts = fault
                .lasts
                .filter(|_| fault != original || fault.recur.is_some());
            all.extend(lasts.map(|lasts| (format!("fault.{nth}.for"), lasts.to_string())));
        }
        for (nth, work) in self.original.work.iter().enumerate() {
            all.extend(
                work.until
                    .map(|until| (format!("work.{nth}.until"), until.to_string())),
            );
        }
        for (nth, fault) in scenario.faults.iter().enumerate().skip(faults) {
            all.push((format!("fault.{nth}"), inline(toml::to_string(fault))));
        }
        for (nth, work) in scenario.work.iter().enumerate().skip(work) {
            all.push((format!("work.{nth}"), inline(toml::to_string(work))));
        }
        all
    }

    /// Returns a node's timeline: its faults, the updates it received, and the first and last
    /// receipt of each update about it.
    #[must_use]
    pub fn story(&self, node: usize) -> Vec<(f64, String)> {
        let began = self.began();
        let mut lines: Vec<(f64, String)> = Vec::new();
        // The update about this node that is spreading: its kind, its receipt count and its line.
        let mut spreading: Option<(UpdateKind, usize, usize)> = None;
        let hops = self.world.find_check::<Ripples>().into_iter();
        for hop in hops.flat_map(|ripples| ripples.since(0)) {
            let at = hop.at - began;
            if hop.node == node {
                if let Some(text) = self.own(hop) {
                    lines.push((at, text));
                }
            } else if hop.about == node && hop.news != UpdateKind::Event {
                let text = others(hop.news);
                let by = self.world.name(hop.node);
                match &mut spreading {
                    Some((news, count, line)) if *news == hop.news => {
                        *count += 1;
                        let more = format!("{by} is the last of {count} to {text}");
                        match *count {
                            2 => {
                                *line = lines.len();
                                lines.push((at, more));
                            }
                            _ => lines[*line] = (at, more),
                        }
                    }
                    _ => {
                        spreading = Some((hop.news, 1, 0));
                        lines.push((at, format!("{by} is the first to {text}")));
                    }
                }
            }
        }
        lines.sort_by(|one, other| one.0.total_cmp(&other.0));
        lines
    }

    /// Describes a hop from its receiver's point of view.
    fn own(&self, hop: &Hop) -> Option<String> {
        let about = self.world.name(hop.about);
        let from = match hop.from {
            Some(from) => format!("learns from {} that", self.world.name(from)),
            None => "finds that".to_owned(),
        };
        Some(match hop.news {
            UpdateKind::Event => match hop.from {
                Some(from) => format!("receives an event from {}", self.world.name(from)),
                None => "sends an event".to_owned(),
            },
            UpdateKind::Suspected if hop.from.is_none() => {
                format!("gets no answer from {about}, and suspects it")
            }
            UpdateKind::Suspected => format!("{from} {about} is suspected"),
            UpdateKind::Failed => format!("{from} {about} has failed"),
            UpdateKind::Left => format!("{from} {about} has left"),
            UpdateKind::Joined if hop.about == hop.node => return None,
            UpdateKind::Joined => format!("{from} {about} is alive"),
            UpdateKind::Refuted => "refutes a suspicion".to_owned(),
            UpdateKind::Stopped => "crashes".to_owned(),
            UpdateKind::Started => "starts".to_owned(),
        })
    }

    /// Returns the world time in seconds at which all nodes had joined.
    fn began(&self) -> f64 {
        let now = Duration::from_nanos(self.world.now().as_nanos());
        now.saturating_sub(self.ran).as_secs_f64()
    }

    /// Returns those of `nodes` that exist and whose state matches.
    fn those(&self, nodes: &[usize], is: impl Fn(State) -> bool) -> Vec<usize> {
        let there = nodes
            .iter()
            .copied()
            .filter(|node| *node < self.world.len());
        there.filter(|node| is(self.world.state(*node))).collect()
    }

    /// Schedules and records a fault of these nodes.
    fn fault(&mut self, nodes: Vec<usize>, of: impl FnOnce(Nodes) -> Fault) {
        if nodes.is_empty() {
            return;
        }
        let at = self.next();
        let fault = Fault {
            at: Span(at),
            ..of(Nodes::these(&nodes))
        };
        let now = Fault {
            at: Span(at - self.ran),
            ..fault.clone()
        };
        let rng = &mut draws(self.seed, &fault);
        let network = &self.scenario.network;
        now.plan(&mut super::plan::Plan::of(
            &now,
            &mut self.world,
            network,
            rng,
        ));
        self.scenario.faults.push(fault);
    }

    /// Returns the time of the next intervention.
    fn next(&mut self) -> Duration {
        self.done = self.ran.max(self.done) + SOON;
        self.done
    }

    /// Records the end of the matching open faults. Returns `true` if there were any.
    fn end(&mut self, at: Duration, is: impl Fn(&Fault) -> bool) -> bool {
        let faults = self.scenario.faults.iter_mut();
        let lasting = faults.filter(|it| is(it) && it.lasts.is_none() && it.at.0 <= at);
        let ended = lasting.map(|it| it.lasts = Some(Span(at.saturating_sub(it.at.0).max(SOON))));
        ended.count() > 0
    }
}

fn letter(state: State) -> char {
    match state {
        State::Running => 'r',
        State::Paused => 'p',
        State::Down => 'd',
        State::Left => 'l',
    }
}

fn others(kind: UpdateKind) -> &'static str {
    match kind {
        UpdateKind::Suspected => "learn that it is suspected",
        UpdateKind::Failed => "mark it as failed",
        UpdateKind::Left => "learn that it has left",
        _ => "mark it as alive",
    }
}
