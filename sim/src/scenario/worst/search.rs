//! The search: most candidates are small changes of the worst so far, and the others are new draws.

use rand_chacha::ChaCha8Rng;

use super::budget::Budget;
use super::candidate::{Candidate, Space, index};
use super::figure::{Among, Figure, Reading};
use crate::rng::{Domain, generator};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;

/// The candidates that are measured at once. It is fixed, so that the result does not depend on the threads.
const BATCH: usize = 32;

/// The first candidates are all drawn, so that the search does not settle on the first harm that it finds.
const FIRST_DRAWS: usize = 4 * BATCH;

/// How many of the worst candidates are kept as parents.
const PARENTS: usize = 8;

/// A simpler candidate must reach this share of the worst value.
const CLOSE_ENOUGH: f64 = 0.9;

/// The seeds with which a simpler candidate may reach it. Any change gives a seed another run.
const CHANCES: u64 = 8;

/// What to search for.
#[derive(Debug, Clone, Copy)]
pub struct Goal {
    /// The figure to make worse.
    pub figure: Figure,
    /// The nodes that it covers.
    pub among: Among,
    /// What the faults may strike.
    pub budget: Budget,
    /// A result that exceeds this value still does so once it is simplified.
    pub limit: Option<f64>,
    /// Whether all candidates are drawn at random, as a comparison for the search.
    pub only_draws: bool,
}

/// Returns the result of [`Model::measure`] for each scenario, in order, or `None` to stop.
pub type Measure<'a> = dyn FnMut(&[Model]) -> Option<Vec<Option<Reading>>> + 'a;

/// A search in progress. The same scenario, goal, seed and number of tries give the same result.
#[derive(Debug)]
pub struct Search {
    space: Space,
    goal: Goal,
    rng: ChaCha8Rng,
    /// The worst candidates, the worst first.
    parents: Vec<(Candidate, Reading)>,
    tried: usize,
    records: Vec<(usize, Reading)>,
}

impl Search {
    /// Begins a search for faults to add to a scenario.
    ///
    /// # Errors
    /// Fails if the scenario has too few members or zones for the budget.
    pub fn new(model: &Model, goal: Goal, seed: u64) -> Result<Self, Invalid> {
        Ok(Self {
            space: Space::new(model, goal.figure, goal.budget)?,
            goal,
            rng: generator(seed, Domain::Search, 0),
            parents: Vec::new(),
            tried: 0,
            records: Vec::new(),
        })
    }

    /// Returns the scenario that faults are added to. It lasts a minute at least, and has a crash or events
    /// if the figure needs them.
    #[must_use]
    pub fn calm(&self) -> &Model {
        &self.space.calm
    }

    /// Returns the number of candidates so far.
    #[must_use]
    pub fn tried(&self) -> usize {
        self.tried
    }

    /// Returns each reading that was the worst until then, with the number of its candidate.
    #[must_use]
    pub fn records(&self) -> &[(usize, Reading)] {
        &self.records
    }

    /// Tries the next batch of candidates, or fewer so as not to pass `tries` in total. Returns `false` if there
    /// are none left, or if `measure` has stopped. Such a batch does not count.
    pub fn step(&mut self, tries: usize, measure: &mut Measure<'_>) -> bool {
        let count = BATCH.min(tries.saturating_sub(self.tried));
        let batch = Vec::from_iter((0..count).map(|_| self.propose()));
        let Some(measured) = self.measured(batch, measure) else {
            return false;
        };
        for (nth, candidate, reading) in measured {
            self.note(self.tried + nth + 1, reading);
            if self.parents.iter().all(|parent| parent.1 != reading) {
                self.parents.push((candidate, reading));
            }
        }
        self.parents.sort_by(|one, other| other.1.compare(&one.1));
        self.parents.truncate(PARENTS);
        self.tried += count;
        count > 0
    }

    /// Returns the simplest scenario that was found to be nearly as bad as the worst, with its reading.
    /// Returns `None` if no candidate had anything to measure.
    pub fn simplified(&mut self, measure: &mut Measure<'_>) -> Option<(Model, Reading)> {
        let (mut best, mut reading) = self.parents.first()?.clone();
        let mut options = best.simpler().into_iter();
        while let Some(simpler) = options.next() {
            let with_seed = |nth| {
                let mut candidate = simpler.clone();
                candidate.seed += nth;
                candidate
            };
            let Some(measured) = self.measured((0..CHANCES).map(with_seed).collect(), measure)
            else {
                break;
            };
            let worst = measured
                .into_iter()
                .max_by(|one, other| one.2.compare(&other.2));
            if let Some((_, candidate, found)) = worst.filter(|it| self.is_close_enough(it.2)) {
                self.note(self.tried, found);
                (best, reading) = (candidate, found);
                options = best.simpler().into_iter();
            }
        }
        Some((self.space.scenario(&best), reading))
    }

    fn is_close_enough(&self, reading: Reading) -> bool {
        self.records.last().is_none_or(|(_, worst)| {
            let floor = Reading {
                value: worst.value * CLOSE_ENOUGH,
                ..*worst
            };
            let hides_excess = |limit| worst.exceeds(limit) && !reading.exceeds(limit);
            reading.compare(&floor).is_ge() && !self.goal.limit.is_some_and(hides_excess)
        })
    }

    fn note(&mut self, tried: usize, reading: Reading) {
        let worst = self.records.last();
        if worst.is_none_or(|(_, worst)| reading.compare(worst).is_gt()) {
            self.records.push((tried, reading));
        }
    }

    fn propose(&mut self) -> Candidate {
        let rng = &mut self.rng;
        let parents = self.parents.len();
        if self.goal.only_draws || self.tried < FIRST_DRAWS || parents == 0 || index(rng, 4) == 0 {
            return self.space.draw(rng);
        }
        let parent = index(rng, parents).min(index(rng, parents));
        let mut child = self.parents[parent].0.clone();
        for _ in 0..=index(rng, 3) {
            self.space.change(&mut child, rng);
        }
        child
    }

    /// Measures the valid candidates. Returns those that have a reading, with their places in the batch.
    fn measured(
        &self,
        batch: Vec<Candidate>,
        measure: &mut Measure<'_>,
    ) -> Option<Vec<(usize, Candidate, Reading)>> {
        let mut valid = Vec::new();
        let mut scenarios = Vec::new();
        for (nth, candidate) in batch.into_iter().enumerate() {
            let scenario = self.space.scenario(&candidate);
            if scenario.validate().is_ok() {
                valid.push((nth, candidate));
                scenarios.push(scenario);
            }
        }
        let all = valid.into_iter().zip(measure(&scenarios)?);
        let read = all.filter_map(|((nth, candidate), reading)| Some((nth, candidate, reading?)));
        Some(read.collect())
    }
}
