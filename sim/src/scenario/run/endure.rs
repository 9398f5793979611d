//! `expect.endures`: a phase in which a drawn network fault stays as it is.
//!
//! A fault that heals hides a cluster that makes no progress while it lasts. TigerBeetle's simulator has a
//! liveness mode for the same reason. [`Settles`] judges the phase.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serf_core::{QueryParams, StateScope, StateWrites};

use super::heal::heal;
use crate::check::{Settles, longest_suspicion};
use crate::rng::{Domain, below, generator};
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::tables::shape::{Shape, pick};
use crate::scenario::format::values::units::Span;
use crate::scenario::report::{Report, count};
use crate::world::{Duty, Excuse, Truth};
use crate::{Failure, Op, World};

/// How often fresh work is sent.
const ROUNDS: u32 = 6;

/// Lets the check take a sample before the work begins, and after it ends.
const MARGIN: Duration = Duration::from_secs(2);

/// The least `max_inbound_streams` with which the guarantee covers a network without UDP.
const FEWEST_STREAMS: usize = 32;

const FIRST_PROTOCOL_WITH_QUERIES: u8 = 4;

/// A lasting fault that has been scheduled.
struct LastingFault {
    shape: Shape,
    faults: Vec<Fault>,
    /// The nodes of the cluster, in the order of their zones.
    nodes: Vec<usize>,
    settling: Duration,
    /// The time between two rounds of work.
    interval: Duration,
    rng: ChaCha8Rng,
}

/// Lets time pass in a run, and gives access to its world and report.
pub(in crate::scenario) trait Clock {
    fn parts(&mut self) -> (&mut World, &mut Report);

    /// Returns `false` if the run has been stopped.
    fn advance(&mut self, time: Duration) -> Result<bool, Failure>;
}

impl Model {
    /// Puts a world that has recovered through a lasting fault, and gives it `recovery` to recover again.
    pub(super) fn endure(
        &self,
        shape: Shape,
        recovery: Duration,
        clock: &mut dyn Clock,
    ) -> Result<(), Failure> {
        let (world, report) = clock.parts();
        let started = LastingFault::start(self, shape, world);
        // Random scenarios draw clusters that the guarantee does not cover.
        let is_left_out = started.is_err() && self.expect.audit;
        if world.excuses(Duty::LastingFault, is_left_out.then_some(Excuse::Uncovered)) {
            *count(report, "lasting faults left out") += 1;
            return Ok(());
        }
        let mut fault = started
            .map_err(|reason| world.failure("there are lasting faults", reason.to_owned()))?;
        fault
            .run(clock)
            .map_err(|failure| fault.explain("during", failure))?;
        self.recover_again(recovery, clock)
            .map_err(|failure| fault.explain("after", failure))
    }

    fn recover_again(&self, recovery: Duration, clock: &mut dyn Clock) -> Result<(), Failure> {
        clock.advance(recovery)?;
        // Sides that have reaped each other may need an operator.
        let (world, report) = clock.parts();
        if !report.stopped && heal(world, self.network.link(), report) {
            clock.advance(recovery)?;
        }
        // A node that was alone has the highest health score at first.
        let (world, _) = clock.parts();
        let rest = (world.hosts.saturated + recovery).since(world.now());
        if clock.advance(rest)? {
            clock.parts().0.run_until_converged(Duration::ZERO)?;
        }
        Ok(())
    }
}

impl LastingFault {
    /// Starts a fault in a world that has recovered, or returns why the guarantee does not cover that world.
    fn start(model: &Model, shape: Shape, world: &mut World) -> Result<Self, &'static str> {
        let nodes = Truth::of(world).clusters().into_iter().next();
        let nodes = nodes
            .filter(|nodes| nodes.len() > 1)
            .ok_or("fewer than two nodes run")?;
        let is_current = |&node: &usize| {
            let host = &world.hosts[node];
            world.uses_tree(node)
                && !host.predates_batches
                && host.identity.versions.delegate_cur >= FIRST_PROTOCOL_WITH_QUERIES
        };
        if !nodes.iter().all(is_current) {
            return Err("some nodes model an older version");
        }
        let usual = world
            .settling_time()
            .ok_or("push/pull or reconnects are off")?;
        // A side must first notice the fault, and no peer may confirm its suspicions.
        let settings = || nodes.iter().map(|&node| &world.hosts[node].params);
        let suspicion = settings().map(|params| longest_suspicion(params, nodes.len()));
        let usual = usual + suspicion.max().unwrap_or_default();
        let settling = model.expect.settles_within.map_or(usual, |time| time.0);

