//! Fetching by stream what is too much for packets: an offer, a request, and a batch of news about members.
//!
//! When that is done, and what a batch holds, is in `dissemination/storm`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::action::StreamFailure;
use crate::message::{Accusation, Message, RawName, SerfMessage};
use crate::swim::bloom::Bloom;
use crate::wire::Wire;
use crate::wire::native::{self, MessageError, PacketWriter};

/// Bytes of news in a batch, at the most: of ten thousand members. The rest comes with the next one.
const LARGEST: usize = 1 << 20;

/// So many messages are read, and their members fetched from memory, before the first is dealt with.
const AT_ONCE: usize = 64;

impl Node {
    /// Somebody has much news. It is dialled where it is known to be; where many join at once it may not be known yet.
    pub(super) fn on_batch_offer(&mut self, name: RawName<'_>, from: SocketAddr) {
        let Self { cx, members, .. } = self;
        let streams = &mut self.transport.streams;
        if self.news.may_fetch(cx) && !streams.any_batch() {
            let holder = members.table().find(name).and_then(|it| members.get(it));
            self.news.begin_fetch(cx);
            streams.batch(holder.map_or(from, |it| it.profile.addr), cx);
        }
    }

    /// The recent news of members for somebody who has `heard` some of it.
    pub(super) fn pack_batch(&self, heard: &[u8]) -> Result<Box<[u8]>, StreamFailure> {
        let heard = Bloom::read(heard).ok_or(StreamFailure::Protocol)?;
        let mut packet = Vec::with_capacity(self.cx.params.packet_budget);
        let limit = LARGEST.min(self.cx.params.max_stream_message / 2);
        let mut writer = PacketWriter::new(&mut packet, limit);
        self.news
            .fill_batch(&mut writer, heard, &self.members, &self.cx);
        writer.finish();
        Ok(packet.into())
    }

    /// Takes in the news that was fetched, as from packets of gossip.
    pub(super) fn on_batch(&mut self, packet: &[u8]) -> Result<(), StreamFailure> {
        // More may be on its way: to compare what nodes hold would be of no use yet.
        self.repair.member_changed(&self.cx);
        if packet.is_empty() {
            self.news.on_batch(0, &self.members, &mut self.cx);
            return Ok(());
        }
        self.cx.counters.batches += 1;
        let messages = native::read_packet(packet).map_err(|_| StreamFailure::Protocol)?;
        let mut messages = messages.peekable();
        let mut some = Vec::with_capacity(AT_ONCE);
        while messages.peek().is_some() {
            some.clear();
            for message in messages.by_ref().take(AT_ONCE) {
                match message {
                    Ok(message) => some.push(message),
                    Err(MessageError::Unknown { .. }) => self.cx.counters.skipped_unknown += 1,
                    Err(MessageError::Malformed) => self.cx.counters.dropped_malformed += 1,
                }
            }
            self.news.on_batch(some.len(), &self.members, &mut self.cx);
            self.members.prefetch(&some);
            some.iter().for_each(|message| self.on_fetched(message));
        }
        Ok(())
    }

    fn on_fetched(&mut self, message: &Message<'_>) {
        let before = self.news.passed_on();
        match message {
            Message::Alive(alive) => self.on_alive(alive),
            Message::Suspect(suspect) => self.on_suspect(suspect),
            Message::Dead(dead) => self.on_dead(dead, None),
            Message::Serf(intent @ (SerfMessage::JoinIntent(_) | SerfMessage::LeaveIntent(_))) => {
                self.on_serf_message(Wire::Native, intent);
            }
            _ => self.cx.counters.skipped_unknown += 1,
        }
        // The announcement of that member may still come.
        let early = |dead: &Accusation<'_>| self.members.table().find(dead.name).is_none();
        if self.news.passed_on() == before && !matches!(message, Message::Dead(it) if early(it)) {
            self.news.pass_over(message, &self.cx);
        }
    }
}
