//! The rules of a valid scenario that span several tables.

pub(in crate::scenario) mod effect;
pub(in crate::scenario) mod payload;
pub(in crate::scenario) mod size;
