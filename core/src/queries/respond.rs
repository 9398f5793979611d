//! Sends and relays responses (wire-protocol reference, section 8.5).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::QueryHandler;
use super::responder::RespondError;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::context::peer::Peer;
use crate::context::query::{ReplyTo, Response};
use crate::error::SizeError;
use crate::limits::{
    DEFAULT_QUERY_RESPONSE, PACKET_OVERHEAD, check_response, relayed_response_len,
};
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::query::NoAnswer;
use crate::wire::message::{Message, QueryResponse, RawName, Relay, SerfMessage};
use crate::wire::query::{QueryFlags, QueryKey};
use crate::wire::{Wire, memberlist, native};

/// The first gossip protocol version that supports relaying.
const RELAY_SINCE: u8 = 5;

impl QueryHandler<'_> {
    /// Sends the response of the application to an open query.
    pub(crate) fn respond(&mut self, query: QueryKey, payload: &[u8]) -> Result<(), RespondError> {
        let reply_to = self.state.responder.reply_to(query, self.cx.now)?.clone();
        let response = Response::new(query, payload);
        self.check_size(&response)?;
        self.state.responder.answered(query);
        self.send_response(response, &reply_to);
        Ok(())
    }

    /// Returns `true` if a response with this payload is within the size limit.
    pub(super) fn response_fits(&self, payload: &[u8]) -> bool {
        let key = QueryKey {
            ltime: self.state.clock.time(),
            id: u32::MAX,
        };
        self.check_size(&Response::new(key, payload)).is_ok()
    }

    /// Closes an open query without a response.
    pub(crate) fn decline(&mut self, query: QueryKey, why: NoAnswer) -> Result<(), RespondError> {
        let reply_to = self.state.responder.reply_to(query, self.cx.now)?.clone();
        self.state.responder.answered(query);
        if reply_to.counts_silence {
            self.send_response(Response::none(query, why), &reply_to);
        }
        Ok(())
    }

    /// Sends an ack or a response to the requester, and through its relays if the size allows.
    pub(super) fn send_response(&mut self, mut response: Response, reply_to: &ReplyTo) {
        let name = self.cx.name.clone();
        let own = reply_to.addr == self.cx.addr;
        if own
            && reply_to
                .name
                .as_ref()
                .is_none_or(|requester| *requester == name)
        {
            return self.on_response(&response.message((&name).into()));
        }
        if reply_to.native {
            response.flags = response.flags | QueryFlags::NATIVE;
        }
        let to = reply_to.addr;
        let factor = usize::from(reply_to.relay_factor);
        if factor > 0 && self.members.table().len() > factor && self.relay_fits(&response, reply_to)
        {
            for via in self.relays(factor, to) {
                self.cx.push(Output::Relay {
                    via,
                    relayed: Box::new((reply_to.clone(), response.clone())),
                });
            }
        }
        let requester = reply_to.name.as_ref().map_or("".into(), RawName::from);
        let to = self
            .cx
            .dest_named(self.members, requester, to, reply_to.native);
        // Links keep copies that are not wiped, so they carry no keys.
        let link = self
            .members
            .named(requester)
            .filter(|_| to.tree && !response.sealed);
        let link = link.map(|requester| Box::new(Peer::member(&requester.profile, self.cx)));
        let response = Box::new(response);
        self.cx.push(Output::Response { to, link, response });
    }

    /// Picks up to `wanted` random members that can relay to `dest`.
    fn relays(&mut self, wanted: usize, dest: SocketAddr) -> Vec<Dest> {
        let order = Order::new(self.state.rng.next_u64(), self.members.table().slots());
        order
            .filter(|&slot| slot != self.cx.me)
            .filter_map(|slot| self.members.table().get(slot))
            .filter(|record| {
                record.state() == State::Alive
                    && record.profile.versions.protocol_max >= RELAY_SINCE
                    && record.profile.addr != dest
            })
            .map(|record| self.cx.dest(&record.profile))
            .take(wanted)
            .collect()
    }

    /// Relays a response. Other messages are not relayed.
    pub(crate) fn on_relay(&mut self, wire: Wire, relay: &Relay<'_>) {
        if let Some(response) = relayed(wire, relay.message) {
            let listing = memberlist::read_key_response(response.payload);
            if listing.is_ok_and(|listing| listing.keys.count() > 0)
                && !self.members.is_live_at(relay.dest)
            {
                self.cx.counters.dropped_key_operations += 1;
                return;
            }
            let native = response.flags.contains(QueryFlags::NATIVE);
            self.cx.counters.relayed += 1;
            self.cx.push(Output::Forward {
                to: self
                    .cx
                    .dest_named(self.members, relay.dest_name, relay.dest, native),
                wire,
                message: relay.message.into(),
                // An encrypted response stays encrypted, because it may contain keys.
                sealed: !self.envelope.is_exposed(),
            });
        } else {
            self.cx.counters.dropped_malformed += 1;
        }
    }

    /// Returns the size limit of a response. It exceeds the packet budget only if it was raised.
    fn response_limit(&self) -> usize {
        let limit = self.cx.params.query_response_size_limit;
        if limit > DEFAULT_QUERY_RESPONSE {
            return limit;
        }
        let overhead = PACKET_OVERHEAD + self.cx.name.len();
        limit.min(self.packet_capacity().saturating_sub(overhead))
    }

    fn check_size(&self, response: &Response) -> Result<(), SizeError> {
        check_response(
            &response.message((&self.cx.name).into()),
            self.response_limit(),
        )
    }

    /// Returns `true` if a response is within the limit including its relay header.
    fn relay_fits(&self, response: &Response, reply_to: &ReplyTo) -> bool {
        let relay = Relay {
            dest: reply_to.addr,
            dest_name: reply_to.name.as_ref().map_or("".into(), RawName::from),
            message: &[],
        };
        let len = relayed_response_len(&response.message((&self.cx.name).into()), &relay);
        len <= self.response_limit()
    }
}

/// Decodes a relayed message. Returns `None` unless it is a response.
pub(crate) fn relayed(wire: Wire, message: &[u8]) -> Option<QueryResponse<'_>> {
    let message = match wire {
        Wire::Native => match native::read_message(message) {
            Ok(Message::Serf(message)) => message,
            _ => return None,
        },
        Wire::Memberlist => memberlist::read_serf_message(message).ok()?,
    };
    match message {
        SerfMessage::QueryResponse(response) => Some(response),
        _ => None,
    }
}
