//! Benchmarks of broadcast and repair on the cluster of a scenario.

use std::time::Duration;

use serde::Serialize;
use serf_core::Tags;

use crate::check::{Check, Observation, What, describe};
use crate::rng::{Domain, below, generator};
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::released::Trial;
use crate::scenario::report::reach::Reach;
use crate::{Cut, Failure, World};

/// Starts every payload, so that copies can be counted on the wire.
const MARKER: [u8; 4] = [0xf3, 0x9a, 0x5c, 0xe1];
/// How long a benchmark waits for outstanding deliveries.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Draining ends after a step without outstanding events or queued gossip.
const DRAIN_STEP: Duration = Duration::from_millis(250);
/// A leaf's parent is among this many of its predecessors on the ring.
const POSSIBLE_PARENTS: usize = 8;

/// A constant rate of user events, for [`Trial::measure_load`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// Events per second in the whole cluster. Default: 100.
    pub rate: u32,
    /// Idle time before the first event. Default: 20 seconds.
    pub warm_up: Duration,
    /// How long events are sent. Default: 10 seconds.
    pub duration: Duration,
    /// Each event comes from a random one of the first `senders` running nodes. Default: all.
    pub senders: Option<usize>,
    /// Bytes of incompressible payload, at least 8. Default: 100.
    pub payload: usize,
}

impl Default for Load {
    fn default() -> Self {
        Self {
            rate: 100,
            warm_up: Duration::from_secs(20),
            duration: Duration::from_secs(10),
            senders: None,
            payload: 100,
        }
    }
}

/// The result of [`Trial::measure_load`].
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LoadResult {
    /// The exact seconds until the last node delivered each event that was not lost.
    pub seconds: Vec<f64>,
    /// Accepted events that a running node still lacked a minute after the load ended.
    pub lost: u64,
    /// Events that the sender refused because of backpressure.
    pub refused: u64,
    /// Deliveries that followed a newer event of the same sender.
    pub out_of_order: u64,
    /// Repeated deliveries of an event at one node.
    pub duplicates: u64,
    /// Bytes that each running node sent, including streams, probes and repair, but no IP headers.
    pub bytes: Vec<u64>,
    /// Bytes sent between regions.
    pub crossing_bytes: u64,
    /// Copies of events sent between regions. Encrypted or compressed copies are not recognised.
    pub crossings: u64,
}

/// What the isolated node misses in [`Trial::measure_repair`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Missed {
    /// A user event of 100 bytes.
    Event,
    /// A change of another member's tags.
    MemberUpdate,
}

impl Trial {
    /// Starts the scenario as a joined cluster without checks, and runs it for `time`.
    pub(super) fn warmed_up(&self, seed: u64, time: Duration) -> Result<World, Failure> {
        let mut trial = self.model();
        trial.cluster.joined = Some(true);
        trial.expect.unchecked = Standard::ALL.to_vec();
        let mut world = trial.world(seed, Vec::new())?;
        trial.plan(&mut world, seed);
        world.run_for(time)?;
        world.check(Reach::from_now_on(&world));
        Ok(world)
    }

    /// Sends events through this scenario's cluster, and measures their latency and cost.
    ///
    /// The nodes start joined. The scenario's faults and work apply, and the standard checks are
    /// off. Returns `None` as soon as `stop` returns `true`.
    ///
    /// # Errors
    /// Fails if the scenario is invalid, or an event is too large for its sender.
    pub fn measure_load(
        &self,
        load: &Load,
        seed: u64,
        stop: &dyn Fn() -> bool,
    ) -> Result<Option<LoadResult>, Failure> {
        let mut world = self.warmed_up(seed, load.warm_up)?;
        if let Some(regions) = self.model().network.regions(world.len()) {
            world.check(Crossings {
                regions,
                bytes: 0,
                copies: 0,
            });
        }
        let before: Vec<u64> = (0..world.len())
            .map(|node| world.usage(node).bytes_sent())
            .collect();
        let senders: Vec<usize> = world
            .running()
            .take(load.senders.unwrap_or(usize::MAX))
            .collect();
        if senders.is_empty() {
            return Err(world.failure("events can be sent", "no sender is running".to_owned()));
        }
        let rng = &mut generator(seed, Domain::Scenario, 0);
        let count = (load.duration.as_secs_f64() * f64::from(load.rate)).ceil() as u32;
        for nth in 0..count {
            let sender = senders[below(rng, senders.len() as u64) as usize];
            let mut payload = [MARKER, nth.to_le_bytes()].concat();
            payload.resize_with(load.payload.max(8), || below(rng, 256) as u8);
            if let Err(error @ serf_core::CommandError::TooLarge(_)) =
                world.user_event(sender, "load", &payload)
            {
                return Err(world.failure("events can be sent", error.to_string()));
            }
            world.run_for(Duration::from_secs(1) / load.rate)?;
            if stop() {
                return Ok(None);
            }
        }
        let deadline = world.now() + DRAIN_TIMEOUT;
        loop {
            world.run_for(DRAIN_STEP)?;
            if stop() {
                return Ok(None);
            }
            if world.now() >= deadline || is_drained(&world) {
                break;
            }
        }
        let reach = reach(&world);
        let crossings = world.find_check::<Crossings>();
        let (times, lost) = reach.times(&world);
        let bytes = world
            .running()
            .map(|node| world.usage(node).bytes_sent() - before[node]);
        Ok(Some(LoadResult {
            seconds: times.iter().map(Duration::as_secs_f64).collect(),
            lost,
            refused: reach.refused,
            out_of_order: reach.out_of_order,
            duplicates: reach.duplicates,
            bytes: bytes.collect(),
            crossing_bytes: crossings.map_or(0, |it| it.bytes),
            crossings: crossings.map_or(0, |it| it.copies),
        }))
    }

