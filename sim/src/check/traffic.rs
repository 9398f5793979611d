//! Nodes send no more than their settings, the workload and the faults explain.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind, Params};

use super::{Check, Observation, Tally, Wants, What, push_pull_period};
use crate::hosts::Usage;
use crate::world::World;

/// The period over which traffic is averaged.
const WINDOW: Duration = Duration::from_secs(10);
/// How long repair traffic may continue after a fault or a membership change.
const RECOVERY_TIME: Duration = Duration::from_secs(60);
/// Allowance for the headers and acknowledgement of one message.
const MESSAGE_OVERHEAD: usize = 64;
/// Allowance for one member in a push/pull, without its tags.
const MEMBER_BYTES: f64 = 160.0;

/// Checks the bytes that nodes send in datagrams and streams, averaged over ten seconds.
///
/// The default allowance is the sum of:
///
/// | | any one node | the mean of all nodes |
/// |---|---|---|
/// | gossip | every round, in full packets | the same |
/// | probes | 20 packets per probe interval | 4 |
/// | events, queries, tags, writes and messages | 16 copies of each | 4 |
/// | push/pull | 8 full states, plus twice the scheduled rate | twice the scheduled rate |
///
/// During a fault or a membership change, and for a minute afterwards, the mean is not checked. A
/// node may then resend all earlier work, and send two full states to every other node, of which
/// eight in all may be in datagrams.
///
/// A backlog of events counts in the windows in which it is delivered.
///
/// A node with a fast clock is measured by that clock. Use [`Traffic::limit`] for a fixed bound.
#[derive(Debug, Clone, Default)]
pub struct Traffic {
    limit: Option<u64>,
    /// Each node's counters and clock at the start of the window.
    baseline: Vec<(Usage, Instant)>,
    window_start: Instant,
    work: Work,
    membership_changed: Instant,
    windows: u64,
    peak_rate: u64,
    peak_percent: u64,
}

/// Bytes that applications have submitted, overhead included.
#[derive(Debug, Clone, Default)]
struct Work {
    this_window: f64,
    last_window: f64,
    /// The events that each node has delivered in this window.
    delivered: BTreeMap<usize, f64>,
    total: f64,
    /// Tags and key-value writes: an upper bound on what a full state holds of them.
    stored: f64,
    /// Lamport time and size of the events that a full state can hold.
    history: VecDeque<(u64, f64)>,
}

impl Work {
    fn add(&mut self, bytes: usize) -> f64 {
        let bytes = (bytes + MESSAGE_OVERHEAD) as f64;
        self.this_window += bytes;
        self.total += bytes;
        bytes
    }

    /// Starts a new window, and returns the work of the busier of the last two.
    fn end_window(&mut self) -> f64 {
        let delivered = mem::take(&mut self.delivered).into_values();
        let ended = delivered.fold(mem::take(&mut self.this_window), f64::max);
        ended.max(mem::replace(&mut self.last_window, ended))
    }

    fn full_state(&self, world: &World) -> f64 {
        let tags = world.hosts.iter().flat_map(|host| &host.identity.tags);
        let tags: usize = tags.map(|(key, value)| key.len() + value.len()).sum();
        let events: f64 = self.history.iter().map(|event| event.1).sum();
        world.len() as f64 * MEMBER_BYTES + tags as f64 + self.stored + events
    }
}

/// Returns the bytes per second of full gossip rounds, plus `probes` packets per probe interval.
fn protocol_rate(params: &Params, probes: f64) -> f64 {
    let gossip = f64::from(params.gossip_nodes) / params.gossip_interval.as_secs_f64();
    params.packet_budget as f64 * (gossip + probes / params.probe_interval.as_secs_f64())
}

impl Traffic {
    /// Creates a check with a fixed limit in bytes per node and second, streams included.
    #[must_use]
    pub fn limit(bytes_per_second: u64) -> Self {
        Self {
            limit: Some(bytes_per_second),
            ..Self::default()
        }
    }

    fn judge(&mut self, rate: f64, allowed: f64, carrier: &str) -> Result<(), String> {
        self.peak_percent = self.peak_percent.max((100.0 * rate / allowed) as u64);
        if rate.floor() > allowed {
            return Err(format!(
                "sent {rate:.0} bytes per second in {carrier}; the limit is {allowed:.0}"
            ));
        }
        Ok(())
    }
}

