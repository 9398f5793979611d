//! Checks whose main rule holds in every phase, whatever the faults.
//!
//! Those that keep a model of the writes also compare it with every copy once the world has converged.

mod admission;
mod clock_skew;
mod cluster_keys;
mod departures;
mod false_failures;
mod key_values;
mod limits;
mod member_events;
mod messages;
mod metrics;
mod outages;
mod queries;
mod reachability;
mod versions;

pub use self::{admission::*, clock_skew::*, cluster_keys::*, false_failures::*, key_values::*};
pub use self::{limits::*, member_events::*, messages::*, metrics::*, queries::*, versions::*};
pub(crate) use departures::Departures;
