//! What a test sees of the running services.

use std::any::{TypeId, type_name};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serf_runtime::Handle;
use serf_sim::{Instant, World};

use crate::process::Service;
use crate::program::{MAIN, Programs};

/// What one check has looked for, in all of its calls.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    /// Whether it has looked at a program that ran nowhere.
    pub(crate) has_seen_empty: Cell<bool>,
    pub(crate) has_found: Cell<bool>,
    /// The names for which there was no service.
    pub(crate) missed: RefCell<BTreeSet<String>>,
}

/// The nodes on which one program has started, each with its handle and its state of type `S`.
///
/// It includes paused nodes, and omits those that are down or have left. A check gets that of the main program, and
/// finds the others with [`program`](Self::program).
pub struct Cluster<S> {
    /// Those of all programs.
    services: Rc<[Service]>,
    programs: Rc<Programs>,
    /// The position of the program that it shows.
    shown: usize,
    elapsed: Duration,
    healed_for: Option<Duration>,
    lookups: Rc<Lookups>,
    state: PhantomData<S>,
}

impl<S: 'static> Cluster<S> {
    pub(crate) fn new(
        services: Vec<Service>,
        programs: Rc<Programs>,
        lookups: Rc<Lookups>,
        world: &World,
    ) -> Self {
        let healed_since = world
            .healed_since()
            .map(|it| it.max(world.last_failed_call()));
        Self {
            services: services.into(),
            programs,
            shown: MAIN,
            lookups,
            elapsed: world.now().since(Instant::ZERO),
            healed_for: healed_since.map(|it| world.now().since(it)),
            state: PhantomData,
        }
    }

    /// Returns the nodes of a further program, whose state has the type `T`.
    ///
    /// # Panics
    /// Panics unless `hosts` was passed to [`Simulation::program`](crate::Simulation::program), with a program of
    /// that type.
    #[must_use]
    #[track_caller]
    pub fn program<T: 'static>(&self, hosts: &str) -> Cluster<T> {
        let Some((shown, program)) = self.programs.find(hosts) else {
            panic!("the simulation has no program for '{hosts}'");
        };
        let (state, name) = program.state;
        assert!(
            state == TypeId::of::<T>(),
            "the state of the program for '{hosts}' is `{name}`, not `{}`",
            type_name::<T>()
        );
        Cluster {
            services: Rc::clone(&self.services),
            programs: Rc::clone(&self.programs),
            shown,
            elapsed: self.elapsed,
            healed_for: self.healed_for,
            lookups: Rc::clone(&self.lookups),
            state: PhantomData,
        }
    }

    /// Returns each node's handle and state, in the order of the scenario's node numbers.
    pub fn iter(&self) -> impl Iterator<Item = (&Handle, &S)> {
        self.note_look();
        self.started().inspect(|_| self.lookups.has_found.set(true))
    }

    fn note_look(&self) {
        if self.started().next().is_none() {
            self.lookups.has_seen_empty.set(true);
        }
    }

    /// Returns `true` if any program has started on any node.
    pub(crate) fn has_services(&self) -> bool {
        self.services.iter().any(|it| it.state.get().is_some())
    }

    fn started(&self) -> impl Iterator<Item = (&Handle, &S)> {
        let services = self.services.iter().filter(|it| it.program == self.shown);
        services.filter_map(|it| Some((&it.handle, it.state.get()?.downcast_ref()?)))
    }

    /// Returns the handle and state of the node with this name, such as `node-7`. Takes linear time.
    ///
    /// A [`Sweep`](crate::Sweep) fails a check that never finds a service. To assert that a node is absent, use
    /// [`iter`](Self::iter).
    #[must_use]
    pub fn get(&self, name: &str) -> Option<(&Handle, &S)> {
        self.note_look();
        let found = self.started().find(|(handle, _)| handle.name() == name);
        if found.is_some() {
            self.lookups.has_found.set(true);
        } else {
            self.lookups.missed.borrow_mut().insert(name.to_owned());
        }
        found
    }

    /// Returns the simulated time at which this check began.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.elapsed
    }

    /// Returns the time from the end of the last fault to the start of this check, or `None` during a
    /// fault. A node that stays down does not count as a fault.
    #[must_use]
    pub fn healed_for(&self) -> Option<Duration> {
        self.healed_for
    }
}

impl<S> fmt::Debug for Cluster<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("elapsed", &self.elapsed)
            .finish_non_exhaustive()
    }
}
