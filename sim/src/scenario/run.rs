//! Runs a scenario.

use std::time::Duration;

use serf_core::Instant;

use super::endure::Clock;
use super::heal::heal;
use super::model::Model;
use super::reach::Reach;
use super::report::{Report, WRONG_AGAIN, WRONG_VIEWS, count};
use super::{Recorder, fresh_work};
use crate::Failure;
use crate::check::{Check, Queries, settling_time};
use crate::hosts::Usage;
use crate::world::hosting::Application;
use crate::world::{Truth, World};

/// The progress of a run, in simulated time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The elapsed time, which is zero until all nodes have joined.
    pub passed: Duration,
    /// The total duration.
    pub total: Duration,
}

/// The interval between progress reports.
const STEP: Duration = Duration::from_secs(1);

/// The work after which a step is interrupted for a further report.
const OCCURRENCES_PER_REPORT: u64 = 10_000;

/// Nodes join within this time, plus the settling time, or the run has failed.
const JOINING: Duration = Duration::from_secs(60);

/// The least time between the last fault and the heal step, for commands in flight to complete.
const BEFORE_HEALING: Duration = Duration::from_secs(10);

/// How often the deadline for convergence is set. A node that stays saturated for longer is stuck.
const MAX_DEADLINES: u32 = 8;

/// How long a run continues after the settling time: three full checks.
pub(super) const TAIL: Duration = Duration::from_secs(15);

