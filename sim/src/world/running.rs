//! Lets simulated time pass: for a duration, or until a condition holds.

use std::time::Duration;

use serf_core::Instant;

use super::{Failure, Logged, Truth, World};

/// How often an awaited condition is evaluated.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The longest delay between an event and its return from [`World::next_event`].
const MAX_EVENT_DELAY: Duration = Duration::from_millis(1);

/// From this many nodes on, a simulated second can take minutes of real time. Such a world runs in
/// slices, so that it can be stopped in between.
const SLICED_NODES: usize = 1_000;
const SLICE: Duration = Duration::from_millis(1);

impl World {
    /// Advances the simulation by `time`.
    ///
    /// # Errors
    /// Fails if a check fails. The world then stops and cannot continue.
    pub fn run_for(&mut self, time: Duration) -> Result<(), Failure> {
        self.run_to(self.engine.now() + time)
    }

    /// Runs until `end`, unless `goes_on` returns `false` between two slices. Returns whether it got there.
    pub(crate) fn run_while(
        &mut self,
        end: Instant,
        goes_on: &mut dyn FnMut(&Self) -> bool,
    ) -> Result<bool, Failure> {
        while self.len() >= SLICED_NODES && self.now() + SLICE < end {
            self.run_for(SLICE)?;
            if !goes_on(self) {
                return Ok(false);
            }
        }
        self.run_to(end).map(|()| true)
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
        self.converge_while(limit, &mut |_| true)
    }

    /// Like [`World::try_to_converge`], but also returns `None` if it is [stopped](Self::run_while).
    pub(crate) fn converge_while(
        &mut self,
        limit: Duration,
        goes_on: &mut dyn FnMut(&Self) -> bool,
    ) -> Result<Option<Duration>, Failure> {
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
            let next_poll = (self.engine.now() + POLL_INTERVAL).min(start + limit);
            if !self.run_while(next_poll, goes_on)? {
                return Ok(None);
            }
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

    /// Makes the network draw the loss and latency of packets from another seed, from `at` on.
    #[cfg(feature = "internal")]
    pub(crate) fn branch(&mut self, at: Instant, seed: u64) {
        self.branch = Some((at, seed));
    }

    fn run_to(&mut self, end: Instant) -> Result<(), Failure> {
        while self.observers.failure.is_none() {
            let now = self.engine.now();
            if let Some((_, seed)) = self.branch.take_if(|(at, _)| *at <= now) {
                self.network.seed = seed;
            }
            self.run_application();
            let stop = end.min(self.observers.next_sample());
            let stop = stop.min(self.hosting.deadline);
            let stop = self.branch.map_or(stop, |(at, _)| stop.min(at));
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
