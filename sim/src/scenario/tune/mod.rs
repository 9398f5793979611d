//! Estimates how often a cluster marks a running node as failed, for `serf-sim tune`.
//!
//! A week of a large cluster has millions of pauses, too many to simulate. Pauses at different nodes
//! hardly interact, so the long ones are injected more often than they occur, and the count is scaled.
//! Where nothing fails, the near misses give an estimate.
//!
//! - `strata`: the pauses of a scenario by duration, and their rates
//! - `bench`, `round`: the experiments with silent hosts and provoked suspicions; those with pauses
//! - `rare`: trials of the other recurring faults, where the rounds have too few of them
//! - `watch`: records each suspicion and its outcome
//! - `estimate`: probabilities and their confidence bounds

mod bench;
mod estimate;
mod rare;
mod round;
mod strata;
mod watch;

use std::time::Duration;

use serde::Serialize;

use self::bench::Bench;
pub use self::estimate::{Basis, Bounds};
use self::estimate::{Sample, WEEK};
use self::round::Round;
use self::strata::Stratum;
use crate::Failure;
use crate::scenario::released::Trial;

/// The simulated time of the first round, in which pauses occur at their true rate. Each further round
/// may be three times as long.
const FIRST_ROUND: Duration = Duration::from_secs(8);
const LONGEST_ROUND: Duration = Duration::from_secs(1_200);

/// What to find out about a setting.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Goal {
    /// The tolerable false failures per week.
    pub per_week: f64,
    /// The work to spend on pauses, in units of one [occurrence](crate::World::occurrences).
    pub work: u64,
}

/// One cause of false failures.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Cause {
    /// Its description, such as `pauses of 2.7 to 3 s`.
    pub what: String,
    /// How often it occurs in the cluster per week.
    pub occurs_per_week: f64,
    /// How many were simulated.
    pub tried: u64,
    /// How many of those ended with a running node marked as failed.
    pub failed: u64,
    /// The false failures per week that it causes.
    pub failures_per_week: Bounds,
    /// What that figure rests on.
    pub basis: Basis,
}

/// What one setting costs and risks.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Assessment {
    /// The seconds until all nodes had marked a silent host as failed, for each host that was tried.
    pub detections: Vec<f64>,
    /// The sum over all causes.
    pub failures_per_week: Bounds,
    /// The causes.
    pub causes: Vec<Cause>,
    /// The fewest seconds that were left when a refutation arrived, if any node was suspected in vain.
    pub smallest_margin: Option<f64>,
    /// The simulated seconds with pauses.
    pub simulated: f64,
}

/// Returns the faults of a scenario that have no weekly rate, which an assessment leaves out.
#[must_use]
pub fn left_out(trial: &Trial) -> Vec<String> {
    let faults = trial.model().faults.into_iter();
    let once = faults.filter(|fault| fault.recur.is_none());
    once.map(|fault| fault.label()).collect()
}

/// Returns `true` if any fault of a scenario recurs.
#[must_use]
pub fn has_recurring_faults(trial: &Trial) -> bool {
    trial
        .model()
        .faults
        .iter()
        .any(|fault| fault.recur.is_some())
}

