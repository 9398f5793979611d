//! Schedules repair: the one protocol by which a node recovers what broadcast or gossip has missed.
//!
//! ```text
//! A                                B
//! |<----- checksums on a probe ----|   A sees that a topic differs
//! |------------ summary ---------->|   bucket hashes of A's entries
//! |<----------- request -----------|   B's versions in the buckets that differ
//! |------------- delta ----------->|   what is newer at A
//! ```
//!
//! B does the same in the other direction. A node that has seen a gap starts with the request. All
//! messages travel over [links](super::broadcast), so repair needs no streams. This part owns the
//! timing and the limits; `node/replication.rs` connects it to the data.

pub(crate) mod reconcile;

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::context::timers::Timer;
use crate::message::{Checksums, Topic};
use crate::time::Instant;

/// Bytes asked for at first. The budget doubles after each truncated delta.
const MIN_BUDGET: u32 = 32 << 10;
pub(crate) const MAX_BUDGET: u32 = 512 << 10;

/// The backoff for each byte of a repair that changed nothing. It holds the cost of a difference
/// that cannot be repaired, or that is only in flight, to 1 kB/s.
const BACKOFF_PER_BYTE: Duration = Duration::from_millis(1);
const MAX_BACKOFF_PROBES: u8 = 5;

/// After this many fruitless repairs of one difference, such as a member for which there is no room,
/// it is left alone for a push/pull interval. A fault of the network looks the same, so the pause
/// only doubles with each further attempt, up to a limit.
const STUCK_REPAIRS: u8 = 3;
const MAX_STUCK_DOUBLINGS: u8 = 4;

/// The rate limit on work for peers: each message and each byte takes this much from a token
/// bucket that holds one second.
const COST_PER_MESSAGE: Duration = Duration::from_millis(2);
const COST_PER_BYTE: Duration = Duration::from_nanos(100);
const SERVING_BURST: Duration = Duration::from_secs(1);

/// Probe intervals for which matching member checksums make a full push/pull unnecessary.
const AGREEMENT_PROBES: u32 = 8;

