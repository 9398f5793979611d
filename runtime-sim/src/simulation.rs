//! Runs a service on every node of a scenario, and checks it.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use serf_runtime::Handle;
use serf_sim::check::{Check, settling_time};
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Action, Failure, Instant, StreamFailure, StreamInput, World};

use crate::Result;
use crate::bridge::{Bridge, ExternalIo, Launch};
use crate::cluster::Cluster;
use crate::executor::{LocalFuture, Role, Trouble};
use crate::program::{APPLICATION, Entered, Program};

/// How long the check after healing may take, and the wait for equal views if the settings give no bound.
const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// The interval at which the end of that check is noticed.
const CHECK_POLL: Duration = Duration::from_millis(10);

type Configure = Box<dyn FnOnce(&mut World)>;
type FinalCheck<S> = Box<dyn FnOnce(Cluster<S>) -> LocalFuture>;

/// A service with a state of type `S`, and the checks of a test.
///
/// Each node runs the service when it starts. A crash drops the node's tasks and state, a pause suspends
/// them, and a restart runs the service again.
#[must_use]
pub struct Simulation<S> {
    launch: Launch,
    configure: Vec<Configure>,
    invariants: Vec<Invariant<S>>,
    after_healing: Vec<FinalCheck<S>>,
    #[cfg(feature = "report")]
    report: Option<std::path::PathBuf>,
}

struct Invariant<S> {
    interval: Duration,
    due: Instant,
    /// Whether it has checked a service. If it never does, it proves nothing.
    has_seen_service: bool,
    check: Box<CheckFn<S>>,
}

type CheckFn<S> = dyn FnMut(&Cluster<S>) -> Result;

impl<S: 'static> Simulation<S> {
    /// Describes a service: `start` creates a node's state, which the test can then see, and `run` uses it.
    ///
    /// Neither has to be `Send`. If `run` returns `Ok`, the node and its other tasks go on.
    pub fn new<E, F>(
        start: impl AsyncFn(Handle) -> Result<S, E> + 'static,
        run: impl AsyncFn(&S) -> Result<(), F> + 'static,
    ) -> Self
    where
        E: fmt::Display + 'static,
        F: fmt::Display + 'static,
    {
        let service = Rc::new((start, run));
        let launch: Launch = Box::new(move |handle, cell| {
            let service = Rc::clone(&service);
            Box::pin(async move {
                let (start, run) = &*service;
                let state = start(handle).await.map_err(|error| error.to_string())?;
                let state = cell.get_or_init(|| Box::new(state)).downcast_ref();
                let ran = run(state.expect("the cell holds this state")).await;
                Ok(ran.map_err(|error| error.to_string())?)
            })
        });
        Self {
            launch,
            configure: Vec::new(),
            invariants: Vec::new(),
            after_healing: Vec::new(),
            #[cfg(feature = "report")]
            report: None,
        }
    }

    /// Changes the scenario's hosts before their nodes start, for example with [`World::configure_tags`].
    pub fn configure(mut self, configure: impl FnOnce(&mut World) + 'static) -> Self {
        self.configure.push(Box::new(configure));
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
        self.invariants.push(Invariant {
            interval,
            due: Instant::ZERO + interval,
            has_seen_service: false,
            check: Box::new(check),
        });
        self
    }

    /// Runs `check` once the scenario is over and all views agree. An error or a panic fails the run, and so
    /// does a fault that never ends, or a service that has not started by then.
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

    /// Writes the HTML report of `serf-sim run --report` to this file, whether the run passes or fails. Needs
    /// the feature `report`.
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
    /// - a task can never finish, or keeps running without letting time pass.
    ///
    /// Also fails if a check of the test or of the protocol does, or an expectation of the scenario. A scenario
    /// with `expect.recovers` is refused.
    pub fn run(self, scenario: &Trial, seed: u64) -> Result<Report, Failure> {
        if scenario.recovers {
            let found = "`expect.recovers` ends a run with traffic that a service cannot tell from \
                         its own; remove it, and use `after_healing`";
            let world = World::builder(seed).build();
            return Err(world.failure("the scenario is valid", found.to_owned()));
        }
        #[cfg_attr(not(feature = "report"), expect(unused_mut))]
        let mut checks: Vec<Box<dyn Check>> = Vec::new();
        #[cfg(feature = "report")]
        if self.report.is_some() {
            checks.push(Box::new(serf_sim::chronicle::Chronicle::default()));
        }
        let test = Rc::new(RefCell::new(Test {
            bridge: Bridge::new(seed, self.launch),
            configure: self.configure,
            invariants: self.invariants,
        }));
        let _entered = Entered::new(test.clone());
        let (mut report, mut world) = scenario.run_hosting(seed, checks, APPLICATION);
        let ended = match report.failure.clone() {
            Some(wrong) => Err(world.failure(&wrong.expected, wrong.found)),
            None => conclude(&test, self.after_healing, scenario, &mut world),
        };
        report.failure = ended.clone().err().map(Into::into);
        #[cfg(feature = "report")]
        let ended = match &self.report {
            Some(path) => ended.and(write_report(path, scenario, &report, &world)),
            None => ended,
        };
        ended.map(|()| report)
    }
}

