//! The status of a member, as operators see it.

use core::fmt;

use serde::{Deserialize, Serialize};

/// The status of a member as operators see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The member is alive, but may be [suspected](crate::Member::suspected).
    Alive,
    /// The member has announced its intent to leave.
    Leaving,
    /// The member left gracefully, or was forced to leave.
    Left,
    /// The member stopped responding.
    Failed,
}

impl Status {
    /// Returns the name used in command output and RPC.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Leaving => "leaving",
            Self::Left => "left",
            Self::Failed => "failed",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
