//! Text that operators read and write.
//!
//! - `escape`: makes remote text safe to print
//! - `count`: numbers with their nouns
//! - `duration`: durations in Go's syntax, such as `2m30s`
//! - `refusal`: the node's errors in the wording of HashiCorp's agent

mod count;
pub mod duration;
mod escape;
pub(crate) mod refusal;

pub(crate) use count::count;
pub(crate) use escape::{block, json, line, lines, list, without_brackets};
