//! Repair: the one protocol by which a node recovers what broadcast or gossip has missed.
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
//! messages travel over [links](super::broadcast), so repair needs no streams. This file has the
//! timing and the limits, and `reconcile` finds the entries that differ.
//!
//! A *backlog* is a difference that takes more than one small delta. A node that receives one offers each piece to
//! its neighbours on the ring, by sending them a summary, and stops comparing checksums with other peers. A fetch
//! ends if neighbours supply its data sooner. A site therefore gets its backlog over a slow link about once.
//!
//! - `start`: who begins a repair, and what that costs
//! - `steps`: comparing checksums, and answering peers
//! - `gaps`: asking for gaps, and giving them up
//! - `peers`: whom to ask
//! - `contacts`: whom to turn to when most members are out of reach
//! - `topics`: the data sets that are compared
//! - `fetch`: the transfers in flight, with their sizes and timeouts
//! - `sites`: the members that may be behind a slow link

mod contacts;
mod fetch;
mod gaps;
mod peers;
pub(crate) mod sites;
mod start;
mod steps;
mod topics;

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::contacts::Contacts;
pub(crate) use self::fetch::RequestKind;
use self::fetch::{Fetches, MAX_FETCHES, MIN_BUDGET, SILENCE_PROBES};
pub(crate) use self::steps::RepairHandler;
use crate::context::Cx;
use crate::context::backoff::Backoff;
use crate::context::bucket::TokenBucket;
use crate::time::Instant;
use crate::wire::message::{Checksums, Topic};

/// A fetch of truncated deltas goes on without progress until its budget has grown to this. Entries
/// that this node cannot apply may come first, and would hide all others.
const FRUITLESS_BUDGET: u32 = 32 << 10;

/// The backoff for each byte of a repair that changed nothing. It holds the cost of a difference
/// that cannot be repaired, or that is only in flight, to 1 kB/s.
const BACKOFF_PER_BYTE: Duration = Duration::from_millis(1);

/// After this many fruitless repairs of one difference, such as a member for which there is no room,
/// it is left alone for a push/pull interval, and for one more after each further attempt.
const STUCK_REPAIRS: u8 = 3;

/// The rate limit on work for peers: each message and each byte takes this much from a token
/// bucket that holds one second.
const COST_PER_MESSAGE: Duration = Duration::from_millis(2);
const COST_PER_BYTE: Duration = Duration::from_nanos(100);
const SERVING_BURST: Duration = Duration::from_secs(1);

/// Probe intervals for which matching member checksums make a full push/pull unnecessary.
const AGREEMENT_PROBES: u32 = 8;

/// Probe intervals after a partition or a piece of a backlog in which more pieces are expected. On a slow link, a
/// node can wait long for its turn.
const BACKLOG_PATIENCE_PROBES: u32 = 45;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Schedule {
    /// Grows with the fruitless repairs since the last progress or matching checksum. The first ones back off
    /// briefly, because the peer may simply have been behind.
    backoff: Backoff,
    /// When a piece of a backlog last arrived.
    backlog_at: Option<Instant>,
    /// When a repair last ended, or this node asked for one.
    attempted_at: Instant,
    /// The peer that was last asked for a summary, until that arrives.
    asked: Option<SocketAddr>,
    /// Fruitless repairs of the current difference.
    fruitless: u8,
    /// The checksums of the last difference: this node's, the peer's, and that of the members.
    difference: [u32; 3],
    /// The comparisons in a row before which this node's checksum has changed.
    changes: u8,
    /// When repair resumes, unless the difference changes.
    stuck_until: Instant,
}

impl Schedule {
    #[inline(always)]
    fn has_received_backlog(&self, probes: u32, cx: &Cx) -> bool {
        matches!(self.backlog_at, Some(at) if cx.now < at + cx.time_of_probes(probes))
    }

    fn on_progress(&mut self) {
        self.backoff.forget_failures();
        self.fruitless = 0;
        self.stuck_until = Instant::ZERO;
    }

    /// Backs off after a delta of `bytes` that changed nothing. `spent` is what led to it.
    fn on_no_progress(&mut self, spent: u32, bytes: usize, cx: &Cx) {
        let cost = BACKOFF_PER_BYTE * spent.saturating_add(bytes as u32);
        self.backoff.on_failure(cost, cx);
        let [own, theirs, _] = self.difference;
        // After an empty delta this node may be ahead, and its peers need its checksum to find out.
        let is_behind = own != theirs && bytes > 0;
        self.fruitless = self.fruitless.saturating_add(is_behind.into());
        if let Some(further) = self.fruitless.checked_sub(STUCK_REPAIRS) {
            self.stuck_until = cx.now + cx.params.push_pull_interval * u32::from(further + 1);
        }
    }
}