impl Model {
    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.run_watched(seed, &mut |_| true)
    }

    /// Runs the scenario, calling `watch` every simulated second, and more often while a cluster of
    /// 1,000 nodes or more is busy. Stops early if it returns `false`.
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.run_observed(seed, Vec::new(), watch).0
    }

    /// Like [`Model::run_watched`], with additional checks. Also returns the final world, for
    /// [`World::find_check`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        self.run_world(seed, self.world(seed, checks), watch)
    }

    /// Like [`Model::run_observed`], with an application on every node.
    pub fn run_hosting(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        application: Application,
    ) -> (Report, World) {
        let world = self.world_with(seed, checks, Some(application));
        self.run_world(seed, world, &mut |_| true)
    }

    fn run_world(
        &self,
        seed: u64,
        world: Result<World, Failure>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        let mut report = Report {
            about: self.about.clone(),
            seed,
            nodes: self.cluster.nodes,
            ..Report::default()
        };
        let mut world = match world {
            Ok(world) => world,
            Err(failure) => {
                report.failure = Some(failure.into());
                return (report, World::builder(seed).build());
            }
        };
        let mut joining = Usage::default();
        let mut ended = self.play(&mut world, &mut report, &mut joining, watch);
        fill(&mut report, &world, joining);
        ended = ended.map_err(|last| self.first_failure(&world, &report, last));
        if ended.is_ok() && !report.stopped {
            ended = self
                .judge_lasting(&world, &report)
                .and_then(|()| self.judge(&world, &report));
        }
        report.failure = ended.err().map(Into::into);
        if let Some(wrong) = &mut report.failure {
            wrong.found = self.with_names(&wrong.found);
        }
        (report, world)
    }

    /// Runs all phases. `joining` receives the traffic until all nodes have joined.
    fn play(
        &self,
        world: &mut World,
        report: &mut Report,
        joining: &mut Usage,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> Result<(), Failure> {
        let total = self.lasts.0.max(self.calm_from());
        let mut run = Run {
            world,
            report,
            watch,
            start: None,
            total,
        };
        self.join(run.world);
        if !self.cluster.cold && self.cluster.nodes > 1 {
            run.report.joined_after = run.converge(joining_time(run.world))?;
            if run.report.joined_after.is_none() && !run.report.stopped {
                return Err(run
                    .world
                    .failure("all nodes join", run.world.views().to_string()));
            }
        }
        run.start = Some(run.world.now());
        *joining = run.world.total_usage();
        run.report.began_at = run.world.now().as_nanos() as f64 / 1e9;
        self.plan(run.world, run.report.seed);
        self.measure_impact(run.world);

        // Faults. They are over once uplinks have drained and leaves have ended.
        run.world.run_for(Duration::ZERO)?;
        run.until(self.calm_from())?;
        let leaves = |it: &World| it.awaits_a_stop() || it.hosts.iter().any(|host| host.leaving);
        // An uplink that stays narrow may never drain, so only an audit waits for later traffic too.
        let drained = run.world.network.busy_until();
        let lingers = |world: &World| {
            let is_busy = world.network.busy_until() > world.now();
            is_busy && (self.expect.audit || drained > world.now()) || leaves(world)
        };
        while run.passed() < total && !run.report.stopped && lingers(run.world) {
            run.until(total.min(run.passed() + STEP))?;
        }

        // Convergence, without help. The deadline counts from when a node last lost the vote on its name
        // or, in an audit, was saturated.
        let calm = run.passed();
        let bound = self.expect.converged_within.map(|it| it.0);
        let allowed = bound.unwrap_or(total.saturating_sub(calm));
        for _ in 0..MAX_DEADLINES {
            let ends = run.world.hosts.iter().map(|it| it.ended);
            let saturated = self.expect.audit.then_some(run.world.hosts.saturated);
            let troubled = run.since_start(ends.chain(saturated).max().unwrap_or_default());
            let deadline = troubled.max(calm) + allowed;
            let before = run.passed();
            if let Some(took) = run.converge(deadline.saturating_sub(before))? {
                run.report.converged_after = Some((before - calm).as_secs_f64() + took);
                break;
            }
        }
        let mut failure = None;
        if run.report.converged_after.is_some() {
            *count(run.report, WRONG_AGAIN) = 0;
        } else if let Some(bound) = bound.filter(|_| !run.report.stopped) {
            let expected = format!("all views agree within {bound:?} of the last fault");
            let split = self
                .split(run.world)
                .map(|it| it + "; ")
                .unwrap_or_default();
            failure = Some(
                run.world
                    .failure(&expected, format!("{split}{}", run.world.views())),
            );
        }
        if !self.expect.recovers {
            failure.map_or(Ok(()), Err)?;
            return match bound {
                Some(bound) => run.stay_converged(total, bound),
                None => run.until(total),
            };
        }

        // The heal step. An audit, such as a random scenario, can have faults from which no cluster
        // recovers by itself. If it did not converge, it is excused by an intervention, or by a replayed
        // datagram that may have done the same at the last moment.
        let healing = self.busy_until().max(calm + BEFORE_HEALING);
        match bound.filter(|_| !self.expect.audit) {
            Some(bound) => {
                failure.take().map_or(Ok(()), Err)?;
                run.stay_converged(healing, bound)?;
            }
            None => run.until(healing)?,
        }
        let intervened = heal(run.world, self.network.link(), run.report);
        let is_excused = intervened || run.world.faults().replayed_datagrams > 0;
        failure.filter(|_| !is_excused).map_or(Ok(()), Err)?;
        let settling = run.world.settling_time().or(bound).unwrap_or(JOINING);
        run.until(total.max(run.passed() + settling + TAIL))?;
        // An intervention changes what nodes know, and may cost two groups their last link.
        if intervened && heal(run.world, self.network.link(), run.report) {
            run.until(run.passed() + settling + TAIL)?;
        }
        run.until(run.since_start(run.world.hosts.saturated) + settling + TAIL)?;
        if run.world.now() < run.world.hosts.saturated + settling && !run.report.stopped {
            let found = "a node keeps having a full table or the highest health score";
            return Err(run.world.failure("all nodes recover", found.to_owned()));
        }
        if let Some(shape) = self.expect.endures.filter(|_| !run.report.stopped) {
            self.endure(shape, settling + TAIL, &mut run)?;
        }
        match run.report.stopped {
            true => Ok(()),
            false => fresh_work::run(run.world, joining_time(run.world), self.expect.audit),
        }
    }

    /// Returns when the last work ends.
    pub(super) fn busy_until(&self) -> Duration {
        let work = self.work.iter();
        work.map(|it| it.end(self.lasts.0))
            .max()
            .unwrap_or_default()
    }
}

/// A run in progress. Once `watch` has stopped it, no more time passes.
struct Run<'a> {
    world: &'a mut World,
    report: &'a mut Report,
    watch: &'a mut dyn FnMut(Progress) -> bool,
    /// When all nodes had joined.
    start: Option<Instant>,
    total: Duration,
}