/// Probe intervals without progress after which a gap is given up.
pub(crate) const GAP_TIMEOUT_PROBES: u32 = 10;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Schedule {
    /// The end of the backoff.
    paused_until: Instant,
    /// When the request in flight times out.
    awaited_until: Instant,
    /// Bytes that the current repair has taken so far.
    spent: u32,
    budget: u32,
    /// Fruitless repairs since the last progress or matching checksum. The first ones back off briefly,
    /// because the peer may simply have been behind.
    streak: u8,
    /// Fruitless repairs of the current difference.
    fruitless: u8,
    /// The checksums of the last difference: this node's, the peer's, and that of the members.
    difference: [u32; 3],
    /// When repair resumes, unless the difference changes.
    stuck_until: Instant,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Repair {
    /// The checksums that precede the ping or ack in the packet being read.
    pub(crate) received: Option<Checksums>,
    agreed_until: Instant,
    topics: [Schedule; Topic::COMPARED.len()],
    serving_until: Instant,
}

impl Repair {
    /// Returns the checksums to send with a probe: zero for topics that are backing off.
    #[inline]
    pub(crate) fn advertise(&self, mut own: Checksums, cx: &Cx) -> Checksums {
        for (checksum, schedule) in own.topics.iter_mut().zip(&self.topics) {
            let stuck = cx.now < schedule.stuck_until && *checksum == schedule.difference[0];
            if stuck || cx.now < schedule.paused_until {
                *checksum = 0;
            }
        }
        own
    }

    /// Returns the topics of which a peer should get a summary.
    #[inline]
    pub(crate) fn compare(
        &mut self,
        own: Checksums,
        theirs: Checksums,
        cx: &Cx,
    ) -> impl Iterator<Item = Topic> + use<> {
        let members = own.topics[Topic::Members as usize];
        // While batches arrive there is no checksum, and they do the work of a push/pull.
        if members == 0 || members == theirs.topics[Topic::Members as usize] {
            self.agreed_until = cx.now + cx.params.probe_interval * AGREEMENT_PROBES;
        }
        let differs = Topic::COMPARED.map(|topic| {
            let (own, theirs) = (own.topics[topic as usize], theirs.topics[topic as usize]);
            if own == 0 || theirs == 0 {
                return None;
            }
            let schedule = &mut self.topics[topic as usize];
            let difference = [own, theirs, members];
            if schedule.difference != difference {
                schedule.difference = difference;
                schedule.fruitless = 0;
                schedule.stuck_until = Instant::ZERO;
            }
            if own == theirs {
                schedule.streak = 0;
            }
            (own != theirs && schedule.stuck_until <= cx.now).then_some(topic)
        });
        differs.into_iter().flatten()
    }

    /// Returns the checksum of the members that a peer has last sent.
    pub(crate) const fn last_members_checksum(&self) -> u32 {
        self.topics[Topic::Members as usize].difference[1]
    }

    /// Returns true if a periodic push/pull is unnecessary.
    pub(crate) fn has_agreed(&self, cx: &Cx) -> bool {
        cx.now < self.agreed_until
    }

    /// Returns true if a request of this topic is in flight.
    pub(crate) fn is_awaiting(&self, topic: Topic, cx: &Cx) -> bool {
        cx.now < self.topics[topic as usize].awaited_until
    }

    /// Returns true if a peer's summary may be answered with a request.
    pub(crate) fn may_request(&self, topic: Topic, cx: &Cx) -> bool {
        !self.is_awaiting(topic, cx) && cx.now >= self.topics[topic as usize].paused_until
    }

    /// Records a request that has cost `bytes` so far, and returns its budget.
    pub(crate) fn begin(&mut self, topic: Topic, bytes: usize, cx: &Cx) -> u32 {
        let schedule = &mut self.topics[topic as usize];
        schedule.awaited_until = cx.now + cx.params.probe_timeout;
        schedule.spent = bytes as u32;
        match topic {
            // Mass failures are only recognised as a partition if they are merged at once.
            Topic::Members => MAX_BUDGET,
            // Taking it means that a timeout starts over with the smallest budget.
            _ => core::mem::take(&mut schedule.budget).clamp(MIN_BUDGET, MAX_BUDGET),
        }
    }

    /// Records a delta of `bytes` that brought something new.
    pub(crate) fn on_progress(&mut self, topic: Topic, bytes: usize) {
        let schedule = &mut self.topics[topic as usize];
        schedule.awaited_until = Instant::ZERO;
        schedule.streak = 0;
        schedule.fruitless = 0;
        schedule.stuck_until = Instant::ZERO;
        schedule.budget = (bytes as u32).saturating_mul(2);
    }

    /// Records a delta of `bytes` that changed nothing, and backs off.
    pub(crate) fn on_no_progress(&mut self, topic: Topic, bytes: usize, cx: &Cx) {
        let schedule = &mut self.topics[topic as usize];
        let backoff = BACKOFF_PER_BYTE * schedule.spent.saturating_add(bytes as u32);
        // Requests that timed out are answered late, with copies of a delta that has been applied.
        if core::mem::take(&mut schedule.awaited_until) == Instant::ZERO {
            return;
        }
        schedule.streak = MAX_BACKOFF_PROBES.min(schedule.streak + 1);
        let longest = cx.params.probe_interval * schedule.streak.into();
        schedule.paused_until = cx.now + backoff.min(longest);
        let [own, theirs, _] = schedule.difference;
        // After an empty delta this node may be ahead, and its peers need its checksum to find out.
        let is_behind = own != theirs && bytes > 0;
        schedule.fruitless = schedule.fruitless.saturating_add(is_behind.into());
        if let Some(doublings) = schedule.fruitless.checked_sub(STUCK_REPAIRS) {
            let intervals = 1 << doublings.min(MAX_STUCK_DOUBLINGS);
            schedule.stuck_until = cx.now + cx.params.push_pull_interval * intervals;
        }
    }

    /// Takes a token for a message that makes this node scan its data. False if there is none.
    pub(crate) fn may_serve(&mut self, cx: &mut Cx) -> bool {
        if self.serving_until > cx.now + SERVING_BURST {
            cx.counters.refused_repairs += 1;
            return false;
        }
        self.serving_until = self.serving_until.max(cx.now) + COST_PER_MESSAGE;
        true
    }

    /// Accounts for a repair message that this node sends.
    pub(crate) fn on_sent(&mut self, bytes: usize, cx: &mut Cx) {
        cx.counters.repair_bytes_sent += bytes as u64;
        self.serving_until = self.serving_until.max(cx.now) + COST_PER_BYTE * bytes as u32;
    }
}

/// Returns how long a gap is left to retransmission before repair asks for it.
pub(crate) fn gap_delay(cx: &Cx) -> Duration {
    cx.params.gossip_interval / 2
}

/// Makes sure that [`Timer::Gap`] runs.
pub(crate) fn watch_gaps(cx: &mut Cx) {
    cx.timers.set_earlier(Timer::Gap, cx.now + gap_delay(cx));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Completes a large repair that changes nothing, and returns its backoff in probe intervals.
    fn backoff(repair: &mut Repair, cx: &Cx) -> u32 {
        repair.begin(Topic::Members, 20_000, cx);
        repair.on_no_progress(Topic::Members, 0, cx);
        let pause = repair.topics[Topic::Members as usize].paused_until;
        pause
            .since(cx.now)
            .div_duration_f32(cx.params.probe_interval) as u32
    }

    #[test]
    fn the_backoff_grows_with_each_fruitless_repair_until_progress_or_agreement() {
        let mut repair = Repair::default();
        let cx = Cx::alone(crate::Config::lan());
        let backoffs = [(); 6].map(|()| backoff(&mut repair, &cx));
        assert_eq!(backoffs, [1, 2, 3, 4, 5, 5]);

        repair.on_progress(Topic::Members, 100);
        assert_eq!([(); 2].map(|()| backoff(&mut repair, &cx)), [1, 2]);

        let checksums = |sum| Checksums {
            topics: [sum; 5],
            query_clock: Default::default(),
        };
        repair.compare(checksums(1), checksums(2), &cx).count();
        assert_eq!(backoff(&mut repair, &cx), 3);
        repair.compare(checksums(1), checksums(1), &cx).count();
        assert_eq!(backoff(&mut repair, &cx), 1);
    }
}
