//! Writes suspicions, indirect pings, gossip packets, and the datagrams of queries.

use alloc::vec::Vec;
use core::net::SocketAddr;

use zeroize::Zeroizing;

use super::{Fill, Packer};
use crate::context::dest::Dest;
use crate::context::query::{QueuedQuery, ReplyTo, Response};
use crate::gossip::accusation;
use crate::limits::RESPONSE_PACKET;
use crate::member::{Name, Slot};
use crate::wire::message::{Checksums, IndirectPing, Message, RawName, Relay, SerfMessage};
use crate::wire::{Wire, memberlist, native};

impl Packer<'_> {
    /// Writes the suspicion of a member to that member, unless it has refuted already.
    pub(crate) fn write_suspicion(
        &mut self,
        suspect: Slot,
        by: &Name,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let record = self.members.get(suspect)?;
        let to = self.cx.dest(&record.profile);
        let suspicion = accusation(record, || by)?;
        if !to.tree {
            return self.lone_packet(to, buf, suspicion, false);
        }
        // Its address may have passed to a node of another cluster, which has a member of this name too.
        let recipient = Some(Message::Recipient(to.id));
        self.filled_packet(to, buf, None, recipient, &[Some(suspicion)], Fill::Not)
    }

    /// Asks a helper to ping a member, or to `dial` it.
    #[expect(
        clippy::too_many_arguments,
        reason = "they are the fields of the packet"
    )]
    pub(crate) fn write_indirect_ping(
        &mut self,
        seq: u32,
        (target, target_addr): &(Name, SocketAddr),
        helper: Dest,
        nack: bool,
        dial: bool,
        checksums: Option<Checksums>,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let name = self.cx.name.clone();
        let ping = IndirectPing {
            seq,
            target: target.into(),
            target_addr: *target_addr,
            nack,
            source: self.cx.addr,
            source_name: (&name).into(),
        };
        let message = match dial {
            true => Message::IndirectDial(ping),
            false => Message::IndirectPing(ping),
        };
        self.filled_packet(helper, buf, checksums, Some(message), &[], Fill::Sent)
    }

    /// Writes a gossip packet, which begins with the accusation of `accused`.
    pub(crate) fn write_gossip(
        &mut self,
        to: Dest,
        accused: Option<Slot>,
        counts: bool,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let name = self.cx.name.clone();
        let fill = if counts { Fill::Sent } else { Fill::Uncounted };
        let by = accused.and_then(|slot| self.gossip.accuser_of(slot));
        let by = by.and_then(|by| self.members.name_of(by).cloned());
        let by = by.as_ref().unwrap_or(&name);
        let accused = accused.and_then(|slot| self.members.table().get(slot).cloned());
        let accusation = accused.as_ref().and_then(|it| accusation(it, || by));
        self.filled_packet(to, buf, None, accusation, &[], fill)
    }

    /// Writes a query to one member.
    pub(crate) fn write_question(
        &mut self,
        to: Dest,
        query: &QueuedQuery,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let message = Message::Serf(query.message());
        let sealed = query.is_about_keys();
        // Other queries have also been sent over links, which find their own paths.
        let watched = sealed.then(|| self.members.slot_at(to)).flatten();
        self.watching(watched).lone_packet(to, buf, message, sealed)
    }

    /// Writes this node's response to a query.
    pub(crate) fn write_response(
        &mut self,
        to: Dest,
        response: &Response,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let name = self.cx.name.clone();
        let sealed = response.sealed;
        let response = response.message((&name).into());
        let message = Message::Serf(SerfMessage::QueryResponse(response));
        let watched = self.members.slot_at(to);
        self.watching(watched).lone_packet(to, buf, message, sealed)
    }

    /// Writes a copy of this node's response, for the member `via` to pass on.
    pub(crate) fn write_relay(
        &mut self,
        via: Dest,
        reply_to: &ReplyTo,
        response: &Response,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let name = self.cx.name.clone();
        let sealed = response.sealed;
        let response = SerfMessage::QueryResponse(response.message((&name).into()));
        let mut encoded = Zeroizing::new(Vec::with_capacity(RESPONSE_PACKET));
        match via.wire {
            Wire::Native => {
                native::append_message(&mut encoded, &Message::Serf(response));
            }
            Wire::Memberlist => {
                memberlist::append_serf_message(&mut encoded, &response);
            }
        }
        let relay = Relay {
            dest: reply_to.addr,
            dest_name: reply_to.name.as_ref().map_or("".into(), RawName::from),
            message: &encoded,
        };
        let message = Message::Serf(SerfMessage::Relay(relay));
        self.lone_packet(via, buf, message, sealed)
    }
}
