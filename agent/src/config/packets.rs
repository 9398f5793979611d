//! The key for the size of datagrams.

use std::ops::RangeInclusive;

use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serf_core::Config;

use super::object::take;

/// From what every IPv4 path can carry to the largest UDP payload.
const PACKET_SIZES: RangeInclusive<usize> = 508..=65_507;

/// The packet size that one configuration source sets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Packets {
    packet_size: Option<usize>,
}

impl Packets {
    /// Takes its key out of a configuration.
    ///
    /// # Errors
    /// Fails if the value is not a number in the allowed range.
    pub(super) fn take_from(given: &mut Map<String, Value>) -> serde_json::Result<Self> {
        let packets = take(given, &["packet_size"], Self::merge)?;
        let (size, min, max) = (packets.size(), PACKET_SIZES.start(), PACKET_SIZES.end());
        if !PACKET_SIZES.contains(&size) {
            let message = format!("packet_size is {size}; expected {min} to {max} bytes");
            return Err(serde_json::Error::custom(message));
        }
        Ok(packets)
    }

    pub(super) fn merge(self, later: Self) -> Self {
        let packet_size = later.packet_size.or(self.packet_size);
        Self { packet_size }
    }

    pub(super) fn with_defaults(self) -> Self {
        let packet_size = Some(self.size());
        Self { packet_size }
    }

    /// Returns the largest UDP payload, in bytes.
    pub(crate) fn size(self) -> usize {
        self.packet_size.unwrap_or(Config::lan().packet_budget)
    }
}
