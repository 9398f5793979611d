//! One round of pauses: injects them, and attributes each suspicion to its pause.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use super::bench::{AFTERMATH, Bench, SECOND, Silence};
use super::estimate::{Outcome, Sample};
use super::strata::Stratum;
use super::watch::{Suspicion, Watch};
use crate::rng::below;
use crate::scenario::format::fault::recurrence::gap;
use crate::scenario::format::values::units::Span;
use crate::{Failure, Op, World};

/// A round ends after this many false failures. They are expensive, and change what is worth trying.
const MOST_FAILURES: usize = 12;

/// A number of seconds that is far beyond the end of any round.
const NEVER: f64 = 1e9;

/// The limits of a round. It lasts at least a second.
#[derive(Debug, Clone, Copy)]
pub(super) struct Round {
    pub(super) length: Duration,
    pub(super) work: u64,
}

/// An injected pause.
struct Pause {
    stratum: usize,
    lasts: Duration,
    /// The worst outcome of its suspicions.
    outcome: Option<Outcome>,
}

/// The pauses of a round, by node and start.
type Pauses = BTreeMap<(usize, Instant), Pause>;

impl Bench<'_> {
    /// Runs the cluster with its work and its recurring faults, and returns for how many seconds. Adds
    /// the outcome of each pause to its stratum, and that of all other suspicions to `others`.
    pub(super) fn run_round(
        &mut self,
        round: Round,
        silence: &Silence,
        strata: &mut [Stratum],
        others: &mut Sample,
    ) -> Result<f64, Failure> {
        let mut world = self.world()?;
        let began = world.now();
        self.plan_the_rest(&mut world, round.length);
        let mut pauses = Pauses::new();
        loop {
            self.plan_a_second(&mut world, strata, &mut pauses);
            let next = world.now() + SECOND;
            self.run_until(&mut world, SECOND, |it| it.now() >= next)?;
            let suspicions = Watch::of(&world).suspicions.iter();
            let has_enough = suspicions.filter(|it| it.is_false).count() >= MOST_FAILURES;
            let is_over = world.now() >= began + round.length || work(&world) >= round.work;
            if has_enough || is_over || self.is_stopped() {
                break;
            }
        }
        let ended = world.now();
        let ends = pauses.iter().map(|((_, start), it)| *start + it.lasts);
        self.settle(&mut world, ends.fold(ended, Ord::max), silence)?;
        self.work += work(&world);

        for suspicion in &Watch::of(&world).suspicions {
            let Some(outcome) = silence.outcome(suspicion) else {
                continue;
            };
            match cause_of(suspicion, &mut pauses) {
                Some(pause) => pause.outcome = Some(worse(pause.outcome, outcome)),
                None if (began..ended).contains(&suspicion.began) => others.add(outcome),
                None => {}
            }
        }
        for pause in pauses.values() {
            let unsuspected = Outcome::Unsuspected(silence.quickest - pause.lasts.as_secs_f64());
            let sample = &mut strata[pause.stratum].sample;
            sample.add(pause.outcome.unwrap_or(unsuspected));
        }
        Ok(ended.since(began).as_secs_f64())
    }

    /// Schedules the work and the recurring faults other than pauses, for the whole round.
    fn plan_the_rest(&mut self, world: &mut World, length: Duration) {
        let trial = &mut self.trial;
        trial.lasts = Span(length);
        for fault in &mut trial.faults {
            fault.at = Span::default();
            fault.lasts = Some(Span(length));
        }
        for work in &mut trial.work {
            work.from = Span::default();
            work.until = Some(Span(length));
        }
        let seed = world.seed();
        trial.plan(world, seed);
    }

    /// Schedules the pauses that begin in the next second.
    fn plan_a_second(&mut self, world: &mut World, strata: &[Stratum], pauses: &mut Pauses) {
        let needy = strata.iter().filter(|it| it.needs_trials).count();
        let mut drawn = Vec::new();
        for (index, stratum) in strata.iter().enumerate() {
            let count = stratum.nodes.len();
            let rate = stratum.injected_rate(needy) * count as f64;
            let mean_gap = Duration::from_secs_f64((1.0 / rate).min(NEVER));
            let mut after = gap(mean_gap, &mut self.rng);
            while after < SECOND {
                let node = stratum.nodes[below(&mut self.rng, count as u64) as usize];
                let pause = Pause {
                    stratum: index,
                    lasts: stratum.draw_duration(&mut self.rng),
                    outcome: None,
                };
                drawn.push((after, node, pause));
                after += gap(mean_gap, &mut self.rng);
            }
        }
        drawn.sort_by_key(|(after, ..)| *after);
        for (after, node, pause) in drawn {
            let start = world.now() + after;
            // A node that is paused cannot pause again.
            if latest(pauses, node, start).is_some_and(|(end, _)| start <= end) {
                continue;
            }
            world.schedule(after, Op::Pause(node));
            world.schedule(after + pause.lasts, Op::Resume(node));
            pauses.insert((node, start), pause);
        }
    }
}

/// Estimates the cost of a world so far. Unlike CPU time, it is the same on every machine.
fn work(world: &World) -> u64 {
    // A repair message has about 250 bytes, and one about members reads the whole table.
    let counters = world.nodes().map(|(_, it)| it.counters());
    let repairs = counters.map(|it| it.repair_bytes_sent).sum::<u64>() / 250;
    let streamed = world.total_usage().stream_bytes_sent;
    let events = Watch::of(world).events;
    world.occurrences() + events / 2 + repairs * world.len() as u64 / 20 + streamed / 100
}

/// Returns a node's last pause that began by `at`, and its end.
fn latest(pauses: &mut Pauses, node: usize, at: Instant) -> Option<(Instant, &mut Pause)> {
    let mut earlier = pauses.range_mut((node, Instant::ZERO)..=(node, at));
    let ((_, start), pause) = earlier.next_back()?;
    Some((*start + pause.lasts, pause))
}

/// Returns the pause of the suspect during which a suspicion began, or just after which.
fn cause_of<'a>(suspicion: &Suspicion, pauses: &'a mut Pauses) -> Option<&'a mut Pause> {
    let (end, pause) = latest(pauses, suspicion.member, suspicion.began)?;
    (suspicion.began <= end + AFTERMATH).then_some(pause)
}

pub(super) fn worse(one: Option<Outcome>, other: Outcome) -> Outcome {
    match (one, other) {
        (Some(Outcome::Failed), _) => Outcome::Failed,
        (Some(Outcome::Refuted(one)), Outcome::Refuted(other)) => Outcome::Refuted(one.min(other)),
        _ => other,
    }
}
