//! Tests that the memberlist codec matches HashiCorp Serf byte for byte, and bounds its input.

mod bounds;
mod messages;
mod properties;
mod vectors;

use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::*;
use crate::clock::LamportTime;
use crate::versions::Versions;
use crate::wire::fixtures::{self, addr, alive};
use crate::wire::message::{
    Accusation, Ack, Alive, Filters, IndirectPing, JoinIntent, LeaveIntent, Message, Nack, Ping,
    Query, QueryResponse, Relay, SerfMessage, UserEvent,
};
use crate::wire::query::QueryFlags;

/// An unspecified origin, so that omitted fields stay empty.
const NOWHERE: Origin = Origin {
    from: SocketAddr::new(core::net::IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0),
    own_port: 7946,
};

fn every_message() -> Vec<Message<'static>> {
    fixtures::every_message(Filters::Memberlist(b"\x91\xa4\x00\x91\xa1a"))
}

fn encoded(message: &Message<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    append_message(&mut out, message);
    out
}

fn packet(messages: &[Message<'_>], compressor: Option<&mut Compressor>) -> Vec<u8> {
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, usize::MAX, true);
    for message in messages {
        assert!(writer.push(message));
    }
    assert_eq!(writer.finish(compressor), buf.len());
    buf
}

/// The body of a compressed message.
fn compressed(plain: &[u8]) -> Vec<u8> {
    let mut buf = plain.to_vec();
    Compressor::new().compress(&mut buf, 0, true);
    buf
}

fn compound(parts: &[&[u8]]) -> Vec<u8> {
    let count = u8::try_from(parts.len()).expect("at most 255 parts");
    let mut packet = vec![kind::COMPOUND, count];
    for part in parts {
        let len = u16::try_from(part.len()).expect("a short part");
        packet.extend(len.to_be_bytes());
    }
    packet.extend(parts.concat());
    packet
}
