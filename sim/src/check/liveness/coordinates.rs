//! Network coordinates predict round-trip times.

use std::time::Duration;

use crate::check::{Check, Phase, Tally, Verdict};
use crate::{FaultCounts, World};

/// Probe intervals after which coordinates have settled.
const SETTLING_PROBES: u32 = 150;

/// The error that is always accepted: the model is tuned for longer round trips.
const RESOLUTION: Duration = Duration::from_millis(3);

/// Checks node 0's estimates of the round-trip time to its peers.
///
/// After 150 probe intervals in a [steady](super::Calm) world, the median error must be below half
/// of the network's longest round trip, or 3 ms. Coordinates recover only slowly from delayed
/// packets, so only runs in which no packet was delayed or lost are judged.
#[derive(Debug, Clone, Default)]
pub struct Coordinates {
    peak_latency: Duration,
    judged: u64,
}

/// After a loss, the ack that counts may be a helper's.
fn has_delayed_packets(it: &FaultCounts) -> bool {
    let at_hosts = it.late_inputs + it.slow_inputs + it.held_sends + it.clock_drifts;
    let on_links =
        it.uplink_waits + it.bottleneck_packets + it.reordered_datagrams + it.replayed_datagrams;
    at_hosts + on_links + it.lost_datagrams + it.burst_losses + it.link_fault_datagrams > 0
}

impl Check for Coordinates {
    describe!("coordinates predict round-trip times");

    fn verify(&mut self, world: &World) -> Verdict {
        let params = &world.params;
        let latency = world.network.longest_latency();
        self.peak_latency = self.peak_latency.max(latency);
        let settled = !has_delayed_packets(world.faults())
            && latency == self.peak_latency
            && (world.phase() == Phase::Steady && world.views().agree())
            && world.is_healed_for(SETTLING_PROBES * params.probe_interval)
            && (2..=SETTLING_PROBES as usize).contains(&world.running().count())
            && world
                .hosts
                .iter()
                .all(|it| it.params == *params && it.apart == 0);
        let first = world.nodes().next();
        let Some((first, node)) = first.filter(|_| settled && params.coordinates) else {
            return Ok(());
        };
        let error = |peer| {
            let estimate = node.rtt(world.name(first), world.name(peer));
            let actual = world.network.usual_round_trip(first, peer);
            estimate.map_or(Duration::MAX, |it| it.abs_diff(actual))
        };
        let mut errors: Vec<Duration> = world.running().skip(1).map(error).collect();
        errors.sort_unstable();
        let median = errors[(errors.len() - 1) / 2];
        let limit = latency.max(RESOLUTION);
        self.judged += 1;
        if median > limit {
            bail!("node {first}'s estimates have a median error of {median:?}, over {limit:?}");
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("round-trip estimates judged", self.judged)]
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
        assert_eq!((check.verify(&world), check.judged), (Ok(()), 1));
        // Unlike a fault, this does not give the nodes time to adapt.
        world.network.set_default(link(60));
        assert!(check.verify(&world).is_err());
    }
}
