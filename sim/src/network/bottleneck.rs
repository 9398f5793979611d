//! Links of limited bandwidth that many nodes share, such as the one between two sites.

use super::Traffic;
use super::links::Paths;
use super::packet::{frame_size, sending_time};
use crate::faults::FaultCounts;

/// A link that all traffic between two sets of nodes shares, for
/// [`World::add_bottleneck`](crate::World::add_bottleneck).
///
/// Each direction has the full bandwidth, and a queue that drops the packets that do not fit.
/// Packets count with their Ethernet, IP and transport headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bottleneck {
    paths: Paths,
    traffic: Traffic,
    bytes_per_second: u64,
    queue: u64,
    /// Whether the checks allow for it.
    is_fault: bool,
}

impl Bottleneck {
    pub(crate) const DEFAULT_QUEUE: u64 = 65_536;

    /// Limits both directions. A bandwidth of zero counts as one byte per second.
    pub fn between(
        one: impl IntoIterator<Item = usize>,
        other: impl IntoIterator<Item = usize>,
        bytes_per_second: u64,
    ) -> Self {
        Self {
            paths: Paths {
                from: one.into_iter().collect(),
                to: other.into_iter().collect(),
                both_ways: true,
            },
            traffic: Traffic::All,
            bytes_per_second,
            queue: Self::DEFAULT_QUEUE,
            is_fault: true,
        }
    }

    /// Limits only the direction from `from` to `to`.
    pub fn one_way(
        from: impl IntoIterator<Item = usize>,
        to: impl IntoIterator<Item = usize>,
        bytes_per_second: u64,
    ) -> Self {
        let mut bottleneck = Self::between(from, to, bytes_per_second);
        bottleneck.paths.both_ways = false;
        bottleneck
    }

    /// Sets the size of the queue in bytes. An idle link takes a packet of any size. Default: 65,536.
    #[must_use]
    pub fn queue(mut self, bytes: u64) -> Self {
        self.queue = bytes;
        self
    }

    /// Restricts the limit to one kind of traffic.
    #[must_use]
    pub fn only(mut self, traffic: Traffic) -> Self {
        self.traffic = traffic;
        self
    }

    /// Declares the link a part of the healthy network, so that the [checks](crate::check) require
    /// every guarantee across it. Otherwise it is a fault, and the world is not healed while it exists.
    #[must_use]
    pub fn healthy(mut self) -> Self {
        self.is_fault = false;
        self
    }

    fn carries(&self, (from, to): (usize, usize), traffic: Traffic) -> bool {
        self.traffic.includes(traffic) && self.paths.leads(from, to)
    }
}

/// Identifies a [`Bottleneck`] for [`World::remove_bottleneck`](crate::World::remove_bottleneck).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BottleneckId(u32);

#[derive(Debug, Clone)]
struct Entry {
    id: BottleneckId,
    link: Bottleneck,
    /// When the queue of each direction is empty.
    free_at: [u64; 2],
}

/// The bottlenecks of a network. Times are in nanoseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Bottlenecks {
    entries: Vec<Entry>,
    next_id: u32,
    /// When the queues of those that have been removed are empty.
    drained_at: u64,
}

impl Bottlenecks {
    pub(super) fn add(&mut self, link: Bottleneck) -> BottleneckId {
        let id = BottleneckId(self.next_id);
        self.next_id += 1;
        let free_at = [0; 2];
        self.entries.push(Entry { id, link, free_at });
        id
    }

    pub(super) fn remove(&mut self, id: BottleneckId) {
        if let Some(index) = self.entries.iter().position(|entry| entry.id == id) {
            let [there, back] = self.entries.remove(index).free_at;
            self.drained_at = self.drained_at.max(there).max(back);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn has_fault(&self) -> bool {
        self.entries.iter().any(|entry| entry.link.is_fault)
    }

    /// Returns `true` if a fault limits the datagrams on this path.
    pub(super) fn has_fault_on(&self, path: (usize, usize)) -> bool {
        let mut links = self.entries.iter().map(|entry| &entry.link);
        links.any(|link| link.is_fault && link.carries(path, Traffic::Datagrams))
    }

    pub(super) const fn drained_at(&self) -> u64 {
        self.drained_at
    }

    /// Queues a packet at each bottleneck of its path. Returns the delay of the slowest, or `None`
    /// if a queue is full.
    #[inline]
    pub(super) fn send(
        &mut self,
        path: (usize, usize),
        traffic: Traffic,
        len: usize,
        now: u64,
        faults: &mut FaultCounts,
    ) -> Option<u64> {
        let mut longest = 0;
        for Entry { link, free_at, .. } in &mut self.entries {
            if !link.carries(path, traffic) {
                continue;
            }
            let is_forward = link.paths.from.contains(path.0) && link.paths.to.contains(path.1);
            let free_at = &mut free_at[usize::from(is_forward)];
            let wait = free_at.saturating_sub(now);
            let sending = sending_time(frame_size(traffic, len), link.bytes_per_second);
            let delay = wait.saturating_add(sending);
            if wait > 0 && delay > sending_time(link.queue, link.bytes_per_second) {
                faults.bottleneck_overflows += 1;
                return None;
            }
            faults.bottleneck_packets += 1;
            *free_at = now.saturating_add(delay);
            longest = longest.max(delay);
        }
        Some(longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn all_nodes_of_a_side_share_one_bounded_queue() {
        let mut all = Bottlenecks::default();
        let id = all.add(Bottleneck::between(0..2, 2..4, 1_000).queue(2_500));
        let mut faults = FaultCounts::default();
        let mut send = |path, now| all.send(path, Traffic::Datagrams, 958, now, &mut faults);
        assert_eq!(send((0, 2), 0), Some(SECOND));
        assert_eq!(send((1, 3), 0), Some(2 * SECOND));
        assert_eq!(send((0, 3), 0), None, "the queue is full");
        assert_eq!(send((3, 0), 0), Some(SECOND), "the other direction");
        assert_eq!(send((0, 1), 0), Some(0), "within a side");
        assert_eq!(send((0, 3), SECOND), Some(2 * SECOND));
        assert_eq!(
            (faults.bottleneck_packets, faults.bottleneck_overflows),
            (4, 1)
        );
        all.remove(id);
        assert_eq!(all.drained_at(), 3 * SECOND);
    }
}
