//! What differs between a real host and a simulated one.

use std::io;
use std::net::IpAddr;

use super::advertise;
use crate::files::Writing;

/// The kind of host that a node runs on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Machine {
    System,
    Simulated(IpAddr),
}

impl Machine {
    /// Returns the addresses that a node may advertise, in order of preference.
    pub(crate) fn advertisable(self) -> io::Result<Vec<IpAddr>> {
        match self {
            Self::System => advertise::advertisable(),
            Self::Simulated(ip) => Ok(vec![ip]),
        }
    }

    pub(crate) fn interfaces(self) -> io::Result<Vec<IpAddr>> {
        match self {
            Self::System => advertise::interfaces(),
            Self::Simulated(ip) => Ok(vec![ip]),
        }
    }

    pub(crate) fn writing(self) -> Writing {
        match self {
            Self::System => Writing::Background,
            Self::Simulated(_) => Writing::Inline,
        }
    }
}
