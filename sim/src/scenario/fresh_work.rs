//! The last phase of a run: fresh work and single faults in a cluster that has recovered.
//!
//! Each step starts from a known state, so it requires its result without exemptions. Meanwhile the
//! checks of a steady world judge latency, traffic and timeouts.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serf_core::{Answer, Node, Outcome, QueryParams, StateBatch, StateScope, Status};

use crate::check::Phase;
use crate::engine::rng::{Domain, below, generator};
use crate::world::Truth;
use crate::{Cut, Failure, Op, World};

/// Long enough for the periodic checks to run.
const PAUSE: Duration = Duration::from_secs(5);

/// The most bytes in a burst: half of the smallest event history that is drawn.
const BURST_BYTES: usize = 32 * 1024;

/// The legacy members that any gateway serves.
const GATEWAY_FOLLOWERS: usize = 4;

const FIRST_PROTOCOL_WITH_QUERIES: u8 = 4;

type Step = Result<(), Failure>;

struct FreshWork<'a> {
    world: &'a mut World,
    /// The running nodes of the largest cluster.
    nodes: Vec<usize>,
    rng: ChaCha8Rng,
    limit: Duration,
}

/// Runs all steps. Each waits up to `limit` for its result.
pub(super) fn run(world: &mut World, limit: Duration) -> Step {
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
    };
    let is_tree = work.world.is_tree_only();
    work.events(is_tree)?;
    if is_tree {
        work.updates()?;
        work.query(false)?;
    }
    work.world.run_for(PAUSE)?;
    work.lone_failure()?;
    if is_tree && work.nodes.len() > 1 {
        work.query(true)?;
        work.restart()?;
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

    /// Runs until a condition holds at every node.
    fn until_all(&mut self, what: &str, holds: impl Fn(usize, &Node) -> bool) -> Step {
        let nodes = &self.nodes;
        let at = |world: &World, index| world.node(index).is_some_and(|it| holds(index, it));
        let done = |world: &World| nodes.iter().all(|&index| at(world, index));
        wait(self.world, self.limit, what, done)
    }

    fn events(&mut self, is_tree: bool) -> Step {
        let large = self.world.params.user_event_size_limit.saturating_sub(170);
        let (size, count) = match is_tree {
            true => (self.pick(&[0, large / 4, large]), self.pick(&[1, 8, 60])),
            false => (0, 1),
        };
        let count = count.min(BURST_BYTES / (size + 100));
        let delivered = |node: &Node| node.counters().user_events;
        let before: Vec<_> = (0..self.world.len())
            .map(|it| self.world.node(it).map(delivered))
            .collect();
        let senders = [self.any_node(), self.any_node()];
        for nth in 0..count {
            let (name, payload) = (format!("fresh-{nth}"), vec![b'x'; size]);
            let _ = self.world.user_event(senders[nth % 2], &name, &payload);
        }
        // Gossip with so few retransmissions is not meant to reach every node.
        let reaches_all = is_tree || self.world.params.retransmit_mult > 1;
        // Gateways serve a few legacy members without the help of gossip or push/pull.
        let legacy = self
            .nodes
            .iter()
            .filter(|&&it| !self.world.uses_tree(it))
            .count();
        let has_gateways = (1..=GATEWAY_FOLLOWERS).contains(&legacy)
            && self.nodes.len() > legacy + 1
            && self.world.uses_tree(senders[0])
            && self.world.phase() == Phase::Steady;
        let limit = if has_gateways { PAUSE } else { self.limit };
        let has_all = |world: &World, index: usize| {
            before[index].map(|it| it + count as u64) <= world.node(index).map(delivered)
        };
        wait(self.world, limit, "fresh events reach all nodes", |world| {
            !reaches_all || self.nodes.iter().all(|&it| has_all(world, it))
        })
    }

    /// Changes tags, a node's keys and the cluster's keys, and sends a direct message.
    fn updates(&mut self) -> Step {
        let (node, peer) = (self.any_node(), self.any_node());
        let size = self.pick(&[1, 200, 2_000]);
        let (name, value) = (self.world.name(node).clone(), "x".repeat(size));
        let tags = self.world.node(node).map(|it| it.local().tags());
        let mut tags = tags.unwrap_or_default();
        tags.insert("fresh".to_owned(), "tag".to_owned());
        self.world.apply(Op::SetTags { node, tags });
        for scope in [StateScope::Local, StateScope::Cluster] {
            let batch = StateBatch::new().set("fresh", &value);
            self.world.apply(Op::WriteState { node, scope, batch });
        }
        let message = self.world.send(peer, &name, value.as_bytes());
        self.until_all("fresh tags and keys reach all nodes", |_, it| {
            let own = it.state(&name).unwrap_or_default();
            let shared = it.cluster_state().unwrap_or_default();
            let tags = it.member(&name).map(|it| it.tags()).unwrap_or_default();
            let tagged = tags.contains_key("fresh");
            tagged && [own.get("fresh"), shared.get("fresh")] == [Some(&*value); 2]
        })?;
        let outcome = |world: &World| world.outcome(peer, message.clone().ok()?).cloned();
        let arrived = |world: &World| matches!(outcome(world), Some(Outcome::Sent(Ok(()))));
        wait(self.world, self.limit, "a fresh message arrives", arrived)
    }

    /// Sends a query. Queries are not repaired, so only a retransmission makes up for `lose_first`.
    fn query(&mut self, lose_first: bool) -> Step {
        let mut hosts = self.world.hosts.iter();
        if hosts.any(|it| it.identity.versions.delegate_cur < FIRST_PROTOCOL_WITH_QUERIES) {
            return Ok(());
        }
        let node = self.any_node();
        let params = QueryParams {
            request_ack: !lose_first && self.pick(&[false, true]),
            relay_factor: self.pick(&[0, 0, 2]),
            timeout: lose_first.then_some(10 * self.world.params.probe_interval),
            ..QueryParams::default()
        };
        let others = self.nodes.iter().copied().filter(|&it| it != node);
        let cut = lose_first.then(|| self.world.cut(Cut::between([node], others)));
        let query = self.world.query(node, "fresh", b"", &params);
        cut.into_iter().for_each(|cut| self.world.heal(cut));
        let answered = |world: &World| {
            let answers = query.iter().flat_map(|&query| world.answers(node, query));
            let responses = answers.filter(|it| matches!(it, Answer::Response { .. }));
            responses.count() == self.nodes.len()
        };
        let what = match lose_first {
            true => "all nodes answer a query whose first copies were lost",
            false => "all nodes answer a fresh query",
        };
        wait(self.world, self.limit, what, answered)?;
        let has_ended = |world: &World| {
            let mut ended = world.hosts[node].ended_queries.iter();
            ended.any(|it| Ok(it.0) == query)
        };
        wait(
            self.world,
            Duration::ZERO,
            "a query ends with its last response",
            has_ended,
        )?;
        self.until_all("all query clocks pass a fresh query", |_, node| {
            query.as_ref().is_ok_and(|it| it.ltime < node.query_time())
        })
    }

    /// Stops one node permanently, and prunes it once all have detected that.
    fn lone_failure(&mut self) -> Step {
        let victim = self.any_node();
        let stop = self.pick(&[Op::Crash, Op::PowerOff, Op::Leave]);
        let name = self.world.name(victim).clone();
        self.nodes.retain(|&it| it != victim);
        self.world.apply(stop(victim));
        self.until_all("all nodes notice that a node has stopped", |_, node| {
            node.member(&name)
                .is_none_or(|it| matches!(it.status(), Status::Failed | Status::Left))
        })?;
        self.world.run_for(PAUSE)?;
        let node = self.any_node();
        let pruned = self.world.force_leave(node, &name, true).is_ok();
        let forgot = |world: &World| {
            world
                .node(node)
                .is_some_and(|it| it.member(&name).is_none())
        };
        wait(self.world, PAUSE, "a pruned member is forgotten", |it| {
            pruned && forgot(it)
        })
    }

    /// Restarts a node from its snapshot, and sends an event while it is down.
    fn restart(&mut self) -> Step {
        let nth = below(&mut self.rng, self.nodes.len() as u64) as usize;
        let (node, sender) = (self.nodes[nth], self.nodes[(nth + 1) % self.nodes.len()]);
        if self.world.hosts[node].disk.is_none() {
            return Ok(());
        }
        let has_key = |world: &World| {
            let keys = world.node(node).and_then(Node::cluster_state);
            keys.is_some_and(|it| it.get("fresh").is_some())
        };
        self.world.set_disk_full(node, false);
        self.world.shut_down(node);
        let sent = self.world.user_event(sender, "missed", b"").is_ok();
        self.world.run_for(PAUSE)?;
        self.world.restore(node);
        // No time passes, so no peer can have supplied it.
        self.world.run_until(
            Duration::ZERO,
            "a snapshot restores the cluster's keys",
            has_key,
        )?;
        self.until_all(
            "a restarted node delivers the event that it missed",
            |index, it| sent && (index != node || it.counters().user_events > 0),
        )
    }
}
