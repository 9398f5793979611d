//! Fields that occur in several messages.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::error::MessageError;
use crate::versions::Versions;
use crate::wire::message::RawName;
use crate::wire::msgpack::{Reader, Sink, append_text};

/// The value of an absent name.
pub(super) const NO_NAME: RawName<'static> = RawName::new(b"");

/// Defaults for fields that older releases omit: the reply address defaults to the source address,
/// and a member's port to the local port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The source address of the packet or stream.
    pub from: SocketAddr,
    /// The port on which this node listens.
    pub own_port: u16,
}

impl Origin {
    /// Decodes a member's address. Port 0 means the local port.
    #[inline]
    pub(super) fn member(&self, ip: &[u8], port: u16) -> Result<SocketAddr, MessageError> {
        let port = if port == 0 { self.own_port } else { port };
        Ok(SocketAddr::new(read_ip(ip)?, port))
    }

    /// Decodes a reply address. Falls back to the source address unless both fields are present.
    pub(super) fn source(&self, ip: &[u8], port: u16) -> Result<SocketAddr, MessageError> {
        if ip.is_empty() || port == 0 {
            return Ok(self.from);
        }
        Ok(SocketAddr::new(read_ip(ip)?, port))
    }
}

/// Preserves IPv4-mapped addresses, because HashiCorp Serf compares addresses bytewise.
#[inline]
pub(super) fn read_ip(bytes: &[u8]) -> Result<IpAddr, MessageError> {
    if let Ok(ip) = <[u8; 4]>::try_from(bytes) {
        return Ok(IpAddr::from(ip));
    }
    match <[u8; 16]>::try_from(bytes) {
        Ok(ip) => Ok(IpAddr::from(ip)),
        Err(_) => Err(MessageError::Address { len: bytes.len() }),
    }
}

#[inline]
pub(super) fn append_ip(out: &mut impl Sink, ip: IpAddr) {
    match ip {
        IpAddr::V4(ip) => append_text(out, &ip.octets()),
        IpAddr::V6(ip) => append_text(out, &ip.octets()),
    }
}

#[inline]
pub(super) fn read_versions(bytes: &[u8]) -> Result<Versions, MessageError> {
    let versions = bytes.try_into().map(Versions::from_bytes);
    versions.map_err(|_| MessageError::Versions { len: bytes.len() })
}

#[inline]
pub(super) fn append_versions(out: &mut Vec<u8>, versions: Versions) {
    append_text(out, &versions.to_bytes());
}

#[inline]
pub(super) fn read_name<'a>(reader: &mut Reader<'a>) -> Result<RawName<'a>, MessageError> {
    Ok(RawName::new(reader.text()?))
}

pub(super) fn read_str<'a>(reader: &mut Reader<'a>) -> Result<&'a str, MessageError> {
    str::from_utf8(reader.text()?).map_err(|_| MessageError::Malformed)
}
