//! The times of the pings that were sent because some peer was silent.
//!
//! On a full link an ack arrives long after its sender has stopped waiting, and is then the only sign that the peer is
//! slow rather than gone.

use alloc::collections::VecDeque;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::member::Name;
use crate::time::Instant;

/// The unanswered pings whose times are kept.
const MAX_TIMED_PINGS: usize = 64;

/// The latest pings, oldest first.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TimedPings(VecDeque<TimedPing>);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TimedPing {
    seq: u32,
    to: SocketAddr,
    pub(crate) target: Name,
    /// When it was last sent.
    pub(crate) sent: Instant,
    /// Whether it was sent before. An ack may then have taken longer than it seems (Karn's rule).
    pub(crate) is_repeated: bool,
    pub(crate) purpose: Purpose,
}

/// Why a ping was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// This node, or one that it helps, wants to know whether the member is running.
    Liveness,
    /// Only its round trip matters, so no other part waits for the ack.
    Delay,
}

impl TimedPings {
    fn position(&self, seq: u32, to: SocketAddr) -> Option<usize> {
        let is_match = |ping: &TimedPing| ping.seq == seq && ping.to == to;
        self.0.iter().position(is_match)
    }

    /// Remembers when a ping was sent, which may repeat an earlier one.
    pub(crate) fn insert(&mut self, seq: u32, target: &Name, to: SocketAddr, sent: Instant) {
        let earlier = self.position(seq, to).and_then(|at| self.0.remove(at));
        self.insert_new(seq, target, to, sent);
        if let Some(ping) = self.0.back_mut() {
            ping.is_repeated = earlier.is_some();
        }
    }

    /// Remembers when a ping with a new number was sent.
    pub(crate) fn insert_new(&mut self, seq: u32, target: &Name, to: SocketAddr, sent: Instant) {
        if self.0.len() == MAX_TIMED_PINGS {
            self.0.pop_front();
        }
        self.0.push_back(TimedPing {
            seq,
            to,
            target: target.clone(),
            sent,
            is_repeated: false,
            purpose: Purpose::Liveness,
        });
    }

    /// Sets the purpose of the latest ping.
    pub(crate) fn mark(&mut self, purpose: Purpose) {
        if let Some(ping) = self.0.back_mut() {
            ping.purpose = purpose;
        }
    }

    /// Returns the ping that an ack answers.
    pub(crate) fn on_ack(&mut self, seq: u32, from: SocketAddr) -> Option<TimedPing> {
        let index = self.position(seq, from)?;
        // All copies have one number, so this ack may answer an earlier one and understate the
        // round trip. The entry stays for the last ack, which shows the real delay.
        if self.0[index].is_repeated {
            return Some(self.0[index].clone());
        }
        self.0.remove(index)
    }

    /// Frees the memory of the pings that are older than `age`.
    pub(super) fn reap(&mut self, age: Duration, now: Instant) {
        self.0.retain(|ping| now.since(ping.sent) < age);
        self.0.shrink_to_fit();
    }
}
