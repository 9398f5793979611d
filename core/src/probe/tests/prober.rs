//! A detector whose inputs a test chooses one by one. Times are milliseconds since the start of the test.

use super::*;
use crate::context::delay::{Place, Seen};

const START: Instant = Instant::from_millis(100_000);

pub(super) struct Prober {
    pub(super) detector: Detector,
    pub(super) members: Members,
    pub(super) cx: Cx,
}

impl Prober {
    pub(super) fn among(size: Slot) -> Self {
        Self::with(Config::lan(), fixture::table_of(size))
    }

    pub(super) fn with(config: Config, table: Table) -> Self {
        let mut cx = Cx::alone(config);
        (cx.now, cx.tree, cx.batches) = (START, true, true);
        Self {
            detector: Detector::new(&cx.params, [1; 32]),
            members: Members::new(table),
            cx,
        }
    }

    pub(super) fn go_to(&mut self, millis: u64) {
        self.cx.now = START + Duration::from_millis(millis);
    }

    pub(super) fn now(&self) -> u64 {
        self.cx.now.since(START).as_millis() as u64
    }

    /// Returns when a timer fires, if it runs.
    pub(super) fn timer(&self, timer: Timer) -> Option<u64> {
        let at = self
            .cx
            .timers
            .is_set(timer)
            .then(|| self.cx.timers.at(timer))?;
        Some(at.since(START).as_millis() as u64)
    }

    /// Takes all that the node has to send.
    pub(super) fn outputs(&mut self) -> Vec<Output> {
        core::iter::from_fn(|| self.cx.outbox.pop()).collect()
    }

    /// Takes the same, and returns the number and the receiver of each ping.
    pub(super) fn pings(&mut self) -> Vec<(u32, Slot)> {
        let outputs = self.outputs().into_iter();
        let pings = outputs.filter_map(|output| match output {
            Output::Ping { seq, target, .. } => {
                Some((seq, self.members.table().find((&target).into())?))
            }
            _ => None,
        });
        pings.collect()
    }

    /// Begins a probe, and returns its number and its member.
    pub(super) fn probe(&mut self) -> (u32, Slot) {
        self.detector.begin_probe(&self.members, &mut self.cx);
        self.pings().pop().expect("it has a peer")
    }

    pub(super) fn time_out(&mut self, is_large: bool) -> Step {
        self.cx.now = self.cx.timers.at(Timer::ProbeTimeout);
        self.detector
            .on_timeout(is_large, &self.members, &mut self.cx)
    }

    pub(super) fn ask_helpers(&mut self) {
        self.detector.ask_helpers(&self.members, &mut self.cx);
    }

    pub(super) fn end_probe(&mut self, is_large: bool) -> Option<Silent> {
        self.detector
            .end_probe(is_large, &self.members, &mut self.cx)
    }

    pub(super) fn ack(&mut self, seq: u32) -> Acked {
        self.detector
            .on_ack(seq, Arrival::default(), &self.members, &mut self.cx)
    }

    /// Passes an ack to the records of delay, as a node does with all but the prompt one of a probe.
    pub(super) fn time_ack(&mut self, seq: u32, from: Slot) -> bool {
        let from = fixture::addr_of(from);
        self.detector
            .time_ack(seq, from, &mut self.members, &mut self.cx)
            .is_some()
    }

    /// Makes a member lag by twice this round trip.
    pub(super) fn ack_late(&mut self, member: Slot, millis: u64) {
        let from = Place::of_member(&fixture::profile_of(member));
        self.cx
            .on_round_trip(from, Duration::from_millis(millis), Seen::Nothing);
    }

    pub(super) fn lag_of(&self, member: Slot) -> u128 {
        self.members.lag(member, &self.cx).as_millis()
    }
}
