//! The messages of Serf (wire-protocol reference, section 7).

use alloc::vec::Vec;
use core::time::Duration;

use super::error::MessageError;
use super::field::{NO_NAME, append_ip, read_ip, read_name, read_str};
use super::filter::{append_filters, read_filters};
use super::serf_kind as kind;
use crate::clock::LamportTime;
use crate::wire::message::{
    Filters, JoinIntent, LeaveIntent, Query, QueryResponse, Relay, SerfMessage, UserEvent,
};
use crate::wire::msgpack::{
    Reader, Sink, append_bool, append_bytes, append_record, append_text, append_uint, record,
};
use crate::wire::query::QueryFlags;
use core::net::SocketAddr;

/// Decodes a Serf message from a user message or a relay. Trailing bytes are ignored, as in
/// HashiCorp's Serf.
///
/// # Errors
/// See [`MessageError`].
pub fn read_serf_message(message: &[u8]) -> Result<SerfMessage<'_>, MessageError> {
    read_serf_message_from(&mut Reader::new(message))
}

/// Like [`read_serf_message`], but leaves the reader after the message.
pub(super) fn read_serf_message_from<'a>(
    reader: &mut Reader<'a>,
) -> Result<SerfMessage<'a>, MessageError> {
    let kind = reader.byte().map_err(|_| MessageError::Empty)?;
    match kind {
        kind::LEAVE_INTENT => read_leave_intent(reader).map(SerfMessage::LeaveIntent),
        kind::JOIN_INTENT => read_join_intent(reader).map(SerfMessage::JoinIntent),
        kind::USER_EVENT => read_user_event(reader).map(SerfMessage::UserEvent),
        kind::QUERY => read_query(reader).map(SerfMessage::Query),
        kind::QUERY_RESPONSE => read_query_response(reader).map(SerfMessage::QueryResponse),
        kind::RELAY => read_relay(reader).map(SerfMessage::Relay),
        _ => Err(MessageError::UnknownSerf { kind }),
    }
}

/// Appends a Serf message's type and body, for a user message or a relay.
pub fn append_serf_message(out: &mut Vec<u8>, message: &SerfMessage<'_>) {
    append_serf(out, message);
}

/// Returns the number of bytes that [`append_serf_message`] appends.
pub(crate) fn serf_message_len(message: &SerfMessage<'_>) -> usize {
    let mut len = 0;
    append_serf(&mut len, message);
    len
}

fn append_serf(out: &mut impl Sink, message: &SerfMessage<'_>) {
    match message {
        SerfMessage::LeaveIntent(m) => append_leave_intent(out, m),
        SerfMessage::JoinIntent(m) => append_join_intent(out, m),
        SerfMessage::UserEvent(m) => append_user_event(out, m),
        SerfMessage::Query(m) => append_query(out, m),
        SerfMessage::QueryResponse(m) => append_query_response(out, m),
        SerfMessage::Relay(m) => append_relay(out, m),
        // Native-only messages have no encoding in this format.
        SerfMessage::EventOffer(_) | SerfMessage::EventRequest(_) => {}
    }
}

pub(super) fn read_ltime(reader: &mut Reader<'_>) -> Result<LamportTime, MessageError> {
    Ok(LamportTime::new(reader.u64()?))
}

fn read_leave_intent<'a>(reader: &mut Reader<'a>) -> Result<LeaveIntent<'a>, MessageError> {
    let mut ltime = LamportTime::ZERO;
    let mut node = NO_NAME;
    let mut prune = false;
    record!(reader: MessageError, {
        b"LTime" => ltime = read_ltime(reader)?,
        b"Node" => node = read_name(reader)?,
        b"Prune" => prune = reader.bool()?,
    })
    .map(|()| LeaveIntent { ltime, node, prune })
}

fn append_leave_intent(out: &mut impl Sink, intent: &LeaveIntent<'_>) {
    out.put(&[kind::LEAVE_INTENT]);
    append_record!(out, {
        b"LTime" => append_uint(intent.ltime.get()),
        b"Node" => append_text(intent.node.as_bytes()),
        b"Prune" => append_bool(intent.prune),
    });
}

fn read_join_intent<'a>(reader: &mut Reader<'a>) -> Result<JoinIntent<'a>, MessageError> {
    let mut ltime = LamportTime::ZERO;
    let mut node = NO_NAME;
    record!(reader: MessageError, {
        b"LTime" => ltime = read_ltime(reader)?,
        b"Node" => node = read_name(reader)?,
    })
    .map(|()| JoinIntent { ltime, node })
}

fn append_join_intent(out: &mut impl Sink, intent: &JoinIntent<'_>) {
    out.put(&[kind::JOIN_INTENT]);
    append_record!(out, {
        b"LTime" => append_uint(intent.ltime.get()),
        b"Node" => append_text(intent.node.as_bytes()),
    });
}

fn read_user_event<'a>(reader: &mut Reader<'a>) -> Result<UserEvent<'a>, MessageError> {
    let mut ltime = LamportTime::ZERO;
    let mut name = "";
    let mut payload = &[][..];
    let mut coalesce = false;
    record!(reader: MessageError, {
        b"LTime" => ltime = read_ltime(reader)?,
        b"Name" => name = read_str(reader)?,
        b"Payload" => payload = reader.bytes()?,
        b"CC" => coalesce = reader.bool()?,
    })
    .map(|()| UserEvent {
        ltime,
        name,
        payload,
        coalesce,
    })
}

