//! `[hosts]`: the bandwidth and the processing cost of every host. Without them, both are free.

use serde::{Deserialize, Serialize};

use super::{Invalid, Span};
use crate::World;
use crate::hosts::Processing;
use crate::network::link::nanos;

/// What all hosts have in common. It is no fault, so the checks hold such hosts to every guarantee.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hardware {
    /// The outgoing bandwidth.
    bytes_per_second: Option<u64>,
    /// The time to handle a datagram or a part of a stream.
    per_input: Option<Span>,
    /// The additional time for each 1,000 bytes of it.
    per_kilobyte: Option<Span>,
}

impl Hardware {
    pub(super) fn validate(&self) -> Result<(), Invalid> {
        match self.bytes_per_second {
            Some(bytes) if bytes < 1_000 => Err(Invalid::new(
                "hosts.bytes_per_second",
                bytes,
                "1000 or more, such as 125000000 for 1 Gbit/s",
            )),
            _ => Ok(()),
        }
    }

    /// Configures a world whose nodes have not started.
    pub(super) fn apply(&self, world: &mut World) {
        if let Some(bytes_per_second) = self.bytes_per_second {
            world.network.set_bandwidth(bytes_per_second);
        }
        let processing = Processing {
            per_input: nanos(self.per_input.unwrap_or_default().0),
            per_kilobyte: nanos(self.per_kilobyte.unwrap_or_default().0),
        };
        for host in world.hosts.iter_mut() {
            host.set_processing(processing);
        }
    }
}
