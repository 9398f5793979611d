//! Text that operators read and write.
//!
//! - `escape`: makes remote text safe to print
//! - `duration`: durations in Go's syntax, such as `2m30s`
//! - `refusal`: the node's errors in the wording of HashiCorp's agent

pub mod duration;
mod escape;
pub(crate) mod refusal;

pub(crate) use escape::{block, json, line, lines, list, without_brackets};
