//! Runs a scenario.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use super::plan::Plan;
use super::reach::Reach;
use super::report::Report;
use super::{Recorder, Scenario, Trial, keys};
use crate::Failure;
use crate::Op;
use crate::check::{Check, Queries, Truth, settling_time};
use crate::engine::rng::{Domain, generator};
use crate::hosts::Usage;
use crate::world::World;

/// The progress of a run, in simulated time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The elapsed time, which is zero until all nodes have joined.
    pub passed: Duration,
    /// The total duration.
    pub total: Duration,
}

/// How much time passes between two reports of progress.
const STEP: Duration = Duration::from_secs(1);

/// Nodes join within this time, plus the settling time, or the run has failed.
const JOINING: Duration = Duration::from_secs(60);

impl Scenario {
    /// Runs the scenario until it ends or fails.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.run_watched(seed, &mut |_| true)
    }

    /// Runs the scenario, calling `watch` every simulated second. Stops early if it returns
    /// `false`.
    pub fn run_watched(&self, seed: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
        self.run_observed(seed, Vec::new(), watch).0
    }

    /// Like [`Scenario::run_watched`], with additional checks. Also returns the final world, for
    /// [`World::find_check`].
    pub fn run_observed(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        Trial::from(self.clone()).run_observed(seed, checks, watch)
    }
}

