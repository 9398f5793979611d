//! Whether clients should be sent to this agent: `/readyz`.
//!
//! Unlike health, it ignores what happens to other members. A condition that all agents see at once
//! would leave a service without any endpoint.

use std::sync::atomic::Ordering;

use serf_tokio::Stats;

use super::Agent;
use super::health::{CANNOT_DECRYPT, LEAVING};
use crate::catalogue::Trust;

const STARTING: &str = "starting: this agent has not caught up with its cluster yet";

impl Agent {
    /// Records that the seeds name no other agent. This one must then become ready alone, because
    /// others may find it only once it is.
    pub(super) fn note_first_member(&self) {
        self.is_first_member.store(true, Ordering::Relaxed);
    }

    /// Returns why the agent is not ready, or nothing if it is.
    pub(crate) fn unready_reasons(&self, stats: &Stats) -> Vec<&'static str> {
        let caught_up = self
            .catalogue
            .current()
            .is_some_and(|it| it.trust != Trust::Alone);
        let mut reasons = Vec::new();
        if !caught_up && !self.is_first_member.load(Ordering::Relaxed) {
            reasons.push(STARTING);
        }
        if stats.cannot_decrypt {
            reasons.push(CANNOT_DECRYPT);
        }
        if self.leaving.load(Ordering::Relaxed) {
            reasons.push(LEAVING);
        }
        reasons
    }
}
