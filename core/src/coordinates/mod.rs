//! Updates coordinates from the round trips of probes (wire-protocol reference, section 9.3).
//!
//! - `client`: updating the local coordinate
//! - `peers`: the coordinates of peers

mod client;
mod peers;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use self::client::CoordinateClient;
use crate::config::Params;
use crate::context::Cx;
use crate::coordinate::Coordinate;
use crate::member::Slot;
use crate::membership::Members;
use crate::rng::{Purpose, Rng};
use crate::time::Instant;
use crate::wire::{Wire, memberlist, native};

/// The coordinates of this node and its peers.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Coordinates {
    /// `None` if coordinates are disabled.
    client: Option<Box<CoordinateClient>>,
    rng: Rng,
}

impl Coordinates {
    pub(crate) fn new(params: &Params, seed: [u8; 32]) -> Self {
        Self {
            client: params
                .coordinates
                .then(|| Box::new(CoordinateClient::new(params.max_coordinates))),
            rng: Rng::new(seed, Purpose::Coordinate),
        }
    }

    /// Rebuilds the index, which is not saved.
    pub(crate) fn reindex(&mut self) {
        if let Some(client) = &mut self.client {
            client.peers.reindex();
        }
    }

    /// Updates the coordinates from a member's ack, if it carries one. Returns true if that is the
    /// initial coordinate: the member has not completed a probe since it started.
    #[inline]
    pub(crate) fn on_ack(
        &mut self,
        slot: Slot,
        sent: Instant,
        wire: Wire,
        payload: &[u8],
        cx: &mut Cx,
    ) -> bool {
        let Some(coordinates) = self.client.as_mut().filter(|_| !payload.is_empty()) else {
            return false;
        };
        let rtt = cx.now.since(sent);
        cx.counters.round_trips += 1;
        cx.counters.round_trip_micros += u64::try_from(rtt.as_micros()).unwrap_or(u64::MAX);
        cx.counters.zero_round_trips += u64::from(rtt.is_zero());
        let rng = &mut self.rng;
        let theirs = match wire {
            Wire::Native => native::read_coordinate(payload),
            Wire::Memberlist => memberlist::read_coordinate(payload),
        };
        let theirs = theirs.ok();
        let updated = theirs.and_then(|theirs| {
            let update = coordinates.update(slot, &theirs, rtt, || rng.next_u64());
            update.ok()
        });
        if updated.is_none() {
            cx.counters.dropped_coordinates += 1;
        }
        theirs.is_some_and(|it| it.vec == Coordinate::ORIGIN.vec)
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        if let Some(coordinates) = &mut self.client {
            coordinates.peers.forget(slot);
        }
    }

    /// Returns the local coordinate, unless coordinates are disabled.
    pub(crate) fn coordinate(&self) -> Option<&Coordinate> {
        Some(self.client.as_ref()?.coordinate())
    }

    /// Returns the coordinate of a member, if it is known.
    pub(crate) fn coordinate_of(
        &self,
        name: &str,
        members: &Members,
        cx: &Cx,
    ) -> Option<Coordinate> {
        let coordinates = self.client.as_ref()?;
        match members.table().find(name.into())? {
            slot if slot == cx.me => Some(*coordinates.coordinate()),
            slot => coordinates.peers.coordinate(slot),
        }
    }

    pub(crate) fn coordinate_resets(&self) -> u32 {
        self.client.as_ref().map_or(0, |client| client.resets())
    }
}