impl Trial {
    /// Runs the scenario.
    pub(super) fn simulate(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> (Report, World) {
        let mut report = Report {
            about: self.about.clone(),
            seed,
            nodes: self.cluster.nodes,
            ..Report::default()
        };
        let mut world = match self.world(seed, checks) {
            Ok(world) => world,
            Err(failure) => {
                report.failure = Some(failure.into());
                return (report, World::builder(seed).build());
            }
        };
        let mut joining = Usage::default();
        let mut ended = self.play(&mut world, &mut report, &mut joining, watch);
        fill(&mut report, &world, joining);
        if ended.is_ok() && !report.stopped {
            ended = self.judge(&world, &report);
        }
        report.failure = ended.err().map(Into::into);
        (report, world)
    }

    /// The world of the scenario, in which nothing has happened yet.
    pub(super) fn world(&self, seed: u64, checks: Vec<Box<dyn Check>>) -> Result<World, Failure> {
        let wrong = |world: &World, found: String| world.failure("the scenario is valid", found);
        let empty = World::builder(seed).build();
        let params = self
            .params()
            .map_err(|error| wrong(&empty, error.to_string()))?;
        let mut builder = World::builder(seed)
            .params(params.clone())
            .link(self.network.link())
            .stream_chunk(self.network.stream_chunk())
            .check(Recorder::default())
            .check(Reach::default());
        builder = self.with_checks(builder);
        for check in checks {
            builder = builder.boxed_check(check);
        }
        let mut world = builder.build();
        for node in 0..self.cluster.nodes {
            world.add();
            if let Some(ring) = keys::ring(&self.cluster.keys) {
                world.set_keyring(node, ring);
            }
        }
        for group in &self.groups {
            let nodes = group.nodes.pick(world.len(), &mut draws(seed, group));
            group.apply(&mut world, &params, nodes);
        }
        for fault in &self.faults {
            // The same that will crash: they are the first that the fault draws.
            if let Some(keepers) = fault.keepers() {
                for node in keepers.pick(world.len(), &mut draws(seed, fault)) {
                    world.keep_snapshot(node);
                }
            }
        }
        if let Some(rule) = &self.admission {
            rule.apply(&mut world, seed);
        }
        if self.has_queries() {
            world.answer_queries();
        }
        let regions = self.network.regions(self.cluster.nodes);
        if let Some(regions) = regions.as_ref().filter(|_| self.region_tags) {
            for node in 0..world.len() {
                let tag = ("region".to_owned(), regions.of(node).to_string());
                world.configure_tags(node, [tag].into());
            }
        }
        self.start(&mut world);
        world.set_regions(regions);
        Ok(world)
    }

    /// Starts all nodes but those that are late.
    fn start(&self, world: &mut World) {
        let nodes = self.cluster.nodes - self.cluster.late.min(self.cluster.nodes);
        match self.cluster.knows_itself() {
            true => world.start_joined(nodes),
            false => (0..nodes).for_each(|node| world.start(node)),
        }
    }

    /// Lets all that run join, one each millisecond, as [`World::join_all_through`] does, each
    /// cluster through its first node.
    pub(super) fn join(&self, world: &mut World) {
        if self.cluster.knows_itself() {
            return;
        }
        let nodes: Vec<usize> = world.running().collect();
        let joining = nodes
            .into_iter()
            .filter(|node| world.hosts.first_peer(*node) < *node);
        let joining: Vec<usize> = joining.collect();
        for (nth, node) in (1..).zip(joining) {
            let (seeds, retry, replay) = (vec![world.hosts.first_peer(node)], true, false);
            world.schedule(
                Duration::from_millis(nth),
                Op::Join {
                    node,
                    seeds,
                    retry,
                    replay,
                },
            );
        }
    }

    /// Runs it, but for what can only be said at the end. `joining` is what nodes send until all
    /// have joined.
    fn play(
        &self,
        world: &mut World,
        report: &mut Report,
        joining: &mut Usage,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> Result<(), Failure> {
        let calm = self.calm_from();
        let total = self.lasts.0.max(calm);
        let mut told = |passed| watch(Progress { passed, total });
        self.join(world);
        if !self.cluster.cold && self.cluster.nodes > 1 {
            match converge(world, joining_time(world), &mut |_| told(Duration::ZERO))? {
                Some(took) => report.joined_after = Some(took.as_secs_f64()),
                None if report_stop(report, told(Duration::ZERO)) => return Ok(()),
                None => {
                    let views = world.views().to_string();
                    return Err(world.failure("all nodes join", views));
                }
            }
        }
        let start = world.now();
        *joining = world.total_usage();
        report.began_at = start.as_nanos() as f64 / 1e9;
        self.plan(world, report.seed);

        // What happens at once has happened before anybody asks whether all is well.
        world.run_for(Duration::ZERO)?;
        let mut ran = Duration::ZERO;
        // What still waits for an uplink that was narrow is news of the time before. Who is about to
        // leave may be seen either way.
        let unrest = |world: &World| {
            world.network().busy_until() > world.now() || world.is_anybody_leaving()
        };
        while ran < calm || (ran < total && unrest(world)) {
            let until = if ran < calm { calm } else { total };
            let step = STEP.min(until - ran);
            world.run_for(step)?;
            ran += step;
            if report_stop(report, told(ran)) {
                return Ok(());
            }
        }
        let calm = ran;
        let bound = self.expect.converged_within.map(|bound| bound.0);
        let limit = bound.unwrap_or(total - calm);
        let mut went_on = true;
        let converged = converge(world, limit, &mut |passed| {
            went_on = told(calm + passed);
            went_on
        })?;
        report.converged_after = converged.map(|took| took.as_secs_f64());
        if converged.is_some() {
            // It may not stay that way.
            *count(report, WRONG_AGAIN) = 0;
        }
        if report_stop(report, went_on) {
            return Ok(());
        }
        if let (None, Some(bound)) = (converged, bound) {
            let expected = format!("all views agree within {bound:?} of the last fault");
            let views = world.views().to_string();
            let found = match self.strangers(world) {
                Some(clusters) => format!("{clusters}; {views}"),
                None => views,
            };
            return Err(world.failure(&expected, found));
        }
        let mut ran = world.now().since(start);
        while ran < total {
            let step = STEP.min(total - ran);
            world.run_for(step)?;
            ran += step;
            if converged.is_some() && !Truth::of(world).numbers_match(world) {
                *count(report, WRONG_AGAIN) += 1;
            }
            if report_stop(report, told(ran)) {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Schedules all faults and all work. Each draws its nodes from a generator of its own, which
    /// depends on what it is and not on its place, so that leaving one out changes no other.
    pub(super) fn plan(&self, world: &mut World, seed: u64) {
        for fault in &self.faults {
            let rng = &mut draws(seed, fault);
            fault.plan(&mut Plan::of(fault, world, &self.network, rng));
        }
        for fault in &self.host_faults {
            fault.plan(world, &self.network, &mut draws(seed, fault));
        }
        for work in &self.work {
            work.plan(world, self.lasts.0, &mut draws(seed, work));
        }
        for workload in &self.workloads {
            workload.plan(world, self.lasts.0, &mut draws(seed, workload));
        }
    }
}

impl Scenario {
    /// When the last fault is over. To ask something disturbs nobody.
    pub(super) fn calm_from(&self) -> Duration {
        let faults = self.faults.iter().filter(|fault| fault.query.is_none());
        let faults = faults.map(|fault| fault.end(self.cluster.nodes).unwrap_or(fault.at.0));
        let work = self.work.iter();
        let work = work.filter_map(|work| work.disturbs_until(self.lasts.0));
        faults.chain(work).max().unwrap_or_default()
    }

    /// How long it has to last for all that it expects to be there in time: from when the last fault
    /// is over, the longest that any of that may take.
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

/// How long nodes may take until all have joined.
pub(super) fn joining_time(world: &World) -> Duration {
    JOINING + settling_time(&world.params, world.len()).unwrap_or_default()
}

/// The generator of a part of a scenario. What the part does not say has no influence.
pub(super) fn draws(seed: u64, part: &impl Serialize) -> ChaCha8Rng {
    let text = toml::to_string(part).expect("a part has nothing that TOML cannot say");
    generator(seed, Domain::Scenario, xxh3_64(text.as_bytes()))
}

/// Lets time pass until all views agree; `None` if they do not within the limit or `watch` says
/// that it is enough.
pub(super) fn converge(
    world: &mut World,
    limit: Duration,
    watch: &mut dyn FnMut(Duration) -> bool,
) -> Result<Option<Duration>, Failure> {
    let start = world.now();
    loop {
        let passed = world.now().since(start);
        let step = STEP.min(limit - passed);
        if world.try_to_converge(step)?.is_some() {
            return Ok(Some(world.now().since(start)));
        }
        let passed = world.now().since(start);
        if passed >= limit || !watch(passed) {
            return Ok(None);
        }
    }
}

/// Notes whether the run is to end here.
fn report_stop(report: &mut Report, went_on: bool) -> bool {
    report.stopped |= !went_on;
    report.stopped
}

/// What nodes have sent since all had joined.
fn measure(report: &mut Report, after: Usage, before: Usage) {
    let seconds = (report.simulated - report.began_at).max(1e-9);
    let per = |total: u64| total as f64 / seconds / report.nodes as f64;
    report.bytes_per_node_per_second = per(after.bytes_sent() - before.bytes_sent());
    report.datagrams_per_node_per_second = per(after.datagrams_sent - before.datagrams_sent);
}

/// Nodes whose view is wrong when the run ends.
pub(super) const WRONG_VIEWS: &str = "wrong views at the end";

/// How often views were wrong again once they had agreed, looked at every second.
pub(super) const WRONG_AGAIN: &str = "seconds in which views were wrong again";

/// What the run itself counts about views.
fn count<'a>(report: &'a mut Report, what: &str) -> &'a mut u64 {
    let about = report.checks.entry("all views agree".to_owned());
    about.or_default().entry(what.to_owned()).or_default()
}

/// Takes over what the world has counted.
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
    *count(report, WRONG_VIEWS) = world.views().wrong.len() as u64;
    if let Some(queries) = world.find_check::<Queries>() {
        report.answered_after = seconds(queries.latencies().to_vec());
    }
}
