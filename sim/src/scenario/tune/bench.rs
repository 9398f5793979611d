//! The experiments on one setting. Each runs in a new world, with a seed of its own.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use serf_core::{Instant, Status};

use super::estimate::{Outcome, Sample};
use super::watch::{Suspicion, Watch};
use crate::rng::{Domain, below, generator, unit};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::{Expect, Standard};
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::report::recorder::Recorder;
use crate::{Failure, Op, World};

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// The time in which a new cluster measures its round trips and builds its tree.
const WARM_UP: Duration = Duration::from_secs(10);

/// A suspicion that begins this long after a pause is still attributed to it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(5);

/// The longest wait for a suspicion or a failure. It exceeds the longest `detection_time`.
const PATIENCE: Duration = Duration::from_secs(3_600);

const SILENT_HOSTS: usize = 20;
const PROVOKED_SUSPICIONS: u64 = 40;

/// How silent hosts are detected. Times are in seconds.
#[derive(Debug)]
pub(super) struct Silence {
    /// The time until the last node had marked each as failed.
    pub(super) detections: Vec<f64>,
    /// The least time until the first node had.
    pub(super) quickest: f64,
    /// The least time from the first suspicion until then.
    shortest_suspicion: f64,
    /// The mean of delays that are too rare to be seen. Timeouts set their scale: it is half a probe
    /// timeout.
    pub(super) unseen_delay: f64,
}

impl Silence {
    /// Returns the length of a pause that no node survives.
    pub(super) fn surely_fatal(&self) -> Duration {
        let slowest = self.detections.iter().copied().fold(1.0, f64::max);
        Duration::from_secs_f64(2.0 * slowest)
    }

    /// Returns the outcome of a suspicion of a running node, if that is known.
    pub(super) fn outcome(&self, suspicion: &Suspicion) -> Option<Outcome> {
        if suspicion.failed.is_some() {
            return suspicion.is_false.then_some(Outcome::Failed);
        }
        let lasted = suspicion.refuted?.since(suspicion.began).as_secs_f64();
        Some(Outcome::Refuted(self.shortest_suspicion - lasted))
    }
}

/// A cluster to experiment on. Once it is stopped, no more time passes and its results mean nothing.
pub(super) struct Bench<'a> {
    /// The scenario without checks, and with only the recurring faults that are not pauses.
    pub(super) trial: Model,
    pub(super) rng: ChaCha8Rng,
    /// The work of the rounds that have ended.
    pub(super) work: u64,
    goes_on: &'a mut dyn FnMut() -> bool,
    is_stopped: bool,
}

impl<'a> Bench<'a> {
    pub(super) fn new(trial: &Model, seed: u64, goes_on: &'a mut dyn FnMut() -> bool) -> Self {
        let mut trial = trial.clone();
        trial.cluster.joined = Some(true);
        trial.cluster.late = 0;
        trial.expect = Expect {
            unchecked: Standard::ALL.to_vec(),
            ..Expect::default()
        };
        let faults = &mut trial.faults;
        faults.retain(|it| it.recur.is_some() && it.pause.is_none());
        Self {
            trial,
            rng: generator(seed, Domain::Scenario, 0),
            work: 0,
            goes_on,
            is_stopped: false,
        }
    }