/// A delta that has been applied.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Applied {
    pub(crate) bytes: usize,
    pub(crate) is_truncated: bool,
    /// Whether it has changed this node's data.
    pub(crate) is_progress: bool,
    /// Whether this node already had most of it.
    pub(crate) is_mostly_known: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Repair {
    /// The checksums that precede the ping, indirect ping or ack in the packet being read.
    pub(crate) received: Option<Checksums>,
    contacts: Contacts,
    agreed_until: Instant,
    /// When this node last paid for a request whose gaps had all timed out.
    asked_at: Instant,
    /// When the ack of a probe last brought checksums in time.
    probed_at: Instant,
    topics: [Schedule; Topic::COMPARED.len()],
    /// Limits the work for peers.
    serving: TokenBucket,
    fetches: Fetches,
}

impl Repair {
    /// Keeps the checksums of a packet for the message that follows them.
    #[inline]
    pub(crate) fn on_checksums(&mut self, theirs: Checksums, from: SocketAddr, cx: &Cx) {
        self.received = Some(theirs);
        self.contacts.on_checksums(from, cx);
    }

    /// Returns the checksums to send with a probe: zero for topics that are backing off, or receiving a backlog.
    #[inline]
    pub(crate) fn advertise(&self, mut own: Checksums, cx: &Cx) -> Checksums {
        for (checksum, schedule) in own.topics.iter_mut().zip(&self.topics) {
            let stuck = cx.now < schedule.stuck_until && *checksum == schedule.difference[0];
            let is_receiving = schedule.has_received_backlog(SILENCE_PROBES, cx);
            // Peers make no offer for a checksum of zero. This node would ignore or waste those
            // offers, and each would cost a summary.
            if stuck || is_receiving || schedule.backoff.is_active(cx) {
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
            self.agreed_until = cx.now + cx.time_of_probes(AGREEMENT_PROBES);
        }
        let differs = Topic::COMPARED.map(|topic| {
            let (own, theirs) = (own.topics[topic as usize], theirs.topics[topic as usize]);
            if own == 0 || theirs == 0 {
                return None;
            }
            let schedule = &mut self.topics[topic as usize];
            let difference = [own, theirs, members];
            if schedule.difference[0] == own {
                schedule.changes = 0;
            } else {
                schedule.changes = schedule.changes.saturating_add(1);
            }
            // A new difference may be repairable, even if the last one was not.
            if schedule.difference != difference {
                schedule.difference = difference;
                schedule.fruitless = 0;
                schedule.stuck_until = Instant::ZERO;
            }
            if own == theirs {
                schedule.backoff.forget_failures();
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

    /// Returns true if a backlog of this topic is arriving.
    pub(crate) fn is_receiving_backlog(&self, topic: Topic, cx: &Cx) -> bool {
        self.topics[topic as usize].has_received_backlog(SILENCE_PROBES, cx)
    }

    /// Returns true if gaps may be given up.
    ///
    /// That is false for a while after a partition or a piece of a backlog, because the missing
    /// events may still be on their way.
    pub(crate) fn may_give_up_gaps(&self, cx: &Cx) -> bool {
        let events = &self.topics[Topic::Events as usize];
        let patience = backlog_time(cx);
        let is_recent = |at| cx.now.since(at) < patience;
        !cx.partition.has_reunited(patience, cx) && !events.backlog_at.is_some_and(is_recent)
    }

    /// Returns true if a peer's summary may be answered with a request.
    pub(crate) fn may_request(
        &mut self,
        topic: Topic,
        peer: SocketAddr,
        is_neighbour: impl FnOnce() -> bool,
        cx: &Cx,
    ) -> bool {
        let schedule = &mut self.topics[topic as usize];
        // A backoff that has begun since this node asked is about some other peer, which may only have been behind.
        let was_asked = schedule.asked.take_if(|asked| *asked == peer).is_some();
        let is_paused = schedule.backoff.is_active(cx) && !was_asked;
        if self.fetches.awaits_summary(topic, peer) {
            return true;
        }
        if !self.fetches.blocks(topic, peer, cx)
            && !is_paused
            && !self.is_receiving_backlog(topic, cx)
        {
            return true;
        }
        // A neighbour's offer is taken even during a pause, a backlog or another fetch. That is how
        // the pieces of a backlog spread within a site without crossing the slow link again.
        topic != Topic::Members
            && self.fetches.in_flight(topic, cx) < MAX_FETCHES
            && !self.fetches.awaits_delta(topic, peer, cx)
            && is_neighbour()
    }

    /// Returns how many entries a request to a peer may list.
    pub(crate) fn max_listed(&self, topic: Topic, peer: SocketAddr) -> usize {
        self.fetches.max_listed(topic, peer)
    }

    /// Records a request that has cost `bytes` so far, and returns its budget.
    pub(crate) fn begin(
        &mut self,
        topic: Topic,
        peer: SocketAddr,
        bytes: usize,
        kind: RequestKind,
        cx: &Cx,
    ) -> u32 {
        self.fetches.begin(topic, peer, bytes, kind, cx)
    }

    /// Ends a fetch because the peer's summary shows no difference.
    pub(crate) fn on_equal_summary(&mut self, topic: Topic, peer: SocketAddr, cx: &Cx) {
        self.fetches.remove(topic, peer);
        self.on_attempt(topic, cx);
    }

    fn on_attempt(&mut self, topic: Topic, cx: &Cx) {
        self.topics[topic as usize].attempted_at = cx.now;
    }

    /// Returns since when a topic has had no repair; `None` if one is in flight, or would be ignored.
    fn idle_since(&self, topic: Topic, cx: &Cx) -> Option<Instant> {
        let schedule = &self.topics[topic as usize];
        let is_busy = self.fetches.in_flight(topic, cx) > 0
            || schedule.backoff.is_active(cx)
            || self.is_receiving_backlog(topic, cx);
        (!is_busy).then_some(schedule.attempted_at)
    }

    /// Notes that a delta or a fragment of one has arrived from a peer.
    pub(crate) fn on_fragment(&mut self, peer: SocketAddr, cx: &Cx) {
        self.fetches.on_fragment(peer, cx);
    }

    /// Records a delta, and returns true if its sender is to be asked for more.
    pub(crate) fn on_delta(
        &mut self,
        topic: Topic,
        peer: SocketAddr,
        delta: Applied,
        cx: &Cx,
    ) -> bool {
        let ended = self.fetches.on_delta(topic, peer);
        // The answer to a request for gaps says nothing about what else is missing.
        if ended.is_none_or(|it| it.kind != RequestKind::Gaps) {
            self.on_attempt(topic, cx);
        }
        let has_more = delta.is_truncated || ended.is_some_and(|it| it.may_have_more(delta.bytes));
        // Without a fetch, this is the late answer to a request that has been sent to another peer.
        let is_overtaken = ended.is_none_or(|it| it.is_overtaken);
        let schedule = &mut self.topics[topic as usize];
        let is_worthwhile = if delta.is_progress {
            schedule.on_progress();
            // Members come in one piece, so they never count as a backlog, which would hide their
            // checksum.
            if topic != Topic::Members && (has_more || delta.bytes >= MIN_BUDGET as usize) {
                schedule.backlog_at = Some(cx.now);
            }
            self.fetches.overtake(topic);
            // If another peer has supplied most of this first, it is the faster source. Going on
            // would transfer the rest twice as well.
            !(is_overtaken && delta.is_mostly_known)
        } else {
            // Entries that this node cannot apply may fill a small delta, so a larger one is tried.
            let may_grow = ended.is_some_and(|it| it.budget < FRUITLESS_BUDGET);
            delta.is_truncated && may_grow && !is_overtaken
        };
        let goes_on = has_more && is_worthwhile && self.fetches.in_flight(topic, cx) < MAX_FETCHES;
        if goes_on {
            self.fetches.resume(topic, peer, ended, delta.bytes, cx);
        } else if let Some(fetch) = ended
            && !delta.is_progress
            && !is_overtaken
            // A backoff hides the checksum, which may be the only way to find a peer that can close the gaps.
            && fetch.kind != RequestKind::Gaps
            && !schedule.has_received_backlog(SILENCE_PROBES, cx)
        {
            // Only here is the repair itself to blame. A delta that another peer has overtaken
            // changes nothing either, but is no reason to back off.
            schedule.on_no_progress(fetch.spent, delta.bytes, cx);
        }
        // During a backlog, no checksum would reveal what the peer has offered meanwhile.
        let has_later_offer = ended.is_some_and(|it| it.has_later_offer);
        goes_on || (has_later_offer && self.is_receiving_backlog(topic, cx))
    }

    /// Takes a token for a message that makes this node scan its data. False if there is none.
    pub(crate) fn may_serve(&mut self, cx: &mut Cx) -> bool {
        if !self.serving.allows(SERVING_BURST, cx.now) {
            cx.counters.refused_repairs += 1;
            return false;
        }
        self.serving.charge(COST_PER_MESSAGE, cx.now);
        true
    }

    /// Accounts for a repair message that this node sends.
    pub(crate) fn on_sent(&mut self, bytes: usize, cx: &mut Cx) {
        cx.counters.repair_bytes_sent += bytes as u64;
        self.serving.charge(COST_PER_BYTE * bytes as u32, cx.now);
    }
}

/// Returns how long a backlog may take to arrive.
pub(crate) fn backlog_time(cx: &Cx) -> Duration {
    cx.time_of_probes(BACKLOG_PATIENCE_PROBES)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Completes a large repair that changes nothing, and returns its backoff in probe intervals.
    fn backoff(repair: &mut Repair, cx: &Cx) -> u32 {
        let schedule = &mut repair.topics[Topic::Members as usize];
        schedule.on_no_progress(20_000, 0, cx);
        let mut later = cx.clone();
        let mut intervals = 0;
        while schedule.backoff.is_active(&later) {
            later.now = later.now + cx.params.probe_interval;
            intervals += 1;
        }
        intervals
    }

    #[test]
    fn the_backoff_grows_with_each_fruitless_repair_until_progress_or_agreement() {
        let mut repair = Repair::default();
        let cx = Cx::alone(crate::Config::lan());
        let backoffs = [(); 6].map(|()| backoff(&mut repair, &cx));
        assert_eq!(backoffs, [1, 2, 3, 4, 5, 5]);

        repair.topics[Topic::Members as usize].on_progress();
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
