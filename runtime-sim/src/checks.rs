//! Runs a test's checks beside its services: at intervals, and after healing.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use serf_sim::check::settling_time;
use serf_sim::scenario::Trial;
use serf_sim::{Action, Failure, Instant, StreamFailure, StreamInput, World};

use crate::Result;
use crate::bridge::{Bridge, ExternalIo};
use crate::cluster::{Cluster, Lookups};
use crate::executor::{LocalFuture, Role, Trouble};
use crate::log::timeline;
use crate::program::Program;

/// How long the check after healing may take, and the wait for equal views if the settings give no bound.
const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// The interval at which the end of that check is noticed.
const CHECK_POLL: Duration = Duration::from_millis(10);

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

/// Fails if a check has looked for services and never found one, as with a misspelt name.
fn check_lookups(lookups: &Lookups, bridge: &Bridge, world: &World) -> Result<(), Failure> {
    let missed = lookups.missed.borrow();
    let Some(name) = missed.first().filter(|_| !lookups.has_found.get()) else {
        return Ok(());
    };
    let why = if bridge.knows(name) {
        "its service was never running then"
    } else {
        "no node has that name"
    };
    let found = format!("it has looked for '{name}', but {why}");
    Err(world.failure("each check sees a service", found))
}

/// Runs the checks after healing, and stops the services.
pub(crate) fn conclude<S: 'static>(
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
        let services = test.borrow_mut().bridge.services(world);
        if services.is_empty() {
            return Err(world.failure(EXPECTED, "no service is running".to_owned()));
        }
        if let Some(late) = services.iter().find(|it| it.state.get().is_none()) {
            let found = format!("the service of {} has not started", late.handle.name());
            return Err(world.failure(EXPECTED, found));
        }
        let lookups = Rc::default();
        let future = check(Cluster::new(services, Rc::clone(&lookups), world));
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
        check_lookups(&lookups, &test.borrow().bridge, world)?;
    }
    world.run_for(Duration::ZERO)?;
    let mut test = test.borrow_mut();
    for invariant in &test.invariants {
        check_lookups(&invariant.lookups, &test.bridge, world)?;
    }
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
pub(crate) struct Test<S> {
    pub(crate) bridge: Bridge,
    pub(crate) configure: Vec<Configure>,
    pub(crate) invariants: Vec<Invariant<S>>,
}

impl<S: 'static> Test<S> {
    /// Runs one invariant that is due. Returns `false` if there is none.
    fn check_invariant(&mut self, world: &mut World) -> bool {
        let now = world.now();
        let Some(invariant) = self.invariants.iter_mut().find(|it| it.due <= now) else {
            return false;
        };
        invariant.due = now + invariant.interval;
        let cluster = Cluster::new(
            self.bridge.services(world),
            Rc::clone(&invariant.lookups),
            world,
        );
        timeline::enter(None, world);
        invariant.has_seen_service |= cluster.started().next().is_some();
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
        world.ask_before_stopping();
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
