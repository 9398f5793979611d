//! Sample messages for the tests of both wire formats.

use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::clock::LamportTime;
use crate::versions::Versions;
use crate::wire::message::{
    Accusation, Ack, Alive, Filters, IndirectPing, JoinIntent, LeaveIntent, Message, Nack, Ping,
    Query, QueryResponse, Relay, SerfMessage, UserEvent,
};
use crate::wire::query::QueryFlags;

pub(super) const V4: &str = "10.1.2.3:7946";
pub(super) const V6: &str = "[2001:db8::1]:443";
pub(super) const MAPPED: &str = "[::ffff:10.1.2.3]:7946";

pub(super) fn addr(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

pub(super) fn alive(name: &str) -> Alive<'_> {
    Alive {
        incarnation: 7,
        name: name.into(),
        addr: addr(V4),
        versions: Versions::CURRENT,
        meta: b"\xff\x80",
    }
}

/// Returns one message of every kind, including a query with `filters`.
pub(super) fn every_message(filters: Filters<'static>) -> Vec<Message<'static>> {
    let accusation = Accusation {
        incarnation: 300,
        name: "accused".into(),
        from: "accuser".into(),
    };
    vec![
        Message::Ping(Ping {
            seq: 1,
            target: "target".into(),
            source: addr(V4),
            source_name: "source".into(),
        }),
        Message::IndirectPing(IndirectPing {
            seq: u32::MAX,
            target: "target".into(),
            target_addr: addr(MAPPED),
            nack: true,
            source: addr(V6),
            source_name: "source".into(),
        }),
        Message::Ack(Ack {
            seq: 128,
            payload: b"payload",
        }),
        Message::Nack(Nack { seq: 0 }),
        Message::Suspect(accusation),
        Message::Alive(alive("member")),
        Message::Dead(accusation),
        Message::Serf(SerfMessage::LeaveIntent(LeaveIntent {
            ltime: LamportTime::new(128),
            node: "leaver".into(),
            prune: true,
        })),
        Message::Serf(SerfMessage::JoinIntent(JoinIntent {
            ltime: LamportTime::new(u64::MAX),
            node: "joiner".into(),
        })),
        Message::Serf(SerfMessage::UserEvent(UserEvent {
            ltime: LamportTime::new(3),
            name: "deploy",
            payload: b"v1.2.3",
            coalesce: true,
        })),
        Message::Serf(SerfMessage::Query(Query {
            ltime: LamportTime::new(9),
            id: 77,
            source: addr(V4),
            source_name: "asker".into(),
            filters,
            flags: QueryFlags::ACK,
            relay_factor: 2,
            timeout: Duration::from_millis(3200),
            name: "load",
            payload: b"15m",
        })),
        Message::Serf(SerfMessage::QueryResponse(QueryResponse {
            ltime: LamportTime::new(9),
            id: 77,
            from: "responder".into(),
            flags: QueryFlags::default(),
            payload: b"0.42",
        })),
        Message::Serf(SerfMessage::Relay(Relay {
            dest: addr(V6),
            dest_name: "asker".into(),
            message: &[4, 0],
        })),
    ]
}
