//! The state machine of a suspect (Lifeguard, section IV.B; wire-protocol reference, section 6.9).
//!
//! **A suspect fails once it has been silent for its timeout, and has missed a round of this node's own pings.** Reports
//! from other nodes can be stale, or come from behind a firewall, so they only move the timeout.
//!
//! ```text
//!                 a round is due           500 ms               100 ms
//!  New, Waiting ─────────────────▶ Pinged ────────▶ PingedAgain ────────▶ the timeout has passed? ── yes ──▶ failed
//!    ▲                               ▲                                      │ no        │ yes, but it lags
//!    │ any answer, from any stage    ├────────────── Silent ◀───────────────┘           │
//!                                    └────────────── Deferred ◀─────────────────────────┘
//! ```
//!
//! A refutation ends the suspicion in any stage.
//!
//! - `notify`: the messages that let a new suspect refute
//! - `verify`: the transitions between those stages
//! - `tolerance`: how long a suspect may stay silent
//! - `verdicts`: how a large cluster starts the last round at all nodes
//! - `isolation`: whether a failure is one of many
//! - `set`: the suspicions that this node times
//! - `pings`: the pings of all rounds
//! - `accuser`: references to accusers

pub(crate) mod accuser;
pub(crate) mod isolation;
mod notify;
pub(crate) mod pings;
pub(crate) mod set;
#[cfg(test)]
mod tests;
pub(crate) mod tolerance;
pub(crate) mod verdicts;
pub(crate) mod verify;

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::accuser::Accuser;
use self::tolerance::Lead;
use self::verdicts::Verdict;
use super::scaling::{Scale, suspicion_timeouts};
use crate::config::Config;
use crate::time::{Instant, nanos};

/// The most suspects that are verified one by one, with early rounds and second pings.
const FEW_SUSPECTS: usize = 32;

/// A member's time to refute. Independent confirmations shorten it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Suspicion {
    deadline: Instant,
    stage: Stage,
    /// When the stage ends.
    wake: Instant,
    /// The member refuses connections, or another node has declared it dead.
    reported_dead: bool,
    /// Whether the member has answered this node since the suspicion began.
    has_answered: bool,
    /// When it has last refused a connection from this node.
    refused_at: Option<Instant>,
    verdict: VerdictState,
    /// The verdicts that are accepted if this suspect fails, because it is their sample.
    sample_for: Vec<Verdict>,
    /// What the verdict says about the silence before the suspicion.
    lead: Lead,
    /// The size of the cluster when it began.
    scale: Scale,
    /// How many independent confirmations bring the timeout down to the shortest.
    wanted: u16,
    /// The first accuser, then those who confirmed. At most `wanted + 1`.
    accusers: Vec<Accuser>,
}

/// Whether a large cluster has been told to begin the last round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum VerdictState {
    /// This node sends the verdict then: one round before the minimum timeout.
    Due(Instant),
    Sent,
    /// This member has sent it.
    Received(Accuser),
}

/// How far this node is in verifying a suspicion with a round of pings.
///
/// `isolated` is true if no other member was in trouble during the round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// Waits for the early round, which ends just after `refusal_timeout`.
    New,
    /// Waits for the last round, which ends at the deadline.
    Waiting,
    /// The first ping of a round is in flight.
    Pinged { isolated: bool },
    /// The second ping is in flight too.
    PingedAgain { isolated: bool },
    /// A round has just ended without an answer.
    Silent { isolated: bool },
    /// The member would have failed, but its answer may be in a queue.
    Deferred,
}

impl Suspicion {
    /// Starts a suspicion. If no confirmations are `wanted`, it has the minimum timeout.
    pub(crate) fn new(
        accuser: Accuser,
        wanted: u32,
        scale: Scale,
        config: &Config,
        now: Instant,
    ) -> Self {
        let wanted = u16::try_from(wanted).unwrap_or(u16::MAX);
        let mut suspicion = Self {
            stage: Stage::New,
            wake: now + early_round_delay(config),
            reported_dead: false,
            has_answered: false,
            refused_at: None,
            verdict: VerdictState::Due(now + verdict_delay(config, scale)),
            sample_for: Vec::new(),
            lead: Lead::NONE,
            deadline: now + timeout(0, wanted, suspicion_timeouts(config, scale)),
            scale,
            wanted,
            accusers: vec![accuser],
        };
        suspicion.wake_for_last_round(config, now);
        suspicion
    }

