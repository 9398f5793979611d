//! The error for a scenario that cannot be parsed or is out of range.

use std::fmt;

/// A scenario error, naming the key, its value and what was expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid(pub(in crate::scenario) String);

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.trim_end())
    }
}

impl std::error::Error for Invalid {}

impl Invalid {
    pub(in crate::scenario) fn new(key: &str, value: impl fmt::Display, accepted: &str) -> Self {
        Self(format!("{key} is {value}, expected {accepted}"))
    }
}
