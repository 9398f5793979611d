//! Branches a failed run, to find the moment from which its failure was inevitable.
//!
//! A branch repeats the run until some moment, and then draws the loss and latency of each packet from another
//! seed. The faults, the work and the random numbers of each node stay those of the run.

use std::time::Duration;

use serf_core::Instant;

use crate::chronicle::Chain;
use crate::chronicle::chain::Moment;
use crate::scenario::format::model::Model;
use crate::scenario::report::Report;
use crate::scenario::shrink::failure_kind;

/// The time until the failure is first divided into this many parts.
const PARTS: u32 = 8;

/// The moment is narrowed down to this.
const PRECISION: Duration = Duration::from_millis(1);

/// One branch of a run.
#[derive(Debug, Clone, Copy)]
pub struct Branch {
    /// When it leaves the run, since the world began.
    pub at: Duration,
    /// Its number among the branches of that moment.
    pub nth: u64,
}

/// How likely a failure was at several moments of its run. Times count from when the world began.
#[derive(Debug, Clone)]
pub struct Inevitability {
    /// The share of branches that fail in the same way, by their time.
    pub shares: Vec<(Duration, f64)>,
    /// The last time with a branch that escaped, and the next at which none did. It is `None` if none ever did.
    pub moment: Option<(Duration, Duration)>,
}

impl Inevitability {
    /// The usual number of moments at which a run is branched.
    pub const MOMENTS: u64 = 24;

    /// Narrows the moment down. `share_at` returns the share of the branches of a time that
    /// [fail alike](Model::branch_fails), or `None` to give up.
    pub fn of(failed: &Report, share_at: &mut dyn FnMut(Duration) -> Option<f64>) -> Option<Self> {
        let end = Duration::from_secs_f64(failed.failure.as_ref()?.at) + PRECISION;
        let mut shares = Vec::new();
        for part in 0..=PARTS {
            let at = end * part / PARTS;
            shares.push((at, share_at(at)?));
        }
        let last_escape = shares.iter().rposition(|(_, share)| *share < 1.0);
        let Some(last_escape) = last_escape else {
            let moment = None;
            return Some(Self { shares, moment });
        };
        let mut open = shares[last_escape].0;
        let mut decided = shares.get(last_escape + 1)?.0;
        while decided - open > PRECISION {
            let middle = (open + decided) / 2;
            let share = share_at(middle)?;
            shares.push((middle, share));
            if share < 1.0 {
                open = middle;
            } else {
                decided = middle;
            }
        }
        shares.sort_by_key(|(at, _)| *at);
        let moment = Some((open, decided));
        Some(Self { shares, moment })
    }
}

/// Returns the seed of the network in a branch.
pub(super) const fn other_seed(seed: u64, nth: u64) -> u64 {
    (!seed).wrapping_add(nth.wrapping_mul(2))
}

impl Model {
    /// Returns `true` if a branch of a failed run fails in the same way and not much later, or `None` once
    /// `goes_on` returns `false`.
    pub fn branch_fails(
        &self,
        failed: &Report,
        branch: Branch,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Option<bool> {
        let mut world = self.world(failed.seed, Vec::new()).ok()?;
        world.branch(
            Instant::ZERO + branch.at,
            other_seed(failed.seed, branch.nth),
        );
        let report = self.rerun(failed, Ok(world), goes_on)?;
        Some(failure_kind(&report) == failure_kind(failed))
    }

    /// Repeats a run, and returns the packets that were sent between two times since the world began.
    #[must_use]
    pub fn messages_between(&self, report: &Report, from: Duration, until: Duration) -> Chain {
        let moment = Box::new(Moment::new(Instant::ZERO + from..=Instant::ZERO + until));
        let last = until.saturating_sub(Duration::from_secs_f64(report.began_at));
        let (_, world) = self.run_observed(report.seed, vec![moment], &mut |progress| {
            progress.passed <= last
        });
        let moment = world.find_check::<Moment>();
        moment.map_or_else(Chain::default, |moment| moment.chain(&world))
    }
}
