//! An interactive run of a scenario, which a user advances and disturbs step by step.
//!
//! - `interventions`: the faults and work that the user adds
//! - `export`: the scenario that reproduces the run
//! - `story`: the timeline of one node

mod export;
mod interventions;
mod story;

use std::time::Duration;

use serde::Serialize;
use serf_core::Params;

use crate::Failure;
use crate::chronicle::{Hop, Ripples};
use crate::hosts::State;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::format::values::units::Span;
use crate::scenario::released::{Scenario, Trial};
use crate::scenario::run::phases::joining_time;
use crate::world::{Truth, World};

/// The delay of an intervention after the current time or the previous intervention. It gives each
/// one a distinct time that a scenario can express.
const SOON: Duration = Duration::from_millis(1);

/// An interactive, open-ended run. Every intervention is recorded, so [`Live::trial`] reproduces
/// it exactly.
pub struct Live {
    scenario: Model,
    /// The scenario without the interventions.
    original: Model,
    seed: u64,
    world: World,
    /// The elapsed time since all nodes joined.
    ran: Duration,
    /// The time of the latest intervention.
    done: Duration,
    hops: u64,
    sent: u64,
}

/// The visible state of a [`Live`] run.
#[derive(Debug, Clone, Serialize)]
pub struct Frame {
    /// When, in seconds since the start of the scenario.
    pub at: f64,
    /// One letter per node: `r` running, `p` paused, `d` down, `l` left.
    pub states: String,
    /// For each node, how many running nodes list it as failed.
    pub doubters: Vec<usize>,
    /// The number of running nodes.
    pub running: usize,
    /// The number of running nodes with the correct count of live members.
    pub agreeing: usize,
    /// Bytes per second that a node has sent since the last frame, on average.
    pub bytes: f64,
    /// The updates received since the last frame, in order.
    pub hops: Vec<Hop>,
}

impl Live {
    /// Starts the scenario's nodes and joins them.
    ///
    /// # Errors
    /// Fails if they do not converge within a minute plus the settling time.
    #[deprecated(note = "use `Live::start_trial`: this function sees only a part of a `Trial`")]
    pub fn start(scenario: &Scenario, seed: u64) -> Result<Self, Failure> {
        Self::start_trial(&scenario.clone().into(), seed)
    }

    /// Starts the scenario's nodes and joins them.
    ///
    /// # Errors
    /// Fails if the nodes do not converge after joining.
    pub fn start_trial(trial: &Trial, seed: u64) -> Result<Self, Failure> {
        let mut trial = trial.model();
        // The run has no end, so its work must not depend on `lasts`.
        for work in &mut trial.work {
            work.until = Some(Span(work.end(trial.lasts.0)));
        }
        let original = trial.clone();
        // An interactive run has no pass or fail.
        trial.expect.unchecked = Standard::ALL.to_vec();
        let mut world = trial.world(seed, vec![Box::new(Ripples::default())])?;
        trial.join(&mut world);
        if !trial.cluster.cold && trial.cluster.nodes > 1 {
            let limit = joining_time(&world);
            if world.try_to_converge(limit)?.is_none() {
                return Err(world.failure("all nodes join", world.views().to_string()));
            }
        }
        trial.plan(&mut world, seed);
        world.run_for(Duration::ZERO)?;
        let hops = world.find_check::<Ripples>().map_or(0, Ripples::count);
        Ok(Self {
            scenario: trial,
            original,
            seed,
            world,
            ran: Duration::ZERO,
            done: Duration::ZERO,
            hops,
            sent: 0,
        })
    }

    /// Returns the world.
    #[must_use]
    pub fn world(&self) -> &World {
        &self.world
    }

    /// Advances time and returns the new frame.
    ///
    /// # Errors
    /// Fails if a check that the scenario's expectations enable fails.
    pub fn run(&mut self, time: Duration) -> Result<Frame, Failure> {
        self.world.run_for(time)?;
        self.ran += time;
        let usage = self.world.total_usage();
        let sent = usage.datagram_bytes_sent + usage.stream_bytes_sent;
        let new = sent - std::mem::replace(&mut self.sent, sent);
        let world = &self.world;
        let count = self.world.len();
        let (running, agreeing) = Truth::of(world).matching(world);
        let began = self.began();
        let mut doubters = vec![0; count];
        let mut hops = Vec::new();
        if let Some(ripples) = world.find_check::<Ripples>() {
            doubters = (0..count).map(|node| ripples.doubters(node)).collect();
            let new = ripples.since(self.hops);
            hops = new
                .map(|hop| Hop {
                    at: hop.at - began,
                    ..*hop
                })
                .collect();
            self.hops = ripples.count();
        }
        Ok(Frame {
            at: self.ran.as_secs_f64(),
            states: (0..count).map(|node| letter(world.state(node))).collect(),
            doubters,
            running,
            agreeing,
            bytes: new as f64 / time.as_secs_f64().max(1e-9) / count.max(1) as f64,
            hops,
        })
    }

    /// Returns the node settings.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.world.params
    }

    /// Returns the world time in seconds at which all nodes had joined.
    fn began(&self) -> f64 {
        let now = Duration::from_nanos(self.world.now().as_nanos());
        now.saturating_sub(self.ran).as_secs_f64()
    }
}

fn letter(state: State) -> char {
    match state {
        State::Running => 'r',
        State::Paused => 'p',
        State::Down => 'd',
        State::Left => 'l',
    }
}
