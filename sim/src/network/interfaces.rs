//! The bandwidth that every host has. Unlike a narrow uplink, it is no fault.
//!
//! As in Linux, each socket bounds its own part of the queue: datagrams by the send buffer, and a
//! stream by waiting for its packets to leave.

use std::collections::VecDeque;

use super::Traffic;
use super::packet::{buffer_size, frame_size, sending_time};
use crate::rows::grown;

/// The nanoseconds of a system call that sends a datagram. A simulated node sends any number at one
/// instant, but a real one cannot fill the buffer of an interface that is faster than this.
const SEND_CALL: u64 = 5_000;

/// The network interfaces of all hosts.
#[derive(Debug, Clone)]
pub(crate) struct Interfaces {
    bytes_per_second: u64,
    send_buffer: usize,
    all: Vec<Interface>,
}

/// The queue of one host. Times are in nanoseconds.
#[derive(Debug, Clone, Default)]
struct Interface {
    /// When it has sent all that it has queued.
    free_at: u64,
    /// When the last call to send a datagram has returned.
    called_at: u64,
    /// When each datagram in the send buffer leaves, and its size there.
    datagrams: VecDeque<(u64, usize)>,
    buffered: usize,
}

impl Interface {
    fn queue(&mut self, takes: u64, now: u64) -> u64 {
        self.free_at = self.free_at.max(now).saturating_add(takes);
        self.free_at - now
    }
}

impl Interfaces {
    pub(crate) fn new(bytes_per_second: u64, send_buffer: usize) -> Self {
        Self {
            bytes_per_second,
            send_buffer,
            all: Vec::new(),
        }
    }

    /// Returns the nanoseconds until a datagram has been sent, or `None` if the send buffer is full.
    pub(crate) fn datagram(&mut self, node: usize, len: usize, now: u64) -> Option<u64> {
        let interface = grown(&mut self.all, node);
        interface.called_at = interface.called_at.max(now).saturating_add(SEND_CALL);
        while let Some(&(leaves, size)) = interface.datagrams.front()
            && leaves <= interface.called_at
        {
            interface.datagrams.pop_front();
            interface.buffered -= size;
        }
        if interface.buffered >= self.send_buffer {
            return None;
        }
        let takes = sending_time(frame_size(Traffic::Datagrams, len), self.bytes_per_second);
        let delay = interface.queue(takes, now);
        let size = buffer_size(len);
        interface.datagrams.push_back((interface.free_at, size));
        interface.buffered += size;
        Some(delay)
    }

    /// Like [`datagram`](Self::datagram), for a packet of a stream, which is never dropped.
    pub(crate) fn segment(&mut self, node: usize, len: usize, now: u64) -> u64 {
        let takes = sending_time(frame_size(Traffic::Streams, len), self.bytes_per_second);
        grown(&mut self.all, node).queue(takes, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_sends_one_packet_after_the_other_until_its_buffer_is_full() {
        let mut interfaces = Interfaces::new(1_000_000, 2 * buffer_size(958));
        assert_eq!(interfaces.datagram(3, 958, 0), Some(1_000_000));
        assert_eq!(interfaces.datagram(3, 958, 0), Some(2_000_000));
        assert_eq!(interfaces.datagram(3, 958, 0), None);
        assert_eq!(interfaces.segment(3, 934, 0), 3_000_000);
        assert_eq!(interfaces.datagram(4, 958, 0), Some(1_000_000));
        assert_eq!(interfaces.datagram(3, 958, 5_000_000), Some(1_000_000));
    }

    #[test]
    fn a_burst_does_not_fill_the_buffer_of_a_fast_interface() {
        let mut interfaces = Interfaces::new(125_000_000, 10_000);
        assert!((0..1_000).all(|_| interfaces.datagram(0, 100, 0).is_some()));
    }
}
