//! Connects [`paths`](crate::paths) to the parts that notice a silent peer, and reads what arrives on a detour.

use core::mem;
use core::net::SocketAddr;

use super::Node;
use crate::action::{StreamId, StreamInput};
use crate::member::Slot;
use crate::paths::{Arrival, Received};

impl Node {
    #[inline(never)]
    pub(super) fn on_path_message(&mut self, bytes: &[u8]) {
        match self.paths.on_message(bytes, &self.members, &mut self.cx) {
            None => {}
            Some(Received::Path(peer)) => self.on_new_path(peer),
            Some(Received::Datagram(from, arrival, datagram)) => {
                self.receive_detoured(from, arrival, datagram)
            }
            Some(Received::Fragment(from, arrival, fragment)) => {
                if let Some(datagram) = self.broadcast.reassemble(&fragment, &self.cx) {
                    self.receive_detoured(from, arrival, &datagram);
                }
            }
        }
    }

    pub(super) fn on_tunnel_input(&mut self, id: StreamId, input: StreamInput<'_>) {
        if let Some((peer, datagrams)) = self.transport.on_tunnel_input(id, input, &mut self.cx)
            && let Some(from) = self.paths.on_tunnelled(&peer, &self.members, &mut self.cx)
        {
            let arrival = Arrival {
                wrappings: 0,
                is_streamed: true,
            };
            for datagram in datagrams {
                self.receive_detoured(from, arrival, &datagram);
            }
        }
    }

    /// Sends again what a peer has not answered.
    fn on_new_path(&mut self, peer: Slot) {
        if let Some(record) = self.members.get(peer) {
            self.broadcast.resend(record.profile.id, &mut self.cx);
            self.detector.on_reached(peer);
            self.detector
                .ping_again(peer, &record.profile, &mut self.cx);
        }
    }

    /// Reads a datagram as if it had come from `from` directly, so the label, bans and keys apply as always.
    #[inline(never)]
    fn receive_detoured(&mut self, from: SocketAddr, arrival: Arrival, datagram: &[u8]) {
        let Some(unlabelled) = self.transport.envelope.unlabel(datagram) else {
            self.cx.counters.dropped_other_cluster += 1;
            return;
        };
        // The enclosing packet may have further messages.
        let outer_arrival = mem::replace(&mut self.paths.arrival, arrival);
        let is_outer_exposed = self.transport.envelope.is_exposed();
        self.transport.envelope.expose(false);
        self.receive(from, unlabelled);
        self.transport.envelope.expose(is_outer_exposed);
        self.paths.arrival = outer_arrival;
    }
}
