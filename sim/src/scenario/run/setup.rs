//! Builds the world of a scenario, and schedules its joins, faults and work.

use std::time::Duration;

use serf_core::tags;

use crate::check::Check;
use crate::scenario::format::model::Model;
use crate::scenario::format::plan::{Plan, draws};
use crate::scenario::format::tables::preset::Preset;
use crate::scenario::format::values::keys;
use crate::scenario::report::fates::Fates;
use crate::scenario::report::reach::Reach;
use crate::scenario::report::recorder::Recorder;
use crate::world::hosting::Application;
use crate::{Failure, Op, World};

impl Model {
    /// Creates the scenario's world, at time zero.
    pub(in crate::scenario) fn world(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
    ) -> Result<World, Failure> {
        self.world_with(seed, checks, None)
    }

    pub(super) fn world_with(
        &self,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        application: Option<Application>,
    ) -> Result<World, Failure> {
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
        // Random scenarios differ in their work, so its figures would compare nothing.
        let is_random = self.expect.audit && self.expect.lenient;
        if self.offers_work() && !is_random {
            builder = builder.check(Fates::default());
        }
        builder = self.with_checks(builder);
        for check in checks {
            builder = builder.boxed_check(check);
        }
        let mut world = builder.build();
        for node in 0..self.cluster.nodes {
            world.add();
            world.hosts[node].models_hashicorp = self.config.preset == Some(Preset::Hashicorp);
            if let Some(ring) = keys::ring(&self.cluster.keys) {
                world.set_keyring(node, ring);
            }
        }
        for group in &self.groups {
            let nodes = group.nodes.pick(world.len(), &mut draws(seed, group));
            group.apply(&mut world, &params, nodes);
        }
        self.roster
            .apply(&mut world, &self.config)
            .map_err(|error| wrong(&empty, error.to_string()))?;
        self.hardware.apply(&mut world);
        for variant in &self.variants {
            variant
                .apply(&mut world, &self.config, seed)
                .map_err(|error| wrong(&empty, error.to_string()))?;
        }
        for fault in &self.faults {
            // These are the nodes that will crash, because the fault draws them first.
            if let Some(snapshot_nodes) = fault.snapshot_nodes() {
                for node in snapshot_nodes.pick(world.len(), &mut draws(seed, fault)) {
                    world.keep_snapshot(node);
                }
            }
        }
        world.hosts.attended = self.expect.recovers;
        self.deployment.apply(&mut world, seed);
        if let Some(rule) = &self.admission {
            rule.apply(&mut world, seed);
        }
        if self.has_queries() {
            world.answer_queries();
        }
        if self.cluster.region_tags {
            self.tag_regions(&mut world)
                .map_err(|error| wrong(&empty, error))?;
        }
        if let Some(application) = application {
            world.host(application);
        }
        self.start(&mut world);
        world.set_regions(self.network.regions(self.cluster.nodes));
        let bottlenecks = self.network.bottlenecks(self.cluster.nodes);
        for bottleneck in bottlenecks.into_iter().flatten() {
            world.add_bottleneck(bottleneck);
        }
        Ok(world)
    }

    /// Adds the tag `region` to the nodes that lack it.
    fn tag_regions(&self, world: &mut World) -> Result<(), String> {
        let census = self.census();
        for node in 0..world.len() {
            let mut all = world.hosts[node].identity.tags.clone();
            let region = census.value(node, "region");
            all.extend(region.map(|it| ("region".to_owned(), it.to_owned())));
            tags::encode(&all).map_err(|error| format!("node {node} with its region: {error}"))?;
            world.configure_tags(node, all);
        }
        Ok(())
    }

    /// Starts all nodes but those that are late.
    fn start(&self, world: &mut World) {
        let nodes = self.cluster.nodes - self.cluster.late.min(self.cluster.nodes);
        match self.cluster.knows_itself() {
            true => world.start_joined(nodes),
            false => (0..nodes).for_each(|node| world.start(node)),
        }
    }

    /// Schedules a join of each running node through the first of its cluster, one per millisecond.
    pub(in crate::scenario) fn join(&self, world: &mut World) {
        if let Some(seeds) = &self.deployment.seeds {
            // Named members describe a running cluster. Others join again, as released scenarios expect.
            let have_joined = self.has_names() && self.cluster.knows_itself();
            return self.deployment.set_seeds(world, seeds, have_joined);
        }
        if self.cluster.knows_itself() {
            return;
        }
        // An application that joins by itself gets no help.
        world.run_application();
        let needs_help =
            |&it: &usize| world.hosts.first_peer(it) < it && !world.hosts[it].joins_itself;
        let joining = Vec::from_iter(world.running().filter(needs_help));
        for (nth, node) in (1..).zip(joining) {
            let join = Op::join(node, vec![world.hosts.first_peer(node)], false);
            world.schedule(Duration::from_millis(nth), join);
        }
    }

    /// Schedules all faults and all work. Each entry has its own generator, seeded by its content
    /// and not by its position, so that removing one changes no other.
    pub(in crate::scenario) fn plan(&self, world: &mut World, seed: u64) {
        world.delays_work = !self.expect.audit;
        for fault in &self.faults {
            let rng = &mut draws(seed, fault);
            world.is_negligible = self.is_negligible(fault);
            fault.plan(&mut Plan::of(fault, world, &self.network, rng));
        }
        world.is_negligible = false;
        for work in &self.work {
            work.plan(world, self.lasts.0, &mut draws(seed, work));
        }
    }
}
