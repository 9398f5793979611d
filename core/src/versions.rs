//! Protocol versions and their compatibility.

use serde::{Deserialize, Serialize};

/// The protocol versions a member speaks (wire-protocol reference, section 5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Versions {
    /// Oldest gossip protocol understood.
    pub protocol_min: u8,
    /// Newest gossip protocol understood.
    pub protocol_max: u8,
    /// Gossip protocol spoken.
    pub protocol_cur: u8,
    /// Oldest Serf protocol understood.
    pub delegate_min: u8,
    /// Newest Serf protocol understood.
    pub delegate_max: u8,
    /// Serf protocol spoken.
    pub delegate_cur: u8,
}

impl Versions {
    /// The versions of this implementation.
    pub const CURRENT: Self = Self {
        protocol_min: 1,
        protocol_max: 5,
        protocol_cur: 2,
        delegate_min: 2,
        delegate_max: 5,
        delegate_cur: 5,
    };

    /// Returns `true` if a node with these versions can communicate with the other.
    pub(crate) const fn understands(self, other: Self) -> bool {
        self.protocol_min <= other.protocol_cur
            && other.protocol_cur <= self.protocol_max
            && self.delegate_min <= other.delegate_cur
            && other.delegate_cur <= self.delegate_max
    }

    /// Decodes the six advertised numbers, in the order of the fields.
    #[inline(always)]
    pub(crate) const fn from_bytes(bytes: [u8; 6]) -> Self {
        let [protocol_min, protocol_max, protocol_cur, ..] = bytes;
        let [.., delegate_min, delegate_max, delegate_cur] = bytes;
        Self {
            protocol_min,
            protocol_max,
            protocol_cur,
            delegate_min,
            delegate_max,
            delegate_cur,
        }
    }

    #[inline(always)]
    pub(crate) const fn to_bytes(self) -> [u8; 6] {
        [
            self.protocol_min,
            self.protocol_max,
            self.protocol_cur,
            self.delegate_min,
            self.delegate_max,
            self.delegate_cur,
        ]
    }

    /// The first Serf protocol version with tags. Older ones advertise only a role.
    pub(crate) const TAGS_SINCE: u8 = 3;

    /// The first Serf protocol version with queries.
    pub(crate) const QUERIES_SINCE: u8 = 4;

    /// Returns the current versions with another Serf protocol, or `None` unless it is 2 to 5.
    ///
    /// Below 4, a node cannot send queries. Below 3, it advertises only the `role` tag. It still
    /// accepts all messages.
    #[must_use]
    pub fn speaking(protocol: u8) -> Option<Self> {
        let current = Self::CURRENT;
        (current.delegate_min..=current.delegate_max)
            .contains(&protocol)
            .then_some(Self {
                delegate_cur: protocol,
                ..current
            })
    }
}

/// The protocol versions that a set of members uses and supports (wire-protocol reference, section
/// 5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRange {
    /// The highest minimum and the lowest maximum version of the live members.
    protocol: (u8, u8),
    delegate: (u8, u8),
    /// The lowest and the highest version that any member uses.
    protocol_spoken: (u8, u8),
    delegate_spoken: (u8, u8),
}

impl VersionRange {
    /// The range of an empty set.
    pub const EMPTY: Self = Self {
        protocol: (0, u8::MAX),
        delegate: (0, u8::MAX),
        protocol_spoken: (u8::MAX, 0),
        delegate_spoken: (u8::MAX, 0),
    };

    /// Adds a member's versions.
    pub fn add(&mut self, v: Versions, alive: bool) {
        if alive {
            let (min, max) = self.protocol;
            self.protocol = (min.max(v.protocol_min), max.min(v.protocol_max));
            let (min, max) = self.delegate;
            self.delegate = (min.max(v.delegate_min), max.min(v.delegate_max));
        }
        let (min, max) = self.protocol_spoken;
        self.protocol_spoken = (min.min(v.protocol_cur), max.max(v.protocol_cur));
        let (min, max) = self.delegate_spoken;
        self.delegate_spoken = (min.min(v.delegate_cur), max.max(v.delegate_cur));
    }

    /// Adds the members of another range.
    pub fn merge(&mut self, other: Self) {
        let narrow = |a: (u8, u8), b: (u8, u8)| (a.0.max(b.0), a.1.min(b.1));
        let widen = |a: (u8, u8), b: (u8, u8)| (a.0.min(b.0), a.1.max(b.1));
        self.protocol = narrow(self.protocol, other.protocol);
        self.delegate = narrow(self.delegate, other.delegate);
        self.protocol_spoken = widen(self.protocol_spoken, other.protocol_spoken);
        self.delegate_spoken = widen(self.delegate_spoken, other.delegate_spoken);
    }

    /// Returns `true` if every live member supports every version in use.
    #[must_use]
    pub const fn is_compatible(&self) -> bool {
        self.protocol.0 <= self.protocol_spoken.0
            && self.protocol_spoken.1 <= self.protocol.1
            && self.delegate.0 <= self.delegate_spoken.0
            && self.delegate_spoken.1 <= self.delegate.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(min: u8, max: u8, cur: u8) -> Versions {
        Versions {
            protocol_min: min,
            protocol_max: max,
            protocol_cur: cur,
            ..Versions::CURRENT
        }
    }

    #[test]
    fn members_with_overlapping_ranges_are_compatible() {
        let mut range = VersionRange::EMPTY;
        range.add(versions(1, 5, 2), true);
        range.add(versions(2, 7, 3), true);
        assert!(range.is_compatible());
    }

    #[test]
    fn a_member_that_speaks_what_another_does_not_understand_is_incompatible() {
        let mut range = VersionRange::EMPTY;
        range.add(versions(1, 5, 2), true);
        range.add(versions(1, 9, 6), true);
        assert!(!range.is_compatible());
    }

    #[test]
    fn a_dead_member_does_not_narrow_the_range_but_must_lie_in_it() {
        let mut range = VersionRange::EMPTY;
        range.add(versions(1, 5, 2), true);
        range.add(versions(2, 2, 2), false);
        assert!(range.is_compatible());
        range.add(versions(1, 9, 9), false);
        assert!(!range.is_compatible());
    }
}
