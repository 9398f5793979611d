//! Joins under way: some seeds are dialled at once, the others when one of these is done.

use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::PushPull;
use crate::action::{CommandId, Outcome, StreamFailure};
use crate::error::CommandError;
use crate::limits::MAX_COMMANDS;
use crate::wire::Wire;

/// Seeds that one join dials at once: a slow one does not hold up the others.
const FAN_OUT: usize = 8;

/// Seeds that one join takes.
const MAX_SEEDS: usize = 1024;

/// A join under way.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Join {
    pub(crate) id: CommandId,
    /// Deliver the user events of the past, too.
    replay: bool,
    /// One seed is enough.
    one_is_enough: bool,
    /// Seeds still to be dialled, last one first.
    waiting: Vec<SocketAddr>,
    dialling: usize,
    /// Those that have answered, and on which wire.
    contacted: Vec<(SocketAddr, Wire)>,
    failed: Vec<(SocketAddr, StreamFailure)>,
}

impl Join {
    pub(crate) fn new(
        id: CommandId,
        seeds: &[SocketAddr],
        replay: bool,
        one_is_enough: bool,
    ) -> Self {
        Self {
            id,
            replay,
            one_is_enough,
            waiting: seeds.iter().rev().copied().collect(),
            dialling: 0,
            contacted: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// True if somebody has answered.
    pub(crate) fn succeeded(&self) -> bool {
        !self.contacted.is_empty()
    }

    pub(crate) fn outcome(self) -> Outcome {
        Outcome::Join {
            contacted: self.contacted.into_iter().map(|(seed, _)| seed).collect(),
            failed: self.failed,
        }
    }
}

impl PushPull {
    /// Whether one more join may begin, with these seeds.
    pub(crate) fn check_join(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        if seeds.is_empty() {
            return Err(CommandError::NoSeeds);
        }
        if seeds.len() > MAX_SEEDS {
            return Err(CommandError::TooManySeeds {
                count: seeds.len(),
                limit: MAX_SEEDS,
            });
        }
        if self.joins.len() >= MAX_COMMANDS {
            return Err(CommandError::Busy {
                limit: MAX_COMMANDS,
            });
        }
        Ok(())
    }

    /// Begins a join; [`next_seed`](Self::next_seed) says whom to dial.
    pub(crate) fn begin_join(&mut self, join: Join) {
        self.joins.push(join);
    }

    /// True while a join is under way that ignores the user events of the past.
    pub(crate) fn joins_without_replay(&self) -> bool {
        self.joins.iter().any(|join| !join.replay)
    }

    /// The next seed to be dialled now; to be asked until there is none.
    pub(crate) fn next_seed(&mut self, id: CommandId) -> Option<SocketAddr> {
        let join = self.joins.iter_mut().find(|join| join.id == id)?;
        if join.dialling >= FAN_OUT {
            return None;
        }
        let seed = join.waiting.pop()?;
        join.dialling += 1;
        Some(seed)
    }

    /// A seed was contacted, on some wire, or was not. Answers the join if that was the last one.
    pub(crate) fn seed_done(
        &mut self,
        id: CommandId,
        seed: SocketAddr,
        result: Result<Wire, StreamFailure>,
    ) -> Option<Join> {
        let index = self.joins.iter().position(|join| join.id == id)?;
        let join = &mut self.joins[index];
        join.dialling -= 1;
        match result {
            Ok(wire) => {
                join.contacted.push((seed, wire));
                if join.one_is_enough {
                    join.waiting.clear();
                }
            }
            Err(failure) => join.failed.push((seed, failure)),
        }
        let over = join.dialling == 0 && join.waiting.is_empty();
        over.then(|| self.joins.remove(index))
    }

    /// Keeps the seeds of a join that somebody has answered, to be dialled again some day; those that
    /// were silent as ones of whom `unknown` is all that is known.
    pub(crate) fn keep_seeds_of(&mut self, join: &Join, unknown: Wire) {
        let silent = join.failed.iter().map(|(seed, _)| (*seed, unknown));
        self.keep_seeds(join.contacted.iter().copied().chain(silent));
    }

    /// The joins that are under way: this node stops.
    pub(crate) fn take_joins(&mut self) -> Vec<Join> {
        core::mem::take(&mut self.joins)
    }
}
