//! Join and leave intents.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::clock::{CEILING, LamportTime};
use crate::name::Name;

/// A member's intent to join or leave, with its Lamport time.
///
/// Intents are totally ordered: the later one wins, and a join wins a tie. Nodes therefore converge
/// regardless of delivery order and duplicates. In HashiCorp's Serf the first to arrive wins a tie,
/// so nodes can disagree permanently.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Intent(u64);

impl Intent {
    /// No known intent. Less than every other intent.
    pub const NONE: Self = Self(0);

    /// Creates a join intent.
    #[must_use]
    pub const fn join(ltime: LamportTime) -> Self {
        Self::leave(ltime).withdrawn()
    }

    /// Creates a leave intent. Returns [`NONE`](Self::NONE) for time zero.
    #[must_use]
    pub const fn leave(ltime: LamportTime) -> Self {
        // Impossible times are rejected on receipt; see `LamportClock`.
        let time = if ltime.get() < CEILING.get() {
            ltime.get()
        } else {
            CEILING.get() - 1
        };
        Self(time << 1)
    }

    /// Returns the native encoding, which preserves the order of intents.
    pub(crate) const fn to_bits(self) -> u64 {
        self.0
    }

    /// Returns the Lamport time, which is zero for [`NONE`](Self::NONE).
    #[must_use]
    pub const fn ltime(self) -> LamportTime {
        LamportTime::new(self.0 >> 1)
    }

    /// Returns `true` for a leave intent.
    #[must_use]
    pub const fn is_leave(self) -> bool {
        self.0 & 1 == 0 && self.0 != 0
    }

    /// Returns this intent with its leave withdrawn, for a member that has returned.
    #[must_use]
    pub const fn withdrawn(self) -> Self {
        Self(self.0 | 1)
    }
}

/// An owned intent, as it is gossiped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct QueuedIntent {
    pub(crate) name: Name,
    pub(crate) intent: Intent,
    pub(crate) prune: bool,
}

impl fmt::Debug for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.is_leave() {
            true => "leave",
            false => "join",
        };
        write!(f, "{what}@{}", self.ltime())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_later_intent_wins_and_a_join_wins_a_tie() {
        let (at5, at6) = (LamportTime::new(5), LamportTime::new(6));
        assert!(Intent::NONE < Intent::leave(LamportTime::new(1)));
        assert!(Intent::leave(at5) < Intent::join(at5));
        assert!(Intent::join(at5) < Intent::leave(at6));
        assert_eq!(Intent::leave(at5).withdrawn(), Intent::join(at5));
    }

    #[test]
    fn time_and_kind_are_kept() {
        let at = LamportTime::new(77);
        assert_eq!(Intent::leave(at).ltime(), at);
        assert_eq!(Intent::join(at).ltime(), at);
        assert!(Intent::leave(at).is_leave());
        assert!(!Intent::join(at).is_leave());
        assert!(!Intent::NONE.is_leave());
        assert!(!Intent::NONE.withdrawn().is_leave());
    }

    #[test]
    fn an_impossible_time_does_not_overflow() {
        let never = LamportTime::new(u64::MAX);
        assert!(Intent::leave(never).is_leave());
        assert!(Intent::leave(never) < Intent::join(never));
    }
}