impl<S> fmt::Debug for Simulation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").finish_non_exhaustive()
    }
}

#[cfg(feature = "report")]
fn write_report(
    path: &std::path::Path,
    scenario: &Trial,
    report: &Report,
    world: &World,
) -> Result<(), Failure> {
    let repeat = serf_runtime::testing::command(report.seed);
    let page =
        serf_sim_report::Page::new("service", scenario, report, world.find_check(), &repeat).html();
    std::fs::write(path, page).map_err(|error| {
        world.failure(
            "the report is written",
            format!("{}: {error}", path.display()),
        )
    })
}

/// Runs the checks after healing, and stops the services.
fn conclude<S: 'static>(
    test: &RefCell<Test<S>>,
    checks: Vec<FinalCheck<S>>,
    scenario: &Trial,
    world: &mut World,
) -> Result<(), Failure> {
    const EXPECTED: &str = "the check after healing runs";
    for check in checks {
        if world.healed_since().is_none() {
            let found = "a fault still lasts when the scenario ends";
            return Err(world.failure(EXPECTED, found.to_owned()));
        }
        let params = scenario.params().ok();
        let settling = params.and_then(|it| settling_time(&it, world.len()));
        world.run_until_converged(settling.unwrap_or(CHECK_LIMIT))?;
        let services = test.borrow().bridge.services(world);
        if let Some(late) = services.iter().find(|it| it.state.get().is_none()) {
            let found = format!("the service of {} has not started", late.handle.name());
            return Err(world.failure(EXPECTED, found));
        }
        let future = check(Cluster::new(services, world));
        let task = test
            .borrow_mut()
            .bridge
            .executor
            .spawn(None, Role::Test, future);
        world.wake_application();
        let limit = world.now() + CHECK_LIMIT;
        while test.borrow().bridge.executor.is_running(task) {
            if world.now() >= limit {
                let found = format!("it has not finished within {CHECK_LIMIT:?}");
                return Err(world.failure(EXPECTED, found));
            }
            world.run_for(CHECK_POLL)?;
        }
    }
    world.run_for(Duration::ZERO)?;
    let mut test = test.borrow_mut();
    let has_idle_invariant = test.invariants.iter().any(|it| !it.has_seen_service);
    // The checks may hold handles or channels that a task waits for.
    test.invariants.clear();
    test.bridge.finish(world);
    drop(test);
    world.run_for(Duration::ZERO)?;
    if has_idle_invariant {
        let found = "its interval is longer than the run, or no service has started";
        return Err(world.failure("each invariant is checked", found.to_owned()));
    }
    Ok(())
}

/// A running simulation.
struct Test<S> {
    bridge: Bridge,
    configure: Vec<Configure>,
    invariants: Vec<Invariant<S>>,
}

impl<S: 'static> Test<S> {
    /// Runs one invariant that is due. Returns `false` if there is none.
    fn check_invariant(&mut self, world: &mut World) -> bool {
        let now = world.now();
        let Some(invariant) = self.invariants.iter_mut().find(|it| it.due <= now) else {
            return false;
        };
        invariant.due = now + invariant.interval;
        let cluster = Cluster::new(self.bridge.services(world), world);
        invariant.has_seen_service |= cluster.iter().next().is_some();
        let trouble = match self.bridge.executor.guard(|| (invariant.check)(&cluster)) {
            Ok(Ok(())) => return true,
            Ok(Err(error)) => Trouble::Error(error.to_string()),
            Err(panic) => panic,
        };
        self.bridge.report(None, Role::Test, trouble, world);
        true
    }

    /// Fails one connection to an address that no host has. Returns `false` if there is none.
    fn fail_connection(&mut self, world: &mut World) -> bool {
        let Some(ExternalIo { node, action, .. }) = self.bridge.external.pop_front() else {
            return false;
        };
        if let Action::OpenStream { id, .. } = action {
            let failed = StreamInput::Failed(StreamFailure::Unreachable);
            world.process(node).stream_input(id, failed);
        }
        true
    }
}

impl<S: 'static> Program for Test<S> {
    fn configure(&mut self, world: &mut World) {
        for configure in self.configure.drain(..) {
            configure(world);
        }
        for node in 0..world.len() {
            self.bridge.register(node, world);
        }
    }

    fn run(&mut self, world: &mut World) -> Instant {
        self.bridge.advance(world);
        while !world.has_failed() {
            let has_worked = self.bridge.step(world)
                || self.fail_connection(world)
                || self.check_invariant(world);
            if !has_worked {
                break;
            }
        }
        let invariants = self.invariants.iter().map(|it| it.due);
        invariants.fold(self.bridge.deadline(), Instant::min)
    }
}
