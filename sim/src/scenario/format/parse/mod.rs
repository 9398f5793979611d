//! Turns the text of a scenario into a model, and explains its mistakes.

mod inherit;
mod mistakes;
pub(in crate::scenario) mod overrides;
pub(in crate::scenario) mod selector;
pub(in crate::scenario) mod wording;
