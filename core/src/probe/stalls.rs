//! Keeps a node that stalls all the time from passing each stall off as a rare pause.
//!
//! In a large cluster, a prober forgives a member that answers its [repeated pings](super::overdue). Each prober
//! sees one pause, so only the member knows that there are many. It then answers each probe once, which leads to a
//! suspicion as in a small cluster, and lets all nodes [name it](super::lossy).

use alloc::collections::VecDeque;

use serf_derive::Saved;

use crate::context::Cx;
use crate::time::Instant;

/// Stalls are frequent if there are this many within this many probe intervals.
const FREQUENT: usize = 3;
const WINDOW_PROBES: u32 = 60;

/// The probes that are remembered. A node gets about one per probe interval.
const REMEMBERED: usize = 16;

#[derive(Debug, Clone, Default, Saved)]
pub(crate) struct Stalls {
    /// When the latest stalls ended, oldest first.
    latest: VecDeque<Instant>,
    frequent_until: Instant,
    /// The sequence numbers of the latest pings while stalls are frequent.
    answered: VecDeque<u32>,
}

impl Stalls {
    pub(crate) fn record(&mut self, cx: &Cx) {
        self.latest.push_back(cx.now);
        if self.latest.len() == FREQUENT
            && let Some(oldest) = self.latest.pop_front()
        {
            self.frequent_until = oldest + cx.params.probe_interval * WINDOW_PROBES;
        }
    }

    #[inline]
    pub(crate) fn are_frequent(&self, cx: &Cx) -> bool {
        cx.now < self.frequent_until
    }

    /// Records a ping, and returns `true` if it repeats one that has been answered.
    pub(crate) fn is_repeated(&mut self, seq: u32) -> bool {
        if self.answered.contains(&seq) {
            return true;
        }
        self.answered.truncate(REMEMBERED - 1);
        self.answered.push_front(seq);
        false
    }
}
