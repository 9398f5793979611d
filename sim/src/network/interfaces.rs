//! The bandwidth that every host has. Unlike a narrow uplink, it is no fault.
//!
//! As in Linux, each socket bounds its own part of the queue: datagrams by the send buffer, and a
//! stream by waiting for its packets to leave.

use std::collections::VecDeque;

use super::Traffic;
use super::packet::{DEFAULT_SEND_BUFFER, buffer_size, frame_size, sending_time};
use crate::rows::grown;

/// The nanoseconds of a system call that sends a datagram. A simulated node sends any number at one
/// instant, but a real one cannot fill the buffer of an interface that is faster than this.
const SEND_CALL: u64 = 5_000;

/// The nanoseconds for which Linux asks for a neighbour by ARP. It then drops what has waited for the answer.
const RESOLUTION: u64 = 3_000_000_000;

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
    /// The neighbours that it is asking for, oldest first.
    unresolved: VecDeque<Unresolved>,
    buffered: usize,
}

/// A neighbour that does not answer.
#[derive(Debug, Clone)]
struct Unresolved {
    node: usize,
    until: u64,
    /// The part of the send buffer that the datagrams to it take.
    size: usize,
}

impl Interface {
    /// Spends the time of a call to send. Returns `false` if the send buffer is full.
    fn call(&mut self, send_buffer: usize, now: u64) -> bool {
        self.called_at = self.called_at.max(now).saturating_add(SEND_CALL);
        while let Some(&(leaves, size)) = self.datagrams.front()
            && leaves <= self.called_at
        {
            self.datagrams.pop_front();
            self.buffered -= size;
        }
        while let Some(&Unresolved { until, size, .. }) = self.unresolved.front()
            && until <= self.called_at
        {
            self.unresolved.pop_front();
            self.buffered -= size;
        }
        self.buffered < send_buffer
    }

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
        if !interface.call(self.send_buffer, now) {
            return None;
        }
        let takes = sending_time(frame_size(Traffic::Datagrams, len), self.bytes_per_second);
        let delay = interface.queue(takes, now);
        let size = buffer_size(len);
        interface.datagrams.push_back((interface.free_at, size));
        interface.buffered += size;
        Some(delay)
    }

    /// Keeps a datagram to a dead neighbour in the send buffer. Returns `false` if that is full.
    pub(crate) fn hold(&mut self, (from, to): (usize, usize), len: usize, now: u64) -> bool {
        let interface = grown(&mut self.all, from);
        if !interface.call(self.send_buffer, now) {
            return false;
        }
        let size = buffer_size(len);
        match interface.unresolved.iter_mut().find(|it| it.node == to) {
            // The queue of one neighbour has the default size of a send buffer, and then drops its oldest.
            Some(known) if known.size + size > DEFAULT_SEND_BUFFER => return true,
            Some(known) => known.size += size,
            None => interface.unresolved.push_back(Unresolved {
                node: to,
                until: interface.called_at.saturating_add(RESOLUTION),
                size,
            }),
        }
        interface.buffered += size;
        true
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
    fn datagrams_to_dead_neighbours_fill_the_buffer_for_three_seconds() {
        let mut interfaces = Interfaces::new(125_000_000, 3 * buffer_size(100));
        for (to, now) in [(1, 0), (2, 0), (1, RESOLUTION / 2)] {
            assert!(interfaces.hold((0, to), 100, now));
        }
        assert_eq!(interfaces.datagram(0, 100, RESOLUTION - 1_000_000), None);
        assert!(
            interfaces
                .datagram(0, 100, RESOLUTION + 1_000_000)
                .is_some()
        );
        assert_eq!(interfaces.all[0].buffered, buffer_size(100));
    }

    #[test]
    fn one_dead_neighbour_does_not_fill_a_large_buffer() {
        let mut interfaces = Interfaces::new(125_000_000, 2 * DEFAULT_SEND_BUFFER);
        assert!((0..1_000).all(|_| interfaces.hold((0, 1), 1_400, 0)));
    }

    #[test]
    fn a_burst_does_not_fill_the_buffer_of_a_fast_interface() {
        let mut interfaces = Interfaces::new(125_000_000, 10_000);
        assert!((0..1_000).all(|_| interfaces.datagram(0, 100, 0).is_some()));
    }
}
