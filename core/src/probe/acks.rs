//! Matches an ack to the ping that it answers.

use core::time::Duration;

use super::{Detector, Probe};
use crate::action::StreamId;
use crate::context::Cx;
use crate::context::delay::Place;
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::Slot;
use crate::membership::Members;
use crate::paths::Arrival;
use crate::time::Instant;

/// The probe that an ack belongs to.
#[derive(Debug)]
pub(crate) enum Acked {
    /// The member that is being probed answered directly.
    Direct { slot: Slot, sent: Instant },
    /// It answered late, or through a helper. The stream ping can be closed.
    Indirect {
        slot: Slot,
        stream: Option<StreamId>,
        /// When the ping with that number was last sent.
        sent: Instant,
    },
    /// It answered on a detour. The stream ping can be closed.
    Detoured {
        slot: Slot,
        stream: Option<StreamId>,
    },
    /// A ping of the census.
    Census { slot: Slot },
    /// An indirect probe for a peer.
    Helped,
    /// A probe that has already failed.
    Late,
    /// No probe in flight.
    Unknown,
}

impl Detector {
    /// Handles an ack, and ends the probe in flight if it answers that.
    #[inline]
    pub(crate) fn on_ack(
        &mut self,
        seq: u32,
        arrival: Arrival,
        members: &Members,
        cx: &mut Cx,
    ) -> Acked {
        if self.probe.as_ref().is_none_or(|probe| !probe.has_sent(seq)) {
            return if self.forward_ack(seq, cx) {
                Acked::Helped
            } else if self.on_late_ack(seq, cx) {
                Acked::Late
            } else if let Some(slot) = self.on_census_ack(seq) {
                Acked::Census { slot }
            } else {
                Acked::Unknown
            };
        }
        let Some(probe) = self.take_probe(cx) else {
            return Acked::Unknown;
        };
        self.on_reached(probe.slot);
        if probe.is_lagging
            && let Some(record) = members.get(probe.slot)
        {
            // The probe's interval was extended for a lagging member, which is over with its ack.
            // During an outage, a late ack delays the next probe instead. Probes are then much of
            // the load, and nothing says which of them cross the full link.
            let is_late = cx.now.since(probe.sent) > cx.params.probe_timeout;
            let pause = match is_late && cx.is_in_outage() && !cx.tests_members() {
                true => cx.site_lag(Place::of_member(&record.profile)) * 2,
                false => Duration::ZERO,
            };
            let next = probe.sent + self.scaled(cx.params.probe_interval, cx) + pause;
            cx.timers.set_earlier(Timer::Probe, next.max(cx.now));
        }
        if arrival.is_streamed
            && let Some(record) = members.get(probe.slot)
        {
            let member = record.to_member(cx.params.wires);
            cx.counters.probes_saved_by_stream += 1;
            cx.event(Event::DatagramsLost { member });
        } else if arrival.is_relayed() || probe.has_timed_out {
            cx.counters.probes_saved_by_helpers += 1;
        }
        if !arrival.is_direct() {
            cx.counters.probes_answered_on_detours += u64::from(!probe.has_timed_out);
            let Probe { slot, stream, .. } = probe;
            return Acked::Detoured { slot, stream };
        }
        if probe.has_timed_out {
            let repeat = probe.repeat.filter(|it| it.seq == seq);
            return Acked::Indirect {
                slot: probe.slot,
                stream: probe.stream,
                sent: repeat.map_or(probe.sent, |it| it.sent),
            };
        }
        let Probe { slot, sent, .. } = probe;
        Acked::Direct { slot, sent }
    }
}
