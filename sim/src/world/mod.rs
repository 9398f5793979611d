//! [`World`]: the public interface, which connects the engine, the network and the hosts.
//!
//! - here: reporting to a world's checks
//! - `running`, `dispatch`: running for a time or until a condition holds; the main loop
//! - `setup`, `lifecycle`: configuring hosts; starting, stopping and slowing their nodes
//! - `commands`, `operations`: commands to nodes; network faults and scheduled operations
//! - `paused`: the commands for a paused node
//! - `inspect`, `facts`, `truth`: read-only access, for users and for the checks
//! - `check`, `observation`, `views`: the trait of a check, what it observes, and the judged views
//! - `record`: the work and the failures of a run, which the checks read
//! - `excuses`: the one function that releases a node from an obligation, and counts that
//! - `observers`, `failure`: the checks and event log of one world, and the error type
//! - `hosting`, `grace`: the interface for applications on the nodes; their time to stop
//! - `own_sockets`, `traps`: the traffic of the applications' own sockets; the faults at their calls

mod check;
mod commands;
mod dispatch;
mod excuses;
mod facts;
mod failure;
mod grace;
pub mod hosting;
mod inspect;
mod lifecycle;
mod observation;
mod observers;
mod operations;
#[cfg(feature = "internal")]
mod own_sockets;
mod paused;
pub(crate) mod record;
mod running;
mod setup;
#[cfg(feature = "internal")]
mod traps;
mod truth;
mod views;

use serf_core::{Event, Instant, Params};

pub(crate) use check::Checks;
pub use check::{Check, Tally};
use excuses::Excuses;
pub(crate) use excuses::{Duty, Excuse};
pub(crate) use facts::WARM_UP;
pub use failure::Failure;
pub(crate) use failure::Symptom;
use grace::Grace;
use hosting::Hosting;
use observation::Subject;
pub use observation::{NetworkChange, Observation, Operation, Wants, What};
pub use observers::Logged;
use observers::Observers;
use record::Record;
pub(crate) use truth::Truth;
pub use views::{Views, Wrong};

pub(crate) use self::running::POLL_INTERVAL;
use crate::engine::Engine;
use crate::engine::lasting::Lasting;
use crate::engine::trace::Entry;
use crate::hosts::{Directory, Hosts, Sockets};
use crate::network::Network;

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
    pub(crate) record: Record,
    hosting: Hosting,
    grace: Grace,
    excuses: Excuses,
    /// Set while a negligible fault is being scheduled or applied. It disturbs no node and no network, so
    /// the checks go on as if it were not there.
    pub(crate) is_negligible: bool,
    /// Whether work waits for the end of a pause that is shorter than a probe interval.
    pub(crate) delays_work: bool,
    /// When the network changes to another seed, and that seed.
    branch: Option<(Instant, u64)>,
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
            record: Record::default(),
            hosting: Hosting::new(),
            grace: Grace::default(),
            excuses: Excuses::default(),
            is_negligible: false,
            delays_work: false,
            branch: None,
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

    /// Removes the check of type `T`, and returns it.
    #[cfg(feature = "internal")]
    pub fn take_check<T: Check>(&mut self) -> Option<T> {
        self.observers.checks.as_mut()?.take()
    }

    /// Starts recording events for [`World::events`] and [`World::next_event`]. Joining n nodes
    /// produces n² events.
    pub fn log_events(&mut self) {
        self.observers.enable_log();
    }

    #[inline(always)]
    pub(crate) fn observe(&mut self, node: usize, what: What<'_>) {
        if !self.observers.want(&what) {
            return;
        }
        // The kind is a constant at most call sites. The first two are the most frequent, and concern no work.
        match what {
            What::Datagram { .. } | What::Waits { .. } => self.report(node, what),
            What::Event(event) => self.report_event(node, event),
            _ => self.record_and_report(node, what),
        }
    }

    #[inline]
    fn report_event(&mut self, node: usize, event: &Event) {
        self.observers.log(self.engine.now(), node, event);
        self.observers.subject = Subject::of(event, self);
        if self.observers.subject.is_some() {
            self.report(node, What::Event(event));
            self.observers.subject = None;
        } else {
            self.record_and_report(node, What::Event(event));
        }
    }

    #[inline(never)]
    fn report(&mut self, node: usize, what: What<'_>) {
        let at = self.now();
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
        self.drop_work_in_outages();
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
        if is_disruptive(operation) && !self.is_negligible {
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
        if !self.is_negligible {
            self.network.disturbed = self.engine.now();
        }
        self.observe(self.len(), What::Network(operation));
    }

    /// Records what the violation that a check is about to report concerns.
    pub(crate) fn note_symptom(&self, symptom: Symptom) {
        if self.observers.failure.is_none() {
            self.set_symptom(Some(symptom));
        }
    }

    pub(crate) fn set_symptom(&self, symptom: Option<Symptom>) {
        self.observers.symptom.set(symptom);
    }

    pub(crate) fn symptom(&self) -> Option<Symptom> {
        self.observers.symptom.get()
    }

    /// Returns `true` if the check of this name has ended the run.
    pub(crate) fn was_ended_by(&self, check: &str) -> bool {
        let failure = self.observers.failure.as_ref();
        failure.is_some_and(|failure| failure.expected == check)
    }

    /// Lets a world that has failed go on, watched only by the check of this name.
    pub(crate) fn go_on_with_only(&mut self, name: &str) {
        if let Some(checks) = &mut self.observers.checks {
            checks.keep_only(name);
        }
        self.observers.failure = None;
        self.engine.halted = false;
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
