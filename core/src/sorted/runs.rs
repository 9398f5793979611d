//! A sequence that is stored in short vectors, so that a change in its middle is cheap.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::{mem, slice};

/// A run of this length is split before it grows.
const MAX_RUN: usize = 64;

/// A shorter run is merged with a neighbour.
const MIN_RUN: usize = MAX_RUN / 4;

/// A single run keeps this capacity, so that a map that is often empty does not allocate each time.
const KEPT_CAPACITY: usize = 8;

/// The place of an item, or of the gap before it. `index` may be the length of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) run: usize,
    pub(super) index: usize,
}

impl Position {
    pub(super) const FIRST: Self = Self { run: 0, index: 0 };
}

#[derive(Clone)]
pub(super) enum Runs<T> {
    /// Most sequences are short, and take one allocation.
    One(Vec<T>),
    Many(Box<Many<T>>),
}

/// At least two runs, each with `MIN_RUN` to `MAX_RUN` items.
#[derive(Clone)]
pub(super) struct Many<T> {
    runs: Vec<Vec<T>>,
    len: usize,
}

impl<T> Runs<T> {
    pub(super) const fn new() -> Self {
        Self::One(Vec::new())
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::One(run) => run.len(),
            Self::Many(many) => many.len,
        }
    }

    /// Returns the runs. There is at least one, and it can be empty only if there is no other.
    pub(super) fn runs(&self) -> &[Vec<T>] {
        match self {
            Self::One(run) => slice::from_ref(run),
            Self::Many(many) => &many.runs,
        }
    }

    /// Returns the runs, whose lengths the caller must not change.
    pub(super) fn runs_mut(&mut self) -> &mut [Vec<T>] {
        match self {
            Self::One(run) => slice::from_mut(run),
            Self::Many(many) => &mut many.runs,
        }
    }

    pub(super) fn get(&self, at: Position) -> &T {
        &self.runs()[at.run].as_slice()[at.index]
    }

    pub(super) fn get_mut(&mut self, at: Position) -> &mut T {
        &mut self.runs_mut()[at.run].as_mut_slice()[at.index]
    }

    /// Returns a sequence of the same shape, with `convert` applied to each item.
    pub(super) fn map<U>(&self, convert: impl Fn(&T) -> U) -> Runs<U> {
        let map_run = |run: &Vec<T>| run.iter().map(&convert).collect();
        match self {
            Self::One(run) => Runs::One(map_run(run)),
            Self::Many(many) => Runs::Many(Box::new(Many {
                runs: many.runs.iter().map(map_run).collect(),
                len: many.len,
            })),
        }
    }

    /// Returns the position after the last item.
    pub(super) fn end(&self) -> Position {
        let runs = self.runs();
        let run = runs.len() - 1;
        let index = runs[run].len();
        Position { run, index }
    }

    /// Inserts an item before the one at a position, and returns its own position.
    pub(super) fn insert(&mut self, mut at: Position, item: T) -> Position {
        if self.runs()[at.run].len() == MAX_RUN {
            self.split(at.run);
            if at.index > MAX_RUN / 2 {
                at.run += 1;
                at.index -= MAX_RUN / 2;
            }
        }
        self.runs_mut()[at.run].insert(at.index, item);
        if let Self::Many(many) = self {
            many.len += 1;
        }
        at
    }

    pub(super) fn remove(&mut self, at: Position) -> T {
        let item = self.runs_mut()[at.run].remove(at.index);
        if let Self::Many(many) = self {
            many.len -= 1;
        }
        self.mend(at.run);
        item
    }

    /// Visits the items in order, and removes those for which `keep` returns `false`.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        for run in self.runs_mut() {
            run.retain_mut(&mut keep);
        }
        self.mend_all();
    }

    pub(super) fn into_vec(mut self) -> Vec<T> {
        let mut items = Vec::with_capacity(self.len());
        for run in self.runs_mut() {
            items.append(run);
        }
        items
    }

    /// Splits a run into halves.
    #[cold]
    fn split(&mut self, run: usize) {
        if let Self::One(only) = self {
            let len = only.len();
            let mut runs = Vec::with_capacity(2);
            runs.insert(0, mem::take(only));
            *self = Self::Many(Box::new(Many { runs, len }));
        }
        if let Self::Many(many) = self {
            let long = &mut many.runs.as_mut_slice()[run];
            let second_half = long.split_off(long.len() / 2);
            many.runs.insert(run + 1, second_half);
        }
    }

    /// Restores the invariants after any of the runs have lost items.
    fn mend_all(&mut self) {
        if let Self::Many(many) = self {
            many.len = 0;
            for run in many.runs.as_mut_slice() {
                many.len += run.len();
            }
        }
        // From the end, because a merge moves the later runs.
        for run in (0..self.runs().len()).rev() {
            self.mend(run);
        }
    }

    /// Merges a run that has become short, or frees the memory that the only one no longer needs.
    fn mend(&mut self, run: usize) {
        if let Self::One(only) = self {
            if only.capacity() > KEPT_CAPACITY.max(4 * only.len()) {
                only.shrink_to(KEPT_CAPACITY.max(2 * only.len()));
            }
        } else if self.runs()[run].len() < MIN_RUN {
            self.merge(run);
        }
    }

    /// Merges a run with the one before it, or the first run with the second.
    #[cold]
    fn merge(&mut self, run: usize) {
        let Self::Many(many) = self else { return };
        let first = run.saturating_sub(1);
        let mut second = many.runs.remove(first + 1);
        let merged = &mut many.runs.as_mut_slice()[first];
        merged.append(&mut second);
        if merged.len() > MAX_RUN {
            self.split(first);
        } else if let [only] = many.runs.as_mut_slice() {
            *self = Self::One(mem::take(only));
        }
    }
}
