//! Runs a test's checks beside its services: at intervals, and after healing.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use serf_sim::check::settling_time;
use serf_sim::scenario::Trial;
use serf_sim::{Action, Failure, Instant, StreamFailure, StreamInput, World};

use crate::Result;
use crate::application::Tenant;
use crate::bridge::{Bridge, ExternalIo};
use crate::cluster::{Cluster, Lookups};
use crate::executor::{LocalFuture, Role, Trouble};
use crate::log::timeline;

/// How long the check after healing may take, and the wait for equal views if the settings give no bound.
const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// How long a supervised process may take to run again after the faults, beyond its supervisor's delay.
const RESTART_LIMIT: Duration = Duration::from_secs(60);

/// The interval at which the end of a check or of a restart is noticed.
const CHECK_POLL: Duration = Duration::from_millis(10);

/// What a [`Sweep`](crate::Sweep) expects beyond a single run, in which a valid test can show the same signs.
pub(crate) const CONCLUSIVE: &str = "a sweep's runs are conclusive";

pub(crate) type Configure = Box<dyn FnOnce(&mut World)>;
pub(crate) type FinalCheck<S> = Box<dyn FnOnce(Cluster<S>) -> LocalFuture>;

pub(crate) struct Invariant<S> {
    interval: Duration,
    due: Instant,
    /// Whether it has checked a service. If it never does, it proves nothing.
    has_seen_service: bool,
    lookups: Rc<Lookups>,
    check: Box<CheckFn<S>>,
}

type CheckFn<S> = dyn FnMut(&Cluster<S>) -> Result;

impl<S> Invariant<S> {
    pub(crate) fn new(interval: Duration, check: Box<CheckFn<S>>) -> Self {
        Self {
            interval,
            due: Instant::ZERO + interval,
            has_seen_service: false,
            lookups: Rc::default(),
            check,
        }
    }
}

/// Runs the checks after healing, and stops the services.
pub(crate) fn conclude<S: 'static>(
    test: &RefCell<Test<S>>,
    checks: Vec<FinalCheck<S>>,
    scenario: &Trial,
    world: &mut World,
) -> Result<(), Failure> {
    const EXPECTED: &str = "the check after healing runs";
    for (nth, check) in checks.into_iter().enumerate() {
        if world.healed_since().is_none() {
            let found = "a fault still lasts when the scenario ends";
            return Err(world.failure(EXPECTED, found.to_owned()));
        }
        let params = scenario.params().ok();
        let settling = params.and_then(|it| settling_time(&it, world.len()));
        await_restarts(test, world)?;
        world.run_until_converged(settling.unwrap_or(CHECK_LIMIT))?;
        // The check would not see a process that has exited meanwhile.
        await_restarts(test, world)?;
        if nth == 0 {
            test.borrow_mut().begin_checks(world)?;
        }
        let services = test.borrow_mut().bridge.services(world);
        if let Some(late) = services.iter().find(|it| it.state.get().is_none()) {
            let found = format!("the service of {} has not started", late.handle.name());
            return Err(world.failure(EXPECTED, found));
        }
        let lookups = Rc::<Lookups>::default();
        let programs = Rc::clone(&test.borrow().bridge.programs);
        let future = check(Cluster::new(services, programs, Rc::clone(&lookups), world));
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
        // A check that reads only the test's own records needs no service.
        if lookups.has_seen_empty.get() {
            return Err(world.failure(EXPECTED, "no service is running".to_owned()));
        }
        test.borrow().check_lookups(&lookups, world)?;
    }
    world.run_for(Duration::ZERO)?;
    if world.healed_since().is_some() {
        await_restarts(test, world)?;
    }
    let mut test = test.borrow_mut();
    for invariant in &test.invariants {
        test.check_lookups(&invariant.lookups, world)?;
    }
    let has_idle_invariant = test.invariants.iter().any(|it| !it.has_seen_service);
    // The checks may hold handles or channels that a task waits for.
    test.invariants.clear();
    test.bridge.finish(world);
    timeline::enter(None, world);
    drop(test);
    world.run_for(Duration::ZERO)?;
    if has_idle_invariant {
        let found = "its interval is longer than the run, or no service has started";
        return Err(world.failure("each invariant is checked", found.to_owned()));
    }
    Ok(())
}