        let mut rng = generator(world.seed(), Domain::Scenario, 1);
        let allows_relays = settings().all(|params| params.indirect_checks > 0);
        let allows_streams = settings()
            .all(|params| params.stream_ping && params.max_inbound_streams >= FEWEST_STREAMS);
        let shape = match shape {
            Shape::Any if allows_relays && allows_streams => Shape::draw(&mut rng),
            Shape::Any if allows_relays => Shape::draw_without_streams(&mut rng),
            Shape::Any => pick(Shape::SPLITS, &mut rng),
            shape => shape,
        };
        let nodes = arrange(nodes, &mut rng);
        // Redials revive members, so the rounds span at least two of them.
        let interval = Settles::deadline(world).max(2 * world.params.reconnect_interval / ROUNDS);
        let mut faults = shape.faults(&nodes, world.seed());
        for fault in &mut faults {
            fault.lasts = Some(Span(settling + ROUNDS * interval + 2 * MARGIN));
            fault.plan(&mut Plan::of(fault, world, &model.network, &mut rng));
        }
        if world.find_check::<Settles>().is_none() {
            world.check(Settles::within(settling));
        }
        world.answer_queries();
        Ok(Self {
            shape,
            faults,
            nodes,
            settling,
            interval,
            rng,
        })
    }

    /// Runs until the fault has ended.
    fn run(&mut self, clock: &mut dyn Clock) -> Result<(), Failure> {
        let mut goes_on = clock.advance(self.settling + MARGIN)?;
        for round in 0..ROUNDS {
            if !goes_on {
                return Ok(());
            }
            let (world, _) = clock.parts();
            if !world
                .find_check::<Settles>()
                .is_some_and(Settles::is_judging)
            {
                let found = "nodes keep stopping or joining, or have faults of their own";
                return Err(world.failure(Settles::NAME, found.to_owned()));
            }
            self.send_work(world, round);
            goes_on = clock.advance(self.interval)?;
        }
        clock.advance(MARGIN).map(drop)
    }

    /// Has one node send each kind of work. The rounds go through the zones, beginning with a minority.
    fn send_work(&mut self, world: &mut World, round: u32) {
        let node = self.nodes[(self.nodes.len() - 1) * round as usize / (ROUNDS as usize - 1)];
        let name = format!("lasting-{round}");
        let value = name.repeat(pick(&[1, 20, 200], &mut self.rng));
        world.apply(Op::UserEvent {
            node,
            name: name.clone(),
            payload: Vec::new(),
        });
        let params = QueryParams {
            timeout: Some(Settles::deadline(world)),
            ..QueryParams::default()
        };
        world.apply(Op::Query {
            node,
            name,
            payload: Vec::new(),
            params,
        });
        let scope = pick(&[StateScope::Local, StateScope::Cluster], &mut self.rng);
        let batch = StateWrites::new().set("lasting", &value);
        world.apply(Op::WriteState { node, scope, batch });
        for to in [self.nodes[0], pick(&self.nodes, &mut self.rng)] {
            if to != node && world.lists_alive(node, to) {
                let payload = value.clone().into_bytes();
                world.apply(Op::Send { node, to, payload });
            }
        }
    }

    /// Adds the fault to a failure, in the syntax of a scenario, because the file does not list it.
    fn explain(&self, when: &str, mut failure: Failure) -> Failure {
        let faults = toml::Value::try_from(&self.faults).expect("a fault is representable in TOML");
        failure.found += &format!("; {when} the lasting fault `{}`: {faults}", self.shape);
        failure
    }
}

/// Orders nodes so that a range of them has adjacent, alternating or random addresses.
fn arrange(mut nodes: Vec<usize>, rng: &mut ChaCha8Rng) -> Vec<usize> {
    match below(rng, 3) {
        0 => {
            let first = below(rng, nodes.len() as u64) as usize;
            nodes.rotate_left(first);
        }
        1 => {
            let stride = pick(&[2, 3, 5], rng);
            nodes.sort_by_key(|node| node % stride);
        }
        _ => nodes.sort_by_cached_key(|_| below(rng, u64::MAX)),
    }
    nodes
}
