//! Whether packets have lately been lost on the way to members that are running.
//!
//! A policer, or a link with a short queue, drops what exceeds its rate and delays nothing. Losses are the only sign that it
//! is full, and without `region` tags nothing says which members are behind it. A node that has seen one therefore leaves out
//! the guesses that only save time, because those would keep such a link full.

use core::net::SocketAddr;

use super::PEER_MEMORY_PROBES;
use crate::context::Cx;

impl Cx {
    /// Notes that a peer has answered a retry, and not the packet before it.
    #[cold]
    pub(crate) fn on_lost_packet(&mut self, peer: SocketAddr) {
        // The losses of an ailing member are its own.
        if !self.is_ailing(peer) {
            self.delays.lossy_until = self.now + self.params.probe_interval * PEER_MEMORY_PROBES;
        }
    }

    /// Returns `true` if a packet [has been lost](Self::on_lost_packet) lately.
    #[inline]
    pub(crate) fn has_lost_packets(&self) -> bool {
        self.now < self.delays.lossy_until
    }
}
