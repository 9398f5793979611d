//! Size limits of events, queries and responses (wire-protocol reference, section 7.12).
//!
//! The limits apply to HashiCorp Serf's encoding in both wire formats, so that every member can
//! forward every message. Senders enforce these limits; receivers have their own bounds.

use crate::error::SizeError;
use crate::wire::memberlist::serf_message_len;
use crate::wire::message::{Filters, Message, Query, QueryResponse, Relay, SerfMessage, UserEvent};

/// The default size limit of a user event, in bytes.
pub(crate) const DEFAULT_USER_EVENT: usize = 512;

/// The highest limit on user events that can be configured.
pub(crate) const MAX_USER_EVENT: usize = 9216;

/// The default size limit of a query, in bytes.
pub(crate) const DEFAULT_QUERY: usize = 1024;

/// The default size limit of a response, in bytes.
pub(crate) const DEFAULT_QUERY_RESPONSE: usize = 1024;

/// The highest limit on responses that can be configured.
pub(crate) const MAX_QUERY_RESPONSE: usize = 9216;

/// The maximum size of a response packet, including the label and encryption overhead.
pub(crate) const RESPONSE_PACKET: usize = MAX_QUERY_RESPONSE + 512;

/// The size limit of a direct message, which must fit in one journal record.
pub(crate) const MAX_MESSAGE: usize = 8 * 1024 * 1024;

/// Checks the size of an outgoing user event.
pub(crate) fn check_user_event(event: &UserEvent<'_>, limit: usize) -> Result<(), SizeError> {
    let size = event.name.len() + event.payload.len();
    if size > limit {
        return Err(SizeError::UserEvent { size, limit });
    }
    if size > MAX_USER_EVENT {
        let limit = MAX_USER_EVENT;
        return Err(SizeError::InsaneUserEvent { size, limit });
    }
    let size = user_event_len(event);
    if size > limit {
        return Err(SizeError::EncodedUserEvent { size, limit });
    }
    Ok(())
}

/// Checks the size of an outgoing query.
pub(crate) fn check_query(query: &Query<'_>, limit: usize) -> Result<(), SizeError> {
    let size = query_len(query);
    if size > limit {
        return Err(SizeError::Query { size, limit });
    }
    Ok(())
}

/// Checks the size of an outgoing response.
pub(crate) fn check_response(response: &QueryResponse<'_>, limit: usize) -> Result<(), SizeError> {
    let size = response_len(response);
    if size > limit {
        return Err(SizeError::Response { size, limit });
    }
    Ok(())
}

/// Returns the size of a response with the header of `relay`, whose own payload is empty.
pub(crate) fn relayed_response_len(response: &QueryResponse<'_>, relay: &Relay<'_>) -> usize {
    serf_message_len(&SerfMessage::Relay(*relay)) + response_len(response)
}

/// Bytes that a link may queue for its peer.
pub(crate) const MAX_QUEUED_BYTES: usize = 2 << 20;

/// Probe intervals after which a link drops an item.
pub(crate) const LIFETIME_PROBES: u32 = 5;

/// Bytes up to which a packet is small: it fits any ordinary path, and fills no queue.
pub(crate) const SMALL_PACKET: usize = 400;

/// The checksum and type byte of a memberlist packet. Any message is smaller in the native format.
const PACKET: usize = 5 + 1;

/// Returns `true` if the event fits in a gossip packet of this capacity, in both wire formats.
pub(crate) fn user_event_fits(event: &UserEvent<'_>, room: usize) -> bool {
    PACKET + user_event_len(event) <= room
}

/// Like [`user_event_fits`], for a query.
pub(crate) fn query_fits(query: &Query<'_>, room: usize) -> bool {
    // Malformed filters are not forwarded, but would be stored.
    let (Filters::Native(filters) | Filters::Memberlist(filters)) = query.filters;
    PACKET + query_len(query).max(filters.len()) <= room
}

