//! Without a fault, the protocol needs none of its fallbacks.
//!
//! Retransmission, repair and push/pull hide most bugs in the paths that they back up, so checks of
//! the final result miss them. This check watches for the fallbacks themselves.

use std::time::Duration;

use serf_core::{Answer, Counters, Event, Instant, MemberEventKind, Node, QueryParams};

use crate::check::{Check, Observation, Phase, Tally, Verdict, What};
use crate::world::World;

/// Probe intervals after which a cluster has finished its work.
const IDLE_PROBES: u32 = 60;
/// On longer links, a first guess of the round-trip time can cause a retransmission.
const SHORT_LATENCY: Duration = Duration::from_millis(5);
/// How long a link may hold a payload back in order to fill a packet.
const FILL_DELAY: Duration = Duration::from_millis(2);
/// Round trips that a single operation may take: a tree of depth five, and a response.
const ROUND_TRIPS: u32 = 6;
/// Each further round trip must move this many bytes of a burst.
const BYTES_PER_ROUND_TRIP: u32 = 2_000;
/// The headers of an operation.
const OVERHEAD_BYTES: usize = 64;
/// The allowance for a ping and its ack, with encryption, checksums and coordinates.
const PROBE_BYTES: u64 = 400;
/// The allowance for each byte of work, per node.
const COPIES: u64 = 4;
/// Inbound streams that a burst of large direct messages can occupy.
const MESSAGE_STREAMS: usize = 16;

/// Counters that stay constant in any steady cluster.
const DETECTOR: &str = "failed_probes probes_saved_by_helpers probes_saved_by_stream suspicions \
                        refutations dropped_coordinates dropped_stale_acks verification_pings \
                        detoured_datagrams census_pings";
/// Counters that stay constant if all nodes use the tree.
const TREE: &str = "events_missed link_drops failed_messages reminders";
/// Counters that stay constant if the links are also short.
const SHORT_LINKS: &str = "link_retransmits relays_bypassed messages_resent duplicate_messages duplicate_queries path_searches";
/// Counters that stay constant without work.
const IDLE: &str = "gossip_rounds differences repair_bytes_sent";

/// Checks a *steady* world: one with lossless links that has been [healed](World::healed_since) for
/// the [settling time](crate::check::settling_time).
///
/// - Each node probes once per interval, and no probe fails.
/// - On the broadcast tree, work takes effect within a few round trips and costs each node at most
///   four copies. Nothing is dropped, reported as missed or, on short links, retransmitted.
/// - After 60 intervals without work, those nodes neither gossip nor repair, and have equal records.
#[derive(Debug, Clone, Default)]
pub struct Calm {
    /// The start of the steady period, and of its part without work.
    steady: Option<Sample>,
    idle: Option<Sample>,
    work_bytes: u64,
    last_work: Instant,
    /// When all work so far must have taken effect.
    deadline: Instant,
    /// When a member last came or went, or the last key with a TTL expires.
    last_change: Instant,
    calm_seconds: u64,
    idle_seconds: u64,
    effects: u64,
}

/// The counters of all running nodes. No node starts or stops during a steady period.
#[derive(Debug, Clone)]
struct Sample {
    at: Instant,
    work_bytes: u64,
    counters: Vec<Counters>,
    scores: Vec<u8>,
}

impl Sample {
    /// Returns by how much all nodes together have raised a counter.
    fn growth(&self, world: &World, counter: fn(&Counters) -> u64) -> u64 {
        let total: u64 = world.nodes().map(|it| counter(it.1.counters())).sum();
        total - self.counters.iter().map(counter).sum::<u64>()
    }

    fn expect_unchanged(&self, world: &World, names: &str) -> Verdict {
        for ((index, node), before) in world.nodes().zip(&self.counters) {
            for ((name, now), (_, then)) in node.counters().iter().zip(before.iter()) {
                if now != then && names.split(' ').any(|it| it == name) {
                    bail!("node {index} counted {} {name}", now - then);
                }
            }
        }
        Ok(())
    }

