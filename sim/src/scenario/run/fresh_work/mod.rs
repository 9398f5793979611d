//! The last phase of a run: fresh work and single faults in a cluster that has recovered.
//!
//! Each step starts from a known state, so it can require an exact result. It is skipped if the settings rule
//! that result out. Meanwhile the checks of a steady world judge latency, traffic and timeouts.

mod commands;
mod faults;
mod main_path;
mod network;
mod overload;
mod requests;

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serf_core::{CommandError, CommandId, Node, Outcome};

use crate::rng::{Domain, below, generator};
use crate::world::Truth;
use crate::{Failure, World};

/// Long enough for the periodic checks to run.
const PAUSE: Duration = Duration::from_secs(5);

type Step = Result<(), Failure>;

struct FreshWork<'a> {
    world: &'a mut World,
    /// The running nodes of the largest cluster.
    nodes: Vec<usize>,
    rng: ChaCha8Rng,
    limit: Duration,
    /// Whether the run tests the protocol itself, as `expect.audit` says, and not only its scenario.
    is_audit: bool,
}

/// A command that a node has accepted.
#[derive(Debug, Clone, Copy)]
struct Pending {
    node: usize,
    id: CommandId,
    /// The number of earlier outcomes. Those of a previous process can have the same id.
    earlier: usize,
}

impl Pending {
    fn outcome<'w>(&self, world: &'w World) -> Option<&'w Outcome> {
        let mut outcomes = world.hosts[self.node].outcomes[self.earlier..].iter();
        outcomes.find(|it| it.0 == self.id).map(|it| &it.1)
    }
}

/// Runs the steps that apply to a world. Each waits up to `limit` for its result.
pub(in crate::scenario) fn run(world: &mut World, limit: Duration, is_audit: bool) -> Step {
    world.run_until_converged(Duration::ZERO)?;
    world.answer_queries();
    let nodes = Truth::of(world).clusters().into_iter().next();
    let Some(nodes) = nodes.filter(|it| it.len() > 1) else {
        return Ok(());
    };
    let rng = generator(world.seed(), Domain::Scenario, 0);
    let mut work = FreshWork {
        world,
        nodes,
        rng,
        limit,
        is_audit,
    };
    let is_tree = work.world.is_tree_only();
    work.probes()?;
    work.events(is_tree)?;
    if is_tree {
        work.updates()?;
        work.request(true)?;
        let node = work.any_node();
        work.query(node, false)?;
        work.filtered_query()?;
    } else {
        work.world.run_for(PAUSE)?;
    }
    let stopped = work.lone_failure()?;
    if is_tree && work.nodes.len() > 1 {
        let node = work.any_node();
        work.query(node, true)?;
        work.restart(stopped)?;
        work.world.run_until_converged(limit)?;
        work.world.run_for(PAUSE)?;
        // One of these for each seed keeps a sweep cheap.
        let is_encrypted = work.world.hosts[work.nodes[0]].keyring.is_some();
        let is_large = work.is_uniform_and_large() && work.pick(&[true, true, false]);
        let floods = is_audit && work.can_fill_queue() && work.pick(&[true, false, false, false]);
        match below(&mut work.rng, if is_encrypted { 21 } else { 15 }) {
            _ if is_large => work.main_path()?,
            // Without push/pull and redials, a cluster does not recover from every fault.
            _ if work.world.settling_time().is_none() => {}
            _ if floods => work.full_queue()?,
            // Few seeds reap members this soon, so those prefer the step that needs it.
            ..4 if work.world.params.reconnect_timeout < limit => work.isolation()?,
            0 => work.backpressure()?,
            1 => work.relayed_response()?,
            2 => work.namesake(stopped)?,
            3 => work.newcomer(stopped)?,
            4 => work.ban()?,
            5 => work.broken_path()?,
            6 => work.frozen_peer()?,
            7 => work.isolation()?,
            8 => work.foreign_successor()?,
            9 => work.troubled_request()?,
            10 => work.early_prune()?,
            11 => work.lost_datagrams()?,
            12 => work.stall()?,
            13 | 14 => work.message_across_power_loss()?,
            _ => work.rotate_key()?,
        }
    }
    work.world.run_until_converged(limit).map(drop)
}

fn wait(world: &mut World, limit: Duration, what: &str, done: impl Fn(&World) -> bool) -> Step {
    world.run_until(limit, what, done).map(drop)
}

impl FreshWork<'_> {
    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[below(&mut self.rng, from.len() as u64) as usize]
    }

    fn any_node(&mut self) -> usize {
        self.pick(&self.nodes.clone())
    }

    fn two_nodes(&mut self) -> (usize, usize) {
        let nth = below(&mut self.rng, self.nodes.len() as u64) as usize;
        (self.nodes[nth], self.nodes[(nth + 1) % self.nodes.len()])
    }

    /// Fails unless a condition holds now.
    fn require(&mut self, what: &str, holds: bool) -> Step {
        wait(self.world, Duration::ZERO, what, |_| holds)
    }

    /// Runs until a condition holds at every node.
    fn until_all(&mut self, what: &str, holds: impl Fn(usize, &Node) -> bool) -> Step {
        let nodes = &self.nodes;
        let at = |world: &World, index| world.node(index).is_some_and(|it| holds(index, it));
        let done = |world: &World| nodes.iter().all(|&index| at(world, index));
        wait(self.world, self.limit, what, done)
    }

    /// Gives a command to a node, which must accept it.
    fn submit(
        &mut self,
        node: usize,
        command: impl FnOnce(&mut World) -> Result<CommandId, CommandError>,
    ) -> Result<Pending, Failure> {
        let earlier = self.world.hosts[node].outcomes.len();
        match command(self.world) {
            Ok(id) => Ok(Pending { node, id, earlier }),
            Err(error) => Err((self.world).failure("a command is accepted", error.to_string())),
        }
    }

    /// Runs until a command has ended, and returns its outcome.
    fn outcome(&mut self, command: Pending) -> Result<Outcome, Failure> {
        self.outcome_within(self.limit, command)
    }

    fn outcome_within(&mut self, limit: Duration, command: Pending) -> Result<Outcome, Failure> {
        let has_ended = |world: &World| command.outcome(world).is_some();
        wait(self.world, limit, "a command ends", has_ended)?;
        let outcome = command.outcome(self.world).cloned();
        Ok(outcome.expect("the command has ended"))
    }

    /// Runs until a command has ended, and fails unless it has the expected outcome.
    fn expect(&mut self, what: &str, command: Pending, expected: &Outcome) -> Step {
        match self.outcome(command)? {
            found if found == *expected => Ok(()),
            found => Err(self.world.failure(what, format!("{found:?}"))),
        }
    }

    /// Returns the number of user events that a node has delivered since it started.
    fn delivered(&self, node: usize) -> u64 {
        let node = self.world.node(node);
        node.map_or(0, |it| it.counters().user_events)
    }
}
