//! Invariants that are checked while a world runs.
//!
//! A run goes through phases, which all follow from [`World::healed_since`]:
//!
//! | Phase | Begins | Is held to |
//! |---|---|---|
//! | faults | with any fault or disruptive command | safety: uniqueness, order, versions and bounds |
//! | converging | when the last fault has ended | the same |
//! | converged | after the [`settling_time`] | also equal views, equal state, and no event unaccounted for |
//! | steady | if, in addition, the links lose nothing | also prompt delivery, no repair and exact timeouts |
//!
//! Whatever releases a node from an obligation goes through `World::excuses`, which counts it.
//!
//! [`Admission`], [`Backpressure`], [`Calm`], [`ClockSkew`], [`ClusterKeys`], [`Commands`],
//! [`Coordinates`], [`Freshness`], [`KeyValues`], [`Lifeguard`], [`MemberEvents`], [`Messages`],
//! [`Metrics`], [`NameVotes`], [`QueryOutcomes`] and [`Suspicions`] are optional. All others are on by
//! default; see [`Builder::unchecked`](crate::Builder::unchecked). They never affect the simulation,
//! and they work incrementally, so they scale to 100,000 nodes. [`World::tallies`] shows how much each
//! one judged.

/// Returns a violation with a formatted description.
macro_rules! bail {
    ($($description:tt)*) => { return Err(format!($($description)*)) };
}

/// Implements [`Check::name`] and [`Check::wants`].
macro_rules! describe {
    ($name:expr $(, $($kind:ident)|+)?) => {
        fn name(&self) -> &'static str {
            $name
        }

        fn wants(&self) -> $crate::check::Wants {
            $crate::check::Wants::NOTHING $($(| $crate::check::Wants::$kind)+)?
        }
    };
}
pub(crate) use describe;

mod account;
mod lasting;
mod liveness;
mod obligations;
mod phase;
mod safety;
pub(crate) mod standard;
#[cfg(test)]
mod tests;

#[cfg(doc)]
use crate::world::World;

pub(crate) use crate::world::record::{Ledger, Receipt, Sent, WorkKind};
pub use crate::world::{
    Check, NetworkChange, Observation, Operation, Tally, Views, Wants, What, Wrong,
};
#[doc(hidden)]
pub use crate::world::{NetworkChange as NetworkDeed, Operation as Deed};
pub(crate) use account::{Account, Finding, Violation};
pub(crate) use lasting::{Arrivals, Graph, Journey, Settles};
pub use liveness::*;
pub(crate) use obligations::{Book, Books, Claim, History, Pairs, Standing, Stated, Terms};
pub use phase::settling_time;
pub(crate) use phase::{Phase, longest_suspicion};
pub use safety::*;

/// The description of a violation, if there is one.
pub(crate) type Verdict = Result<(), String>;
