//! Decides whether a run has met the expectations of its scenario.
//!
//! - `checks`: which checks the expectations add to a world
//! - `detection`, `marked`, `obligations`: the checks of single expectations
//! - `evidence`: whether each of those is met, violated or undecided
//! - `lasting`, `sides`: the expectations about the time while a network fault lasts
//! - `outcome`: the verdict at the end of a run
//! - `required`: the list of requirements and their results, for reports

mod checks;
mod detection;
mod evidence;
mod lasting;
mod marked;
mod obligations;
mod outcome;
pub(super) mod required;
mod sides;
