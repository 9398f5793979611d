//! The payloads of Serf's internal queries (wire-protocol reference, sections 7.8, 7.9 and 8.6).
//!
//! Members forward query payloads unchanged, so both wire formats use this encoding.

use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;

use super::error::MessageError;
use super::field::{append_ip, read_ip, read_name, read_str};
use super::serf_kind as kind;
use crate::versions::Versions;
use crate::wire::message::RawName;
use crate::wire::msgpack::{
    List, Reader, append_array_len, append_bool, append_nil, append_record, append_text,
    append_uint, record,
};
use crate::wire::tags::{Tags, append_tags, read_tags};

/// The request of a key operation. `Debug` omits the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct KeyRequest<'a> {
    /// The key, which is empty in a list request.
    pub key: &'a [u8],
}

impl fmt::Debug for KeyRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyRequest({} bytes)", self.key.len())
    }
}

/// The response to a key operation. `Debug` omits the keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct KeyResponse<'a> {
    /// Whether the operation succeeded.
    pub done: bool,
    /// An error or warning message.
    pub message: &'a str,
    /// The listed keys, in base64 and in keyring order.
    pub keys: Keys<'a>,
    /// The primary key in base64. Set only in list responses, and not by older releases.
    pub primary: &'a str,
}

impl fmt::Debug for KeyResponse<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyResponse")
            .field("done", &self.done)
            .field("message", &self.message)
            .finish_non_exhaustive()
    }
}

/// An iterator over base64 keys. It stops at the first one that cannot be decoded.
#[derive(Clone, Copy)]
pub struct Keys<'a>(List<'a>);

impl fmt::Debug for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({})", self.0.left)
    }
}

impl PartialEq for Keys<'_> {
    fn eq(&self, other: &Self) -> bool {
        (*self).eq(*other)
    }
}

impl Eq for Keys<'_> {}

impl<'a> Iterator for Keys<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        self.0.next(read_str)?.ok()
    }
}

impl core::iter::FusedIterator for Keys<'_> {}

/// Appends the payload of a key query.
pub fn write_key_request(out: &mut Vec<u8>, request: &KeyRequest<'_>) {
    out.push(kind::KEY_REQUEST);
    append_record!(out, { b"Key" => append_text(request.key), });
}

/// Decodes the payload of a key query.
///
/// # Errors
/// See [`MessageError`].
pub fn read_key_request(payload: &[u8]) -> Result<KeyRequest<'_>, MessageError> {
    let reader = &mut begin(payload, kind::KEY_REQUEST)?;
    let mut key = &[][..];
    record!(reader: MessageError, {
        b"Key" => key = reader.bytes()?,
    })
    .map(|()| KeyRequest { key })
}

/// Appends the payload of a response to a [`KeyRequest`]. `keys` are the results of a list request.
/// [`KeyResponse`] describes the other arguments.
pub fn write_key_response<'k>(
    out: &mut Vec<u8>,
    done: bool,
    message: &str,
    keys: Option<impl ExactSizeIterator<Item = &'k str>>,
    primary: &str,
) {
    out.push(kind::KEY_RESPONSE);
    append_record!(out, {
        b"Keys" => append_keys(keys),
        b"Message" => append_text(message.as_bytes()),
        b"PrimaryKey" => append_text(primary.as_bytes()),
        b"Result" => append_bool(done),
    });
}

fn append_keys<'k>(out: &mut Vec<u8>, keys: Option<impl ExactSizeIterator<Item = &'k str>>) {
    let Some(keys) = keys else {
        return append_nil(out);
    };
    append_array_len(out, keys.len());
    keys.for_each(|key| append_text(out, key.as_bytes()));
}

