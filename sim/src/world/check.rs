//! The interface between a world and its checks. `crate::check` implements and exports it.

use std::any::Any;

use super::{Observation, Wants, What, World};

/// A check's named counters.
pub type Tally = Vec<(&'static str, u64)>;

/// An invariant that is checked by observing a world.
pub trait Check: Any + Send {
    /// Returns a short statement of the invariant, used in failure messages.
    fn name(&self) -> &'static str;

    /// Returns the observations that the check needs. Fewer make the simulation faster.
    fn wants(&self) -> Wants {
        Wants::ALL
    }

    /// Handles one observation.
    ///
    /// # Errors
    /// Returns a description of the violation, which ends the run.
    fn observe(&mut self, _seen: &Observation<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Samples the whole world, once per simulated second.
    fn sample(&mut self, _world: &World) {}

    /// Checks the whole world, every five simulated seconds.
    ///
    /// # Errors
    /// Returns a description of the violation, which ends the run.
    fn verify(&mut self, _world: &World) -> Result<(), String> {
        Ok(())
    }

    /// Returns the check's counters.
    fn tally(&self) -> Tally {
        Vec::new()
    }

    // The world calls `glance` and `look`, so a check can implement either name.
    #[doc(hidden)]
    fn glance(&mut self, world: &World) {
        self.sample(world);
    }

    #[doc(hidden)]
    fn look(&mut self, world: &World) -> Result<(), String> {
        self.verify(world)
    }

    #[doc(hidden)]
    fn is_local(&self) -> bool {
        false
    }
}

/// The name of a failed check, and the violation.
type Violation = (&'static str, String);

/// All checks of a world, each with its subscription.
#[derive(Default)]
pub(crate) struct Checks {
    all: Vec<(Box<dyn Check>, Wants)>,
    /// By kind of observation: the indexes of the checks that want it.
    subscribers: [Vec<usize>; Wants::KINDS],
}

impl Checks {
    /// Adds a check, replacing any of the same name.
    pub(crate) fn add(&mut self, check: Box<dyn Check>) {
        self.remove(check.name());
        let wants = check.wants();
        self.all.push((check, wants));
        self.list_subscribers();
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.all.retain(|(check, _)| check.name() != name);
        self.list_subscribers();
    }

    pub(crate) fn keep_only(&mut self, name: &str) {
        self.all.retain(|(check, _)| check.name() == name);
        self.list_subscribers();
    }

    pub(crate) fn follow_transit(&self) -> bool {
        !self.subscribers[Wants::TRANSIT.number()].is_empty()
    }

    pub(crate) fn follow_work(&self) -> bool {
        !self.subscribers[Wants::OTHER_WORK.number()].is_empty()
    }

    fn list_subscribers(&mut self) {
        self.subscribers = Default::default();
        for (index, (_, wants)) in self.all.iter().enumerate() {
            for kind in wants.numbers() {
                self.subscribers[kind].push(index);
            }
        }
    }

    #[inline]
    pub(crate) fn want(&self, what: &What<'_>) -> bool {
        !self.subscribers[what.kind().number()].is_empty()
    }

    /// Returns the first violation. All checks still run, so that recorders see the last moment.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>) -> Result<(), Violation> {
        let mut first = None;
        for &index in &self.subscribers[seen.what.kind().number()] {
            let (check, _) = &mut self.all[index];
            if let Err(found) = check.observe(seen) {
                first.get_or_insert((check.name(), found));
            }
        }
        first.map_or(Ok(()), Err)
    }

    pub(crate) fn sample(&mut self, world: &World) {
        self.all.iter_mut().for_each(|(it, _)| it.glance(world));
    }

    pub(crate) fn verify(&mut self, world: &World) -> Result<(), Violation> {
        let mut first = None;
        for (check, _) in &mut self.all {
            if let Err(found) = check.look(world) {
                first.get_or_insert((check.name(), found));
            }
        }
        first.map_or(Ok(()), Err)
    }

    pub(crate) fn find<T: Check>(&self) -> Option<&T> {
        let mut all = self.all.iter().map(|(it, _)| it.as_ref() as &dyn Any);
        all.find_map(|check| check.downcast_ref())
    }

    #[cfg(feature = "internal")]
    pub(crate) fn take<T: Check>(&mut self) -> Option<T> {
        let index = self
            .all
            .iter()
            .position(|(check, _)| (check.as_ref() as &dyn Any).is::<T>())?;
        let check: Box<dyn Any> = self.all.remove(index).0;
        self.list_subscribers();
        check.downcast().ok().map(|check| *check)
    }

    pub(crate) fn tallies(&self) -> impl Iterator<Item = (&'static str, Tally)> + '_ {
        self.all.iter().map(|(it, _)| (it.name(), it.tally()))
    }
}
