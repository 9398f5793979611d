//! The bandwidth that every host has. Unlike a narrow uplink it is no fault, and it drops nothing.

use crate::rows::grown;

/// The bytes of the Ethernet, IP and transport headers of a packet, roughly.
const HEADERS: u64 = 50;

/// The network interfaces of all hosts.
#[derive(Debug, Clone)]
pub(crate) struct Interfaces {
    bytes_per_second: u64,
    /// When each has sent all that it has queued, in nanoseconds.
    free_at: Vec<u64>,
}

impl Interfaces {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            free_at: Vec::new(),
        }
    }

    /// Queues a packet of `len` bytes, and returns the nanoseconds until it has been sent.
    pub(crate) fn send(&mut self, node: usize, len: usize, now: u64) -> u64 {
        let takes = (len as u64 + HEADERS).saturating_mul(1_000_000_000) / self.bytes_per_second;
        let free_at = grown(&mut self.free_at, node);
        *free_at = (*free_at).max(now).saturating_add(takes);
        *free_at - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_sends_one_packet_after_the_other() {
        let mut interfaces = Interfaces::new(1_000_000);
        assert_eq!(interfaces.send(3, 950, 0), 1_000_000);
        assert_eq!(interfaces.send(3, 950, 0), 2_000_000);
        assert_eq!(interfaces.send(4, 950, 0), 1_000_000);
        assert_eq!(interfaces.send(3, 950, 5_000_000), 1_000_000);
    }
}
