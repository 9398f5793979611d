//! One run of a simulation: its set-up, its course, and what is judged at its end.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use serf_runtime::testing::{self, Purpose};
use serf_sim::check::Check;
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Failure, World};

use super::Simulation;
use crate::application::{APPLICATION, Entered};
use crate::bridge::Bridge;
use crate::checks::{CONCLUSIVE, Test, conclude};
use crate::log::subscriber;
use crate::log::timeline::{NODE_FILTER, Timeline};
use crate::offspring::Offspring;
use crate::watchdog::{Subject, Watched};
use crate::{Result, explain, foreign};

impl<S: 'static> Simulation<S> {
    /// `drawn_from` is the seed with which a `Sweep` gets to this run, if one does. It can differ after shrinking.
    #[cfg_attr(not(feature = "report"), expect(unused_mut))]
    pub(crate) fn run_for_sweep(
        mut self,
        scenario: &Trial,
        seed: u64,
        drawn_from: Option<u64>,
    ) -> Result<Report, Failure> {
        let refuse = |expected, found| World::builder(seed).build().failure(expected, found);
        if scenario.recovers {
            let found = "`expect.recovers` ends a run with traffic that a service cannot tell from \
                         its own; remove it, and use `after_healing`";
            return Err(refuse("the scenario is valid", found.to_owned()));
        }
        if let Some(found) = foreign::refusal() {
            return Err(refuse(foreign::EXPECTED, found));
        }
        if self.simulates_std
            && let Err(reason) = serf_sim_libc::check()
        {
            let found = format!("`simulate_std` has no effect in this build: {reason}");
            return Err(refuse("the standard library is simulated", found));
        }
        let names = scenario.names();
        self.programs
            .place(&names)
            .map_err(|found| refuse("each program has its hosts", found))?;

        let purpose = testing::purpose();
        let is_quiet = purpose.is_some_and(|purpose| purpose != Purpose::First);
        let mut keeps_lines = purpose.is_some();
        let mut checks: Vec<Box<dyn Check>> = Vec::new();
        #[cfg(feature = "report")]
        let path = self
            .report
            .take()
            .filter(|_| purpose != Some(Purpose::Rerun));
        #[cfg(feature = "report")]
        if path.is_some() {
            keeps_lines = true;
            checks.push(Box::new(serf_sim::chronicle::Chronicle::default()));
        }
        Timeline::begin(keeps_lines);
        let logging = subscriber::install(is_quiet, purpose.map(|_| seed))
            .map_err(|found| refuse("the environment is valid", found))?;
        let watched = Watched::start(Subject {
            seed,
            names,
            command: match purpose {
                Some(_) => testing::command(drawn_from.unwrap_or(seed)),
                None => testing::command_of_test(),
            },
            limit: self.yield_limit,
        });
        let (mut report, world, ended) = self.play(scenario, seed, checks, drawn_from.is_some());
        drop(watched);
        drop(logging);
        let timeline = Timeline::end();
        if !is_quiet {
            warn_of_unknown_nodes(&timeline.selected, &world);
        }

        report.failure = ended.clone().err().map(Into::into);
        if ended.is_err() {
            testing::explain(explain::details(scenario, &report, &timeline));
        }
        #[cfg(feature = "report")]
        let ended = ended.and(path.map_or(Ok(()), |path| {
            let repeat = testing::command(drawn_from.unwrap_or(seed));
            explain::write_report(&path, &repeat, scenario, &report, &timeline, &world)
        }));
        ended.map(|()| report)
    }

    /// Runs the services and the checks, and drops them.
    fn play(
        self,
        scenario: &Trial,
        seed: u64,
        checks: Vec<Box<dyn Check>>,
        is_strict: bool,
    ) -> (Report, World, Result<(), Failure>) {
        let mut bridge = Bridge::new(seed, Rc::new(self.programs));
        bridge.system.simulates_std.set(self.simulates_std);
        let system = serf_sim_libc::enter(bridge.system.clone());
        bridge.grace_period = self.grace_period;
        #[cfg(feature = "tokio")]
        let _scope = self.tokio.install(&mut bridge);
        let queue = Arc::clone(&bridge.executor.queue);
        let test = Rc::new(RefCell::new(Test {
            bridge,
            configure: self.configure,
            invariants: self.invariants,
            is_strict,
        }));
        let offspring = Offspring::watch();
        let entered = Entered::new(test.clone());
        let (report, mut world) = scenario.run_hosting(seed, checks, APPLICATION);
        // A service may end its threads when it stops, before they have done their work.
        let companion = foreign::companion(offspring.as_ref());
        let mut ended = match report.failure.clone() {
            Some(wrong) => Err(world.failure(&wrong.expected, wrong.found)),
            None => conclude(&test, self.after_healing, scenario, &mut world),
        };
        let clocks = test.borrow().bridge.clocks();
        let futile_joins = test.borrow().bridge.futile_joins(&world);
        let stray_join = test.borrow().bridge.stray_join(&world);
        let unstarted = test.borrow().bridge.programs.unstarted();
        if let (Err(failure), Some(remark)) = (&mut ended, test.borrow().bridge.missing_join()) {
            failure.found += remark;
        }
        test.borrow_mut().bridge.kill_all(&mut world);
        drop((entered, test));
        // What follows waits for a real timer.
        drop(system);

        if let Some(found) = unstarted.filter(|_| ended.is_ok()) {
            ended = Err(world.failure("a service starts", found));
        }
        if let Some(found) = futile_joins {
            blame(&mut ended, "a service finds its cluster", found, &world);
        }
        if let Some(found) = stray_join {
            blame(
                &mut ended,
                "a host without Serf joins no cluster",
                found,
                &world,
            );
        }
        let remains = || foreign::remains(&queue, offspring.as_ref(), &world);
        let has_advice = |failure: &Failure| {
            failure.expected == foreign::EXPECTED || failure.found.contains(foreign::ADVICE)
        };
        if let Some(found) = companion.or_else(remains)
            && !ended.as_ref().is_err_and(has_advice)
        {
            blame(&mut ended, foreign::EXPECTED, found, &world);
        }
        if is_strict
            && ended.is_ok()
            && let Some(found) = foreign::escaped_handle(&clocks, &world)
        {
            ended = Err(world.failure(CONCLUSIVE, found));
        }
        (report, world, ended)
    }
}

/// Fails a run for something that was found at its end, or adds that to the failure that it has.
fn blame(ended: &mut Result<(), Failure>, expected: &str, found: String, world: &World) {
    match ended {
        Ok(()) => *ended = Err(world.failure(expected, found)),
        Err(failure) => failure.found += &format!("; the likely cause: {found}"),
    }
}

fn warn_of_unknown_nodes(selected: &[String], world: &World) {
    for name in selected {
        if name != "test" && !(0..world.len()).any(|node| world.name(node) == name.as_str()) {
            eprintln!("warning: {NODE_FILTER} has '{name}', but no node has that name");
        }
    }
}
