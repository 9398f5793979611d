//! Searches for the faults that make one figure of a scenario worst.
//!
//! - `figure`, `gauge`: the figures, and the check that measures them
//! - `budget`: how many members and links the faults may strike
//! - `ailment`: the kinds of fault, each with a scale of severity
//! - `candidate`: a set of faults within the budget, and the changes to it
//! - `search`: keeps the worst candidates, and derives new ones from them
//!
//! The search only proposes scenarios, in batches. Its caller measures them, on as many threads as it likes.

mod ailment;
mod budget;
mod candidate;
mod figure;
mod gauge;
mod search;
#[cfg(test)]
mod tests;

pub use budget::Budget;
pub use figure::{Among, Figure, Reading};
pub use search::{Goal, Measure, Search};
