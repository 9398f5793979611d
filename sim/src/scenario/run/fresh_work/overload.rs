//! The step that fills the queue of a link.

use std::time::Duration;

use serf_core::{Config, Node};

use super::{FreshWork, Step};

/// What the manual allows a node to queue for one peer, and to have in flight to it.
const QUEUE_BYTES: usize = 2 << 20;
const WINDOW_PACKETS: usize = 128;

/// A payload that fits in the smallest packet, so that each event is one entry of a queue.
const PAYLOAD: usize = 340;

/// The events by which the flood exceeds a full queue.
const SURPLUS: usize = 200;

/// Each event is copied to every node, so only small clusters can afford the flood.
const MOST_NODES: usize = 6;

const SHORT_LATENCY: Duration = Duration::from_millis(2);

impl FreshWork<'_> {
    /// Returns `true` if a flood can fill a queue before its peer counts as unresponsive.
    pub(super) fn can_fill_queue(&self) -> bool {
        // A sender with only one peer waits for it.
        (3..=MOST_NODES).contains(&self.nodes.len())
            && self.world.network.longest_latency() <= SHORT_LATENCY
            && self.world.params.event_buffer >= Config::lan().event_buffer
            && self.world.params.user_event_size_limit >= Config::lan().user_event_size_limit
    }

    /// Switches a node off, and sends more events than may be queued for it, as fast as the others take them.
    pub(super) fn full_queue(&mut self) -> Step {
        let (sender, victim) = self.two_nodes();
        self.nodes.retain(|&node| node != victim);
        self.world.power_off(victim);
        let most = (QUEUE_BYTES + WINDOW_PACKETS * self.world.params.packet_budget) / PAYLOAD;
        let deadline = self.world.now() + self.limit;
        for _ in 0..most + SURPLUS {
            while self.world.node(sender).is_some_and(Node::is_congested) {
                self.require(
                    "a silent peer does not block a sender",
                    self.world.now() < deadline,
                )?;
                self.world.run_for(SHORT_LATENCY / 4)?;
            }
            let _ = self.world.user_event(sender, "flood", &[b'x'; PAYLOAD]);
        }
        let mut depths = self
            .world
            .nodes()
            .map(|(index, node)| (index, node.queues().events.depth));
        match depths.find(|&(_, depth)| depth > most) {
            Some((node, depth)) => {
                let found =
                    format!("node {node} holds {depth} events of {PAYLOAD} bytes for one peer");
                Err(self.world.failure("the queue of a link is bounded", found))
            }
            None => Ok(()),
        }
    }
}