/// Assesses the settings of a scenario with at least two nodes. It stops, and returns `None`, once
/// `goes_on` returns `false`.
///
/// # Errors
/// Fails if the scenario is invalid, or a silent host is not detected.
pub fn assess(
    trial: &Trial,
    goal: Goal,
    seed: u64,
    goes_on: &mut dyn FnMut() -> bool,
) -> Result<Option<Assessment>, Failure> {
    let trial = &trial.model();
    let mut bench = Bench::new(trial, seed, goes_on);
    let silence = bench.silence_hosts()?;
    let all = Stratum::all(trial, seed, silence.surely_fatal()).into_iter();
    let (mut strata, mut rare): (Vec<_>, Vec<_>) =
        all.partition(|stratum| stratum.fault.pause.is_some());
    let mut others = Others::default();
    let mut round = Round {
        length: FIRST_ROUND,
        work: goal.work,
    };
    let mut rounds = 0;
    while !bench.is_stopped() {
        others.seconds += bench.run_round(round, &silence, &mut strata, &mut others.seen)?;
        rounds += 1;
        // Other recurring faults make suspicions that are harder to refute than the provoked ones.
        if rounds == 2 && !bench.has_other_faults() {
            others.provoked = bench.provoke_suspicions(&silence)?;
        }
        let assessment = summary(&silence, &strata, &others);
        let rate = assessment.failures_per_week;
        let budget = budget(goal, rate);
        if bench.work() >= budget && (rounds >= 2 || is_rough_count(goal, rate)) {
            rare.retain(|stratum| stratum.is_rare_in(others.seconds));
            // Skip these trials for a setting that is already unsafe. The untried faults then only raise the upper
            // bound of its rate.
            for stratum in rare.iter_mut().filter(|_| rate.low <= goal.per_week) {
                bench.try_alone(stratum, &silence)?;
            }
            strata.extend(rare);
            let assessment = summary(&silence, &strata, &others);
            return Ok((!bench.is_stopped()).then_some(assessment));
        }
        for (stratum, cause) in strata.iter_mut().zip(&assessment.causes) {
            stratum.review(cause.failures_per_week, rate.low, goal.per_week);
        }
        round = Round {
            length: LONGEST_ROUND.min(round.length * 3),
            work: budget.saturating_sub(bench.work()),
        };
    }
    Ok(None)
}

/// Returns `true` if a setting is not safe, and its rate is known within about a factor of two.
fn is_rough_count(goal: Goal, rate: Bounds) -> bool {
    rate.low > goal.per_week && rate.high <= 5.0 * rate.low
}

/// Returns the work that a setting deserves, which is less when more would not change the verdict.
fn budget(goal: Goal, rate: Bounds) -> u64 {
    let is_hopeless = rate.low == 0.0 && rate.high > goal.per_week * 1e3;
    if is_rough_count(goal, rate) {
        goal.work / 10
    } else if rate.high < goal.per_week / 1e6 {
        goal.work / 4
    } else if is_hopeless {
        goal.work / 2
    } else {
        goal.work
    }
}

/// The suspicions of nodes that had not paused, which packet loss and other faults cause.
#[derive(Debug, Default)]
struct Others {
    /// Those that arose by themselves, at their true rate.
    seen: Sample,
    /// The simulated time in which they did.
    seconds: f64,
    provoked: Sample,
}

impl Others {
    fn cause(&self, unseen_delay: f64) -> Cause {
        let weeks = self.seconds / WEEK;
        let suspicions = Bounds::of_count(self.seen.tried).scaled(1.0 / weeks);
        let counted = Bounds::of_count(self.seen.failed).scaled(1.0 / weeks);
        let all = self.seen.merged(&self.provoked);
        let (failures_per_week, basis) = match self.seen.failed {
            0 => {
                let (chance, basis) = all.chance(unseen_delay);
                (suspicions.times(chance).at_most(counted.high), basis)
            }
            _ => (counted, Basis::Counted),
        };
        Cause {
            what: "suspicions of nodes that had not paused".to_owned(),
            occurs_per_week: suspicions.estimate,
            tried: all.tried,
            failed: all.failed,
            failures_per_week,
            basis,
        }
    }
}

fn summary(silence: &bench::Silence, strata: &[Stratum], others: &Others) -> Assessment {
    let mut causes = Stratum::causes(strata, silence.unseen_delay);
    causes.push(others.cause(silence.unseen_delay));
    let samples = strata.iter().map(|it| &it.sample).chain([&others.seen]);
    let refuted = samples.filter_map(|it| it.smallest_refutation);
    Assessment {
        detections: silence.detections.clone(),
        failures_per_week: causes.iter().map(|it| it.failures_per_week).sum(),
        causes,
        smallest_margin: refuted.min_by(f64::total_cmp),
        simulated: others.seconds,
    }
}
