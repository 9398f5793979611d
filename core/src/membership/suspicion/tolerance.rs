//! How long a suspect may stay silent.
//!
//! A verdict or a dead message that comes early means either that the member refuses connections, or that its
//! sender has a shorter timeout. Only the first may shorten this node's timeout, so it dials the member itself.
//!
//! The silence before a suspicion counts towards the timeout. Only the prober has seen it, so a verdict states it.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Suspicion, round_time};
use crate::config::Config;
use crate::context::Cx;
use crate::context::budget::{PACKET_COST, PACKETS_TO_DIAL, Priority, Site};
use crate::context::delay::Place;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::membership::scaling::{Scale, suspicion_timeouts};

/// Probe intervals for which a member may have been silent before its suspicion reaches this node.
const LEAD_PROBES: u32 = 4;

/// Probe intervals for which a refused connection counts.
const REFUSAL_PROBES: u32 = 2;

/// For how long a member had been silent when its suspicion began, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lead(pub(crate) u16);

impl Lead {
    /// The lead of a suspicion whose timer has counted no silence before it, or of a failure that comes without a verdict.
    pub(crate) const NONE: Self = Self(0);

    /// The lead of a verdict that states none. It counts as that of a prober with this node's settings.
    pub(crate) const UNSTATED: Self = Self(u16::MAX);

    /// Returns the lead of a failed probe, and of the `wait` that has followed it.
    pub(super) fn after(wait: Duration, config: &Config) -> Self {
        let silence = config.probe_interval + wait;
        u16::try_from(silence.as_millis()).map_or(Self::UNSTATED, Self)
    }
}

/// The silence that this node tolerates.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tolerance {
    /// The minimum timeout of a suspicion.
    shortest: Duration,
    /// The time of this node's own probe and of the wait after it. No lead counts for more, so a
    /// peer with other settings cannot shorten this node's timeout further.
    longest_lead: Duration,
}

impl Tolerance {
    /// Returns how old a suspicion must be before a verdict with this `lead` may end it.
    ///
    /// The age and the lead then add up to the minimum timeout.
    pub(super) fn regular_age(self, lead: Lead) -> Duration {
        let lead = match lead {
            Lead::UNSTATED => self.longest_lead,
            Lead(millis) => self.longest_lead.min(Duration::from_millis(millis.into())),
        };
        self.shortest.saturating_sub(lead)
    }

    /// Returns the part of a stated `lead` that counts, if its verdict has arrived at this `age` of the suspicion.
    ///
    /// A prober whose clock is fast overstates the lead, and sends its verdict early by the same factor.
    pub(super) fn credible_part(self, lead: Lead, age: Duration, config: &Config) -> Lead {
        // The lead includes the failed probe, which does not shorten the prober's own timer.
        let end = self.regular_age(lead) + config.probe_interval;
        let due = end.saturating_sub(round_time(config));
        match lead == Lead::UNSTATED || due <= age {
            true => lead,
            false => Lead((u128::from(lead.0) * age.as_nanos() / due.as_nanos()) as u16),
        }
    }
}

/// Returns [`Members::overdue_time`] for a minimum timeout.
fn overdue_time(shortest: Duration, config: &Config) -> Duration {
    (config.probe_interval * 9 / 4).min(shortest / 3)
}

impl Members {
    /// Returns the timeout of a suspicion that enough peers confirm.
    pub(super) fn shortest_suspicion(&self, cx: &Cx) -> Duration {
        suspicion_timeouts(&cx.params, Scale::of(self.table.live())).0
    }

    /// Returns the timeout of a suspicion that no peer confirms.
    pub(super) fn longest_suspicion(&self, cx: &Cx) -> Duration {
        match self.wanted_confirmations(cx) {
            0 => self.shortest_suspicion(cx),
            _ => suspicion_timeouts(&cx.params, Scale::of(self.table.live())).1,
        }
    }

    /// Returns how many confirmations bring a new suspicion down to the shortest timeout.
    pub(super) fn wanted_confirmations(&self, cx: &Cx) -> u32 {
        let others = self.table.live().saturating_sub(2);
        // Confirmations do not shorten a fixed timeout. Two show that the suspicion has spread, and peers with other
        // settings wait for them.
        let limit = match cx.params.suspicion_max_mult {
            0 => others.min(2) as u32,
            _ => u32::MAX,
        };
        let wanted = cx.params.suspicion_mult.saturating_sub(2).min(limit);
        // In a small cluster, confirmations cannot be expected. Waiting for them would give every
        // failure the longest timeout.
        let enough = cx.params.lifeguard.suspicion && others >= wanted as usize;
        if enough { wanted } else { 0 }
    }