impl Check for Traffic {
    fn name(&self) -> &'static str {
        "traffic stays within the budget"
    }

    fn wants(&self) -> Wants {
        Wants::SENT | Wants::EVENTS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let work = &mut self.work;
        match seen.what {
            What::Sent {
                ltime,
                name,
                payload,
            } => {
                let bytes = work.add(name.len() + payload.len());
                work.history.push_back((ltime.get(), bytes));
                let oldest = ltime.get().saturating_sub(seen.world.params.event_buffer);
                while work.history.front().is_some_and(|event| event.0 < oldest) {
                    work.history.pop_front();
                }
            }
            What::Wrote { batch, .. } => {
                for (key, value, _) in batch.iter() {
                    work.stored += work.add(key.len() + value.map_or(0, str::len));
                }
            }
            What::Submitted { bytes, stored } => {
                work.add(bytes);
                work.stored += if stored { bytes as f64 } else { 0.0 };
            }
            What::Event(Event::User(event)) => {
                let bytes = event.name.len() + event.payload.len() + MESSAGE_OVERHEAD;
                *work.delivered.entry(seen.node).or_default() += bytes as f64;
            }
            What::Event(Event::Member(change)) if change.kind != MemberEventKind::Update => {
                self.membership_changed = seen.at;
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        const BOTH: &str = "datagrams and streams";
        let (now, passed) = (world.now(), world.now().since(self.window_start));
        if passed < WINDOW {
            return Ok(());
        }
        self.baseline
            .resize(world.len(), (Usage::default(), self.window_start));
        let calm = world.quiet_since().is_some_and(|since| {
            since.max(self.membership_changed) + RECOVERY_TIME <= self.window_start
        });
        self.window_start = now;

        // From here on, all amounts are bytes per second.
        let (seconds, nodes) = (passed.as_secs_f64(), world.len() as f64);
        let recent = self.work.end_window();
        let work = if calm { recent } else { self.work.total } / seconds;
        let state = self.work.full_state(world) / seconds;
        // Both sides of a push/pull send their state.
        let period = push_pull_period(&world.params, world.running().count());
        let scheduled = period.map_or(0.0, |period| 2.0 * state * seconds / period.as_secs_f64());
        let repair = if calm {
            0.0
        } else {
            2.0 * nodes * (state + work)
        };

        let (mut sum, mut sum_allowed) = (0.0, 8.0 * state);
        for (node, host) in world.hosts.iter().enumerate() {
            let local = host.clock.local(now);
            let (before, then) = mem::replace(&mut self.baseline[node], (host.usage, local));
            let elapsed = local.since(then).max(passed).as_secs_f64();
            let datagrams =
                (host.usage.datagram_bytes_sent - before.datagram_bytes_sent) as f64 / elapsed;
            let rate = (host.usage.bytes_sent() - before.bytes_sent()) as f64 / elapsed;
            self.windows += u64::from(rate > 0.0);
            self.peak_rate = self.peak_rate.max(rate as u64);
            sum += rate;
            sum_allowed += protocol_rate(&host.params, 4.0) + 4.0 * work + 2.0 * scheduled;

            let in_datagrams = protocol_rate(&host.params, 20.0) + 16.0 * work;
            let in_both = in_datagrams + 8.0 * state + 2.0 * scheduled + repair;
            // Delta repair, and the copies that bypass relays, travel in datagrams.
            let deltas = repair.min(8.0 * state + 2.0 * nodes * work);
            let verdict = match self.limit {
                Some(limit) => self.judge(rate, limit as f64, BOTH),
                None => self
                    .judge(datagrams, in_datagrams + deltas, "datagrams")
                    .and(self.judge(rate, in_both, BOTH)),
            };
            verdict.map_err(|excess| format!("node {node} {excess}"))?;
        }
        if calm && self.limit.is_none() && sum > 0.0 {
            let verdict = self.judge(sum / nodes, sum_allowed / nodes, BOTH);
            verdict.map_err(|excess| format!("without any fault, the average node {excess}"))?;
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("looks", self.windows),
            ("most bytes per second", self.peak_rate),
            ("most percent of the allowance", self.peak_percent),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Failure;

    /// Adds stream bytes to the first `nodes` of ten idle nodes, after `cause`.
    fn stream(nodes: usize, bytes: u64, cause: fn(&mut World)) -> Result<(), Failure> {
        let mut world = World::builder(1).nodes(10).joined().build();
        world.run_for(RECOVERY_TIME + WINDOW)?;
        cause(&mut world);
        for host in &mut world.hosts[..nodes] {
            host.usage.stream_bytes_sent += bytes;
        }
        world.run_for(WINDOW)
    }

    #[test]
    fn unexplained_stream_bytes_fail_for_one_node_and_for_the_mean() {
        let found = |nodes, bytes| stream(nodes, bytes, |_| {}).expect_err("too much").found;
        assert!(found(1, 520_000).starts_with("node 0 sent"));
        assert!(found(10, 300_000).contains("the average node"));
    }

    #[test]
    fn work_and_faults_raise_the_allowance_but_do_not_lift_it() {
        let write = |world: &mut World| drop(world.set_state(1, "key", &"x".repeat(9_000), None));
        for cause in [write, |world: &mut World| world.crash(9)] {
            assert_eq!(stream(1, 520_000, cause), Ok(()));
            assert!(stream(1, 2_000_000, cause).is_err());
        }
    }
}
