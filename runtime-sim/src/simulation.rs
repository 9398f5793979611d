//! Runs a service on every node of a scenario, and checks it.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serf_runtime::Handle;
use serf_runtime::testing::{self, Purpose};
use serf_sim::check::Check;
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Failure, World};

use crate::bridge::{Bridge, GRACE_PERIOD, Launch};
use crate::checks::{CONCLUSIVE, Configure, FinalCheck, Invariant, Test, conclude};
use crate::cluster::Cluster;
use crate::log::subscriber;
use crate::log::timeline::{NODE_FILTER, Timeline};
use crate::offspring::Offspring;
use crate::program::{APPLICATION, Entered};
use crate::{Result, explain, foreign};

/// A service with a state of type `S`, and the checks of a test.
///
/// Each node runs the service when it starts. A crash drops the node's tasks and state, a pause suspends
/// them, and a restart runs the service again. A graceful restart has a [grace period](Self::grace_period).
#[must_use]
pub struct Simulation<S> {
    launch: Launch,
    /// Whether `start` has returned a state on any node.
    has_started: Rc<Cell<bool>>,
    grace_period: Duration,
    configure: Vec<Configure>,
    invariants: Vec<Invariant<S>>,
    after_healing: Vec<FinalCheck<S>>,
    #[cfg(feature = "tokio")]
    pub(crate) tokio: crate::on_tokio::Settings,
    #[cfg(feature = "report")]
    report: Option<std::path::PathBuf>,
}

impl<S: 'static> Simulation<S> {
    /// Describes a service: `start` creates a node's state, which the test can then see, and `run` uses it.
    ///
    /// Neither has to be `Send`. If `run` returns `Ok` before it is asked to stop, the node and its other tasks go
    /// on, except with `on_tokio`.
    pub fn new<E, F>(
        start: impl AsyncFn(Handle) -> Result<S, E> + 'static,
        run: impl AsyncFn(&S) -> Result<(), F> + 'static,
    ) -> Self
    where
        E: fmt::Display + 'static,
        F: fmt::Display + 'static,
    {
        let service = Rc::new((start, run));
        let has_started = Rc::new(Cell::new(false));
        let of_services = Rc::clone(&has_started);
        let launch: Launch = Box::new(move |handle, cell| {
            let has_started = Rc::clone(&of_services);
            let service = Rc::clone(&service);
            Box::pin(async move {
                let (start, run) = &*service;
                let state = start(handle).await.map_err(|error| error.to_string())?;
                has_started.set(true);
                let state = cell.get_or_init(|| Box::new(state)).downcast_ref();
                let ran = run(state.expect("the cell holds this state")).await;
                Ok(ran.map_err(|error| error.to_string())?)
            })
        });
        Self {
            launch,
            has_started,
            grace_period: GRACE_PERIOD,
            configure: Vec::new(),
            invariants: Vec::new(),
            after_healing: Vec::new(),
            #[cfg(feature = "tokio")]
            tokio: crate::on_tokio::Settings::default(),
            #[cfg(feature = "report")]
            report: None,
        }
    }

    /// Changes the scenario's hosts before their nodes start, for example with [`World::configure_tags`].
    pub fn configure(mut self, configure: impl FnOnce(&mut World) + 'static) -> Self {
        self.configure.push(Box::new(configure));
        self
    }

    /// Sets how long a service may take to stop. The default is 30 seconds.
    ///
    /// When the scenario makes a node leave or shut down, [`Handle::stop_requested`] completes first. The node then
    /// works as before, until the service stops it. The process exits when `run` returns. After this time it is killed,
    /// which fails the run unless a fault has hindered it. A service that has never asked for the request is stopped
    /// at once.
    pub fn grace_period(mut self, grace_period: Duration) -> Self {
        self.grace_period = grace_period;
        self
    }

    /// Calls `check` at this interval, also during faults. An error or a panic fails the run, and so does
    /// a check that never sees a started service.
    ///
    /// It can also submit work, with [`Handle::spawn`].
    ///
    /// # Panics
    /// Panics if `interval` is zero.
    pub fn every(
        mut self,
        interval: Duration,
        check: impl FnMut(&Cluster<S>) -> Result + 'static,
    ) -> Self {
        assert!(!interval.is_zero(), "the interval is zero");
        self.invariants
            .push(Invariant::new(interval, Box::new(check)));
        self
    }

    /// Runs `check` once the scenario is over and all views agree. An error or a panic fails the run, and so
    /// does a fault that never ends, a service that has not started by then, or a look at a cluster without any service.
    ///
    /// Time passes while it waits, for up to ten minutes, so it can call handles and poll a condition.
    pub fn after_healing(
        mut self,
        check: impl AsyncFnOnce(&Cluster<S>) -> Result + 'static,
    ) -> Self {
        self.after_healing.push(Box::new(|cluster| {
            Box::pin(async move { check(&cluster).await })
        }));
        self
    }

    /// Writes the HTML report of `serf-sim run --report` to this file, whether the run passes or fails. It also has
    /// the service's last 2,000 messages and log lines. Needs the feature `report`.
    #[cfg(feature = "report")]
    pub fn report(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.report = Some(path.into());
        self
    }

    /// Runs the scenario with this seed, which replaces the scenario's own. At the end every node stops, and every
    /// task must then end.
    ///
    /// # Errors
    /// Fails, with the name of the node, if:
    ///
    /// - a task panics;
    /// - the service returns an error, unless the simulator has stopped its node or makes it leave;
    /// - the service starts on no node, or tries to join on all and succeeds on none;
    /// - the service outlasts its [grace period](Self::grace_period);
    /// - a task can never finish, or keeps running without letting time pass;
    /// - the service is seen to use a timer, a task or a thread that does not come from its handle.
    ///
    /// Also fails if a check of the test or of the protocol does, or an expectation of the scenario. A scenario
    /// with `expect.recovers` is refused, and so is a call inside a tokio runtime.
    pub fn run(self, scenario: &Trial, seed: u64) -> Result<Report, Failure> {
        self.run_for_sweep(scenario, seed, None)
    }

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
        let (mut report, world, ended) = self.play(scenario, seed, checks, drawn_from.is_some());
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
        let mut bridge = Bridge::new(seed, self.launch);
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
        if let (Err(failure), Some(remark)) =
            (&mut ended, test.borrow().bridge.missing_join(&world))
        {
            failure.found += remark;
        }
        test.borrow_mut().bridge.kill_all(&mut world);
        drop((entered, test));

        if ended.is_ok() && !self.has_started.get() {
            let found = "`start` has not returned on any node, so `run` was never called";
            ended = Err(world.failure("a service starts", found.to_owned()));
        }
        if let Some(found) = futile_joins {
            blame(&mut ended, "a service finds its cluster", found, &world);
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

impl<S> fmt::Debug for Simulation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").finish_non_exhaustive()
    }
}