/// Runs until the supervisors have brought back all processes that have exited.
fn await_restarts<S>(test: &RefCell<Test<S>>, world: &mut World) -> Result<(), Failure> {
    let began = world.now();
    loop {
        let Some((node, delay, reason)) = test.borrow().bridge.restarting() else {
            return Ok(());
        };
        if world.now().since(began) > delay + RESTART_LIMIT {
            let found = format!(
                "the service of {} failed: {reason}; its supervisor has not brought it back",
                world.name(node)
            );
            return Err(world.failure("a supervised process runs after the faults", found));
        }
        world.run_for(CHECK_POLL)?;
    }
}

/// A running simulation.
pub(crate) struct Test<S> {
    pub(crate) bridge: Bridge,
    pub(crate) configure: Vec<Configure>,
    pub(crate) invariants: Vec<Invariant<S>>,
    /// Whether it must be [conclusive](CONCLUSIVE).
    pub(crate) is_strict: bool,
}

impl<S: 'static> Test<S> {
    /// Fails a sweep in which a service has taken itself out of the sight of the checks after healing.
    fn begin_checks(&mut self, world: &World) -> Result<(), Failure> {
        let Some(node) = self.bridge.begin_checks().filter(|_| self.is_strict) else {
            return Ok(());
        };
        let found = format!(
            "the service of {} has stopped its node without being asked to, so no check sees it. If \
             that is intended, call `allow_exit`",
            world.name(node)
        );
        Err(world.failure(CONCLUSIVE, found))
    }

    /// Judges a check that has looked for services by name, and never found one.
    fn check_lookups(&self, lookups: &Lookups, world: &World) -> Result<(), Failure> {
        let missed = lookups.missed.borrow();
        let Some(first) = missed.first().filter(|_| !lookups.has_found.get()) else {
            return Ok(());
        };
        match missed.iter().find(|name| self.bridge.knows(name)) {
            None => {
                let found = format!("it has looked for '{first}', but no node has that name");
                Err(world.failure("each check sees a service", found))
            }
            Some(name) if self.is_strict => {
                let found = format!(
                    "a check has looked for '{name}', but its service was never running then; to \
                     assert that a node is absent, use `Cluster::iter`, and to see another \
                     program, `Cluster::program`"
                );
                Err(world.failure(CONCLUSIVE, found))
            }
            Some(_) => Ok(()),
        }
    }

    /// Runs one invariant that is due. Returns `false` if there is none.
    fn check_invariant(&mut self, world: &mut World) -> bool {
        let now = world.now();
        let Some(invariant) = self.invariants.iter_mut().find(|it| it.due <= now) else {
            return false;
        };
        invariant.due = now + invariant.interval;
        let cluster = Cluster::new(
            self.bridge.services(world),
            Rc::clone(&self.bridge.programs),
            Rc::clone(&invariant.lookups),
            world,
        );
        invariant.has_seen_service |= cluster.has_services();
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

impl<S: 'static> Tenant for Test<S> {
    fn configure(&mut self, world: &mut World) {
        world.ask_before_stopping();
        let wall_origin = world.process(0).wall_time();
        self.bridge.system.wall_origin.set(wall_origin);
        // The node of such a host is a cluster of its own, so it has no peer to talk to or to be judged by.
        for node in self.bridge.programs.hosts(false) {
            world.set_apart([node]);
            world.process(node).record_own_join();
        }
        for configure in self.configure.drain(..) {
            configure(world);
        }
        for node in 0..world.len() {
            self.bridge.register(node, world);
        }
        self.bridge.prepare_runtimes(world);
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
        timeline::enter(None, world);
        let invariants = self.invariants.iter().map(|it| it.due);
        invariants.fold(self.bridge.deadline(), Instant::min)
    }
}
