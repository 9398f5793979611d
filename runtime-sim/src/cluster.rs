//! What a test sees of the running services.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serf_runtime::Handle;
use serf_sim::{Instant, World};

use crate::process::Service;

/// What one check has looked for, in all of its calls.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    pub(crate) has_looked: Cell<bool>,
    pub(crate) has_found: Cell<bool>,
    /// The names for which there was no service.
    pub(crate) missed: RefCell<BTreeSet<String>>,
}

/// The nodes whose service has started, each with its handle and its state of type `S`.
///
/// It includes paused nodes, and omits those that are down or have left.
pub struct Cluster<S> {
    services: Vec<Service>,
    elapsed: Duration,
    healed_for: Option<Duration>,
    lookups: Rc<Lookups>,
    state: PhantomData<S>,
}

impl<S: 'static> Cluster<S> {
    pub(crate) fn new(services: Vec<Service>, lookups: Rc<Lookups>, world: &World) -> Self {
        Self {
            services,
            lookups,
            elapsed: world.now().since(Instant::ZERO),
            healed_for: world.healed_since().map(|it| world.now().since(it)),
            state: PhantomData,
        }
    }

    /// Returns each node's handle and state, in the order of the scenario's node numbers.
    pub fn iter(&self) -> impl Iterator<Item = (&Handle, &S)> {
        self.lookups.has_looked.set(true);
        self.started().inspect(|_| self.lookups.has_found.set(true))
    }

    pub(crate) fn started(&self) -> impl Iterator<Item = (&Handle, &S)> {
        let services = self.services.iter();
        services.filter_map(|it| Some((&it.handle, it.state.get()?.downcast_ref()?)))
    }

    /// Returns the handle and state of the node with this name, such as `node-7`. Takes linear time.
    ///
    /// A [`Sweep`](crate::Sweep) fails a check that never finds a service. To assert that a node is absent, use
    /// [`iter`](Self::iter).
    #[must_use]
    pub fn get(&self, name: &str) -> Option<(&Handle, &S)> {
        self.lookups.has_looked.set(true);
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
