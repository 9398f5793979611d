//! Queues the arrivals that the network makes of a datagram: none, one, a duplicate or a replay.

use super::Sockets;
use crate::engine::event::Occurrence;

impl Sockets<'_> {
    /// Queues the arrival of a datagram. Returns `false` if it is lost.
    #[inline(always)]
    pub(super) fn queue_arrival(
        &mut self,
        path: (usize, usize),
        payload: Vec<u8>,
        nth: u32,
    ) -> bool {
        let now = self.engine.nanos();
        let Some(delay) = self.network.plain_datagram(path, payload.len(), now, nth) else {
            return self.queue_arrival_with_faults(path, payload, nth);
        };
        let (from, to) = (path.0 as u32, path.1 as u32);
        self.engine
            .push_after(delay, Occurrence::Datagram { from, to, payload });
        true
    }

    #[inline(never)]
    fn queue_arrival_with_faults(
        &mut self,
        path: (usize, usize),
        mut payload: Vec<u8>,
        nth: u32,
    ) -> bool {
        let Self {
            engine,
            network,
            hosts,
            ..
        } = self;
        let now = engine.nanos();
        if hosts[path.1].off && network.awaits_neighbour(path, payload.len(), now) {
            network.buffers.give(payload);
            return false;
        }
        if let Some((delay, (from, to, payload))) = network.replay(path, &payload, now, nth) {
            engine.push_after(delay, Occurrence::Datagram { from, to, payload });
        }
        let [Some(delay), duplicate] = network.datagram(path, &mut payload, now, nth) else {
            network.buffers.give(payload);
            return false;
        };
        let (from, to) = (path.0 as u32, path.1 as u32);
        let arrival = |payload| Occurrence::Datagram { from, to, payload };
        if let Some(delay) = duplicate {
            let mut copy = network.buffers.take();
            copy.extend_from_slice(&payload);
            engine.push_after(delay, arrival(copy));
        }
        engine.push_after(delay, arrival(payload));
        true
    }
}