/// Returns an upper bound on what a message of `native_len` bytes takes in a packet of either format.
pub(crate) fn gossip_len(message: &Message<'_>, native_len: usize) -> usize {
    /// The field names of any other message in msgpack.
    const FIELD_NAMES: usize = 80;
    PACKET
        + match message {
            Message::Serf(it @ (SerfMessage::UserEvent(_) | SerfMessage::Query(_))) => {
                serf_message_len(it)
            }
            _ => native_len + FIELD_NAMES,
        }
}

fn user_event_len(event: &UserEvent<'_>) -> usize {
    serf_message_len(&SerfMessage::UserEvent(*event))
}

fn query_len(query: &Query<'_>) -> usize {
    serf_message_len(&SerfMessage::Query(*query))
}

fn response_len(response: &QueryResponse<'_>) -> usize {
    serf_message_len(&SerfMessage::QueryResponse(*response))
}

/// Bytes of bookkeeping that a buffered fragment or change counts for, so that empty ones are bounded too.
pub(crate) const BUFFERED_OVERHEAD: usize = 96;

/// The maximum number of commands of one kind in flight.
pub(crate) const MAX_COMMANDS: usize = 256;

/// The length to which the reason for a refusal or a failed key operation is truncated, in bytes.
pub(crate) const MAX_REASON: usize = 200;

/// Truncates a reason to [`MAX_REASON`], between two characters.
pub(crate) fn shortened(reason: &str) -> &str {
    let ends = reason.char_indices().map(|(at, c)| at + c.len_utf8());
    let end = ends.take_while(|&end| end <= MAX_REASON).last();
    &reason[..end.unwrap_or(0)]
}

