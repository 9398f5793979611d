//! How far away the others are: network coordinates (wire-protocol reference, section 9.3).

use super::Serf;
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::serf::coordinate::Coordinate;
use crate::swim::table::Slot;
use crate::time::Instant;
use crate::wire::{Wire, memberlist, native};

impl Serf {
    /// A member answered a ping and perhaps says where it is.
    #[inline]
    pub(in crate::node) fn hear_distance(
        &mut self,
        slot: Slot,
        sent: Instant,
        wire: Wire,
        payload: &[u8],
        cx: &mut Cx,
    ) {
        if self.coordinates.is_some() && !payload.is_empty() {
            self.learn_distance(slot, sent, wire, payload, cx);
        }
    }

    fn learn_distance(
        &mut self,
        slot: Slot,
        sent: Instant,
        wire: Wire,
        payload: &[u8],
        cx: &mut Cx,
    ) {
        let Some(coordinates) = &mut self.coordinates else {
            return;
        };
        let rtt = cx.now.since(sent);
        cx.counters.round_trips += 1;
        cx.counters.round_trip_micros += u64::try_from(rtt.as_micros()).unwrap_or(u64::MAX);
        cx.counters.zero_round_trips += u64::from(rtt.is_zero());
        let rng = &mut self.coordinate_rng;
        let theirs = match wire {
            Wire::Native => native::read_coordinate(payload),
            Wire::Memberlist => memberlist::read_coordinate(payload),
        };
        let learnt = theirs.ok().and_then(|theirs| {
            let update = coordinates.update(slot, &theirs, rtt, || rng.next_u64());
            update.ok()
        });
        if learnt.is_none() {
            cx.counters.dropped_coordinates += 1;
        }
    }

    pub(in crate::node) fn forget_distance(&mut self, slot: Slot) {
        if let Some(coordinates) = &mut self.coordinates {
            coordinates.forget(slot);
        }
    }

    /// Where this node is, if it takes part in that.
    pub(in crate::node) fn coordinate(&self) -> Option<&Coordinate> {
        Some(self.coordinates.as_ref()?.coordinate())
    }

    /// Returns the coordinate of a member, if it is known.
    pub(in crate::node) fn coordinate_of(
        &self,
        name: &str,
        members: &Members,
        cx: &Cx,
    ) -> Option<Coordinate> {
        let coordinates = self.coordinates.as_ref()?;
        match members.table().find(name.into())? {
            slot if slot == cx.me => Some(*coordinates.coordinate()),
            slot => coordinates.peer(slot),
        }
    }

    pub(in crate::node) fn coordinate_resets(&self) -> u32 {
        self.coordinates
            .as_ref()
            .map_or(0, |client| client.resets())
    }
}
