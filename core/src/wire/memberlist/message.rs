//! The messages of memberlist (wire-protocol reference, section 3).

use alloc::vec::Vec;

use super::error::MessageError;
use super::field::{NO_NAME, Origin, append_ip, append_versions, read_name, read_versions};
use super::kind;
use super::serf::{append_serf_message, read_serf_message_from};
use crate::wire::message::{Accusation, Ack, Alive, IndirectPing, Message, Nack, Ping, SyncState};
use crate::wire::msgpack::{
    Reader, append_bool, append_bytes, append_record, append_text, append_uint, record,
};

/// Decodes a message's type and body. Trailing bytes are ignored, as in memberlist.
///
/// # Errors
/// See [`MessageError`].
#[inline]
pub fn read_message(message: &[u8], origin: Origin) -> Result<Message<'_>, MessageError> {
    read_message_from(&mut Reader::new(message), origin)
}

/// Like [`read_message`], but leaves the reader after the message.
#[inline]
pub(super) fn read_message_from<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<Message<'a>, MessageError> {
    let kind = reader.byte().map_err(|_| MessageError::Empty)?;
    match kind {
        kind::ALIVE => read_alive(reader, origin).map(Message::Alive),
        kind::USER => read_serf_message_from(reader).map(Message::Serf),
        kind::PING => read_ping(reader, origin).map(Message::Ping),
        kind::INDIRECT_PING => read_indirect_ping(reader, origin).map(Message::IndirectPing),
        kind::ACK => read_ack(reader).map(Message::Ack),
        kind::NACK => read_nack(reader).map(Message::Nack),
        kind::SUSPECT => read_accusation(reader).map(Message::Suspect),
        kind::DEAD => read_accusation(reader).map(Message::Dead),
        _ => Err(MessageError::Unknown { kind }),
    }
}

/// Appends a message's type and body.
#[inline]
pub fn append_message(out: &mut Vec<u8>, message: &Message<'_>) {
    match message {
        Message::Ping(m) => append_ping(out, m),
        Message::IndirectPing(m) => append_indirect_ping(out, m),
        Message::Ack(m) => append_ack(out, m),
        Message::Nack(m) => {
            out.push(kind::NACK);
            append_record!(out, { b"SeqNo" => append_uint(m.seq), });
        }
        Message::Suspect(m) => append_accusation(out, kind::SUSPECT, m),
        Message::Alive(m) => {
            out.push(kind::ALIVE);
            append_member(out, m, None);
        }
        Message::Dead(m) => append_accusation(out, kind::DEAD, m),
        Message::Serf(m) => {
            out.push(kind::USER);
            append_serf_message(out, m);
        }
        // Native-only messages have no encoding in this format.
        Message::Digest(_)
        | Message::Direct(_)
        | Message::DirectAck(_)
        | Message::StateDigest(_)
        | Message::State(_)
        | Message::IndirectDial(_)
        | Message::BatchOffer(_)
        | Message::Hop(_)
        | Message::HopAck(_)
        | Message::Checksums(_)
        | Message::Recipient(_)
        | Message::Path(_)
        | Message::Refused(_) => {}
    }
}

pub(super) fn read_ping<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<Ping<'a>, MessageError> {
    let mut seq = 0;
    let mut target = NO_NAME;
    let mut source_name = NO_NAME;
    let mut ip = &[][..];
    let mut port = 0;
    record!(reader: MessageError, {
        b"SeqNo" => seq = reader.u32()?,
        b"Node" => target = read_name(reader)?,
        b"SourceAddr" => ip = reader.bytes()?,
        b"SourcePort" => port = reader.u16()?,
        b"SourceNode" => source_name = read_name(reader)?,
    })?;
    let source = origin.source(ip, port)?;
    Ok(Ping {
        seq,
        target,
        source,
        source_name,
    })
}

/// Unknown parts of the reply address are omitted.
pub(super) fn append_ping(out: &mut Vec<u8>, ping: &Ping<'_>) {
    let ip = ping.source.ip();
    let port = ping.source.port();
    let name = ping.source_name;
    out.push(kind::PING);
    append_record!(out, {
        b"Node" => append_text(ping.target.as_bytes()),
        b"SeqNo" => append_uint(ping.seq),
        b"SourceAddr" if !ip.is_unspecified() => append_ip(ip),
        b"SourceNode" if name != NO_NAME => append_text(name.as_bytes()),
        b"SourcePort" if port != 0 => append_uint(port),
    });
}

fn read_indirect_ping<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<IndirectPing<'a>, MessageError> {
    let mut seq = 0;
    let mut target = NO_NAME;
    let mut source_name = NO_NAME;
    let mut target_ip = &[][..];
    let mut target_port = 0;
    let mut nack = false;
    let mut ip = &[][..];
    let mut port = 0;
    record!(reader: MessageError, {
        b"SeqNo" => seq = reader.u32()?,
        b"Target" => target_ip = reader.bytes()?,
        b"Port" => target_port = reader.u16()?,
        b"Node" => target = read_name(reader)?,
        b"Nack" => nack = reader.bool()?,
        b"SourceAddr" => ip = reader.bytes()?,
        b"SourcePort" => port = reader.u16()?,
        b"SourceNode" => source_name = read_name(reader)?,
    })?;
    Ok(IndirectPing {
        seq,
        target,
        target_addr: origin.member(target_ip, target_port)?,
        nack,
        source: origin.source(ip, port)?,
        source_name,
    })
}

