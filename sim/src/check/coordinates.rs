//! Network coordinates predict round-trip times.

use std::time::Duration;

use super::{Check, Tally, Wants};
use crate::world::World;

/// Probe intervals after which coordinates have settled.
const SETTLING_PROBES: u32 = 150;

/// The largest median error, as a fraction of the longest round trip in the network.
const MAX_ERROR: f64 = 0.5;

/// The error that is always accepted: the model is tuned for longer round trips.
const RESOLUTION: Duration = Duration::from_millis(3);

/// Checks node 0's estimates of the round-trip time to its peers.
///
/// After 150 quiet probe intervals, the median error must be below half of the network's longest
/// round trip, or 3 ms. Only runs in which no fault has delayed or lost a packet are judged.
#[derive(Debug, Clone, Default)]
pub struct Coordinates {
    peak_latency: Duration,
    judged: u64,
    peak_percent: u64,
}

/// Returns `true` if a fault has delayed or lost a packet. Coordinates recover from that only slowly.
fn has_delayed_packets(world: &World) -> bool {
    let faults = world.faults();
    let at_hosts = faults.late_inputs + faults.slow_inputs + faults.held_sends;
    let on_links = faults.uplink_waits + faults.reordered_datagrams + faults.replayed_datagrams;
    // After a loss, the ack that counts may be a helper's.
    let losses = faults.lost_datagrams + faults.burst_losses;
    at_hosts + on_links + losses + faults.clock_drifts > 0
}

impl Check for Coordinates {
    fn name(&self) -> &'static str {
        "coordinates predict round-trip times"
    }

    fn wants(&self) -> Wants {
        Wants::NOTHING
    }

    fn is_local(&self) -> bool {
        true
    }

    fn glance(&mut self, world: &World) {
        self.peak_latency = self.peak_latency.max(world.network().longest_latency());
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let settling = SETTLING_PROBES * world.params.probe_interval;
        let latency = world.network().longest_latency();
        let Some(node) = world.running().next().and_then(|_| world.node(0)) else {
            return Ok(());
        };
        if latency < self.peak_latency
            || has_delayed_packets(world)
            || world.has_name_conflicts()
            || world
                .quiet_since()
                .is_none_or(|it| world.now() < it + settling)
            || (world.hosts.iter()).any(|it| it.params != world.params || it.apart != 0)
            || !world.params.coordinates
            || world.len() > SETTLING_PROBES as usize
        {
            return Ok(());
        }
        let peers = world.running().skip(1);
        let error = |peer| {
            let estimate = node.rtt(world.name(0), world.name(peer));
            let actual = world.network().usual_round_trip(0, peer);
            estimate.map_or(Duration::MAX, |it| it.abs_diff(actual))
        };
        let mut errors: Vec<Duration> = peers.map(error).collect();
        errors.sort_unstable();
        let Some(&median) = errors.get(errors.len().saturating_sub(1) / 2) else {
            return Ok(());
        };
        let limit = (2 * latency).mul_f64(MAX_ERROR).max(RESOLUTION);
        self.judged += 1;
        if median > limit {
            return Err(format!(
                "node 0's estimates have a median error of {median:?}; the limit is {limit:?}"
            ));
        }
        let percent = (100.0 * median.div_duration_f64(limit)) as u64;
        self.peak_percent = self.peak_percent.max(percent);
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("round-trip estimates judged", self.judged),
            ("most percent of the accepted error", self.peak_percent),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Latency, Link};

    #[test]
    fn estimates_that_do_not_match_the_network_fail() {
        let link = |millis| Link {
            latency: Latency::Constant(Duration::from_millis(millis)),
            ..Link::lan()
        };
        let mut world = World::builder(1).nodes(5).joined().build();
        world.set_links(link(20));
        world.run_for(Duration::from_secs(160)).unwrap();
        let mut check = Coordinates::default();
        assert_eq!((check.look(&world), check.judged), (Ok(()), 1));
        // Unlike a fault, this does not give the nodes time to adapt.
        world.network.set_default(link(60));
        assert!(check.look(&world).is_err());
    }
}