impl Clock for Run<'_> {
    fn parts(&mut self) -> (&mut World, &mut Report) {
        (self.world, self.report)
    }

    fn advance(&mut self, time: Duration) -> Result<bool, Failure> {
        let end = self.passed() + time;
        while self.passed() < end && !self.report.stopped {
            self.step(STEP.min(end - self.passed()))?;
            self.report_progress();
        }
        Ok(!self.report.stopped)
    }
}

impl Run<'_> {
    fn passed(&self) -> Duration {
        self.since_start(self.world.now())
    }

    fn since_start(&self, at: Instant) -> Duration {
        self.start.map_or(Duration::ZERO, |it| at.since(it))
    }

    fn progress(&self) -> Progress {
        Progress {
            passed: self.passed(),
            total: self.total.max(self.passed()),
        }
    }

    fn report_progress(&mut self) {
        let progress = self.progress();
        self.report.stopped = self.report.stopped || !(self.watch)(progress);
    }

    /// Returns the world, and a function that decides whether a step goes on. It asks `watch` only if the
    /// step is a lot of work.
    fn watched(&mut self) -> (&mut World, impl FnMut(&World) -> bool) {
        let progress = self.progress();
        let mut asked_at = self.world.occurrences();
        let stopped = &mut self.report.stopped;
        let watch = &mut *self.watch;
        let goes_on = move |world: &World| {
            if world.occurrences() - asked_at >= OCCURRENCES_PER_REPORT {
                asked_at = world.occurrences();
                *stopped |= !watch(progress);
            }
            !*stopped
        };
        (self.world, goes_on)
    }

    /// Runs for `time`, unless the run is stopped.
    fn step(&mut self, time: Duration) -> Result<(), Failure> {
        let (world, mut goes_on) = self.watched();
        world.run_while(world.now() + time, &mut goes_on).map(drop)
    }

    /// Runs for up to `limit`, and returns `true` once all views agree.
    fn step_to_agreement(&mut self, limit: Duration) -> Result<bool, Failure> {
        let (world, mut goes_on) = self.watched();
        Ok(world.converge_while(limit, &mut goes_on)?.is_some())
    }

    fn until(&mut self, end: Duration) -> Result<(), Failure> {
        while self.passed() < end && !self.report.stopped {
            self.step(STEP.min(end - self.passed()))?;
            if self.report.converged_after.is_some() {
                self.count_relapse(&Truth::of(self.world));
            }
            self.report_progress();
        }
        Ok(())
    }

    fn count_relapse(&mut self, truth: &Truth) {
        if !truth.numbers_match(self.world) {
            *count(self.report, WRONG_AGAIN) += 1;
        }
    }

    /// Runs until `end`. Views that become wrong again have `bound` to agree, even beyond the end. All relapses
    /// share that time, or a cluster that flaps for ever would pass.
    fn stay_converged(&mut self, end: Duration, bound: Duration) -> Result<(), Failure> {
        let mut wrong_since = None;
        let mut left = bound;
        while (self.passed() < end || wrong_since.is_some()) && !self.report.stopped {
            let limit = wrong_since.map_or(end, |since| since + left);
            self.step(STEP.min(limit.saturating_sub(self.passed())))?;
            let truth = Truth::of(self.world);
            let (running, plausible) = truth.matching(self.world);
            if running != plausible {
                self.count_relapse(&truth);
            }
            self.report_progress();
            // The sizes of the views are cheap to compare, and the end gets the full comparison.
            if running == plausible && (self.passed() < end || truth.is_shared(self.world)) {
                if let Some(since) = wrong_since.take() {
                    left = left.saturating_sub(self.passed() - since);
                }
            } else if *wrong_since.get_or_insert(self.passed()) + left <= self.passed() {
                let expected = format!("all views agree within {bound:?} of the last fault");
                let found = format!(
                    "they had agreed, but have been wrong again for {bound:?}: {}",
                    self.world.views()
                );
                return Err(self.world.failure(&expected, found));
            }
        }
        Ok(())
    }

    /// Returns the seconds until all views agree, or `None` if they do not within `limit`.
    fn converge(&mut self, limit: Duration) -> Result<Option<f64>, Failure> {
        let start = self.world.now();
        while !self.report.stopped {
            let left = limit - self.world.now().since(start);
            if self.step_to_agreement(STEP.min(left))? {
                return Ok(Some(self.world.now().since(start).as_secs_f64()));
            }
            if left <= STEP {
                break;
            }
            self.report_progress();
        }
        Ok(None)
    }
}

