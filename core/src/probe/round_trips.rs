//! Passes the round trips of pings to the [records of delay](crate::context::delay).

use core::net::SocketAddr;
use core::time::Duration;

use super::Detector;
use crate::context::Cx;
use crate::context::delay::pings::Purpose;
use crate::context::delay::{Place, Seen};
use crate::member::Profile;
use crate::membership::Members;

/// Notes the round trip of a probe that was answered in time.
#[inline]
pub(crate) fn on_probe_ack(member: &Profile, round_trip: Duration, cx: &mut Cx) {
    cx.on_probe_round_trip(Place::of_member(member), round_trip);
    on_round_trip(member, round_trip, cx);
}

/// Notes a round trip, and pings its member again if that begins to lag. A prompt answer then shows that it had paused.
#[inline]
fn on_round_trip(member: &Profile, round_trip: Duration, cx: &mut Cx) {
    if cx.on_round_trip(Place::of_member(member), round_trip, Seen::Nothing) {
        cx.test_delay(member);
    }
}

impl Detector {
    /// Notes any other ack that has come directly, even if nothing waits for it any more. Returns the purpose of its ping.
    #[inline(never)]
    pub(crate) fn time_ack(
        &mut self,
        seq: u32,
        from: SocketAddr,
        members: &mut Members,
        cx: &mut Cx,
    ) -> Option<Purpose> {
        let ping = cx.delays.pings.on_ack(seq, from)?;
        let slot = members.table().find((&ping.target).into())?;
        let round_trip = cx.now.since(ping.sent);
        let is_late = round_trip > cx.params.probe_timeout;
        if is_late {
            self.census.take_if(|census| !census.on_late_ack(slot));
        }
        let record = members.get(slot).filter(|it| it.profile.addr == from)?;
        if is_late || !ping.is_repeated {
            // The ack of a repeated ping may answer an earlier copy, and only seem prompt (Karn's
            // rule, RFC 6298, section 3). It therefore counts only if it is late even for the last
            // copy.
            on_round_trip(&record.profile, round_trip, cx);
        }
        // However late the ack is, and whichever ping it answers, the member was running. Plain SWIM lets the timeout decide.
        if cx.params.lifeguard.suspicion {
            members.on_answer(slot, cx);
        }
        Some(ping.purpose)
    }
}