    fn verify_probes(&self, world: &World) -> Verdict {
        let elapsed = world.now().since(self.at);
        for (((index, node), before), &score) in world.nodes().zip(&self.counters).zip(&self.scores)
        {
            let expected = elapsed.div_duration_f64(world.hosts[index].params.probe_interval);
            let probes = node.counters().probes - before.probes;
            // A healthy clock may be off by 1 %. A health score stretches each interval by
            // its value, and falls by one with each probe.
            let stretched = f64::from(score) * (f64::from(score) + 3.0) / 2.0;
            let missing = expected - probes as f64;
            let slack = 1.0 + expected / 50.0;
            if node.alive_count() > 1 && !(-slack..=slack + stretched).contains(&missing) {
                bail!("node {index} sent {probes} probes in {elapsed:?}");
            }
        }
        self.expect_unchanged(world, DETECTOR)
    }

    fn verify_tree(&self, world: &World, work_bytes: u64) -> Verdict {
        self.expect_unchanged(world, TREE)?;
        if world.network.longest_latency() <= SHORT_LATENCY {
            self.expect_unchanged(world, SHORT_LINKS)?;
        }
        let sent = self.growth(world, |it| it.datagram_bytes_sent + it.stream_bytes_sent);
        // Each node may have had a ping in flight when the sample was taken.
        let each = PROBE_BYTES + COPIES * (work_bytes - self.work_bytes);
        let limit = PROBE_BYTES * self.growth(world, |it| it.probes) + each * world.len() as u64;
        if sent > limit && is_complete(world) {
            bail!("the nodes sent {sent} bytes; their probes and work explain {limit}");
        }
        Ok(())
    }

    fn verify_idle(&self, world: &World) -> Verdict {
        self.expect_unchanged(world, IDLE)?;
        if is_complete(world) {
            self.expect_unchanged(world, "syncs_answered")?;
        }
        for (index, peers) in world.converged_replicas().unwrap_or_default().1 {
            let first = peers[0];
            // The digest covers incarnations, but a restart can change tags without raising one, so compare the
            // tags too.
            let record = |node: &Node| {
                let tags = node.member(world.name(index)).map(|it| it.tags());
                (node.members_digest(), tags)
            };
            if world.node(first).map(record) != world.node(index).map(record) {
                bail!("nodes {first} and {index} have different views");
            }
        }
        Ok(())
    }
}

/// Returns `true` if no node has a reason to redial a member or a seed.
fn is_complete(world: &World) -> bool {
    let whole = |node: &Node| node.member_count() == world.len();
    let mut hosts = world.hosts.iter();
    hosts.all(|it| it.is_up() && !it.moved) && world.nodes().all(|it| whole(it.1))
}

/// Returns the allowance for a query's relays. Each sends every node's ack over two more hops.
fn relay_bytes(params: &QueryParams) -> u64 {
    u64::from(params.relay_factor) * OVERHEAD_BYTES as u64 / 2
}

impl Calm {
    fn add_work(&mut self, seen: &Observation<'_>, bytes: usize) {
        let round_trip = 2 * seen.world.network.longest_latency() + FILL_DELAY;
        let transfer = round_trip * (bytes + OVERHEAD_BYTES) as u32 / BYTES_PER_ROUND_TRIP;
        self.work_bytes += (bytes + OVERHEAD_BYTES) as u64;
        self.last_work = seen.at;
        self.deadline = self.deadline.max(seen.at + ROUND_TRIPS * round_trip) + transfer;
    }

    /// Returns `true` if the observation is an effect of work that must follow promptly.
    fn is_effect(&self, seen: &Observation<'_>) -> bool {
        match seen.what {
            What::Answered { answer, .. } => !matches!(answer, Answer::Silent { .. }),
            // A receiver that has no room for more streams makes the sender back off.
            What::Event(Event::Message { .. }) | What::MessageEnded { .. } => {
                seen.world.params.max_inbound_streams >= MESSAGE_STREAMS
            }
            What::Event(Event::StateChanged { .. }) => self.last_change < seen.at,
            What::Event(Event::User(_) | Event::Query(_) | Event::ClusterStateChanged) => true,
            What::Event(Event::Member(_)) => true,
            _ => false,
        }
    }
}

