//! What goes into a packet besides what it is sent for.
//!
//! What applications say and what the membership has to say share each packet: a storm of the one
//! does not silence the other.

use super::broadcasts::{Broadcast, Broadcasts, Offer};
use super::queues::Queues;
use super::{Gossip, Update, retransmit_limit};
use crate::context::Cx;
use crate::context::query::QueuedQuery;
use crate::member::Name;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::message::{Accusation, Message, RawName, SerfMessage};
use crate::transport::writer::Writer;
use crate::user_event::UserEvent;

/// No message is shorter than this on the wire, so a packet with less room is full.
const SHORTEST: usize = 8;

impl Gossip {
    /// True if there may be something to tell.
    #[inline(always)]
    pub(crate) const fn has_updates(&self) -> bool {
        self.has_updates
    }

    /// True once in a gossip interval: so many acks are filled up. There are as many of them as pings that
    /// come, which may be from anybody, and ten thousand at once if as many want to know whether this
    /// node is there.
    #[cold]
    pub(crate) fn fills_ack(&mut self, cx: &Cx) -> bool {
        let due = cx.now >= self.next_filled_ack;
        if due {
            self.next_filled_ack = cx.now + cx.params.gossip_interval;
        }
        due
    }

    /// Fills a packet up. What applications say gets a quarter of the room at least, intents an eighth
    /// of the rest, and each all that the others leave. Where it does not count, as to somebody who
    /// is dead most likely, each is to be told as often afterwards. `exposed` is true if the packet
    /// must not carry key operations.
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
            if writer.remaining() < SHORTEST {
                return Offer::Full;
            }
            let by = || members.name_of(by).unwrap_or(&cx.name);
            match members.get(subject) {
                Some(record) if push_update(writer, record, by) => Offer::Packed,
                _ => Offer::TooLong,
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

/// Packs messages until only `keep_free` bytes are left. If there is room for it at all, one is
/// packed even so, however long it is.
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
        if writer.remaining() < SHORTEST || (!first && writer.remaining() <= keep_free) {
            return Offer::Full;
        }
        if !writer.push(&Message::Serf(message(item))) {
            return Offer::TooLong;
        }
        first = false;
        Offer::Packed
    });
}

/// Packs what is believed of a member; that it is not there is told on the word of `by`.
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

/// That a member is suspected or dead, on the word of `by`, or that it left, on its own; `None` of one
/// that is alive.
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
