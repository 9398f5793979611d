//! Lends an application the faults that wait for its calls, and applies those that have struck.

use std::mem;

use serf_core::Instant;

use super::World;
use super::hosting::Process;
use crate::engine::event::{Op, Planned};
use crate::hosts::traps::{Effect, Point, Rule, Traps};

impl Process<'_> {
    /// Takes the host's traps, unless none can strike in this instant. [Return](Self::return_traps) them before time
    /// passes.
    #[must_use]
    pub fn lend_traps(&mut self) -> Option<Traps> {
        let now = self.world.now();
        let traps = &mut self.world.hosts[self.node].tenant.traps;
        traps.now = now;
        traps.is_any_armed(now).then(|| mem::take(traps))
    }

    /// Applies the faults that have struck. One that ends a process leaves a notice, as any crash does.
    pub fn return_traps(&mut self, mut traps: Traps) {
        let Self { world, node } = self;
        let sprung = mem::take(&mut traps.sprung);
        let tenant = &mut world.hosts[*node].tenant;
        tenant.traps = traps;
        tenant.struck_calls += sprung.len() as u64;
        for rule in sprung {
            world.strike(*node, &rule);
            for &other in rule.together.iter().filter(|&&other| other != *node) {
                world.hosts[other].tenant.traps.count_strike(&rule);
                // The end of the strike would start a node that has left for good, or has yet to join.
                if world.hosts[other].is_up() {
                    world.strike(other, &rule);
                }
            }
        }
    }

    /// Counts one call, and applies the fault that strikes it, if one does.
    pub fn meet(&mut self, point: Point) -> Option<Effect> {
        let mut traps = self.lend_traps()?;
        let effect = traps.meet(point);
        self.return_traps(traps);
        effect
    }

    /// Returns `true` once after a power loss that has torn the last write.
    pub fn take_tear(&mut self) -> bool {
        mem::take(&mut self.world.hosts[self.node].tenant.is_torn)
    }
}

impl World {
    /// Returns when a fault has last made a call of an application fail, or the start of the world.
    #[doc(hidden)]
    #[must_use]
    pub fn last_failed_call(&self) -> Instant {
        self.hosting.last_failed_call
    }

    /// Begins the effect of a fault now, and schedules its end.
    fn strike(&mut self, node: usize, rule: &Rule) {
        let full = |full| Op::SetDiskFull { node, full };
        let (op, undo) = match rule.effect {
            Effect::Crash => (Op::Crash(node), Op::Restore(node)),
            Effect::PowerOff => (Op::PowerOff(node), Op::Restore(node)),
            Effect::FullDisk => (full(true), full(false)),
            Effect::Error => {
                self.hosting.last_failed_call = self.now();
                return;
            }
        };
        self.hosts[node].tenant.is_torn |= rule.tears;
        let id = self.lasting.next_id();
        self.observers.truth_changed = true;
        self.carry_out(Planned::Begin { id, op });
        let has_end = rule.until != Instant::FAR_FUTURE;
        let left = has_end.then(|| rule.until.since(self.now()));
        if let Some(lasts) = rule.lasts.into_iter().chain(left).min() {
            self.schedule_end(lasts, id, undo);
        }
    }
}
