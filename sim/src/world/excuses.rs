//! Every reason for which a check does not hold a run to an obligation, and how often each was granted.
//!
//! A check that judges nothing passes. The counts show how much was left unjudged, and why.

use std::cell::Cell;

use super::World;

/// Defines an enum whose variants have a description each.
macro_rules! described {
    ($(#[$doc:meta])* $name:ident { $($variant:ident => $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $name {
            $(#[doc = $text] $variant,)*
        }

        impl $name {
            const TEXTS: &[&str] = &[$($text),*];
        }
    };
}

described! {
    /// A kind of obligation.
    Duty {
        Check => "standard checks",
        World => "full checks of the world",
        Convergence => "deadlines for convergence",
        LastingFault => "lasting faults",
        View => "views during a lasting fault",
        EventInTime => "events in time",
        LateNode => "nodes that lack an event at its deadline",
        QueryInTime => "queries in time",
        QueryComplete => "queries without a silent member",
        CatchUp => "catch-ups",
        Repair => "lasting differences between views",
        Guarantee => "verdicts under the guarantee",
        Verdict => "verdicts on running members",
        ShortestSuspicion => "minimums of a suspicion",
        LongestSuspicion => "maximums of a suspicion",
        StatedDeadline => "stated deadlines at each node",
        PairWork => "work between pairs",
        PairDetection => "detections between pairs",
        PairPatience => "verdicts between pairs",
    }
}

described! {
    /// A reason for which an obligation does not apply.
    Excuse {
        Unchecked => "switched off",
        Named => "named in `except`",
        Unhealed => "a fault lasts",
        Converging => "a fault has just ended",
        Lossy => "the links lose packets",
        NetworkChanged => "the network was cut or changed",
        Intervention => "an operator intervened",
        Replay => "a datagram was replayed",
        Saturation => "a node was saturated",
        Uncovered => "outside the guarantee",
        ReportsCutOff => "the node reports that it is cut off",
        Stopped => "a node stopped or left",
        Rejoining => "a node had just started",
        Unlisted => "most nodes did not list its address yet",
        NoMember => "a node was refused or shared its name",
        Unresponsive => "a node was unresponsive",
        Unhealthy => "a node was unhealthy",
        ManySick => "over a quarter of the members were sick",
        NoPath => "there was no path",
        PoorPath => "the path was poor",
        Minority => "most nodes had a poor path to it",
        NoCommonKey => "there was no common key",
        StaleClock => "the sender's event clock was behind",
        Gossip => "gossip promises less",
        Filtered => "it had a tag filter or a timeout of its own",
        Batches => "another node timed it",
        ManySuspects => "there can be many suspects",
        OtherFaults => "it was not a lone failure",
    }
}

/// By duty: the obligations that each excuse has released, and then all that were counted.
#[derive(Debug, Default)]
pub(super) struct Excuses([[Cell<u64>; TOTAL + 1]; Duty::TEXTS.len()]);

const TOTAL: usize = Excuse::TEXTS.len();

impl Excuse {
    /// Returns the first excuse whose condition holds.
    pub(crate) fn first(all: impl IntoIterator<Item = (bool, Self)>) -> Option<Self> {
        all.into_iter()
            .find_map(|(holds, excuse)| holds.then_some(excuse))
    }
}

impl World {
    /// Counts one obligation, and returns `true` if it has an excuse. The caller judges it otherwise.
    pub(crate) fn excuses(&self, duty: Duty, excuse: Option<Excuse>) -> bool {
        let counts = &self.excuses.0[duty as usize];
        counts[TOTAL].update(|count| count + 1);
        if let Some(excuse) = excuse {
            counts[excuse as usize].update(|count| count + 1);
        }
        excuse.is_some()
    }

    /// Returns the obligations under the name of their duty, and the excused ones under `DUTY: EXCUSE`.
    pub(crate) fn excuse_counts(&self) -> Vec<(String, u64)> {
        let mut all = Vec::new();
        for (duty, counts) in Duty::TEXTS.iter().zip(&self.excuses.0) {
            all.push(((*duty).to_owned(), counts[TOTAL].get()));
            let granted = Excuse::TEXTS.iter().zip(counts);
            all.extend(granted.map(|(excuse, count)| (format!("{duty}: {excuse}"), count.get())));
        }
        all.retain(|(_, count)| *count > 0);
        all
    }
}
