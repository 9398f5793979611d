//! The delay, loss and corruption of one datagram.
//!
//! Delays are in nanoseconds. `nth` numbers the packets that the sender sends at one instant.

use serf_core::Instant;

use super::medium::Old;
use super::{Network, Ratio, Traffic};
use crate::rng::Draws;

/// The time that a datagram spends in each queue of its path.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Queued {
    pub(crate) uplink: u64,
    pub(crate) interface: u64,
    pub(crate) shared: u64,
}

impl Network {
    /// The fast path of [`datagram`](Self::datagram). Returns `None` if a fault is possible.
    #[inline]
    pub(crate) fn plain_datagram(
        &self,
        (from, to): (usize, usize),
        len: usize,
        now: u64,
        nth: u32,
    ) -> Option<u64> {
        let plain = self.plain.as_ref().filter(|plain| len <= plain.mtu)?;
        let draws = &mut Draws::new(self.seed, from as u32, to as u32, now, nth);
        Some(plain.sample(draws))
    }

    /// Returns the delays of a datagram and of its duplicate, if they arrive. May damage it.
    pub(crate) fn datagram(
        &mut self,
        (from, to): (usize, usize),
        payload: &mut Vec<u8>,
        now: u64,
        nth: u32,
    ) -> [Option<u64>; 2] {
        let waits = self.uplinks.datagram(from, payload.len(), now);
        let Some(wait) = waits else {
            self.faults.uplink_overflows += 1;
            return [None, None];
        };
        let Some(sending) = self.sending(from, payload.len(), now) else {
            self.faults.socket_overflows += 1;
            return [None, None];
        };
        if !self.passes(from, to, Traffic::Datagrams) {
            self.faults.cut_datagrams += 1;
            return [None, None];
        }
        let faults = &mut self.faults;
        let shared =
            self.bottlenecks
                .send((from, to), Traffic::Datagrams, payload.len(), now, faults);
        let Some(shared) = shared else {
            return [None, None];
        };
        self.queued = Queued {
            uplink: wait,
            interface: sending,
            shared,
        };
        // The queues of a path send at the same time, so the slowest decides.
        let queued = wait.max(sending).max(shared);
        let link = self.links.of(from, to, Traffic::Datagrams);
        self.faults.link_fault_datagrams += u64::from(!std::ptr::eq(link, &self.links.default));
        let draws = &mut Draws::new(self.seed, from as u32, to as u32, now, nth);
        if let Some(burst) = &link.burst
            && self.bursts.is_bad(burst, self.seed, (from, to), now)
            && burst.loss.hits(draws)
        {
            self.faults.burst_losses += 1;
            return [None, None];
        }
        let mut times = link.datagram(payload.len(), draws, &mut self.faults);
        link.damage(payload, draws, &mut self.faults);
        self.faults.uplink_waits += u64::from(wait > 0);
        let far = self.distance(from, to, draws);
        for time in times.iter_mut().flatten() {
            *time = time.saturating_add(queued).saturating_add(far);
        }
        times
    }

    pub(crate) fn share_region(&self, (one, other): (usize, usize)) -> bool {
        let regions = self.regions.as_ref();
        regions.is_none_or(|it| it.of(one) == it.of(other))
    }

    /// Returns `true` if a datagram to a host without power never leaves the sender, which waits for ARP.
    pub(crate) fn awaits_neighbour(&mut self, path: (usize, usize), len: usize, now: u64) -> bool {
        let is_near = self.has_subnets && self.share_region(path);
        let Some(interfaces) = self.interfaces.as_mut().filter(|_| is_near) else {
            return false;
        };
        self.faults.socket_overflows += u64::from(!interfaces.hold(path, len, now));
        true
    }

    /// Returns the delay until a datagram has left its host, or `None` if the send buffer is full.
    fn sending(&mut self, from: usize, len: usize, now: u64) -> Option<u64> {
        let interfaces = self.interfaces.as_mut();
        interfaces.map_or(Some(0), |interfaces| interfaces.datagram(from, len, now))
    }

    /// Samples the delay that regions and places add to that of a link.
    pub(super) fn distance(&self, from: usize, to: usize, draws: &mut Draws) -> u64 {
        let regions = self.regions.as_ref();
        regions.map_or(0, |it| it.distance(from, to, draws)) + self.between_places(from, to)
    }

    /// Returns an old datagram that is replayed along with this one, and its delay.
    pub(crate) fn replay(
        &mut self,
        (from, to): (usize, usize),
        payload: &[u8],
        now: u64,
        nth: u32,
    ) -> Option<(u64, Old)> {
        let link = self.links.of(from, to, Traffic::Datagrams);
        if link.replay == Ratio::NEVER {
            return None;
        }
        let mut draws = Draws::other(self.seed, from as u32, to as u32, now, nth);
        let old = link
            .replay
            .hits(&mut draws)
            .then(|| self.replays.pick(&mut draws))
            .flatten();
        // A replay must not cross a partition.
        let old = old
            .filter(|(from, to, _)| self.passes(*from as usize, *to as usize, Traffic::Datagrams));
        self.replays.note(from, to, payload, &mut draws);
        if old.is_some() {
            self.faults.replayed_datagrams += 1;
            self.replayed = Some(Instant::from_nanos(now));
        }
        Some((link.latency.sample(&mut draws), old?))
    }
}
