//! The steps that require a broadcast to cost one copy for each node, and to wait for no suspect.

use crate::scenario::run::fresh_work::{FreshWork, Step};

impl FreshWork<'_> {
    /// Requires that no event has to wait for the timeout of a forwarder that is a suspect.
    pub(super) fn bypassed_suspect(&mut self, suspect: usize) -> Step {
        if !self.has_short_links() || self.world.params.suspicion_mult < 3 {
            return Ok(());
        }
        // The batch with the suspicion can itself be waiting for the suspect's ack.
        self.world.run_for(self.bypass_time())?;
        let before = self.total(|it| it.counters().relays_bypassed);
        // Each sender has its own tree. A sender just before the suspect on the ring would have it as its first child.
        let position = self.nodes.iter().position(|&it| it == suspect).unwrap_or(0);
        for distance in 1..=3 {
            let sender = self.nodes[(position + self.nodes.len() - distance) % self.nodes.len()];
            let _ = self.world.user_event(sender, "bypass", b"");
        }
        self.world.run_for(self.world.params.probe_timeout / 2)?;
        let after = self.total(|it| it.counters().relays_bypassed);
        self.require("no broadcast relies on a suspect", after == before)
    }

    /// Requires that an event costs each node one datagram and its ack.
    pub(super) fn single_copy(&mut self) -> Step {
        if !self.has_short_links() {
            return Ok(());
        }
        let sender = self.any_node();
        let before = self.copies();
        let _ = self.world.user_event(sender, "once", b"");
        self.world.run_for(self.world.params.probe_timeout / 2)?;
        self.require_copies("the tree sends one copy to each node", 1, before)
    }

    /// Returns the acknowledged datagrams that the nodes have sent so far, without those of probes.
    pub(super) fn copies(&self) -> u64 {
        let datagrams = self.total(|it| it.counters().datagrams_sent);
        (datagrams / 2).saturating_sub(self.total(|it| it.counters().probes))
    }

    /// Fails if there have been more [`copies`](Self::copies) since `before` than this many broadcasts explain.
    pub(super) fn require_copies(&self, what: &str, broadcasts: u64, before: u64) -> Step {
        let copies = self.copies().saturating_sub(before);
        // A probe can meet a broadcast in flight, and start a repair of a few datagrams.
        let limit = broadcasts * self.nodes.len() as u64 * 5 / 4;
        if self.has_short_links() && copies > limit {
            let found = format!("{copies} copies for {} nodes", self.nodes.len());
            return Err(self.world.failure(what, found));
        }
        Ok(())
    }
}