    /// Returns how long a prober keeps pinging a member before it announces a suspicion. With the probe itself, that
    /// covers a pause of three probe intervals. Most of the minimum timeout is left for a refutation.
    pub(crate) fn overdue_time(&self, cx: &Cx) -> Duration {
        overdue_time(self.shortest_suspicion(cx), &cx.params)
    }

    /// Returns what this node tolerates in a cluster of the current size. That takes a logarithm, so a round asks only once.
    pub(super) fn tolerance(&self, cx: &Cx) -> Tolerance {
        let shortest = self.shortest_suspicion(cx);
        Tolerance {
            shortest,
            longest_lead: cx.params.probe_interval + overdue_time(shortest, &cx.params),
        }
    }

    /// Returns how much longer than its timeout a suspect may need to be heard, because of its lag or a relay.
    pub(super) fn time_to_refute(&self, slot: Slot, cx: &Cx) -> Duration {
        // A member that refuses connections has no answer in any queue.
        match self.has_refused(slot, cx) {
            true => Duration::ZERO,
            false => self.time_in_queues(slot, cx),
        }
    }

    /// Returns how long queues may hold the answer of a suspect.
    fn time_in_queues(&self, slot: Slot, cx: &Cx) -> Duration {
        let Some(record) = self.table.get(slot) else {
            return Duration::ZERO;
        };
        let place = Place::of_member(&record.profile);
        // Ordinary loss must not delay every detection in another site, so it counts only beside many suspects.
        let lag = match cx.is_in_outage() {
            true => cx.lag(place),
            false => cx.lag_in_queues(place),
        };
        let wait = if cx.is_in_outage() && cx.has_just_returned(slot) {
            // The backlog can fill the link before any ack shows that.
            lag.max(cx.delay_of_warning()) * 2
        } else if lag > cx.own_lag(place) {
            // A link that causes an outage also drops most packets, so the refutation needs several tries.
            lag * 2
        } else {
            lag
        };
        wait + cx.time_at_relays()
    }

    /// Returns `true` if a suspect refuses connections, and has had the time to restart.
    pub(super) fn is_evidently_gone(&self, slot: Slot, cx: &Cx) -> bool {
        let silence = self.table.age(slot, cx.now) + cx.params.probe_interval * LEAD_PROBES;
        silence >= cx.params.refusal_timeout && self.has_refused(slot, cx)
    }

    /// Returns `true` if a suspect has just refused a connection from this node.
    fn has_refused(&self, slot: Slot, cx: &Cx) -> bool {
        let refused_at = self.suspicions.get(slot).and_then(|it| it.refused_at);
        refused_at.is_some_and(|at| cx.now.since(at) <= cx.params.probe_interval * REFUSAL_PROBES)
    }

    /// Returns `true` if the suspect should be dialled as well as pinged.
    ///
    /// That is so if only a refused connection can end the suspicion now: before the last round, or if the member would get
    /// more time to refute. The link may then really be full, so this pays for the connection unless the failure is isolated.
    pub(crate) fn try_to_dial(&self, slot: Slot, cx: &mut Cx) -> bool {
        // Among many suspects no failure is isolated, and so many connections could fill a link.
        let Some(record) = self.table.get(slot).filter(|_| self.is_among_few(slot, cx)) else {
            return false;
        };
        let is_early = |it: &Suspicion| cx.now < it.last_round(&cx.params);
        let site = Site::at(record.profile.position);
        let cost = PACKETS_TO_DIAL * PACKET_COST;
        // An earlier refusal is no substitute, because it can cease to count before this round ends.
        self.suspicions.get(slot).is_some_and(is_early)
            || !self.time_in_queues(slot, cx).is_zero()
                && (self.is_isolated(slot, cx) || cx.try_spend(site, Priority::Evidence, cost))
    }

    /// Records that a member has refused a connection from this node.
    pub(crate) fn on_refusal(&mut self, member: &Name, cx: &Cx) {
        if let Some(slot) = self.table.find(member.into()) {
            self.suspicions
                .update(slot, |it| it.refused_at = Some(cx.now));
        }
    }
}