    /// Adds a confirmation. Returns `false` if it is a duplicate, or no more are wanted.
    pub(crate) fn confirm(&mut self, accuser: Accuser, config: &Config, now: Instant) -> bool {
        // Only independent accusers count (Lifeguard, section IV.B). One node with a bad link could
        // otherwise shorten the timeout by repeating itself.
        if self.is_confirmed() || self.accusers.contains(&accuser) {
            return false;
        }
        let before = self.timeout(config);
        self.accusers.push(accuser);
        self.shorten(before.saturating_sub(self.timeout(config)), config, now);
        true
    }

    /// Shortens a new suspicion by the silence that has preceded its timer.
    ///
    /// `overdue` is how long this node has kept pinging the member after a failed probe.
    /// `suspected` is how long the member has already been a suspect. The longer one counts.
    pub(crate) fn backdate(
        &mut self,
        overdue: Duration,
        suspected: Duration,
        config: &Config,
        now: Instant,
    ) {
        if overdue > suspected {
            self.lead = Lead::after(overdue - suspected, config);
        }
        let by = overdue.max(suspected);
        self.move_verdict(|at| (at - by).max(now));
        self.shorten(by, config, now);
    }

    /// Reduces the timeout to the minimum.
    pub(crate) fn hasten(&mut self, config: &Config, now: Instant) {
        let before = self.timeout(config);
        self.wanted = self.confirmations();
        self.shorten(before.saturating_sub(self.timeout(config)), config, now);
    }

    /// Handles a verdict. The suspicion may end from `earliest` on, and a round begins at once.
    fn on_verdict(&mut self, by: Accuser, earliest: Instant, config: &Config, now: Instant) {
        self.verdict = VerdictState::Received(by);
        self.reported_dead = true;
        let latest = self.deadline;
        self.hasten(config, now);
        // The silence that the sender has seen does not count if the member has answered this node since.
        if !self.has_answered {
            self.deadline = self.deadline.min(earliest);
        }
        // A round that began before the verdict does not end the suspicion, so all nodes report the failure together.
        self.deadline = self.deadline.max(now + round_time(config)).min(latest);
        // A round in flight goes on, so that its pings are not sent twice.
        if !matches!(self.stage, Stage::Pinged { .. } | Stage::PingedAgain { .. }) {
            self.enter(Stage::New, now);
        }
    }

    /// Brings the deadline forward, but not to before `now`, which would look like a stall.
    fn shorten(&mut self, by: Duration, config: &Config, now: Instant) {
        self.deadline = (self.deadline - by).max(now.min(self.deadline));
        self.wake_for_last_round(config, now);
    }

    fn timeout(&self, config: &Config) -> Duration {
        let bounds = suspicion_timeouts(config, self.scale);
        timeout(self.confirmations(), self.wanted, bounds)
    }

    /// Grants at least the shortest timeout from `now`, because the member has answered a ping.
    pub(crate) fn restart(&mut self, config: &Config, now: Instant) {
        self.deadline = now + self.timeout(config);
        // All nodes that have received a verdict time the suspect themselves, and need no second one.
        if self.declared_by().is_none() {
            self.verdict = VerdictState::Due(now + verdict_delay(config, self.scale));
        }
        self.has_answered = true;
        self.reported_dead = false;
        self.refused_at = None;
        self.sample_for = Vec::new();
        self.enter(Stage::New, now + early_round_delay(config));
        self.wake_for_last_round(config, now);
    }

    /// Notes that the member is reported dead, which allows the suspicion to end before its
    /// deadline.
    ///
    /// Returns true if an isolated round has just gone unanswered, so that no other is needed.
    pub(crate) fn report_dead(&mut self, now: Instant) -> bool {
        if !self.reported_dead && self.stage == Stage::Waiting {
            self.wake = self.wake.min(now);
        }
        self.reported_dead = true;
        self.stage == Stage::Silent { isolated: true } && now <= self.wake
    }

    pub(crate) const fn is_reported_dead(&self) -> bool {
        self.reported_dead
    }

    pub(crate) const fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns when the stage ends, or the verdict is due.
    pub(crate) fn wake(&self) -> Instant {
        match self.verdict {
            VerdictState::Due(at) => at.min(self.wake),
            VerdictState::Sent | VerdictState::Received(_) => self.wake,
        }
    }

    /// Returns `true`, once, if the verdict is due.
    pub(crate) fn take_verdict(&mut self, now: Instant) -> bool {
        let is_due = matches!(self.verdict, VerdictState::Due(at) if at <= now);
        if is_due {
            self.verdict = VerdictState::Sent;
        }
        is_due
    }

