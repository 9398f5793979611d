//! The public types of a scenario, which convert to and from the [`Model`](crate::scenario::format::model::Model).
//!
//! Most of them are exhaustive structs, so they cannot gain a field, and each holds a subset of the keys
//! of its table. They have no logic of their own. [`Trial`] keeps the remaining keys.

mod entries;
mod scenario;
mod settings;
mod subset;
mod tables;
mod trial;

pub use entries::{Fault, HostFault, Work, Workload};
#[expect(deprecated)]
pub use scenario::shrink;
pub use scenario::{Scenario, Shrunk};
pub use settings::Settings;
pub use tables::{Cluster, Distances, Expect, Network};
pub use trial::Trial;