    /// Partitions the last node from its possible parents in the tree, so that only repair can
    /// bring it the update that node 0 then broadcasts.
    ///
    /// Returns the time from the broadcast until the node has the update, rounded up to a
    /// millisecond, and all bytes that it sent and received meanwhile. Returns `None` if it still
    /// lacks the update after a minute.
    ///
    /// # Errors
    /// Fails if the scenario is invalid, or node 0 refuses the update.
    pub fn measure_repair(
        &self,
        missed: Missed,
        warm_up: Duration,
        seed: u64,
    ) -> Result<Option<(Duration, u64)>, Failure> {
        let mut world = self.warmed_up(seed, warm_up)?;
        let last = world.len() - 1;
        world.cut_for(
            Cut::between([last], last.saturating_sub(POSSIBLE_PARENTS).max(1)..last),
            DRAIN_TIMEOUT,
        );
        let sent = match missed {
            Missed::Event => world.user_event(0, "missed", &[b'x'; 100]).map(drop),
            Missed::MemberUpdate => world
                .set_tags(0, &Tags::from([("missed".to_owned(), "yes".to_owned())]))
                .map(drop),
        };
        sent.map_err(|error| world.failure("the update can be sent", error.to_string()))?;
        let incarnation =
            |world: &World, at| Some(world.node(at)?.member(world.name(0))?.incarnation());
        let updated = incarnation(&world, 0);
        let bytes = |world: &World| {
            let usage = world.usage(last);
            usage.bytes_sent() + usage.datagram_bytes_received + usage.stream_bytes_received
        };
        let start = world.now();
        let before = bytes(&world);
        while world.now().since(start) < DRAIN_TIMEOUT {
            world.run_for(Duration::from_millis(1))?;
            let repaired = match missed {
                Missed::Event => reach(&world).events(&world)[0].delivered.contains(last),
                Missed::MemberUpdate => incarnation(&world, last) >= updated,
            };
            if repaired {
                return Ok(Some((world.now().since(start), bytes(&world) - before)));
            }
        }
        Ok(None)
    }
}

pub(in crate::scenario) fn reach(world: &World) -> &Reach {
    world.find_check().expect("added after the warm-up")
}

/// Gossip keeps retransmitting after the last delivery, and those bytes count too.
fn is_drained(world: &World) -> bool {
    let mut nodes = world.running().filter_map(|node| world.node(node));
    nodes.all(|node| matches!(node.queued_messages(), [_, _, 0]))
        && reach(world).times(world).1 == 0
}

/// Counts the traffic between regions.
struct Crossings {
    regions: crate::Regions,
    bytes: u64,
    copies: u64,
}

impl Check for Crossings {
    describe! { "traffic between regions", DATAGRAMS | STREAMS }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let (to, bytes) = match seen.what {
            What::Datagram { to, bytes } => (seen.world.node_at(to), bytes),
            What::Streamed { to, bytes } => (Some(to), bytes),
            _ => return Ok(()),
        };
        if to.is_some_and(|to| self.regions.of(to) != self.regions.of(seen.node)) {
            self.bytes += bytes.len() as u64;
            self.copies += bytes
                .windows(MARKER.len())
                .filter(|it| *it == MARKER)
                .count() as u64;
        }
        Ok(())
    }
}