    pub(super) fn work(&self) -> u64 {
        self.work
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    pub(super) fn has_other_faults(&self) -> bool {
        let mut faults = self.trial.faults.iter();
        faults.any(|fault| !self.trial.is_negligible(fault))
    }

    pub(super) fn world(&mut self) -> Result<World, Failure> {
        let watch = Box::new(Watch::default());
        let mut world = self.trial.world(self.rng.next_u64(), vec![watch])?;
        self.trial.join(&mut world);
        // Nodes that start together probe at fixed times, so the experiment starts at a random one.
        let end = world.now() + WARM_UP + WARM_UP.mul_f64(unit(&mut self.rng));
        self.run_until(&mut world, SECOND / 10, |it| it.now() >= end)?;
        Ok(world)
    }

    /// Runs in steps until `done` returns `true`, or for [`PATIENCE`]. Returns `false` in the latter case.
    pub(super) fn run_until(
        &mut self,
        world: &mut World,
        step: Duration,
        mut done: impl FnMut(&mut World) -> bool,
    ) -> Result<bool, Failure> {
        let limit = world.now() + PATIENCE;
        while !self.is_stopped && !done(world) {
            if world.now() > limit {
                return Ok(false);
            }
            world.run_for(step)?;
            self.is_stopped = !(self.goes_on)();
        }
        Ok(true)
    }

    /// Draws so few nodes that the cluster treats each as an isolated case.
    fn few_nodes(&mut self) -> Vec<usize> {
        let count = self.trial.cluster.nodes;
        Nodes::Any((count / 200).clamp(1, 10)).pick(count, &mut self.rng)
    }

    /// Powers hosts off in an otherwise healthy cluster.
    pub(super) fn silence_hosts(&mut self) -> Result<Silence, Failure> {
        let mut silence = Silence {
            detections: Vec::new(),
            quickest: f64::MAX,
            shortest_suspicion: f64::MAX,
            unseen_delay: 0.0,
        };
        while silence.detections.len() < SILENT_HOSTS && !self.is_stopped {
            let mut world = self.world()?;
            silence.unseen_delay = world.params.probe_timeout.as_secs_f64() / 2.0;
            let hosts = self.few_nodes();
            for &host in &hosts {
                let after = Duration::from_micros(below(&mut self.rng, 1_000_000));
                world.schedule(after, Op::PowerOff(host));
            }
            let peers = world.len() - hosts.len();
            let is_known = |world: &World, host| world.holders(host, Status::Failed) >= peers;
            let all_known = |world: &mut World| hosts.iter().all(|&it| is_known(world, it));
            if !self.run_until(&mut world, SECOND, all_known)? {
                let found = "some nodes still list it as alive after an hour".to_owned();
                return Err(world.failure("all nodes detect a silent host", found));
            }
            let recorder = world.find_check::<Recorder>().into_iter();
            for (first, last) in recorder.flat_map(Recorder::detections) {
                silence.detections.push(last.as_secs_f64());
                silence.quickest = silence.quickest.min(first.as_secs_f64());
            }
            for it in &Watch::of(&world).suspicions {
                if let Some(failed) = it.failed.filter(|_| hosts.contains(&it.member)) {
                    let lasted = failed.since(it.began).as_secs_f64();
                    silence.shortest_suspicion = silence.shortest_suspicion.min(lasted);
                }
            }
        }
        Ok(silence)
    }

    /// Pauses nodes only until they are suspected, which is what a run of lost packets does.
    pub(super) fn provoke_suspicions(&mut self, silence: &Silence) -> Result<Sample, Failure> {
        let mut world = self.world()?;
        let mut provoked = 0;
        while provoked < PROVOKED_SUSPICIONS && !self.is_stopped {
            let mut paused = self.few_nodes();
            provoked += paused.len() as u64;
            paused.iter().for_each(|&node| world.pause(node));
            let earlier = Watch::of(&world).suspicions.len();
            self.run_until(&mut world, SECOND / 100, |world| {
                let suspicions = &Watch::of(world).suspicions[earlier..];
                let is_suspected =
                    |node: &mut usize| suspicions.iter().any(|it| it.member == *node);
                let suspected = Vec::from_iter(paused.extract_if(.., is_suspected));
                suspected.into_iter().for_each(|node| world.resume(node));
                paused.is_empty()
            })?;
            let now = world.now();
            self.settle(&mut world, now, silence)?;
        }
        let mut sample = Sample::default();
        let suspicions = Watch::of(&world).suspicions.iter();
        let outcomes = suspicions.filter_map(|it| silence.outcome(it));
        outcomes.for_each(|it| sample.add(it));
        Ok(sample)
    }

    /// Runs until the suspicions that began by `end` have had their outcome.
    pub(super) fn settle(
        &mut self,
        world: &mut World,
        end: Instant,
        silence: &Silence,
    ) -> Result<(), Failure> {
        let soonest = end + AFTERMATH;
        let latest = soonest + silence.surely_fatal();
        let is_settled = |world: &mut World| {
            world.now() >= latest || world.now() >= soonest && !Watch::of(world).has_timers()
        };
        self.run_until(world, SECOND, is_settled).map(drop)
    }
}
