//! In a calm cluster, every effect follows the latest work within a few round trips.

use std::time::Duration;

use serf_core::{Answer, Event, Instant, MemberEventKind};

use super::Conditions;
use crate::check::{Observation, What};

/// How long a link may hold a payload back in order to batch it.
const BATCH_DELAY: Duration = Duration::from_millis(2);

/// Round trips that a single operation may take: a tree of depth five, and a response.
const ROUND_TRIPS: u32 = 6;

/// Each further round trip must move this many bytes of a burst.
const BYTES_PER_ROUND_TRIP: usize = 2_000;

/// Inbound streams that a burst of large direct messages can occupy.
const MESSAGE_STREAMS: usize = 16;

/// The headers of an operation.
const OVERHEAD_BYTES: usize = 64;

#[derive(Debug, Clone, Default)]
pub(super) struct Promptness {
    last_work: Instant,
    /// When all work so far must have taken effect.
    deadline: Instant,
    /// When the last key with a TTL expires. An expiry looks like a write.
    last_expiry: Instant,
    pub(super) judged: u64,
    pub(super) peak_percent: u64,
}

impl Promptness {
    /// Returns when the last work was submitted, or its keys expired.
    pub(super) fn busy_until(&self) -> Instant {
        self.last_work.max(self.last_expiry)
    }

    /// `calm` has the conditions if the cluster is calm.
    pub(super) fn observe(
        &mut self,
        seen: &Observation<'_>,
        calm: Option<Conditions>,
    ) -> Result<(), String> {
        let bytes = match seen.what {
            What::Sent { name, payload, .. } => name.len() + payload.len(),
            What::Submitted { bytes, .. } => bytes,
            What::Wrote { batch, .. } => {
                let mut bytes = 0;
                for (key, value, ttl) in batch.iter() {
                    bytes += key.len() + value.map_or(0, str::len);
                    let expiry = ttl.map(|ttl| seen.at + ttl + Duration::from_secs(1));
                    self.last_expiry = self.last_expiry.max(expiry.unwrap_or_default());
                }
                bytes
            }
            _ if calm.is_some_and(|it| it.tree) => return self.judge(seen),
            _ => return Ok(()),
        };
        // Work from before a calm period gets the time of the slowest fair link.
        let round_trip = calm.map_or(seen.world.params.probe_timeout, |it| 2 * it.latency);
        let round_trip = round_trip + BATCH_DELAY;
        let transfer = round_trip * (bytes + OVERHEAD_BYTES) as u32 / BYTES_PER_ROUND_TRIP as u32;
        self.last_work = seen.at;
        self.deadline = self.deadline.max(seen.at + ROUND_TRIPS * round_trip) + transfer;
        Ok(())
    }

    fn judge(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let (node, what) = (seen.node, seen.what);
        match what {
            // Silence is reported at the timeout.
            What::Answered {
                answer: Answer::Silent { .. },
                ..
            } => return Ok(()),
            // A receiver that has no room for more streams makes the sender back off.
            What::Event(Event::Message { .. }) | What::MessageEnded { .. }
                if seen.world.params.max_inbound_streams < MESSAGE_STREAMS =>
            {
                return Ok(());
            }
            What::Event(Event::Member(it)) if it.kind == MemberEventKind::Update => {}
            What::Event(Event::StateChanged { .. }) if self.last_expiry < seen.at => {}
            What::Event(
                Event::User(_)
                | Event::Query(_)
                | Event::Message { .. }
                | Event::ClusterStateChanged,
            )
            | What::Answered { .. }
            | What::MessageEnded { .. } => {}
            _ => return Ok(()),
        }
        let (delay, allowed) = (
            seen.at.since(self.last_work),
            self.deadline.since(self.last_work),
        );
        self.judged += 1;
        if delay > allowed {
            return Err(format!(
                "node {node} saw {what:?} {delay:?} after the last work; the limit is {allowed:?}"
            ));
        }
        let percent = 100.0 * delay.div_duration_f64(allowed);
        self.peak_percent = self.peak_percent.max(percent as u64);
        Ok(())
    }
}
