//! The types of values that several tables share.

pub(in crate::scenario) mod keys;
pub(in crate::scenario) mod nodes;
pub(in crate::scenario) mod times;
pub(in crate::scenario) mod units;
