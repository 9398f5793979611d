//! Hand-written codecs for pings, acks, and suspect and dead messages.
//!
//! They are all the traffic of an idle cluster, and most of it during failures. As for [alive
//! messages](super::alive), the encoding is identical to postcard's, which a test verifies.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::field::addr;
use super::sized::{append_bytes, append_u32, split_sized, take_long_u32, take_u32};
use crate::wire::message::{Accusation, Ack, Ping, RawName};

#[inline(always)]
pub(super) fn append_ping(out: &mut Vec<u8>, ping: &Ping<'_>) {
    append_u32(out, ping.seq);
    append_bytes(out, ping.target.as_bytes());
    match ping.source {
        SocketAddr::V4(source) => {
            let [a, b, c, d] = source.ip().octets();
            let [low, high] = source.port().to_le_bytes();
            out.extend_from_slice(&[6, a, b, c, d, low, high]);
        }
        SocketAddr::V6(_) => addr::with_bytes(&ping.source, |bytes| append_bytes(out, bytes)),
    }
    append_bytes(out, ping.source_name.as_bytes());
}

#[inline(always)]
pub(super) fn read_ping(bytes: &[u8]) -> Option<Ping<'_>> {
    let (seq, bytes) = take_long_u32(bytes)?;
    let (target, bytes) = split_sized(bytes)?;
    let (source, bytes) = split_sized(bytes)?;
    let (source_name, _) = split_sized(bytes)?;
    Some(Ping {
        seq,
        target: RawName::new(target),
        source: addr::from_bytes(source)?,
        source_name: RawName::new(source_name),
    })
}

#[inline(always)]
pub(super) fn append_ack(out: &mut Vec<u8>, ack: &Ack<'_>) {
    append_u32(out, ack.seq);
    append_bytes(out, ack.payload);
}

#[inline(always)]
pub(super) fn read_ack(bytes: &[u8]) -> Option<Ack<'_>> {
    let (seq, bytes) = take_long_u32(bytes)?;
    let (payload, _) = split_sized(bytes)?;
    Some(Ack { seq, payload })
}

pub(super) fn append_accusation(out: &mut Vec<u8>, kind: u8, accusation: &Accusation<'_>) {
    out.push(kind);
    append_u32(out, accusation.incarnation);
    append_bytes(out, accusation.name.as_bytes());
    append_bytes(out, accusation.from.as_bytes());
}

#[inline(always)]
pub(super) fn read_accusation(bytes: &[u8]) -> Option<Accusation<'_>> {
    let (incarnation, bytes) = take_u32(bytes)?;
    let (name, bytes) = split_sized(bytes)?;
    let (from, _) = split_sized(bytes)?;
    Some(Accusation {
        incarnation,
        name: RawName::new(name),
        from: RawName::new(from),
    })
}
