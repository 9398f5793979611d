//! The verification pings in flight.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::round_time;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::member::Slot;
use crate::time::Instant;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Pings {
    /// Oldest first.
    sent: VecDeque<SentPing>,
    last_ack: Option<Instant>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentPing {
    at: Instant,
    seq: u32,
    suspect: Slot,
}

impl Pings {
    /// Returns how many pings have been sent within the time of one round.
    pub(super) fn in_flight(&mut self, cx: &Cx) -> usize {
        self.expire(cx);
        self.sent.len()
    }

    fn expire(&mut self, cx: &Cx) {
        let round = round_time(&cx.params);
        let expired = self.sent.partition_point(|ping| ping.at + round < cx.now);
        self.sent.drain(..expired);
    }

    pub(super) fn send(&mut self, suspect: Slot, cx: &mut Cx) {
        self.expire(cx);
        let seq = cx.take_seq();
        self.sent.push_back(SentPing {
            at: cx.now,
            seq,
            suspect,
        });
        cx.counters.verification_pings += 1;
        cx.push(Output::Verify { seq, suspect });
    }

    /// Records an ack, and returns the suspect if it answers one of these pings.
    pub(super) fn on_ack(&mut self, seq: u32, cx: &mut Cx) -> Option<Slot> {
        let ping = self.sent.iter().find(|ping| ping.seq == seq)?;
        self.last_ack = Some(cx.now);
        cx.counters.verification_acks += 1;
        Some(ping.suspect)
    }

    /// Whether a suspect has answered during the round that ends now, or during the one before.
    pub(super) fn sample_answered(&self, cx: &Cx) -> bool {
        self.last_ack
            .is_some_and(|at| cx.now.since(at) <= 2 * round_time(&cx.params))
    }
}