/// An upper bound on the bytes of a packet that are not messages.
pub(crate) const PACKET_OVERHEAD: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::LamportTime;
    use crate::wire::message::Filters;
    use crate::wire::native::append_node_filter;
    use crate::wire::native::append_tag_filter;
    use crate::wire::query::QueryFlags;
    use alloc::string::ToString;
    use alloc::vec;
    use alloc::vec::Vec;
    use core::time::Duration;

    fn event<'a>(ltime: u64, name: &'a str, payload: &'a [u8]) -> UserEvent<'a> {
        UserEvent {
            ltime: LamportTime::new(ltime),
            name,
            payload,
            coalesce: true,
        }
    }

    fn query<'a>(filters: &'a [u8]) -> Query<'a> {
        Query {
            ltime: LamportTime::new(9),
            id: 123_456_789,
            source: "127.0.0.1:7946".parse().expect("an address"),
            source_name: "node-a".into(),
            filters: Filters::Native(filters),
            flags: QueryFlags::ACK,
            relay_factor: 2,
            timeout: Duration::from_secs(15),
            name: "load",
            payload: b"15m",
        }
    }

    fn response(payload: &[u8]) -> QueryResponse<'_> {
        QueryResponse {
            ltime: LamportTime::new(9),
            id: 123_456_789,
            from: "node-b".into(),
            flags: QueryFlags::default(),
            payload,
        }
    }

    fn relay(dest: &str) -> Relay<'static> {
        Relay {
            dest: dest.parse().expect("an address"),
            dest_name: "node-a".into(),
            message: b"",
        }
    }

    /// Sizes of messages encoded by HashiCorp Serf.
    #[test]
    fn sizes_match_hashicorp_serf() {
        assert_eq!(user_event_len(&event(3, "deploy", b"v1.2.3")), 40);
        assert_eq!(user_event_len(&event(4, "ping", b"")), 32);
        let mut filters = Vec::new();
        append_node_filter(&mut filters, ["node-a", "node-b"]);
        append_tag_filter(&mut filters, "role", "^web.*");
        assert_eq!(query_len(&query(&filters)), 162);
        let ping = Query {
            ltime: LamportTime::new(1),
            id: 1,
            flags: QueryFlags::ACK | QueryFlags::NO_BROADCAST,
            relay_factor: 0,
            timeout: Duration::from_millis(3200),
            name: "_serf_ping",
            payload: b"",
            ..query(b"")
        };
        assert_eq!(query_len(&ping), 116);
        assert_eq!(response_len(&response(b"0.42")), 49);
        assert_eq!(response_len(&response(b"")), 45);
        for (dest, size) in [("127.0.0.1:7946", 99), ("[::1]:7946", 111)] {
            let size_of_ours = relayed_response_len(&response(b"0.42"), &relay(dest));
            assert_eq!(size_of_ours, size);
        }
    }

    /// Exact for the wire format that needs more bytes.
    #[test]
    fn the_size_check_agrees_with_the_packet_writer() {
        use crate::wire::memberlist::PacketWriter;
        use crate::wire::message::Message;
        use crate::wire::message::SerfMessage;
        let mut filters = Vec::new();
        append_node_filter(&mut filters, ["node-a", "node-b"]);
        filters.extend([1, 99]);
        let payload = [7; 300];
        let event = event(300, "deploy", &payload);
        let query = query(&filters);
        let packed = |message, room| {
            PacketWriter::new(&mut Vec::new(), room, true).push(&Message::Serf(message))
        };
        for room in 0..500 {
            let taken = packed(SerfMessage::UserEvent(event), room);
            assert_eq!(user_event_fits(&event, room), taken, "{room}");
            let taken = packed(SerfMessage::Query(query), room);
            assert_eq!(query_fits(&query, room), taken, "{room}");
        }
    }

    #[test]
    fn filters_that_cannot_be_read_count_with_all_their_bytes() {
        let unreadable = vec![0xc1; 3000];
        let asked = Query {
            filters: Filters::Memberlist(&unreadable),
            ..query(&[])
        };
        assert!(query_len(&asked) < 200);
        assert!(!query_fits(&asked, 1400));
    }

    #[test]
    fn numbers_and_texts_grow_where_msgpack_does() {
        let len = |ltime, name: &str, payload: usize| {
            user_event_len(&event(ltime, name, &vec![0; payload])) - name.len() - payload
        };
        for (ltime, size) in [
            (0x7f, 1),
            (0x80, 2),
            (0xff, 2),
            (0x100, 3),
            (0xffff, 3),
            (0x1_0000, 5),
            (0xffff_ffff, 5),
            (0x1_0000_0000, 9),
        ] {
            assert_eq!(len(ltime, "n", 0), 25 + size + 1 + 1, "{ltime}");
        }
        assert_eq!(len(1, &"n".repeat(31), 0), 25 + 1 + 1 + 1);
        assert_eq!(len(1, &"n".repeat(32), 0), 25 + 1 + 3 + 1);
        assert_eq!(len(1, "", 0xffff), 25 + 1 + 1 + 3);
        assert_eq!(len(1, "", 0x1_0000), 25 + 1 + 1 + 5);
    }

    #[test]
    fn user_events_are_checked_before_and_after_encoding() {
        let check = |payload: usize, limit| {
            check_user_event(&event(1, "n", &vec![0; payload]), limit)
                .map_err(|error| error.to_string())
        };
        // 25 bytes, the time, the header of the name and of the payload, the name.
        assert_eq!(check(512 - 25 - 1 - 1 - 3 - 1, 512), Ok(()));
        assert_eq!(
            check(512 - 25 - 1 - 1 - 3, 512),
            Err("encoded user event exceeds configured limit of 512 bytes after encoding".into())
        );
        assert_eq!(
            check(512, 512),
            Err("user event exceeds configured limit of 512 bytes before encoding".into())
        );
        assert_eq!(
            check(MAX_USER_EVENT, 10_000),
            Err("user event exceeds sane limit of 9216 bytes before encoding".into())
        );
    }

    #[test]
    fn queries_and_responses_are_checked_encoded() {
        let asked = query(b"");
        let size = query_len(&asked);
        assert_eq!(check_query(&asked, size), Ok(()));
        let error = check_query(&asked, size - 1).expect_err("it is refused");
        let limit = size - 1;
        assert_eq!(error, SizeError::Query { size, limit });
        assert_eq!(check_response(&response(b"0.42"), 49), Ok(()));
        assert_eq!(
            check_response(&response(b"0.42"), 48)
                .expect_err("it is refused")
                .to_string(),
            "response exceeds limit of 48 bytes"
        );
        assert_eq!(
            SizeError::Query { size: 9, limit: 8 }.to_string(),
            "query exceeds limit of 8 bytes"
        );
    }
}
