//! What code of yours needs that runs on the nodes of a world.

use std::time::Duration;

use serf_core::Instant;

use crate::failure::Failure;
use crate::host::State;
use crate::network::Traffic;
use crate::world::{Logged, World};

/// How much later than it happens an event is handed over at the most.
const STEP: Duration = Duration::from_millis(1);

impl World {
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
    /// let mut told = [false; 3];
    /// let end = world.now() + Duration::from_secs(60);
    /// while let Some(heard) = world.next_event(end)? {
    ///     // Here the code of a real service would be called.
    ///     told[heard.node] |= matches!(heard.event, Event::Member(_));
    /// }
    /// assert_eq!(told, [true, true, false]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if a check fails.
    pub fn next_event(&mut self, until: Instant) -> Result<Option<Logged>, Failure> {
        self.log_events();
        loop {
            let log = self.log.iter_mut().flat_map(|log| log.drain(..));
            self.untold.extend(log);
            if let Some(event) = self.untold.pop_front() {
                return Ok(Some(event));
            }
            if self.now >= until {
                return Ok(None);
            }
            self.run_for(STEP.min(until.since(self.now)))?;
        }
    }

    /// Returns `true` if both nodes are running and no partition blocks streams from `from` to
    /// `to`.
    ///
    /// Use this to subject your service's traffic to the same faults. A request needs both
    /// directions.
    #[must_use]
    pub fn reaches(&self, from: usize, to: usize) -> bool {
        let runs = |node| self.state(node) == State::Running;
        runs(from) && runs(to) && self.network.passes(from, to, Traffic::Streams)
    }
}
