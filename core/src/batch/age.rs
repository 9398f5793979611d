//! The age of a batch. The members in a late verdict may be reachable again.
//!
//! A batch carries the root's wall time. An apparent age that stays the same for long is no delay in a
//! queue, but the offset between two clocks.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::time::Instant;

/// The unit of a batch's time. One byte of these wraps after 64 seconds.
const TICK: Duration = Duration::from_millis(250);
/// How long an apparent age must last, within two ticks, to count as an offset.
const STABLE: Duration = Duration::from_secs(60);

/// The apparent age of recent batches in ticks, and since when they have had it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RootClock(u8, Instant);

impl RootClock {
    /// Records a batch, and returns `true` if it is less than two probe intervals old.
    pub(crate) fn is_recent(&mut self, sent: u8, cx: &Cx) -> bool {
        let age = ticks(cx).wrapping_sub(sent);
        let distance = |from| TICK * (age.wrapping_sub(from) as i8).unsigned_abs().into();
        if distance(self.0) > 2 * TICK {
            *self = Self(age, cx.now);
        }
        distance(0) < cx.params.probe_interval * 2 || self.1 + STABLE <= cx.now
    }
}

/// Returns the time of a batch that is sent now.
pub(crate) fn ticks(cx: &Cx) -> u8 {
    let micros = cx.wall_micros().unwrap_or(cx.now.as_nanos() / 1_000);
    (micros / TICK.as_micros() as u64) as u8
}