/// Decodes the payload of a response to a [`KeyRequest`].
///
/// # Errors
/// See [`MessageError`].
pub fn read_key_response(payload: &[u8]) -> Result<KeyResponse<'_>, MessageError> {
    let reader = &mut begin(payload, kind::KEY_RESPONSE)?;
    let mut done = false;
    let mut message = "";
    let mut primary = "";
    let mut keys = Keys(List::EMPTY);
    record!(reader: MessageError, {
        b"Result" => done = reader.bool()?,
        b"Message" => message = read_str(reader)?,
        b"Keys" => keys = Keys(List::array(reader.raw()?)?),
        b"PrimaryKey" => primary = read_str(reader)?,
    })
    .map(|()| KeyResponse {
        done,
        message,
        keys,
        primary,
    })
}

/// A member as described in the response to a name conflict query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberRecord<'a> {
    /// The name.
    pub name: RawName<'a>,
    /// The address.
    pub addr: SocketAddr,
    /// The tags.
    pub tags: Tags,
    /// 0 none, 1 alive, 2 leaving, 3 left, 4 failed.
    pub status: u8,
    /// The protocol versions.
    pub versions: Versions,
}

/// Appends the response to a name conflict query. `None` means that the member is unknown.
pub fn write_conflict_response(out: &mut Vec<u8>, member: Option<&MemberRecord<'_>>) {
    out.push(kind::CONFLICT_RESPONSE);
    let Some(member) = member else {
        append_nil(out);
        return;
    };
    append_record!(out, {
        b"Addr" => append_ip(member.addr.ip()),
        b"DelegateCur" => append_uint(member.versions.delegate_cur),
        b"DelegateMax" => append_uint(member.versions.delegate_max),
        b"DelegateMin" => append_uint(member.versions.delegate_min),
        b"Name" => append_text(member.name.as_bytes()),
        b"Port" => append_uint(member.addr.port()),
        b"ProtocolCur" => append_uint(member.versions.protocol_cur),
        b"ProtocolMax" => append_uint(member.versions.protocol_max),
        b"ProtocolMin" => append_uint(member.versions.protocol_min),
        b"Status" => append_uint(member.status),
        b"Tags" => append_tags(&member.tags),
    });
}

/// Decodes the response to a name conflict query. `None` means that the member is unknown. The tags
/// allocate a small multiple of the payload size.
///
/// # Errors
/// See [`MessageError`].
pub fn read_conflict_response(payload: &[u8]) -> Result<Option<MemberRecord<'_>>, MessageError> {
    let reader = &mut begin(payload, kind::CONFLICT_RESPONSE)?;
    if reader.is_nil() {
        return Ok(None);
    }
    let mut name = RawName::new(b"");
    let mut ip = &[][..];
    let mut port = 0;
    let mut tags = &[][..];
    let mut status = 0;
    let mut v = [0; 6];
    record!(reader: MessageError, {
        b"Name" => name = read_name(reader)?,
        b"Addr" => ip = reader.bytes()?,
        b"Port" => port = reader.u16()?,
        b"Tags" => tags = reader.raw()?,
        b"Status" => status = reader.u8()?,
        b"ProtocolMin" => v[0] = reader.u8()?,
        b"ProtocolMax" => v[1] = reader.u8()?,
        b"ProtocolCur" => v[2] = reader.u8()?,
        b"DelegateMin" => v[3] = reader.u8()?,
        b"DelegateMax" => v[4] = reader.u8()?,
        b"DelegateCur" => v[5] = reader.u8()?,
    })?;
    Ok(Some(MemberRecord {
        name,
        addr: SocketAddr::new(read_ip(ip)?, port),
        tags: read_tags(tags),
        status,
        versions: super::field::read_versions(&v)?,
    }))
}

fn begin(payload: &[u8], expected: u8) -> Result<Reader<'_>, MessageError> {
    match payload.split_first() {
        Some((&kind, body)) if kind == expected => Ok(Reader::new(body)),
        Some((&kind, _)) => Err(MessageError::UnknownSerf { kind }),
        None => Err(MessageError::Empty),
    }
}
