//! Tests of one node's suspicions, without a network. Times are milliseconds since the start of a test.

mod isolation;
mod rounds;
mod timeouts;
mod tolerance;
mod verdicts;

use core::ops::Range;

use super::verdicts::Sampled;
use super::verify::Expiry;
use super::*;
use crate::context::Cx;
use crate::context::delay::{Place, Seen};
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::accusations::Silent;
use crate::membership::fixture::{name_of, profile_of, table_of};
use crate::membership::{Change, Members};
use crate::wire::message::Accusation;

/// The member whose suspicion a test follows.
const SUSPECT: Slot = 9;

const START: Instant = Instant::from_millis(100_000);

/// A node's members, and what it has done about its suspects.
struct Observer {
    members: Members,
    cx: Cx,
    /// The times of the pings, verdicts and failure of [`SUSPECT`].
    pings: Vec<u64>,
    verdicts: Vec<u64>,
    failed_at: Option<u64>,
    lead: Option<Lead>,
    /// The number of the last ping of any suspect.
    last_seq: u32,
    /// What the last failure of any suspect has confirmed.
    sampled: Option<Sampled>,
}

impl Observer {
    /// Returns a node of a cluster of this size. The minimum timeout is 4 s among 10 members, and 8 s among 100.
    fn among(size: Slot) -> Self {
        Self::with(Config::lan(), size)
    }

    fn with(config: Config, size: Slot) -> Self {
        let mut cx = Cx::alone(config);
        cx.now = START;
        Self {
            members: Members::new(table_of(size)),
            cx,
            pings: Vec::new(),
            verdicts: Vec::new(),
            failed_at: None,
            lead: None,
            last_seq: 0,
            sampled: None,
        }
    }

    fn accuse(&mut self, member: Slot, by: Slot) {
        let (name, from) = (name_of(member), name_of(by));
        let accusation = Accusation {
            incarnation: self.members.get(member).expect("a member").incarnation,
            name: (&name).into(),
            from: (&from).into(),
        };
        let _ = self.members.on_suspect(&accusation, &mut self.cx);
    }

    /// Lets enough peers accuse some members for the minimum timeout.
    fn confirm(&mut self, members: Range<Slot>) {
        for member in members {
            (1..4).for_each(|by| self.accuse(member, by));
        }
    }

    fn confirm_one(&mut self, member: Slot) {
        self.confirm(member..member + 1);
    }

    /// Makes some members suspects that have no timer.
    fn receive_batch(&mut self, members: Range<Slot>) {
        for member in members {
            let by = Accuser::member(1);
            let _ = self.members.on_batched_suspect(member, 1, by, &mut self.cx);
        }
    }

    fn fail_probe(&mut self, overdue_millis: u64) {
        let silent = Silent {
            slot: SUSPECT,
            refused: false,
            overdue_for: Duration::from_millis(overdue_millis),
        };
        let _ = self.members.on_failed_probe(silent, &mut self.cx);
    }

    fn refute(&mut self, member: Slot) {
        let next = self.members.get(member).expect("a member").incarnation + 1;
        let change = self.members.on_refutation(member, next, &mut self.cx);
        assert!(matches!(change, Change::Alive { .. }));
    }

    fn refuse_connection(&mut self) {
        self.members.on_refusal(&name_of(SUSPECT), &self.cx);
    }

    fn ack_late(&mut self, member: Slot, millis: u64) {
        let from = Place::of_member(&profile_of(member));
        self.cx
            .on_round_trip(from, Duration::from_millis(millis), Seen::Nothing);
    }

    /// Fires the timer of the suspicions up to and including a time.
    fn run_until(&mut self, millis: u64) {
        let end = START + Duration::from_millis(millis);
        while self.cx.timers.at(Timer::Suspicion) <= end {
            let due = self.cx.timers.at(Timer::Suspicion);
            assert!(due >= self.cx.now, "a timer is never set to the past");
            self.cx.now = due;
            self.expire();
        }
        self.cx.now = end;
    }

    fn expire(&mut self) {
        let now = self.cx.now.since(START).as_millis() as u64;
        self.members.stop_awaiting_verdicts(true, &mut self.cx);
        while let Some(expiry) = self.members.expire_suspicion(&mut self.cx) {
            match expiry {
                Expiry::Verdict(verdict) if verdict.slot == SUSPECT => {
                    self.verdicts.push(now);
                    self.lead = Some(verdict.lead);
                }
                Expiry::Verdict(_) => {}
                Expiry::Failed(change, _, sampled) => {
                    if matches!(change, Change::Gone { slot: SUSPECT, .. }) {
                        self.failed_at = Some(now);
                    }
                    self.sampled = sampled;
                }
            }
        }
        while let Some(output) = self.cx.outbox.pop() {
            if let Output::Verify { seq, suspect } = output {
                self.last_seq = seq;
                self.pings.extend((suspect == SUSPECT).then_some(now));
            }
        }
    }
}
