//! Tools that explain or measure runs. The crate root re-exports each of them.

pub mod lifeguard;
pub mod postmortem;
pub mod replay;
