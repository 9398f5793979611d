//! Carries the packets of a stream, and their acknowledgements, over the links and through the queues.

use super::flow::Fate;
use super::stream::{ConnectionId, Segment, Side};
use super::{Burst, Network, Passage, Ratio, Traffic};
use crate::rng::Draws;

/// One direction of the path of a stream, at one instant.
struct Direction {
    nodes: (usize, usize),
    is_open: bool,
    is_default: bool,
    /// In nanoseconds. Packets that are sent together stay together.
    latency: u64,
    loss: Ratio,
    /// The additional loss of a burst that is under way.
    burst_loss: Ratio,
    max_payload: usize,
}

impl Direction {
    fn loses(&self, len: usize, draws: &mut Draws) -> bool {
        len > self.max_payload || self.loss.hits(draws) || self.burst_loss.hits(draws)
    }
}

impl Network {
    /// Returns `true` if a connection breaks in the middle of this write.
    pub(crate) fn severs(&mut self, (from, to): (usize, usize), now: u64, nth: u32) -> bool {
        let draws = &mut Draws::other(self.seed, from as u32, to as u32, now, nth);
        let severed = self.links.of(from, to, Traffic::Streams).sever.hits(draws);
        self.faults.severed_streams += u64::from(severed);
        severed
    }

    /// Sends what the lane toward `side` can send now. Returns the time of the sender's next event, if
    /// it needs a new one. `have_power` is set if both hosts do.
    pub(crate) fn advance_lane(
        &mut self,
        (connection, side): (ConnectionId, Side),
        have_power: bool,
        now: u64,
        nth: u32,
    ) -> Option<u64> {
        let (from, to) = self.streams.path(connection, side)?;
        let mut lane = std::mem::take(self.streams.lane_mut(connection, side)?);
        let draws = &mut Draws::new(self.seed, from as u32, to as u32, now, nth);
        let mut there = self.direction((from, to), now, draws);
        let back = self.direction((to, from), now, draws);
        let is_dial = matches!(lane.outstanding(), Some(Segment::Dial));
        there.is_open &= have_power && !(is_dial && self.filters_dial(from, to));
        if !there.is_open {
            match lane.outstanding() {
                // A firewall answers a dial itself, and lets its own refusal through.
                Some(Segment::Dial | Segment::Refused) => {
                    there.is_open = self.stream(from, to) == Passage::Refused;
                }
                // A reset does not outlast a partition.
                Some(Segment::Reset) => lane.stop_sending(),
                _ => {}
            }
        }
        lane.follow_linux(self.has_linux_retries);
        let wake = lane.advance(now, |len| self.packet(&there, &back, len, now, draws));
        *self.streams.lane_mut(connection, side)? = lane;
        wake
    }

    /// Sends one empty packet. Returns `true` if it arrives, and so does its acknowledgement.
    #[cfg(feature = "internal")]
    pub(crate) fn answers_probe(&mut self, (from, to): (usize, usize), now: u64, nth: u32) -> bool {
        let draws = &mut Draws::new(self.seed, from as u32, to as u32, now, nth);
        let there = self.direction((from, to), now, draws);
        let back = self.direction((to, from), now, draws);
        self.packet(&there, &back, 0, now, draws).acked.is_some()
    }

    fn direction(&mut self, nodes: (usize, usize), now: u64, draws: &mut Draws) -> Direction {
        let (from, to) = nodes;
        let link = self.links.of(from, to, Traffic::Streams);
        let is_under_way = |burst: &Burst| {
            // Both protocols meet the same bursts, unless a route gives them different ones.
            let is_shared = link.burst == self.links.of(from, to, Traffic::Datagrams).burst;
            let bursts = if is_shared {
                &mut self.bursts
            } else {
                &mut self.stream_bursts
            };
            bursts.is_bad(burst, self.seed, nodes, now)
        };
        let burst = link.burst.filter(is_under_way);
        Direction {
            nodes,
            is_open: self.passes(from, to, Traffic::Streams),
            is_default: std::ptr::eq(link, &self.links.default),
            latency: link
                .latency
                .sample(draws)
                .saturating_add(self.distance(from, to, draws)),
            loss: link.loss,
            burst_loss: burst.map_or(Ratio::NEVER, |burst| burst.loss),
            max_payload: self.links.max_stream_payload(from, to),
        }
    }

    fn packet(
        &mut self,
        there: &Direction,
        back: &Direction,
        len: usize,
        now: u64,
        draws: &mut Draws,
    ) -> Fate {
        let leaves = self.leave_host(there.nodes.0, len, now);
        let arrives = self.cross(there, len, leaves, now, draws);
        self.faults.stalled_segments += u64::from(!there.is_open);
        self.faults.retransmitted_segments += u64::from(there.is_open && arrives.is_none());
        self.faults.link_fault_segments += u64::from(there.is_open && !there.is_default);
        // The acknowledgement meets the queues as they are now.
        let acked = arrives.and_then(|arrives| {
            let leaves = self.leave_host(back.nodes.0, 0, now);
            let returns = self.cross(back, 0, leaves, now, draws)?;
            Some(arrives.saturating_add(returns))
        });
        Fate {
            leaves,
            arrives,
            acked,
        }
    }

    /// Queues a packet at its host, and returns the delay until it has been sent.
    fn leave_host(&mut self, node: usize, len: usize, now: u64) -> u64 {
        let wait = self.uplinks.segment(node, len, now);
        self.faults.uplink_waits += u64::from(wait > 0);
        let interfaces = self.interfaces.as_mut();
        wait.max(interfaces.map_or(0, |interfaces| interfaces.segment(node, len, now)))
    }

    /// Returns the delay of a packet that `leaves` its host after that time, unless it is lost.
    fn cross(
        &mut self,
        direction: &Direction,
        len: usize,
        leaves: u64,
        now: u64,
        draws: &mut Draws,
    ) -> Option<u64> {
        if !direction.is_open {
            return None;
        }
        let faults = &mut self.faults;
        let wait = self
            .bottlenecks
            .send(direction.nodes, Traffic::Streams, len, now, faults)?;
        let delay = wait.max(leaves).saturating_add(direction.latency);
        (!direction.loses(len, draws)).then_some(delay)
    }
}