impl Model {
    /// Returns when the last fault ends that delays convergence.
    #[must_use]
    pub fn calm_from(&self) -> Duration {
        let faults = self
            .faults
            .iter()
            .filter(|fault| fault.delays_convergence());
        let faults = faults.map(|fault| fault.end(self.cluster.nodes).unwrap_or(fault.at.0));
        let work = self.work.iter();
        let work = work.filter_map(|work| work.disturbs_until(self.lasts.0));
        faults.chain(work).max().unwrap_or_default()
    }

    /// Returns the shortest duration in which every expectation can be judged.
    pub(super) fn least(&self) -> Duration {
        let expect = &self.expect;
        let bounds = [
            expect.converged_within,
            expect.delivered_to_all_within,
            expect.caught_up_within,
            expect.answered_by_all_within,
            expect.detected_within,
        ];
        let bounds = bounds.into_iter().flatten().map(|bound| bound.0);
        let params = self.config.params().ok();
        let settling = params.and_then(|params| settling_time(&params, self.cluster.nodes));
        let settled = self.calm_from() + bounds.chain(settling).max().unwrap_or_default();
        let asked = self.faults.iter().filter(|fault| fault.query.is_some());
        let answered = expect.answered_by_all_within.unwrap_or_default().0;
        let answered = asked.map(|fault| fault.at.0 + answered);
        answered.max().unwrap_or_default().max(settled)
    }
}

/// Returns how long the nodes may take to join.
pub(super) fn joining_time(world: &World) -> Duration {
    JOINING + settling_time(&world.params, world.len()).unwrap_or_default()
}

/// Records the mean traffic since all nodes had joined.
fn measure(report: &mut Report, after: Usage, before: Usage) {
    let seconds = (report.simulated - report.began_at).max(1e-9);
    let per = |total: u64| total as f64 / seconds / report.nodes as f64;
    report.bytes_per_node_per_second = per(after.bytes_sent() - before.bytes_sent());
    report.datagrams_per_node_per_second = per(after.datagrams_sent - before.datagrams_sent);
}

/// Copies the world's counters into the report.
fn fill(report: &mut Report, world: &World, joining: Usage) {
    let seconds = |times: Vec<Duration>| times.iter().map(Duration::as_secs_f64).collect();
    report.trace = world.trace_hash().to_string();
    report.simulated = world.now().as_nanos() as f64 / 1e9;
    report.occurrences = world.occurrences();
    measure(report, world.total_usage(), joining);
    let faults = world.faults().iter().filter(|(_, count)| *count > 0);
    report.faults = faults.map(|(name, n)| (name.to_owned(), n)).collect();
    for (check, tally) in world.tallies() {
        let tally = tally.into_iter().map(|(what, n)| (what.to_owned(), n));
        report.checks.insert(check.to_owned(), tally.collect());
    }
    report.add_mechanisms();
    if let Some(recorder) = world.find_check::<Recorder>() {
        report.noticed_first = seconds(recorder.detections().map(|it| it.0).collect());
        report.noticed_last = seconds(recorder.detections().map(|it| it.1).collect());
    }
    if let Some(reach) = world.find_check::<Reach>() {
        let (times, short) = reach.times(world);
        report.delivered_after = seconds(times);
        if short > 0 || !report.delivered_after.is_empty() {
            let counted = report.checks.entry(reach.name().to_owned()).or_default();
            counted.insert("events that did not reach everybody".to_owned(), short);
        }
    }
    *count(report, WRONG_VIEWS) = Truth::of(world).wrong(world).count() as u64;
    if let Some(queries) = world.find_check::<Queries>() {
        report.answered_after = seconds(queries.latencies().to_vec());
    }
    report.add_obligations(world);
    report.add_worst_side(world);
}