fn append_indirect_ping(out: &mut Vec<u8>, ping: &IndirectPing<'_>) {
    let ip = ping.source.ip();
    let port = ping.source.port();
    let name = ping.source_name;
    out.push(kind::INDIRECT_PING);
    append_record!(out, {
        b"Nack" => append_bool(ping.nack),
        b"Node" => append_text(ping.target.as_bytes()),
        b"Port" => append_uint(ping.target_addr.port()),
        b"SeqNo" => append_uint(ping.seq),
        b"SourceAddr" if !ip.is_unspecified() => append_ip(ip),
        b"SourceNode" if name != NO_NAME => append_text(name.as_bytes()),
        b"SourcePort" if port != 0 => append_uint(port),
        b"Target" => append_ip(ping.target_addr.ip()),
    });
}

pub(super) fn read_ack<'a>(reader: &mut Reader<'a>) -> Result<Ack<'a>, MessageError> {
    let mut seq = 0;
    let mut payload = &[][..];
    record!(reader: MessageError, {
        b"SeqNo" => seq = reader.u32()?,
        b"Payload" => payload = reader.bytes()?,
    })
    .map(|()| Ack { seq, payload })
}

pub(super) fn append_ack(out: &mut Vec<u8>, ack: &Ack<'_>) {
    out.push(kind::ACK);
    append_record!(out, {
        b"Payload" => append_bytes(ack.payload),
        b"SeqNo" => append_uint(ack.seq),
    });
}

fn read_nack(reader: &mut Reader<'_>) -> Result<Nack, MessageError> {
    let mut seq = 0;
    record!(reader: MessageError, {
        b"SeqNo" => seq = reader.u32()?,
    })
    .map(|()| Nack { seq })
}

fn read_accusation<'a>(reader: &mut Reader<'a>) -> Result<Accusation<'a>, MessageError> {
    let mut incarnation = 0;
    let mut name = NO_NAME;
    let mut from = NO_NAME;
    record!(reader: MessageError, {
        b"Incarnation" => incarnation = reader.u32()?,
        b"Node" => name = read_name(reader)?,
        b"From" => from = read_name(reader)?,
    })
    .map(|()| Accusation {
        incarnation,
        name,
        from,
    })
}

fn append_accusation(out: &mut Vec<u8>, kind: u8, accusation: &Accusation<'_>) {
    out.push(kind);
    append_record!(out, {
        b"From" => append_text(accusation.from.as_bytes()),
        b"Incarnation" => append_uint(accusation.incarnation),
        b"Node" => append_text(accusation.name.as_bytes()),
    });
}

fn read_alive<'a>(reader: &mut Reader<'a>, origin: Origin) -> Result<Alive<'a>, MessageError> {
    match read_canonical_member(reader, origin, false) {
        Some((alive, _)) => Ok(alive),
        None => read_any_alive(reader, origin),
    }
}

/// The fast path for an alive message or a push/pull `entry` in the canonical encoding, which every
/// release writes. Only an entry has a state. Returns `None` without advancing the reader for any other
/// encoding, or an invalid member.
#[inline(always)]
pub(super) fn read_canonical_member<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
    entry: bool,
) -> Option<(Alive<'a>, u64)> {
    let mut ahead = *reader;
    let mut state = 0;
    ahead.literal(if entry { b"\x87" } else { b"\x86" })?;
    ahead.literal(b"\xa4Addr")?;
    let ip = ahead.bytes().ok()?;
    ahead.literal(b"\xabIncarnation")?;
    let incarnation = ahead.u32().ok()?;
    ahead.literal(b"\xa4Meta")?;
    let meta = ahead.bytes().ok()?;
    ahead.literal(if entry { b"\xa4Name" } else { b"\xa4Node" })?;
    let name = read_name(&mut ahead).ok()?;
    ahead.literal(b"\xa4Port")?;
    let port = ahead.u16().ok()?;
    if entry {
        ahead.literal(b"\xa5State")?;
        state = ahead.u64().ok()?;
    }
    ahead.literal(b"\xa3Vsn")?;
    let alive = Alive {
        incarnation,
        name,
        addr: origin.member(ip, port).ok()?,
        versions: read_versions(ahead.bytes().ok()?).ok()?,
        meta,
    };
    *reader = ahead;
    Some((alive, state))
}

#[inline(never)]
fn read_any_alive<'a>(reader: &mut Reader<'a>, origin: Origin) -> Result<Alive<'a>, MessageError> {
    let mut incarnation = 0;
    let mut name = NO_NAME;
    let mut ip = &[][..];
    let mut port = 0;
    let mut meta = &[][..];
    let mut versions = &[][..];
    record!(reader: MessageError, {
        b"Incarnation" => incarnation = reader.u32()?,
        b"Node" => name = read_name(reader)?,
        b"Addr" => ip = reader.bytes()?,
        b"Port" => port = reader.u16()?,
        b"Meta" => meta = reader.bytes()?,
        b"Vsn" => versions = reader.bytes()?,
    })?;
    Ok(Alive {
        incarnation,
        name,
        addr: origin.member(ip, port)?,
        versions: read_versions(versions)?,
        meta,
    })
}

/// Appends the body of an alive message or, with a state, a push/pull entry.
#[inline]
pub(super) fn append_member(out: &mut Vec<u8>, alive: &Alive<'_>, state: Option<SyncState>) {
    append_record!(out, {
        b"Addr" => append_ip(alive.addr.ip()),
        b"Incarnation" => append_uint(alive.incarnation),
        b"Meta" => append_bytes(alive.meta),
        b"Name" if state.is_some() => append_text(alive.name.as_bytes()),
        b"Node" if state.is_none() => append_text(alive.name.as_bytes()),
        b"Port" => append_uint(alive.addr.port()),
        b"State" if state.is_some() => append_uint(state.map_or(0, |state| state as u8)),
        b"Vsn" => append_versions(alive.versions),
    });
}
