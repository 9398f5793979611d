//! A fault that was inferred from the records, and the failures that it explains.

use std::collections::BTreeSet;

use super::evidence::Verdict;

/// The effects of an outage appear within this many probe intervals of its start or end.
pub(super) const DELAY_PROBES: f64 = 10.0;

/// An inferred fault. Times are seconds since the earliest record.
#[derive(Debug, Clone)]
pub(super) struct Outage {
    pub(super) kind: Kind,
    /// The affected hosts, or one side of a partition.
    pub(super) nodes: BTreeSet<usize>,
    pub(super) from: f64,
    /// `None` if it outlasted the records.
    pub(super) until: Option<f64>,
    /// Whether the kind is a guess, because no unreachable member left a record.
    pub(super) guessed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Pause,
    /// A crash or a power loss. Only connection attempts tell them apart.
    Stop,
    Crash,
    PowerOff,
    /// If `one_way`, only traffic from [`Outage::nodes`] is blocked.
    Partition {
        one_way: bool,
        streams: Streams,
    },
}

/// What a partition does to connections across it. It always blocks datagrams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Streams {
    Dropped,
    Rejected,
    /// Only one side can open them, as behind a stateful firewall.
    HalfOpen,
    Open,
}

impl Outage {
    /// Returns `true` if it was in effect at any time in `from..=until`.
    pub(super) fn overlaps(&self, from: f64, until: f64) -> bool {
        self.from <= until && self.until.is_none_or(|end| end >= from)
    }

    /// Returns `true` if it keeps two members from exchanging messages.
    pub(super) fn separates(&self, one: usize, other: usize) -> bool {
        let (one, other) = (self.nodes.contains(&one), self.nodes.contains(&other));
        match self.kind {
            Kind::Partition { .. } => one != other,
            _ => one || other,
        }
    }

    /// Returns `true` if a verdict is its direct result, or a stale one that spread when it ended.
    pub(super) fn explains(&self, verdict: &Verdict, probe: f64) -> bool {
        let Verdict {
            by,
            member,
            suspected,
            failed,
            ..
        } = *verdict;
        let aftermath = |end| (end - probe..end + DELAY_PROBES / 2.0 * probe).contains(&failed);
        match self.kind {
            Kind::Partition { .. } if self.until.is_some_and(aftermath) => true,
            _ => {
                self.separates(by, member)
                    && self.overlaps(suspected - DELAY_PROBES / 2.0 * probe, failed)
            }
        }
    }
}
