//! `[hosts]`: the bandwidth, the processing cost, the socket buffers and the kernel of every host.

use serde::{Deserialize, Serialize};

use crate::World;
use crate::hosts::Processing;
use crate::network::link::nanos;
use crate::network::packet::{DEFAULT_RECEIVE_BUFFER, DEFAULT_SEND_BUFFER};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::values::units::Span;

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
    /// The bytes of datagrams that can wait for the bandwidth.
    send_buffer: Option<usize>,
    /// The bytes of datagrams that can wait for the node.
    receive_buffer: Option<usize>,
    /// Whether streams repeat a handshake and a lone packet as soon as Linux does.
    #[serde(default, skip_serializing_if = "is_default")]
    linux_retries: bool,
    /// Whether the hosts of a region share a subnet, where datagrams to a dead host wait in the send buffer.
    #[serde(default, skip_serializing_if = "is_default")]
    subnet: bool,
}

impl Hardware {
    pub(in crate::scenario) fn validate(&self) -> Result<(), Invalid> {
        let buffers = [
            ("hosts.send_buffer", self.send_buffer),
            ("hosts.receive_buffer", self.receive_buffer),
        ];
        for (key, bytes) in buffers {
            if let Some(bytes @ ..2_048) = bytes {
                return Err(Invalid::new(key, bytes, "2048 bytes or more"));
            }
        }
        if let (Some(bytes), None) = (self.send_buffer, self.bytes_per_second) {
            let expected = "none without `hosts.bytes_per_second`";
            return Err(Invalid::new("hosts.send_buffer", bytes, expected));
        }
        if self.subnet && self.bytes_per_second.is_none() {
            let expected = "false without `hosts.bytes_per_second`";
            return Err(Invalid::new("hosts.subnet", true, expected));
        }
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
    pub(in crate::scenario) fn apply(&self, world: &mut World) {
        if let Some(bytes_per_second) = self.bytes_per_second {
            let send_buffer = self.send_buffer.unwrap_or(DEFAULT_SEND_BUFFER);
            world.network.set_bandwidth(bytes_per_second, send_buffer);
        }
        world.network.has_linux_retries = self.linux_retries;
        world.network.has_subnets = self.subnet;
        let processing = Processing {
            per_input: nanos(self.per_input.unwrap_or_default().0),
            per_kilobyte: nanos(self.per_kilobyte.unwrap_or_default().0),
        };
        for host in world.hosts.iter_mut() {
            host.set_processing(processing);
            host.receive_buffer = self.receive_buffer.unwrap_or(DEFAULT_RECEIVE_BUFFER);
        }
    }
}
