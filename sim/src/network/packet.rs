//! What a packet costs on a link and in a socket buffer.

use super::Traffic;

/// The bytes of the Ethernet, IPv4 and UDP headers.
pub(super) const DATAGRAM_HEADERS: usize = 42;
/// The bytes of the Ethernet, IPv4 and TCP headers, with timestamps.
pub(super) const SEGMENT_HEADERS: usize = 66;

/// Linux's default send buffer, in bytes.
pub(crate) const DEFAULT_SEND_BUFFER: usize = 212_992;
/// The receive buffer that a node gets from Linux while `net.core.rmem_max` is 208 KiB.
pub(crate) const DEFAULT_RECEIVE_BUFFER: usize = 425_984;

/// Returns the bytes that a payload takes on a link.
pub(super) fn frame_size(traffic: Traffic, len: usize) -> u64 {
    let headers = if traffic == Traffic::Streams {
        SEGMENT_HEADERS
    } else {
        DATAGRAM_HEADERS
    };
    (len + headers) as u64
}

/// Returns the nanoseconds that a link needs to send `bytes`.
pub(super) fn sending_time(bytes: u64, bytes_per_second: u64) -> u64 {
    let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_second.max(1));
    u64::try_from(nanos).unwrap_or(u64::MAX)
}

/// Returns the bytes that a datagram takes in a socket buffer. Linux counts the memory that it
/// allocates, which is far more than a small payload.
pub(crate) fn buffer_size(len: usize) -> usize {
    const DESCRIPTOR: usize = 256;
    const HEADERS_AND_TRAILER: usize = 384;
    const SMALLEST: usize = 576;
    const PAGE: usize = 4_096;

    let needed = len + HEADERS_AND_TRAILER;
    let allocated = if needed <= SMALLEST {
        SMALLEST
    } else {
        needed
            .next_power_of_two()
            .min(needed.next_multiple_of(PAGE))
    };
    DESCRIPTOR + allocated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receive_buffer_holds_as_many_datagrams_as_on_linux() {
        let held = [50, 1_400].map(|len| DEFAULT_RECEIVE_BUFFER / buffer_size(len));
        assert_eq!(held, [512, 184]);
    }
}
