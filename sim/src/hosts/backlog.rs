//! The inputs that wait for a host's processor, and the time that each takes.

use std::collections::VecDeque;
use std::time::Duration;

use serf_core::Instant;

use super::host::{Host, State};
use crate::engine::Engine;
use crate::engine::event::Occurrence;
use crate::network::packet::buffer_size;
use crate::network::stream::{Segment, Streams};

impl Host {
    /// Lets an idle processor start on the next input of the backlog. `index` is the index of this host.
    pub(crate) fn start_work(&mut self, index: usize, engine: &mut Engine, streams: &Streams) {
        let (Some(per_input), Some(input)) = (self.cpu, self.backlog.front()) else {
            return;
        };
        if !self.is_reading() || self.working {
            return;
        }
        let bytes = match input {
            Occurrence::Datagram { payload, .. } => payload.len(),
            Occurrence::Segment { connection, to } => match streams.head(*connection, *to) {
                Some(Segment::Data(data)) => data.len(),
                _ => 0,
            },
            _ => 0,
        };
        let reading = self.processing.per_kilobyte.saturating_mul(bytes as u64) / 1_000;
        self.hold_backlog(engine.now());
        self.working = true;
        let node = index as u32;
        engine.push_after(per_input + reading, Occurrence::Work { node });
    }

    /// Takes the next input for a slow processor.
    pub(crate) fn pop_backlog(&mut self) -> Option<Occurrence> {
        let input = self.backlog.pop_front()?;
        if let Occurrence::Datagram { payload, .. } = &input {
            self.buffered -= buffer_size(payload.len());
        }
        self.inputs_since_tick += 1;
        Some(input)
    }

    pub(crate) fn take_backlog(&mut self) -> VecDeque<Occurrence> {
        self.buffered = 0;
        std::mem::take(&mut self.backlog)
    }

    /// Returns `true` once if a slow processor has read enough inputs to run its overdue timers.
    pub(crate) fn take_due_tick(&mut self) -> bool {
        let has_read = self.backlog.is_empty() || self.inputs_since_tick >= Self::INPUTS_PER_WAKE;
        if !self.tick_due || !has_read {
            return false;
        }
        self.tick_due = false;
        self.inputs_since_tick = 0;
        self.state == State::Running
    }

    /// Records how long the inputs in the backlog wait for a processor that a fault has made slow.
    pub(super) fn hold_backlog(&mut self, now: Instant) {
        if let Some(per_input) = self.cpu.filter(|_| self.slowed && !self.backlog.is_empty()) {
            let added = per_input.saturating_sub(self.processing.per_input);
            let wait = Duration::from_nanos(added.saturating_mul(self.backlog.len() as u64));
            self.holds.hold(now, now + wait, self.params.probe_interval);
        }
    }
}