fn append_user_event(out: &mut impl Sink, event: &UserEvent<'_>) {
    out.put(&[kind::USER_EVENT]);
    append_record!(out, {
        b"CC" => append_bool(event.coalesce),
        b"LTime" => append_uint(event.ltime.get()),
        b"Name" => append_text(event.name.as_bytes()),
        b"Payload" => append_bytes(event.payload),
    });
}

fn read_query<'a>(reader: &mut Reader<'a>) -> Result<Query<'a>, MessageError> {
    let mut ltime = LamportTime::ZERO;
    let mut id = 0;
    let mut ip = &[][..];
    let mut port = 0;
    let mut source_name = NO_NAME;
    let mut filters = Filters::default();
    let mut flags = 0;
    let mut relay_factor = 0;
    let mut timeout = 0;
    let mut name = "";
    let mut payload = &[][..];
    record!(reader: MessageError, {
        b"LTime" => ltime = read_ltime(reader)?,
        b"ID" => id = reader.u32()?,
        b"Addr" => ip = reader.bytes()?,
        b"Port" => port = reader.u16()?,
        b"SourceNode" => source_name = read_name(reader)?,
        b"Filters" => filters = read_filters(reader)?,
        b"Flags" => flags = reader.u32()?,
        b"RelayFactor" => relay_factor = reader.u8()?,
        b"Timeout" => timeout = reader.u64()?,
        b"Name" => name = read_str(reader)?,
        b"Payload" => payload = reader.bytes()?,
    })?;
    Ok(Query {
        ltime,
        id,
        source: SocketAddr::new(read_ip(ip)?, port),
        source_name,
        filters,
        flags: QueryFlags::from_bits(flags),
        relay_factor,
        timeout: Duration::from_nanos(timeout),
        name,
        payload,
    })
}

fn append_query(out: &mut impl Sink, query: &Query<'_>) {
    // Peers decode this field as a signed integer.
    let timeout = crate::time::nanos(query.timeout).min(i64::MAX.unsigned_abs());
    out.put(&[kind::QUERY]);
    append_record!(out, {
        b"Addr" => append_ip(query.source.ip()),
        b"Filters" => append_filters(query.filters),
        b"Flags" => append_uint(query.flags.bits()),
        b"ID" => append_uint(query.id),
        b"LTime" => append_uint(query.ltime.get()),
        b"Name" => append_text(query.name.as_bytes()),
        b"Payload" => append_bytes(query.payload),
        b"Port" => append_uint(query.source.port()),
        b"RelayFactor" => append_uint(query.relay_factor),
        b"SourceNode" => append_text(query.source_name.as_bytes()),
        b"Timeout" => append_uint(timeout),
    });
}

fn read_query_response<'a>(reader: &mut Reader<'a>) -> Result<QueryResponse<'a>, MessageError> {
    let mut ltime = LamportTime::ZERO;
    let mut id = 0;
    let mut from = NO_NAME;
    let mut flags = 0;
    let mut payload = &[][..];
    record!(reader: MessageError, {
        b"LTime" => ltime = read_ltime(reader)?,
        b"ID" => id = reader.u32()?,
        b"From" => from = read_name(reader)?,
        b"Flags" => flags = reader.u32()?,
        b"Payload" => payload = reader.bytes()?,
    })
    .map(|()| QueryResponse {
        ltime,
        id,
        from,
        flags: QueryFlags::from_bits(flags),
        payload,
    })
}

fn append_query_response(out: &mut impl Sink, response: &QueryResponse<'_>) {
    out.put(&[kind::QUERY_RESPONSE]);
    append_record!(out, {
        b"Flags" => append_uint(response.flags.bits()),
        b"From" => append_text(response.from.as_bytes()),
        b"ID" => append_uint(response.id),
        b"LTime" => append_uint(response.ltime.get()),
        b"Payload" => append_bytes(response.payload),
    });
}

fn read_relay<'a>(reader: &mut Reader<'a>) -> Result<Relay<'a>, MessageError> {
    let mut ip = &[][..];
    let mut port = 0;
    let mut dest_name = NO_NAME;
    record!(reader: MessageError, {
        b"DestAddr" => record!(reader: MessageError, {
            b"IP" => ip = reader.bytes()?,
            b"Port" => port = reader.u16()?,
            // An IPv6 zone is only meaningful on the host that wrote it.
            b"Zone" => reader.skip()?,
        })?,
        b"DestName" => dest_name = read_name(reader)?,
    })?;
    Ok(Relay {
        dest: SocketAddr::new(read_ip(ip)?, port),
        dest_name,
        message: reader.take(reader.rest().len() as u64)?,
    })
}

fn append_relay(out: &mut impl Sink, relay: &Relay<'_>) {
    out.put(&[kind::RELAY]);
    append_record!(out, {
        b"DestAddr" => append_udp_addr(relay.dest),
        b"DestName" => append_text(relay.dest_name.as_bytes()),
    });
    out.put(relay.message);
}

fn append_udp_addr(out: &mut impl Sink, addr: SocketAddr) {
    append_record!(out, {
        b"IP" => append_ip(addr.ip()),
        b"Port" => append_uint(addr.port()),
        b"Zone" => append_text(b""),
    });
}
