//! Piggybacks queued gossip on outgoing packets.
//!
//! Application messages and membership updates share each packet, so that a burst of either cannot
//! starve the other.

use super::broadcasts::{Broadcast, Broadcasts, Offer};
use super::queues::Queues;
use super::{Gossip, Update, retransmit_limit};
use crate::context::Cx;
use crate::context::query::QueuedQuery;
use crate::member::Name;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::transport::writer::Writer;
use crate::user_event::UserEvent;
use crate::wire::message::{Accusation, Message, RawName, SerfMessage};

impl Gossip {
    /// Returns `true` if a queue may be non-empty.
    #[inline(always)]
    pub(crate) const fn has_updates(&self) -> bool {
        self.has_updates
    }

    /// Returns `true` if the next ack may carry gossip, which one per gossip interval does. Any
    /// host can send pings, and thousands can arrive at once.
    #[cold]
    pub(crate) fn fills_ack(&mut self, cx: &Cx) -> bool {
        let due = cx.now >= self.next_filled_ack;
        if due {
            self.next_filled_ack = cx.now + cx.params.gossip_interval;
        }
        due
    }

    /// Fills a packet. Events and queries get at least a quarter of the space, and intents an
    /// eighth of the rest. Each kind may also use what the others leave. `counts` is false if this
    /// does not count as a transmission, and `exposed` is true if the packet must not carry key
    /// operations.
    #[inline(never)]
    pub(crate) fn fill(
        &mut self,
        writer: &mut impl Writer,
        members: &Members,
        counts: bool,
        exposed: bool,
        cx: &Cx,
    ) {
        let limit = counts.then(|| retransmit_limit(members, cx));
        if !self.queues.is_empty() {
            self.fill_with_messages(writer, limit, exposed);
        }
        self.updates.fill(limit, |&Update { subject, by }| {
            let by = || members.name_of(by).unwrap_or(&cx.name);
            match members.get(subject) {
                Some(record) if !push_update(writer, record, by) => Offer::TooLong,
                // An update about an erased member ages out unsent.
                _ => Offer::Packed,
            }
        });
    }

    #[inline(never)]
    fn fill_with_messages(&mut self, writer: &mut impl Writer, limit: Option<u32>, exposed: bool) {
        let updates = !self.updates.is_empty();
        let Queues {
            intents,
            keys,
            queries,
            events,
            events_first,
            ..
        } = &mut self.queues;
        let mut keep_free = match updates || !intents.is_empty() {
            true => writer.remaining() / 4 * 3,
            false => 0,
        };
        if !exposed {
            fill_from(keys, writer, keep_free, limit, QueuedQuery::message);
        }
        *events_first = !*events_first;
        if *events_first {
            fill_from(events, writer, keep_free, limit, event_message);
            fill_from(queries, writer, keep_free, limit, QueuedQuery::message);
        } else {
            fill_from(queries, writer, keep_free, limit, QueuedQuery::message);
            fill_from(events, writer, keep_free, limit, event_message);
        }
        keep_free = match updates {
            true => writer.remaining() / 8 * 7,
            false => 0,
        };
        fill_from(intents, writer, keep_free, limit, |queued| queued.message());
    }
}

/// Packs messages until only `keep_free` bytes are left. The first may exceed that share.
fn fill_from<T: Broadcast>(
    queue: &mut Broadcasts<T>,
    writer: &mut impl Writer,
    keep_free: usize,
    limit: Option<u32>,
    message: impl Fn(&T) -> SerfMessage<'_>,
) {
    if queue.is_empty() {
        return;
    }
    let mut first = true;
    queue.fill(limit, |item| {
        if !first && writer.remaining() <= keep_free {
            return Offer::Full;
        }
        if !writer.push(&Message::Serf(message(item))) {
            return Offer::TooLong;
        }
        first = false;
        Offer::Packed
    });
}

/// Packs a member's current state. `by` names the accuser in a suspect or dead message.
fn push_update<'a>(
    writer: &mut impl Writer,
    record: &'a Record,
    by: impl FnOnce() -> &'a Name,
) -> bool {
    match accusation(record, by) {
        Some(accusation) => writer.push(&accusation),
        None => writer.push_alive(record.incarnation, &record.profile),
    }
}

/// Returns the suspect or dead message about a member, or `None` if it is alive. The accuser is
/// `by`, or the member itself if it has left.
pub(crate) fn accusation<'a>(
    record: &'a Record,
    by: impl FnOnce() -> &'a Name,
) -> Option<Message<'a>> {
    let name = &record.profile.name;
    let accusation = |from| Accusation {
        incarnation: record.incarnation,
        name: name.into(),
        from: RawName::from(from),
    };
    match record.state() {
        State::Alive => None,
        State::Suspect => Some(Message::Suspect(accusation(by()))),
        State::Dead => Some(Message::Dead(accusation(by()))),
        State::Left => Some(Message::Dead(accusation(name))),
    }
}

fn event_message(event: &UserEvent) -> SerfMessage<'_> {
    SerfMessage::UserEvent(event.message())
}
