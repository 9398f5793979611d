//! Creates the simulation for each run of a sweep, and gives it a new thread if it needs one.

use std::sync::Once;

use serf_runtime::testing::{self, Attempt, Purpose};
use serf_sim::Failure;
use serf_sim::scenario::{Report, Trial};
use tracing::{Dispatch, dispatcher};

use crate::simulation::Simulation;
use crate::sometimes::{self, Events};
use crate::system;

pub(crate) struct Runner<F> {
    simulation: F,
    /// That of the thread which has started the sweep.
    subscriber: Dispatch,
    /// Complete once a simulation has turned out to simulate the standard library.
    warm_up: Once,
}

impl<S: 'static, F: Fn() -> Simulation<S> + Sync> Runner<F> {
    pub(crate) fn new(simulation: F) -> Self {
        Self {
            simulation,
            subscriber: dispatcher::get_default(Dispatch::clone),
            warm_up: Once::new(),
        }
    }

    /// Returns `true` if the runs so far have needed threads of their own.
    pub(crate) fn uses_new_threads(&self) -> bool {
        self.warm_up.is_completed()
    }

    /// `drawn_from` is the seed with which a sweep gets to this run, if one does.
    pub(crate) fn run(
        &self,
        scenario: &Trial,
        seed: u64,
        drawn_from: Option<u64>,
    ) -> Result<(Report, Events), Failure> {
        let run = |simulation: Simulation<S>| {
            let (ended, events) = sometimes::record(|| {
                self.logging(|| simulation.run_for_sweep(scenario, seed, drawn_from))
            });
            Ok((ended?, events))
        };
        if !self.uses_new_threads() {
            let simulation = self.logging(&self.simulation);
            if !simulation.simulates_std {
                return run(simulation);
            }
        }
        // The standard library and `rand` seed their generators once for each thread. The simulation is created
        // there too, because the test's own state may have a hash map.
        let on_new_thread = || {
            testing::on_new_thread(|| {
                let _entropy = system::seed_thread(seed);
                run(self.logging(&self.simulation))
            })
        };
        // The keys of a hash map depend on how many the thread has created before. So a run in which a library
        // initialises its statics differs from all later ones, and its result is discarded.
        self.warm_up.call_once(|| {
            Attempt::run(Purpose::Rerun, || Ok(on_new_thread().map(drop)?));
        });
        on_new_thread()
    }

    fn logging<T>(&self, run: impl FnOnce() -> T) -> T {
        dispatcher::with_default(&self.subscriber, run)
    }
}
