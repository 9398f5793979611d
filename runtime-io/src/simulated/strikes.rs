//! The points in a host's calls at which a fault can strike.
//!
//! A fault that ends the process halts the host: no call has any further effect, and the simulator kills the process in
//! the same instant.

use std::mem;
use std::path::Path;

use serf_sim::hosting::{Call, Effect, Point, Traps};

use super::host::{Host, State};
use super::notes::Topic;

impl State {
    /// Returns the effect of the fault that strikes here, if one does. `path` is the file of the call.
    pub(super) fn meet(&mut self, point: Point, path: Option<&Path>) -> Option<Effect> {
        if self.is_halted {
            return None;
        }
        let effect = self.traps.meet(point)?;
        self.is_halted = effect.is_fatal();
        self.volume.is_full |= effect == Effect::FullDisk;
        // A call that fails notes its own error.
        if effect != Effect::Error {
            let file = path.map_or(String::new(), |path| format!(" of {path:?}"));
            self.note(Topic::Strike, format_args!("{effect} {point}{file}"));
        }
        Some(effect)
    }

    /// Performs a call between its two points. `perform` learns whether the call is to fail. Returns `None` if the
    /// host has halted before the call.
    pub(super) fn attempt<T>(
        &mut self,
        call: Call,
        path: Option<&Path>,
        perform: impl FnOnce(&mut Self, bool) -> T,
    ) -> Option<T> {
        let fails = self.meet(Point::Before(call), path) == Some(Effect::Error);
        if self.is_halted {
            return None;
        }
        let result = perform(self, fails);
        self.meet(Point::After(call), path);
        Some(result)
    }

    /// Returns `true` if a fault makes this call fail.
    pub(super) fn fails(&mut self, call: Call) -> bool {
        self.meet(Point::Before(call), None) == Some(Effect::Error)
    }
}

impl Host {
    /// Sets the faults that wait for its calls, and returns the earlier ones.
    pub fn swap_traps(&self, traps: Traps) -> Traps {
        mem::replace(&mut self.lock().traps, traps)
    }

    /// Returns `true` once a fault has ended its process at a call.
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.lock().is_halted
    }
}
