//! [`World`]: the public interface, which connects the engine, the network and the hosts.
//!
//! - here: running a world, and reporting to its checks
//! - `dispatch`: the main loop
//! - `setup`, `lifecycle`: configuring hosts; starting, stopping and slowing their nodes
//! - `commands`, `operations`: commands to nodes; network faults and scheduled operations
//! - `inspect`, `facts`, `truth`: read-only access, for users and for the checks
//! - `check`, `observation`, `views`: the trait of a check, what it observes, and the judged views
//! - `observers`, `failure`: the checks and event log of one world, and the error type
//! - `hosting`: the interface for applications on the nodes

mod check;
mod commands;
mod dispatch;
mod facts;
mod failure;
pub mod hosting;
mod inspect;
mod lifecycle;
mod observation;
mod observers;
mod operations;
mod setup;
mod truth;
mod views;

use std::time::Duration;

use serf_core::{Instant, Params};

pub(crate) use check::Checks;
pub use check::{Check, Tally};
pub use failure::Failure;
use hosting::Hosting;
pub use observation::{NetworkChange, Observation, Operation, Wants, What};
pub use observers::Logged;
use observers::Observers;
pub(crate) use truth::Truth;
pub use views::{Views, Wrong};

use crate::engine::Engine;
use crate::engine::lasting::Lasting;
use crate::engine::trace::Entry;
use crate::hosts::{Directory, Hosts, Sockets};
use crate::network::Network;

/// How often an awaited condition is evaluated.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The longest delay between an event and its return from [`World::next_event`].
const MAX_EVENT_DELAY: Duration = Duration::from_millis(1);

/// A simulated cluster in virtual time.
///
/// The same seed and the same calls give identical results on every platform. Nodes are identified
/// by index: node 0 is `node-0` at `10.0.0.1:7946`, and so on.
///
/// Time only advances in methods that run the world, such as [`World::run_for`].
pub struct World {
    seed: u64,
    /// The settings of nodes that have none of their own.
    pub(crate) params: Params,
    engine: Engine,
    lasting: Lasting,
    pub(crate) network: Network,
    pub(crate) hosts: Hosts,
    pub(crate) directory: Directory,
    observers: Observers,
    hosting: Hosting,
}

impl World {
    pub(crate) fn new(seed: u64, params: Params, network: Network, checks: Checks) -> Self {
        Self {
            seed,
            params,
            engine: Engine::new(seed),
            lasting: Lasting::default(),
            network,
            hosts: Hosts::new(),
            directory: Directory::default(),
            observers: Observers::new(checks),
            hosting: Hosting::new(),
        }
    }

