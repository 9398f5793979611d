//! Sends and relays responses (wire-protocol reference, section 8.5).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Queries;
use super::responder::RespondError;
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::context::peer::Peer;
use crate::context::query::{ReplyTo, Response};
use crate::limits::{
    DEFAULT_QUERY_RESPONSE, PACKET_OVERHEAD, SizeError, check_response, relayed_response_len,
};
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::message::{Message, QueryResponse, RawName, Relay, SerfMessage};
use crate::query::{NoAnswer, QueryFlags, QueryKey};
use crate::transport::envelope::Envelope;
use crate::wire::{Wire, memberlist, native};

/// The first gossip protocol version that supports relaying.
const RELAY_SINCE: u8 = 5;

impl Queries {
    /// Sends the response of the application to an open query.
    pub(crate) fn respond(
        &mut self,
        query: QueryKey,
        payload: &[u8],
        members: &Members,
        envelope: &Envelope,
        cx: &mut Cx,
    ) -> Result<(), RespondError> {
        let reply_to = self.responder.reply_to(query, cx.now)?.clone();
        let response = Response::new(query, payload);
        check_size(&response, envelope, cx)?;
        self.responder.answered(query);
        self.send_response(response, &reply_to, members, envelope, cx);
        Ok(())
    }

    /// Returns `true` if a response with this payload is within the size limit.
    pub(super) fn response_fits(&self, payload: &[u8], envelope: &Envelope, cx: &Cx) -> bool {
        let key = QueryKey {
            ltime: self.clock.time(),
            id: u32::MAX,
        };
        check_size(&Response::new(key, payload), envelope, cx).is_ok()
    }

    /// Closes an open query without a response.
    pub(crate) fn decline(
        &mut self,
        query: QueryKey,
        why: NoAnswer,
        members: &Members,
        envelope: &Envelope,
        cx: &mut Cx,
    ) -> Result<(), RespondError> {
        let reply_to = self.responder.reply_to(query, cx.now)?.clone();
        self.responder.answered(query);
        if reply_to.counts_silence {
            self.send_response(Response::none(query, why), &reply_to, members, envelope, cx);
        }
        Ok(())
    }

    /// Sends an ack or a response to the requester, and through its relays if the size allows.
    pub(super) fn send_response(
        &mut self,
        mut response: Response,
        reply_to: &ReplyTo,
        members: &Members,
        envelope: &Envelope,
        cx: &mut Cx,
    ) {
        let name = cx.name.clone();
        let own = reply_to.addr == cx.addr;
        if own
            && reply_to
                .name
                .as_ref()
                .is_none_or(|requester| *requester == name)
        {
            return self.on_response(&response.message((&name).into()), envelope, cx);
        }
        if reply_to.native {
            response.flags = response.flags | QueryFlags::NATIVE;
        }
        let (to, factor) = (reply_to.addr, usize::from(reply_to.relay_factor));
        if factor > 0
            && members.table().len() > factor
            && relay_fits(&response, reply_to, envelope, cx)
        {
            for via in self.relays(factor, to, members, cx) {
                cx.push(Output::Relay {
                    via,
                    relayed: Box::new((reply_to.clone(), response.clone())),
                });
            }
        }
        let requester = reply_to.name.as_ref().map_or("".into(), RawName::from);
        let to = cx.dest_named(members, requester, to, reply_to.native);
        // Links keep copies that are not wiped, so they carry no keys.
        let link = members
            .named(requester)
            .filter(|_| to.tree && !response.sealed);
        let link = link.map(|requester| Box::new(Peer::member(&requester.profile, cx)));
        let response = Box::new(response);
        cx.push(Output::Response { to, link, response });
    }

    /// Picks up to `wanted` random members that can relay to `dest`.
    fn relays(&mut self, wanted: usize, dest: SocketAddr, members: &Members, cx: &Cx) -> Vec<Dest> {
        let order = Order::new(self.rng.next_u64(), members.table().slots());
        order
            .filter(|&slot| slot != cx.me)
            .filter_map(|slot| members.table().get(slot))
            .filter(|record| {
                record.state() == State::Alive
                    && record.profile.versions.protocol_max >= RELAY_SINCE
                    && record.profile.addr != dest
            })
            .map(|record| cx.dest(&record.profile))
            .take(wanted)
            .collect()
    }

    /// Relays a response. Other messages are not relayed.
    pub(crate) fn on_relay(
        &self,
        wire: Wire,
        relay: &Relay<'_>,
        members: &Members,
        envelope: &Envelope,
        cx: &mut Cx,
    ) {
        if let Some(response) = relayed(wire, relay.message) {
            let listing = memberlist::read_key_response(response.payload);
            if listing.is_ok_and(|listing| listing.keys.count() > 0)
                && !members.is_live_at(relay.dest)
            {
                cx.counters.dropped_key_operations += 1;
                return;
            }
            let native = response.flags.contains(QueryFlags::NATIVE);
            cx.counters.relayed += 1;
            cx.push(Output::Forward {
                to: cx.dest_named(members, relay.dest_name, relay.dest, native),
                wire,
                message: relay.message.into(),
                // An encrypted response stays encrypted, because it may contain keys.
                sealed: !envelope.is_exposed(),
            });
        } else {
            cx.counters.dropped_malformed += 1;
        }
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

/// Returns the size limit of a response. It exceeds the packet budget only if it was raised.
fn response_limit(envelope: &Envelope, cx: &Cx) -> usize {
    let limit = cx.params.query_response_size_limit;
    if limit > DEFAULT_QUERY_RESPONSE {
        return limit;
    }
    let overhead = PACKET_OVERHEAD + cx.name.len();
    limit.min(
        envelope
            .room(cx.params.packet_budget)
            .saturating_sub(overhead),
    )
}

fn check_size(response: &Response, envelope: &Envelope, cx: &Cx) -> Result<(), SizeError> {
    check_response(
        &response.message((&cx.name).into()),
        response_limit(envelope, cx),
    )
}

/// Returns `true` if a response is within the limit including its relay header.
fn relay_fits(response: &Response, reply_to: &ReplyTo, envelope: &Envelope, cx: &Cx) -> bool {
    let relay = Relay {
        dest: reply_to.addr,
        dest_name: reply_to.name.as_ref().map_or("".into(), RawName::from),
        message: &[],
    };
    let len = relayed_response_len(&response.message((&cx.name).into()), &relay);
    len <= response_limit(envelope, cx)
}
