//! Whether packets have lately been lost on the way to members that are running.
//!
//! A policer, or a link with a short queue, drops what exceeds its rate and delays nothing. Losses are the only sign that it
//! is full, and without `region` tags nothing says which members are behind it. So the first loss counts like a late ack.
//! While further ones follow, the node leaves out only the guesses that save time.

use super::{PEER_MEMORY_PROBES, Place};
use crate::context::Cx;
use crate::context::budget::Site;

impl Cx {
    /// Notes that a peer has answered a retry, and not the packet before it, which `was_large` or not.
    #[cold]
    pub(crate) fn on_lost_packet(&mut self, peer: Place, was_large: bool) {
        // The losses of an ailing member are its own.
        if self.is_ailing(peer.addr) {
            return;
        }
        // Only holding back tells a full link from a lossy one: the first recovers, and the losses of the second go on.
        // A large packet may have been lost for its size. The budget of another site has been emptied earlier, by its silence.
        if !self.has_lost_packets() && !was_large && Site(peer.region) == self.site {
            self.on_queue_ahead(self.site);
        }
        self.delays.lossy_until = self.now + self.params.probe_interval * PEER_MEMORY_PROBES;
    }

    /// Puts the node where it is after some time on a lossy network: it has lost packets, and its budget has recovered.
    #[cfg(test)]
    pub(crate) fn assume_lasting_loss(&mut self) {
        self.delays.lossy_until = crate::time::Instant::FAR_FUTURE;
    }

    /// Returns `true` if a packet [has been lost](Self::on_lost_packet) lately.
    #[inline]
    pub(crate) fn has_lost_packets(&self) -> bool {
        self.now < self.delays.lossy_until
    }
}
