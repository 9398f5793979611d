//! Tests that the native codec round-trips valid input and rejects the rest.

mod packet;
mod properties;
mod serf;
mod stream;

use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::packet::HEADER_LEN;
use super::*;
use crate::clock::LamportTime;
use crate::versions::{VersionRange, Versions};
use crate::wire::fixtures::{self, MAPPED, V4, V6, addr, alive};
use crate::wire::message::{
    Accusation, Ack, Alive, Filters, IndirectPing, JoinIntent, LeaveIntent, Message, Nack, Ping,
    Query, QueryResponse, Relay, SerfMessage, UserEvent,
};
use crate::wire::query::QueryFlags;

fn every_message() -> Vec<Message<'static>> {
    fixtures::every_message(Filters::Native(b"\x03\x00\x01a"))
}

fn packet(messages: &[Message<'_>]) -> Vec<u8> {
    let mut buf = Vec::new();
    let mut writer = PacketWriter::new(&mut buf, usize::MAX);
    for message in messages {
        assert!(writer.push(message));
    }
    assert_eq!(writer.finish(), buf.len());
    buf
}

/// A packet with a valid checksum around arbitrary bytes.
fn envelope(messages: &[u8]) -> Vec<u8> {
    [&[FIRST_BYTE], &checksum(messages)[..], messages].concat()
}

fn read(packet: &[u8]) -> Vec<Result<Message<'_>, MessageError>> {
    read_packet(packet).expect("an intact packet").collect()
}

fn stream_frame(body: &[u8]) -> Vec<u8> {
    let len = u32::try_from(body.len()).expect("short").to_le_bytes();
    [&[FIRST_BYTE], &len[..], &checksum(body), body].concat()
}
