//! The file format: what a scenario can say, and what each entry means for a world.
//!
//! - `model`: the whole file, as one struct
//! - `tables`, `fault`, `work`: its tables. Each defines its keys, checks them, and applies them to a world.
//! - `values`: the types of values, such as durations and selections of nodes
//! - `parse`: from text to a model
//! - `validate`: the rules that span several tables
//! - `warnings`: the ways in which a valid scenario may test less than it seems to
//! - `plan`: the context in which a fault schedules its operations
//! - `timing`, `naming`: the times and names that follow from a model

pub(super) mod fault;
pub(super) mod invalid;
pub(super) mod model;
mod naming;
mod negligible;
pub(super) mod parse;
pub(super) mod plan;
pub(super) mod tables;
mod timing;
pub(super) mod validate;
pub(super) mod values;
mod warnings;
pub(super) mod work;

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