    #[inline(always)]
    fn sockets(&mut self) -> Sockets<'_> {
        Sockets {
            engine: &mut self.engine,
            network: &mut self.network,
            hosts: &mut self.hosts,
            directory: &self.directory,
        }
    }

    /// Adds a check, replacing any of the same name. It misses everything before this call, so
    /// prefer [`Builder::check`](crate::Builder::check).
    pub fn check(&mut self, check: impl Check + 'static) {
        self.observers
            .checks
            .get_or_insert_default()
            .add(Box::new(check));
    }

    /// Returns each check's counters.
    #[must_use]
    pub fn tallies(&self) -> Vec<(&'static str, Tally)> {
        let checks = self.observers.checks.iter();
        checks.flat_map(|checks| checks.tallies()).collect()
    }

    /// Returns the check of type `T`, if it is enabled.
    #[must_use]
    pub fn find_check<T: Check>(&self) -> Option<&T> {
        self.observers.checks.as_ref()?.find()
    }

    /// Starts recording events for [`World::events`] and [`World::next_event`]. Joining n nodes
    /// produces n² events.
    pub fn log_events(&mut self) {
        self.observers.enable_log();
    }

    #[inline(always)]
    pub(crate) fn observe(&mut self, node: usize, what: What<'_>) {
        if self.observers.want(&what) {
            self.report(node, what);
        }
    }

    #[inline(never)]
    fn report(&mut self, node: usize, what: What<'_>) {
        let at = self.now();
        if let What::Event(event) = what {
            self.observers.log(at, node, event);
        }
        self.run_checks(|checks, world| {
            checks.observe(&Observation {
                at,
                node,
                what,
                world,
            })
        });
    }

    fn sample(&mut self) {
        self.hosts.note_reunions(self.engine.now());
        self.hosts
            .note_saturation(&self.directory, self.engine.now());
        let full = self.observers.count_sample();
        self.run_checks(|checks, world| {
            checks.sample(world);
            if full { checks.verify(world) } else { Ok(()) }
        });
    }

    /// Lends the world to the checks, and halts it at their first violation.
    fn run_checks(
        &mut self,
        run: impl FnOnce(&mut Checks, &Self) -> Result<(), (&'static str, String)>,
    ) {
        let Some(mut checks) = self.observers.checks.take() else {
            return;
        };
        let verdict = run(&mut checks, self);
        self.observers.checks = Some(checks);
        if let Err((expected, found)) = verdict {
            self.fail(expected, found);
        }
    }

    /// Records a command or fault at a node, in the trace and for the checks.
    fn record_operation(&mut self, node: usize, operation: Operation) {
        self.observers.views_changed = true;
        let host = &mut self.hosts[node];
        let now = self.engine.now();
        if is_disruptive(operation) {
            host.disturbed = now;
        }
        if operation == Operation::Join {
            host.rejoin.joined.get_or_insert(false);
        }
        if let (Operation::Leave, Some(disk), Some(it)) = (operation, &mut host.disk, &host.node) {
            disk.leaves(it, now);
        }
        self.engine.record(Entry::Op, node, operation as u64);
        self.observe(node, What::Done(operation));
    }

    /// Records a change to the network, for the checks.
    fn record_network(&mut self, operation: NetworkChange) {
        self.network.disturbed = self.engine.now();
        self.observe(self.len(), What::Network(operation));
    }

    /// Advances the simulation by `time`.
    ///
    /// # Errors
    /// Fails if a check fails. The world then stops and cannot continue.
    pub fn run_for(&mut self, time: Duration) -> Result<(), Failure> {
        self.run_to(self.engine.now() + time)
    }

    /// Runs until `done` returns `true`, polling every 20 ms, and returns the elapsed time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.leave(1)?;
    /// world.run_until(Duration::from_secs(30), "node 1 has left", |world| {
    ///     world.holders(1, serf_core::Status::Left) == 2
    /// })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Fails if a check fails or `limit` elapses. `what` describes the condition in the message.
    pub fn run_until(
        &mut self,
        limit: Duration,
        what: &str,
        mut done: impl FnMut(&Self) -> bool,
    ) -> Result<Duration, Failure> {
        let start = self.engine.now();
        while !done(self) {
            if self.engine.now().since(start) >= limit {
                let found = format!("not within {limit:?}; {}", self.views());
                return Err(self.failure(what, found));
            }
            self.run_to((self.engine.now() + POLL_INTERVAL).min(start + limit))?;
        }
        Ok(self.engine.now().since(start))
    }

    /// Runs until every running node has a [correct view](crate::check::Views), and returns the
    /// elapsed time.
    ///
    /// # Errors
    /// Fails if a check fails or `limit` elapses. The message lists the incorrect views.
    pub fn run_until_converged(&mut self, limit: Duration) -> Result<Duration, Failure> {
        if let Some(took) = self.try_to_converge(limit)? {
            return Ok(took);
        }
        let views = self.views();
        Err(self.failure(&format!("views agree within {limit:?}"), views.to_string()))
    }

    /// Like [`World::run_until_converged`], but returns `None` if `limit` elapses.
    ///
    /// # Errors
    /// Fails if a check fails.
    pub fn try_to_converge(&mut self, limit: Duration) -> Result<Option<Duration>, Failure> {
        // A withdrawn leave changes a view without an event, so views are also compared regularly.
        const COMPARE_INTERVAL: Duration = Duration::from_secs(1);
        self.observers.views_changed = true;
        let start = self.engine.now();
        let mut compared = start;
        let mut truth = Truth::of(self);
        self.observers.truth_changed = false;
        loop {
            let changed = std::mem::take(&mut self.observers.views_changed);
            if changed || self.engine.now().since(compared) >= COMPARE_INTERVAL {
                compared = self.engine.now();
                if std::mem::take(&mut self.observers.truth_changed) {
                    truth = Truth::of(self);
                }
                if truth.is_shared(self) {
                    return Ok(Some(self.engine.now().since(start)));
                }
            }
            if self.engine.now().since(start) >= limit {
                return Ok(None);
            }
            self.run_to((self.engine.now() + POLL_INTERVAL).min(start + limit))?;
        }
    }

    /// Runs until any node emits an event, and returns it. Returns `None` once `until` is reached.
    ///
    /// Use this to run your own service on the nodes. Time stops at most a millisecond after the
    /// event. The first call enables [`log_events`](Self::log_events). Returned events are removed
    /// from [`events`](Self::events).
    ///
    /// ```
    /// use std::time::Duration;
    /// use serf_core::Event;
    /// use serf_sim::World;
    ///
    /// # fn main() -> Result<(), serf_sim::Failure> {
    /// let mut world = World::builder(7).nodes(3).joined().build();
    /// world.crash(2);
    /// let mut notified = [false; 3];
    /// let end = world.now() + Duration::from_secs(60);
    /// while let Some(logged) = world.next_event(end)? {
    ///     // A real service would handle the event here.
    ///     notified[logged.node] |= matches!(logged.event, Event::Member(_));
    /// }
    /// assert_eq!(notified, [true, true, false]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if a check fails.
    pub fn next_event(&mut self, until: Instant) -> Result<Option<Logged>, Failure> {
        self.log_events();
        loop {
            if let Some(event) = self.observers.pop_event() {
                return Ok(Some(event));
            }
            if self.engine.now() >= until {
                return Ok(None);
            }
            self.run_for(MAX_EVENT_DELAY.min(until.since(self.engine.now())))?;
        }
    }

    /// Creates a failure with the current seed, time and trace hash, for your own assertions.
    #[must_use]
    pub fn failure(&self, expected: &str, found: String) -> Failure {
        Failure {
            seed: self.seed,
            at: self.engine.now(),
            expected: expected.to_owned(),
            found,
            trace: self.engine.trace.hash(),
        }
    }

    fn run_to(&mut self, end: Instant) -> Result<(), Failure> {
        while self.observers.failure.is_none() {
            self.run_application();
            let stop = end.min(self.observers.next_sample());
            let stop = stop.min(self.hosting.deadline);
            self.run_due(stop.as_nanos());
            if self.engine.halted {
                continue;
            }
            self.engine.advance_to(stop);
            if stop == self.observers.next_sample() {
                self.sample();
            }
            if stop == end && end < self.hosting.deadline {
                break;
            }
        }
        self.observers.failure.clone().map_or(Ok(()), Err)
    }
}

/// Returns `true` if the checks must allow a node time to recover from this operation. That includes
/// key changes, because nodes without a common key cannot communicate.
fn is_disruptive(operation: Operation) -> bool {
    !matches!(
        operation,
        Operation::SetTags
            | Operation::SetState
            | Operation::RemoveState
            | Operation::Query
            | Operation::Respond
            | Operation::Send
    )
}