    /// Changes the time of a verdict that has yet to be sent.
    fn move_verdict(&mut self, to: impl FnOnce(Instant) -> Instant) {
        if let VerdictState::Due(at) = &mut self.verdict {
            *at = to(*at);
        }
    }

    /// Returns the sender of the verdict that this node has received.
    const fn declared_by(&self) -> Option<Accuser> {
        match self.verdict {
            VerdictState::Received(by) => Some(by),
            VerdictState::Due(_) | VerdictState::Sent => None,
        }
    }

    pub(crate) fn enter(&mut self, stage: Stage, until: Instant) {
        self.stage = stage;
        self.wake = until;
    }

    /// Returns when a round has to begin in order to end at the deadline.
    pub(crate) fn last_round(&self, config: &Config) -> Instant {
        self.deadline - round_time(config)
    }

    fn wake_for_last_round(&mut self, config: &Config, now: Instant) {
        if matches!(self.stage, Stage::New | Stage::Waiting) {
            self.wake = self.wake.min(self.last_round(config).max(now));
        }
    }

    /// Returns `true` if more confirmations would not shorten it.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.confirmations() >= self.wanted
    }

    fn confirmations(&self) -> u16 {
        self.accusers.len() as u16 - 1
    }

    /// Returns when it ends, unless it is confirmed or refuted first.
    pub(crate) const fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Adds time in which this node could not have received a refutation.
    pub(crate) fn postpone(&mut self, by: Duration, config: &Config, now: Instant) {
        // A suspicion that began with the input read after the stall has lost no time.
        let latest = now + verdict_delay(config, self.scale);
        self.move_verdict(|at| (at + by).min(latest));
        let full = self.timeout(config);
        let by = by.min((now + full).since(self.deadline));
        self.deadline = self.deadline + by;
        // Pings from before the stall prove nothing about the present.
        self.enter(Stage::New, self.wake + by);
        self.wake_for_last_round(config, now);
    }

    /// Returns the first accuser and those that confirmed.
    pub(crate) fn accusers(&self) -> impl Iterator<Item = Accuser> {
        self.accusers.iter().copied()
    }

    /// Returns the accusers, so that they can be renumbered.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        let sender = match &mut self.verdict {
            VerdictState::Received(by) => Some(by),
            VerdictState::Due(_) | VerdictState::Sent => None,
        };
        self.accusers.iter_mut().chain(sender)
    }
}

/// Returns `true` if this many suspects can be verified one by one. More of them point to the network.
pub(crate) const fn are_few(suspects: usize) -> bool {
    suspects <= FEW_SUSPECTS
}

/// Returns how long a round takes: `probe_timeout` for the first ping, a fifth of it for the second.
pub(crate) fn round_time(config: &Config) -> Duration {
    config.probe_timeout + config.probe_timeout / 5
}

fn verdict_delay(config: &Config, scale: Scale) -> Duration {
    let (shortest, _) = suspicion_timeouts(config, scale);
    shortest.saturating_sub(round_time(config))
}

/// Returns how long a suspicion waits for its early round.
///
/// The second ping of that round leaves at `refusal_timeout`. The wait is at least a probe timeout,
/// so that a refutation can arrive first. Otherwise every node would ping every suspect.
fn early_round_delay(config: &Config) -> Duration {
    let delay = config.refusal_timeout.saturating_sub(config.probe_timeout);
    delay.max(config.probe_timeout)
}

/// Returns the timeout for a number of confirmations. `bounds` are its minimum and maximum.
fn timeout(confirmations: u16, wanted: u16, bounds: (Duration, Duration)) -> Duration {
    let (min, max) = bounds;
    if wanted < 1 {
        return min;
    }
    // The timeout falls with the logarithm of the confirmations (Lifeguard, section IV.B). A slow
    // node, which reads few of them, thus keeps a long timeout, and a real failure soon has the
    // shortest.
    let fraction = match confirmations {
        // A shortcut that avoids the logarithms.
        0 => 0.0,
        all if all == wanted => 1.0,
        some => libm::log(f64::from(some) + 1.0) / libm::log(f64::from(wanted) + 1.0),
    };
    let cut = fraction * nanos(max - min) as f64;
    let total = nanos(max).saturating_sub(cut as u64);
    let whole_millis = Duration::from_millis(total / 1_000_000);
    whole_millis.max(min)
}
