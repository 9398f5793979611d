//! A lone failure: one node of a steady world stops, and nothing else happens.
//!
//! Timing rules are exact in this situation, and need no allowance for other faults.

use std::time::Duration;

use serf_core::{Instant, Member, Params};

use crate::check::{Observation, Operation, Phase, What};
use crate::world::World;

#[derive(Debug, Clone, Default)]
pub(super) struct LoneFailure {
    /// Whether the world was steady at the last sample, and has not been disturbed since.
    steady: bool,
    at: Option<Instant>,
    /// Whether some node has declared the failure.
    declared: bool,
    pub(super) count: u64,
}

impl LoneFailure {
    pub(super) fn sample(&mut self, world: &World) {
        self.steady = world.phase() == Phase::Steady;
    }

    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        let is_crash = matches!(seen.what, What::Done(Operation::Crash));
        let disturbs = match seen.what {
            What::Done(_) => seen.world.hosts[seen.node].disturbed == seen.at,
            what => matches!(what, What::Network(_)),
        };
        if disturbs {
            self.at = (std::mem::take(&mut self.steady) && is_crash).then_some(seen.at);
            self.declared = false;
            self.count += u64::from(self.at.is_some());
        }
    }

    /// Notes a verdict, and returns `true` if it is the first one on a silent host's lone failure.
    pub(super) fn is_first_verdict(&mut self, world: &World, member: &Member) -> bool {
        let is_silent = world.host_of(member).is_some_and(|it| world.hosts[it].off);
        !std::mem::replace(&mut self.declared, true) && is_silent && self.applies(world)
    }

    /// Returns `true` if a lone failure is the last fault so far.
    pub(super) fn applies(&self, world: &World) -> bool {
        self.at.is_some() && self.at == world.healed_since()
    }
}

/// Returns Lifeguard's suspicion timeout for a cluster size and a number of confirmations.
pub(crate) fn timeout(params: &Params, live_members: usize, confirmations: usize) -> Duration {
    if params.suspicion_max_mult == 0 {
        return params.probe_interval * params.suspicion_mult;
    }
    let scale = libm::log10(live_members as f64).max(1.0);
    let min = (params.probe_interval * params.suspicion_mult).mul_f64(scale);
    let wanted = params.suspicion_mult.saturating_sub(2) as usize;
    if wanted == 0 || live_members < wanted + 2 {
        return min;
    }
    let confirmed = libm::log(confirmations as f64 + 1.0) / libm::log(wanted as f64 + 1.0);
    let max = min * params.suspicion_max_mult;
    max - (max - min).mul_f64(confirmed.min(1.0))
}