impl Check for Calm {
    describe!("a calm cluster needs no fallback", EVENTS | SENT | QUERIES);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        let what = seen.what;
        match what {
            What::Sent { name, payload, .. } => self.add_work(seen, name.len() + payload.len()),
            What::Submitted { bytes, .. } => self.add_work(seen, bytes),
            What::Addressed { params, .. } => self.work_bytes += relay_bytes(params),
            What::Wrote { batch, .. } => {
                for (key, value, ttl) in batch.iter() {
                    self.add_work(seen, key.len() + value.map_or(0, str::len));
                    let expiry = ttl.map(|ttl| seen.at + ttl + Duration::from_secs(1));
                    self.last_change = self.last_change.max(expiry.unwrap_or_default());
                }
            }
            What::Event(Event::Member(it)) if it.kind != MemberEventKind::Update => {
                self.last_change = self.last_change.max(seen.at);
            }
            _ if self.steady.is_some() && self.is_effect(seen) => {
                self.effects += 1;
                if seen.at > self.deadline && world.is_tree_only() && world.phase() == Phase::Steady
                {
                    let late = seen.at.since(self.deadline);
                    bail!("node {node} saw {what:?} {late:?} too late");
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        if world.phase() != Phase::Steady {
            self.steady = None;
            self.idle = None;
            return Ok(());
        }
        let sample = || Sample {
            at: world.now(),
            work_bytes: self.work_bytes,
            counters: world.nodes().map(|it| *it.1.counters()).collect(),
            scores: world.nodes().map(|it| it.1.health_score()).collect(),
        };
        // With short timeouts, a fault can come and go between two calls.
        self.steady.take_if(|it| Some(it.at) < world.healed_since());
        let steady = self.steady.get_or_insert_with(sample);
        self.calm_seconds += 5;
        steady.verify_probes(world)?;
        // Legacy members can learn of an old update by push/pull, and gossip it.
        if !world.is_tree_only() {
            return Ok(());
        }
        steady.verify_tree(world, self.work_bytes)?;
        let busy_until = self.last_work.max(self.last_change);
        self.idle.take_if(|it| it.at < steady.at.max(busy_until));
        if world.now() < busy_until + IDLE_PROBES * world.params.probe_interval {
            return Ok(());
        }
        self.idle_seconds += 5;
        self.idle.get_or_insert_with(sample).verify_idle(world)
    }

    fn tally(&self) -> Tally {
        vec![
            ("calm seconds", self.calm_seconds),
            ("idle seconds", self.idle_seconds),
            ("effects held to a few round trips", self.effects),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Config, Lifeguard};

    use super::*;
    use crate::Failure;
    use crate::check::tests::misconfigured;

    fn run(config: Config) -> Result<Tally, Failure> {
        let mut world = misconfigured(config, Calm::default());
        world.user_event(0, "deploy", b"1").unwrap();
        world.run_for(Duration::from_secs(70))?;
        Ok(world.tallies().remove(0).1)
    }

    #[test]
    fn a_healthy_cluster_is_judged_and_passes() {
        let tally = run(Config::lan()).unwrap();
        assert!(tally.iter().all(|(_, count)| *count > 0), "{tally:?}");
    }

    #[test]
    fn acks_after_the_probe_timeout_fail() {
        let impatient = Config {
            probe_timeout: Duration::from_millis(1),
            // Repeated pings would delay the next probes, which the check notices first.
            lifeguard: Lifeguard::OFF,
            ..Config::lan()
        };
        let found = run(impatient).unwrap_err().found;
        assert!(found.contains("dropped_stale_acks"), "{found}");
    }

    #[test]
    fn an_event_that_is_gossiped_instead_fails() {
        let gossip = Config {
            gossip_burst: 0,
            ..Config::lan()
        };
        let found = run(gossip).unwrap_err().found;
        assert!(found.contains("too late"), "{found}");
    }

    #[test]
    fn every_listed_counter_exists() {
        for name in [DETECTOR, TREE, SHORT_LINKS, IDLE].join(" ").split(' ') {
            assert!(Counters::describe(name).is_some(), "{name}");
        }
    }
}
